/** Points out that an argument which was looked up in the stores is the name of a file. */
import { stat } from 'node:fs/promises';
import { WardenError } from '../../errors.ts';
import { command } from '../../util/quote.ts';
import { COMMANDS } from '../commands.ts';
import type { CommandRequest } from './request.ts';

/** The names of the arguments that select a backup, in the table of the commands. */
const BACKUP_ARGUMENT = /^[<[](id|other|source)[>\]]$/;
/** The name of a backup's data, manifest or index, as `ls` shows it. */
const STORED_FILE = /(?:^|\/)(\d{8}T\d{9}Z-\w{6})\.[\w.]+$/;
/** These commands take no snapshot file. */
const STORED_ONLY: ReadonlySet<string> = new Set(['show', 'drill', 'hold', 'release', 'delete', 'copy', 'sign']);

/** Adds a hint if no store was specified or no backup was found. */
export async function withFileHint(error: unknown, { definition: { name }, args }: CommandRequest): Promise<unknown> {
  if (!(error instanceof WardenError) || !['usage', 'nothing-found', 'ambiguous'].includes(error.code)) return error;
  const references = args.filter((_, index) => isBackupArgument(name, index));
  for (const reference of references) {
    const hint = await findHint(name, reference);
    if (hint !== undefined)
      return new WardenError(error.code, error.message, {
        hint: error.hint === undefined ? hint : `${hint}. Otherwise, ${error.hint}`,
        cause: error,
      });
  }
  return error;
}

export function isBackupArgument(commandName: string | undefined, index: number): boolean {
  const notation = COMMANDS.find(({ name }) => name === commandName)?.arguments?.split(' ') ?? [];
  return BACKUP_ARGUMENT.test(notation[index] ?? '');
}

async function findHint(commandName: string, reference: string): Promise<string | undefined> {
  const found = await stat(reference).catch(() => undefined);
  const id = STORED_FILE.exec(reference)?.[1];
  const needsId = found === undefined || STORED_ONLY.has(commandName);
  if (id !== undefined && needsId) return `that is a file name of the backup ${id}: give this ID instead`;
  if (found?.isFile() !== true) return undefined;
  const path = reference.includes('/') ? reference : `./${reference}`;
  if (STORED_ONLY.has(commandName)) {
    const [verify, add] = ['verify', 'import'].map((other) => command('etcd-warden', other, path));
    return `${path} is a file, and \`${commandName}\` works only on backups in a store: \`${verify}\` checks a file, and \`${add}\` adds it to a store`;
  }
  const { isFileReference } = await import('../../inspect/open.ts');
  return isFileReference(reference) ? undefined : `${reference} names a backup; for the file, write ${command(path)}`;
}
