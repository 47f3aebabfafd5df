/** How a command is defined: its help, its flags with their types and values, what it gets, and what it returns. */
import type { Coverage } from '../all-clusters/plan.ts';
import type { ClusterState } from '../all-clusters/ranking.ts';
import type { CommandName } from '../config/command-traits.ts';
import type { LoadedConfig } from '../config/load/load.ts';
import type { JobContext } from '../context.ts';
import { usageError, WardenError } from '../errors.ts';
import type { HeartbeatRound } from '../notify/heartbeat-round.ts';
import type { EtcdInstance } from '../platform/instances/types.ts';
import { parseDuration } from '../util/units.ts';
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
  /** Paragraphs, separated by line breaks. The first one is the purpose, and `-h` shows no other. */
  readonly description: string;
  /** Only the codes with a special meaning. `etcd-warden --help` lists the general ones. */
  readonly exitCodes?: Readonly<Record<number, string>>;
  /** The most common come first, because `-h` shows only four. */
  readonly examples: readonly (readonly [command: string, comment: string])[];
  /** The flags that most people need, without dashes. `-h` shows them in this order. */
  readonly mainFlags?: readonly string[];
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
  /** Whether the notes of this invocation wait for its result. A prompt shows them earlier. */
  leadsWithResult?(args: readonly string[], options: ParsedFlags<Own>): boolean;
  /** The loss of the terminal stops the command gracefully, as Ctrl-C does. */
  readonly stopsOnHangup?: true;
  /**
   * How this invocation covers several clusters without `--cluster`: `run` is then called for each of them. Returns
   * undefined if it needs its cluster.
   */
  allClusters?(args: readonly string[], options: ParsedFlags<Own>): Coverage | undefined;
  /** Set if this invocation works on a member of this host. Without `--cluster`, it then takes that member's cluster. */
  hostMember?(args: readonly string[], options: ParsedFlags<Own>): Readonly<Record<'name' | 'dataDir', string | undefined>> | undefined;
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
  /** The etcd instances of this host, if the search for a connection has just listed them. */
  readonly instances?: readonly EtcdInstance[] | undefined;
  /** Loads the configuration with its stores, for a command that works without them. Returns undefined if that fails. */
  readonly loadWithStores?: () => LoadedConfig | undefined;
  /** Set if the command covers several clusters. */
  readonly heartbeats?: HeartbeatRound | undefined;
  readonly context: JobContext;
  readonly output: Output;
  readonly json: boolean;
  readonly commands?: readonly CommandEntry[];
  /** The command that runs, for a message that repeats it. */
  readonly definition?: Pick<NamedCommand, 'name' | 'options' | 'allClusters' | 'hostMember'>;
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
  /** Follows the text and the notes that have waited for it, such as the next steps. */
  readonly closing?: Text;
  /** Used only if the command covers all clusters. */
  readonly summary?: ClusterSummary;
}

export interface ClusterSummary {
  readonly state: ClusterState;
  readonly line: string;
  /** Shown unless the state is `ok`. Default: the whole text. */
  readonly details?: Text;
}

// Derives the type of a command's options from its flags, and parses their values.

/** A flag in commander's notation. A `repeatable` flag can be given several times, and its values form a list. */
export type Flag = readonly [flags: string, description: string, repeatable?: 'repeatable'];
/** A string is the heading of the flags that follow it in the help. */
export type Flags = readonly (Flag | string)[];

type CamelCase<Name> = Name extends `${infer Head}-${infer Tail}` ? `${Head}${Capitalize<CamelCase<Tail>>}` : Name & string;
type LongName<Spelling> = Spelling extends `${string}--${infer Name}` ? (Name extends `${infer Word} ${string}` ? Word : Name) : never;
type KeyOf<Spelling> = CamelCase<Spelling extends `--no-${infer Name}` ? Name : LongName<Spelling>>;
type ValueOf<One extends Flag> = One extends readonly [string, string, 'repeatable'] | readonly [`${string}...>`, string]
  ? readonly string[]
  : One[0] extends `${string}>`
    ? string
    : One[0] extends `${string}]`
      ? string | true
      : boolean;

/** The flags of every command that code reads directly. The others take effect through the configuration. */
type CommonOptions = Partial<Record<'json' | 'quiet' | 'noConfig' | 'includeDeleted', boolean> & Record<'config' | 'cacert', string>>;

/** The values as commander parses them: `--data-dir <path>` is the string `dataDir`, and `--no-wait` makes `wait` false. */
export type ParsedFlags<Own extends Flags> = Readonly<
  CommonOptions & { [One in Extract<Own[number], Flag> as KeyOf<One[0]>]?: ValueOf<One> | undefined }
>;

/** An invocation that has a flag with a value under this key. */
type Given<Key extends string> = { readonly options: { readonly [Each in NoInfer<Key>]?: string | undefined } };

/** Returns the first of these flags that was given, as it is typed: `--data-dir`. */
export function firstGiven<Options>(options: Options, keys: readonly (keyof Options & string)[]): string | undefined {
  const key = keys.find((each) => options[each] !== undefined);
  return key === undefined ? undefined : `--${flagOf(key)}`;
}

export function choiceOption<Key extends string, Choice extends string>(
  { options }: Given<Key>,
  name: Key,
  choices: readonly Choice[],
): Choice | undefined {
  const value = options[name];
  const found = choices.find((choice) => choice.toLowerCase() === value?.toLowerCase());
  if (value !== undefined && found === undefined) throw invalidValue(name, value, `one of ${choices.join(', ')}`);
  return found;
}

export function numberOption<Key extends string>({ options }: Given<Key>, name: Key, min: number): number | undefined {
  const value = options[name];
  if (value === undefined) return undefined;
  const number = /^\d{1,15}$/u.test(value) ? Number(value) : -1;
  if (number < min) throw invalidValue(name, value, `an integer of at least ${min}`);
  return number;
}

export function revisionOption<Key extends string>({ options }: Given<Key>, name: Key): bigint | undefined {
  const value = options[name];
  if (value === undefined) return undefined;
  if (!/^[1-9]\d{0,17}$/u.test(value)) throw invalidValue(name, value, 'an integer of at least 1');
  return BigInt(value);
}

/** Returns the duration in milliseconds. */
export function durationOption<Key extends string>({ options }: Given<Key>, name: Key, min = 0): number | undefined {
  const value = options[name];
  if (value === undefined) return undefined;
  const ms = parseDuration(value);
  if (ms === undefined || ms < min) throw invalidValue(name, value, 'a duration such as 90s or 10m');
  return ms;
}

/** Converts `dataDir` to `data-dir`. */
export function flagOf(name: string): string {
  return name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

function invalidValue(name: string, value: string, expected: string): WardenError {
  return usageError(`--${flagOf(name)} must be ${expected}, not ${JSON.stringify(value)}`);
}
