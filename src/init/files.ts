/** Creates files, and replaces none that an operator edits. A file that already has the right content is left from an earlier run. */
import { lstat, readFile, readlink, symlink } from 'node:fs/promises';
import { dirname } from 'node:path';
import { WardenError } from '../errors.ts';
import { makeDirectory, writeAtomically, writeWithMode } from '../disk/small-file.ts';
import { command } from '../util/quote.ts';
import { succeeds } from '../util/waiting.ts';

export type NewFile =
  /** Only root can read a secret. */
  | { readonly path: string; readonly content: string; readonly secret?: true }
  /** It describes the host, so each run brings it up to date. */
  | { readonly path: string; readonly content: string; readonly replaces: true }
  | { readonly path: string; readonly target: string };

export async function readState(file: NewFile): Promise<'missing' | 'same' | 'different'> {
  if (!(await exists(file.path))) return 'missing';
  const found = await ('target' in file ? readlink(file.path) : readFile(file.path, 'utf8')).catch(() => undefined);
  if (found === undefined) return 'different';
  const wanted = 'target' in file ? file.target : file.content;
  return essenceOf(found, file) === essenceOf(wanted, file) ? 'same' : 'different';
}

/** The comments at the top of a file differ between releases. A secret has no comments. */
function essenceOf(text: string, file: NewFile): string {
  return ('secret' in file ? text : text.replace(/^(?:#.*\n)+/, '')).trim();
}

/** Returns the command that makes room for new files, and keeps the old ones. */
export function moveAsideCommandOf(paths: readonly string[]): string {
  return paths.map((path) => command('mv', '--backup=numbered', path, `${path}.old`)).join(' && ');
}

export function exists(path: string): Promise<boolean> {
  return succeeds(lstat(path));
}

/**
 * The file appears complete or not at all, and survives a power loss.
 * @throws WardenError `disk-failed`, also if the file exists and may not be replaced
 */
export async function createFile(file: NewFile): Promise<void> {
  const { path } = file;
  const write = (temporary: string): Promise<void> =>
    'target' in file ? symlink(file.target, temporary) : writeWithMode(temporary, file.content, 'secret' in file ? 0o600 : 0o644);
  try {
    await makeDirectory(dirname(path), dirname(path) === '/etc/credstore' ? 0o700 : 0o755);
    await writeAtomically(path, write, { exclusive: !('replaces' in file) });
  } catch (error) {
    throw new WardenError('disk-failed', `cannot create ${path}: ${(error as Error).message}`, { cause: error });
  }
}
