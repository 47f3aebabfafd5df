/** What is known about a command before its configuration is loaded. */
import { stat } from 'node:fs/promises';
import { Option } from 'commander';
import { WardenError } from '../../errors.ts';
import { command } from '../../util/quote.ts';
import { backupArgumentsOf } from '../backup-arguments.ts';
import type { Invocation, NamedCommand } from '../command.ts';
import { COMMANDS } from '../commands.ts';
import type { Output } from '../output/terminal.ts';

export interface CliEnvironment {
  readonly env: NodeJS.ProcessEnv;
  readonly output: Output;
  /** Whether a command may connect to the etcd that it finds on this host. */
  readonly detectsEtcd?: boolean;
  /** Replaces the interactive confirmation prompt. */
  readonly prompt?: Invocation['prompt'];
}

export type Options = Readonly<Record<string, unknown>>;

export interface CommandRequest extends CliEnvironment {
  readonly definition: NamedCommand;
  readonly args: readonly string[];
  readonly options: Options;
  readonly json: boolean;
  /** Set for `run`, also with `--once`. It prints log lines, because other output would break JSON log parsers. */
  readonly isDaemon: boolean;
  /** The command gets an empty configuration. */
  readonly skipsConfig: boolean;
  /** What the parser has noticed on the command line. */
  readonly argWarnings?: readonly string[] | undefined;
}

export function requestOf(
  definition: NamedCommand,
  args: readonly string[],
  options: Options,
  environment: CliEnvironment,
): CommandRequest {
  return {
    ...environment,
    definition,
    args,
    options,
    json: options['json'] === true,
    isDaemon: definition.name === 'run',
    skipsConfig: definition.loadsOwnConfig === true || definition.ignoresConfig?.(args, options) === true,
  };
}

/** A command's own flag, such as `defrag --member`, can have the same name as a configuration option. */
export function withoutOwnFlags({ options: own = [] }: NamedCommand, options: Options): Options {
  const names = new Set(own.flatMap((flag) => (typeof flag === 'string' ? [] : new Option(flag[0]).attributeName())));
  return Object.fromEntries(Object.entries(options).filter(([name]) => !names.has(name)));
}

// Points out that an argument which was looked up in the stores is the name of a file.

/** The name of a backup's data, manifest or index, as `ls` shows it. */
const STORED_FILE = /(?:^|\/)(\d{8}T\d{9}Z-\w{6})\.[\w.]+$/;
/** These commands take no snapshot file. */
const STORED_ONLY: ReadonlySet<string> = new Set(['show', 'drill', 'hold', 'release', 'delete', 'copy', 'sign']);

/** Adds a hint if no store was specified or no backup was found. */
export async function withFileHint(error: unknown, { definition, args }: CommandRequest): Promise<unknown> {
  if (!(error instanceof WardenError) || !['usage', 'nothing-found', 'ambiguous'].includes(error.code)) return error;
  for (const reference of backupArgumentsOf({ commands: COMMANDS, definition, arguments: args })) {
    const hint = await findHint(definition.name, reference);
    if (hint !== undefined)
      return new WardenError(error.code, error.message, {
        hint: error.hint === undefined ? hint : `${hint}. Otherwise, ${error.hint}`,
        cause: error,
      });
  }
  return error;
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
