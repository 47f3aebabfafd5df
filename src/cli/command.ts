import type { Coverage } from '../all-clusters/plan.ts';
import type { ClusterState } from '../all-clusters/ranking.ts';
import type { CommandName } from '../config/command-traits.ts';
import type { LoadedConfig } from '../config/load/load.ts';
import type { JobContext } from '../context.ts';
import type { Flags, ParsedFlags } from './options.ts';
import type { Output } from './output/terminal.ts';
import type { Text } from './output/text.ts';

export interface CommandEntry {
  /** Each name has a row in `config/command-traits.ts`. */
  readonly name: CommandName;
  /** Positional arguments in commander's notation: `<id> [key]`. */
  readonly arguments?: string;
  readonly summary: string;
  readonly hidden?: true;
  readonly load: () => Promise<{ readonly definition: CommandDefinition }>;
}

/**
 * The help, flags and implementation of a command. Its module must load quickly, because `--help` loads it too, so
 * `run` imports the implementation lazily.
 */
export interface CommandDefinition<Own extends Flags = Flags> {
  /** Paragraphs, separated by line breaks. The help shows the first one above the examples. */
  readonly description: string;
  /** Only the codes with a special meaning. `etcd-warden --help` lists the general ones. */
  readonly exitCodes?: Readonly<Record<number, string>>;
  readonly examples: readonly (readonly [command: string, comment: string])[];
  /** The allowed values of the first argument. */
  readonly choices?: readonly string[];
  readonly options?: Own;
  /** The configuration flags that the help shows, besides those that the traits of the command imply. `to` replaces --from. */
  readonly shows?: readonly string[] | 'all';
  /** The help of configuration flags that mean something special here. */
  readonly describes?: Readonly<Record<string, string>>;
  /** Whether this invocation looks for the etcd of this host if none is configured. Default: if it requires or requests etcd. */
  findsLocalEtcd?(args: readonly string[], options: ParsedFlags<Own>): boolean;
  /** Whether this invocation changes the configured etcd, or is the dry run of such a change. */
  changesEtcd?(args: readonly string[], options: ParsedFlags<Own>): boolean;
  /** Whether this invocation may restore. Its scratch files then leave only what a running etcd needs to survive. */
  mayRestore?(args: readonly string[], options: ParsedFlags<Own>): boolean;
  /** Whether this invocation creates its stores if they are missing. */
  createsStores?(args: readonly string[], options: ParsedFlags<Own>): boolean;
  /** The paths that this invocation writes, besides those of the configuration. */
  outputs?(args: readonly string[], options: ParsedFlags<Own>): OutputPaths;
  /** The command makes changes, so it keeps running if its output pipe is closed. */
  readonly hasSideEffects?: true;
  /** Whether this invocation of a command with side effects has none. */
  onlyReads?(args: readonly string[], options: ParsedFlags<Own>): boolean;
  /** The loss of the terminal stops the command gracefully, as Ctrl-C does. */
  readonly stopsOnHangup?: true;
  /**
   * How this invocation covers several clusters without `--cluster`: `run` is then called for each of them. Returns
   * undefined if it needs its cluster.
   */
  allClusters?(args: readonly string[], options: ParsedFlags<Own>): Coverage | undefined;
  run(invocation: Invocation<Own>): Promise<CommandResult>;
  /** Whether this invocation gets an empty configuration, so that an invalid one does not matter. */
  ignoresConfig?(args: readonly string[], options: ParsedFlags<Own>): boolean;
  /** The flags that this mode of the command does not act on, without dashes. `when` completes "has no effect". */
  ignoresFlags?(
    args: readonly string[],
    options: ParsedFlags<Own>,
  ): { readonly flags: readonly string[]; readonly when: string } | undefined;
  /** Warns about a call that works, but probably follows the habit of another tool. */
  habitWarning?(args: readonly string[], options: ParsedFlags<Own>): string | undefined;
  /** The command gets an empty configuration, and reads the flags and the environment itself. */
  readonly loadsOwnConfig?: true;
}

export interface NamedCommand extends CommandDefinition {
  readonly name: CommandName;
}

export type OutputPaths = Readonly<Partial<Record<'files' | 'directories', readonly (string | undefined)[]>>>;

/** Infers the type of `options` in `run` and the other methods from the command's flags. */
export function defineCommand<const Own extends Flags = []>(definition: CommandDefinition<Own>): CommandDefinition {
  return definition;
}

/** `Own` lists the flags that the code reads, besides those of every command. */
export type Invocation<Own extends Flags = []> = InvocationWith<ParsedFlags<Own>>;

interface InvocationWith<Options> {
  readonly arguments: readonly string[];
  readonly options: Options;
  readonly loaded: LoadedConfig;
  /** Loads the configuration with its stores, for a command that works without them. Returns undefined if that fails. */
  readonly loadWithStores?: () => LoadedConfig | undefined;
  readonly context: JobContext;
  readonly output: Output;
  readonly json: boolean;
  readonly commands?: readonly CommandEntry[];
  /** The command that runs, for a message that repeats it. */
  readonly definition?: Pick<NamedCommand, 'name' | 'options'>;
  readonly inPod?: boolean;
  /** Prompts for confirmation. Undefined without a terminal. */
  readonly prompt: ((question: string) => Promise<boolean>) | undefined;
}

/** A command that has printed its own output returns neither `json` nor `text`. */
export interface CommandResult {
  readonly exitCode?: number;
  /** The document described in docs/reference/json.md. 64-bit numbers are strings. */
  readonly json?: unknown;
  readonly text?: Text;
  /** Used only if the command covers all clusters. */
  readonly summary?: ClusterSummary;
}

export interface ClusterSummary {
  readonly state: ClusterState;
  readonly line: string;
  /** Shown unless the state is `ok`. Default: the whole text. */
  readonly details?: Text;
}
