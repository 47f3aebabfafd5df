/** Finds the arguments of a command that select a backup, by their names in the table of the commands. */
import type { CommandEntry, Invocation } from './command.ts';

const BACKUP_ARGUMENT = /^[<[](id|other|source)[>\]]$/;

export function isBackupArgument(commands: readonly CommandEntry[], commandName: string | undefined, index: number): boolean {
  const notation = commands.find(({ name }) => name === commandName)?.arguments?.split(' ') ?? [];
  return BACKUP_ARGUMENT.test(notation[index] ?? '');
}

export function backupArgumentsOf({
  commands = [],
  definition,
  arguments: args,
}: Pick<Invocation, 'commands' | 'definition' | 'arguments'>): string[] {
  return args.filter((_, index) => isBackupArgument(commands, definition?.name, index));
}
