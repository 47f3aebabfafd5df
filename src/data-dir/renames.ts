/**
 * Moves data directories. The moves are durable in order across a power loss, and can be undone in reverse order.
 * Nothing is ever deleted.
 */
import type { Stats } from 'node:fs';
import { link, lstat, mkdir, rename, rmdir, stat, unlink } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { diskError } from '../archive/disk-errors.ts';
import { asError, refused, WardenError } from '../errors.ts';
import { syncDirectory } from '../disk/directories.ts';
import { changeOwner, findUnusedName, replacementOwner } from './files.ts';

/** Error codes of file systems that do not support hard links. */
const NO_HARD_LINK_CODES: ReadonlySet<string> = new Set(['EPERM', 'ENOTSUP', 'ENOSYS', 'EMLINK']);

export class Renames {
  /** The new paths of everything that was moved away. */
  readonly kept: string[] = [];
  readonly #undo: (() => Promise<unknown>)[] = [];
  readonly #operation: string;

  /** @param operation describes the operation in errors, such as `the restore was being built` */
  constructor(operation: string) {
    this.#operation = operation;
  }

  onUndo(step: () => Promise<unknown>): void {
    this.#undo.push(step);
  }

  /**
   * Renames an old file or directory within its parent directory.
   * @returns the new path
   */
  async setAside(path: string, wanted: string): Promise<string> {
    const to = await findUnusedName(wanted);
    await this.#move(path, to);
    this.onUndo(() => this.#move(to, path));
    return to;
  }

  /**
   * Moves the content of a directory that stays in place.
   * @param names the entries, in the order in which they are moved
   * @returns the new directory, which has the same owner
   */
  async setContentAside(directory: string, names: readonly string[], wanted: string): Promise<string> {
    const to = await findUnusedName(wanted);
    try {
      await mkdir(to, { mode: 0o700 });
      this.onUndo(() => rmdir(to));
      await syncDirectory(dirname(to));
    } catch (error) {
      throw await diskError(error, 'create', to, 0);
    }
    const stats = await stat(directory);
    await changeOwner(to, replacementOwner(stats), stats);
    for (const name of names) {
      const [from, next] = [join(directory, name), join(to, name)];
      await this.#moveByLink(from, next);
      this.onUndo(() => this.#moveByLink(next, from));
    }
    return to;
  }

  /**
   * Puts a new file or directory in place.
   * @param over an empty directory that the rename replaces
   */
  async put(from: string, to: string, over?: Stats): Promise<void> {
    if (over === undefined && (await lstat(to).catch(() => undefined)) !== undefined) throw concurrentChangeError(to, this.#operation);
    await this.#move(from, to);
    this.onUndo(async () => {
      await this.#move(to, from);
      if (over === undefined) return;
      await mkdir(to, { mode: 0o700 });
      await changeOwner(to, over, over);
    });
  }

  /**
   * @param cause the error that stopped the operation
   * @returns the error to throw, which also reports a failed undo
   */
  async undo(cause: unknown): Promise<Error> {
    try {
      for (const step of this.#undo.splice(0).toReversed()) await step();
      return asError(cause);
    } catch (error) {
      const old = this.kept.length === 0 ? 'nothing was replaced' : `the old directories are in ${this.kept.join(', ')}`;
      const message = `${asError(cause).message}; and the old state could not be restored: ${asError(error).message}`;
      return new WardenError('disk-failed', message, { hint: `remove the new directories before you start any etcd; ${old}`, cause });
    }
  }

  /** Two directories may not be synced to disk together, so a file briefly has both names and never has none. */
  async #moveByLink(from: string, to: string): Promise<void> {
    if (!(await lstat(from)).isFile()) return this.#move(from, to);
    try {
      await link(from, to);
      await syncDirectory(dirname(to));
      await unlink(from);
      await syncDirectory(dirname(from));
    } catch (error) {
      if (!NO_HARD_LINK_CODES.has((error as NodeJS.ErrnoException).code ?? ''))
        throw await diskError(error, `move ${basename(from)} to`, to, 0);
      await this.#move(from, to);
    }
  }

  async #move(from: string, to: string): Promise<void> {
    try {
      await rename(from, to);
      await syncDirectory(dirname(to));
      if (dirname(from) !== dirname(to)) await syncDirectory(dirname(from));
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'ENOTEMPTY' || code === 'EEXIST') throw concurrentChangeError(to, this.#operation);
      throw await diskError(error, `rename ${basename(from)} to`, to, 0);
    }
  }
}

export function concurrentChangeError(path: string, operation: string): WardenError {
  return refused(
    `${path} was changed while ${operation}`,
    'another command or an etcd process wrote there: stop it, then rerun the command',
  );
}
