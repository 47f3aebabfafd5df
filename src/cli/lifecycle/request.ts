/** What is known about a command before its configuration is loaded. */
import { Option } from 'commander';
import type { Invocation, NamedCommand } from '../command.ts';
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
