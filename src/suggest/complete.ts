/** Completes etcd-warden commands, so that an operator can paste them unchanged. */
import { parseStoreAddress } from '../config/formats/store-address.ts';
import { OBJECT_STORE_TYPES } from '../config/options/store.ts';
import { command } from '../util/quote.ts';
import type { Command, Note, Step } from '../step.ts';

/**
 * @param present the flags that the command has already
 * @returns the flags for this command, as command-line arguments
 */
export type FlagsFor = (commandName: string, present?: readonly string[]) => readonly string[];

/** These commands read no store. */
export const ETCD_ONLY: ReadonlySet<string> = new Set(['maintain', 'compact', 'defrag', 'disarm', 'member']);

/** A command with these flags uses a different configuration, or contacts neither the cluster nor the stores. */
const SELF_CONTAINED = /\s--(?:config|check|statefulset)\b/;
/** A command with these flags needs no store. `--log` passes its connection flags on to the commands that it prints. */
const NO_STORE = /\s--(?:cluster-only|log)\b/;
/** These arguments make a command connect to the cluster, which it otherwise does not. */
const ALSO_ETCD = /\s(?:--put|--put-prefix|--cluster-id|--voters|live)(?=\s|$)/;
/** An acceptance with a reason is for the cluster at the current endpoints. A plain one often means another. */
const ACCEPTS_THIS_CLUSTER = /^etcd-warden accept-cluster\b.*\s--reason\s/;
/** A quoted part of an argument, such as a key. It may look like a flag. */
const QUOTED = /\\.|'[^']*'/g;
const WORD = new RegExp(`(?:${QUOTED.source}|\\S)+`, 'g');
/** Flag aliases, mapped to one canonical name. */
const FLAG_ALIASES: Readonly<Record<string, string>> = { '--to': '--from' };

/** The help of these commands names the store with --to. */
const WRITES_BACKUPS: ReadonlySet<string> = new Set(['backup', 'config', 'import', 'init', 'run']);

/** Renames inherited store flags, so that a command reads as `backup --to` or `restore --from`. Only in `copy` do they differ. */
export function withStoreDirection(commandName: string, flags: readonly string[]): readonly string[] {
  if (commandName === 'copy') return flags;
  const storeFlag = WRITES_BACKUPS.has(commandName) ? '--to' : '--from';
  return flags.map((flag) => (flag === '--to' || flag === '--from' ? storeFlag : flag));
}

/** Appends the missing flags to an `etcd-warden COMMAND ...` line. Other lines are returned unchanged. */
export function completeCommand(line: string, flagsFor: FlagsFor): string {
  const commandName = /^etcd-warden ([a-z][a-z-]*)/.exec(line)?.[1];
  const unquoted = line.replaceAll(QUOTED, '_');
  if (commandName === undefined || SELF_CONTAINED.test(unquoted)) return line;
  const written = unquoted.match(/(?<=\s)--[a-z0-9-]+/g) ?? [];
  const present = new Set(written.map((flag) => FLAG_ALIASES[flag] ?? flag));
  const alsoConnects = ALSO_ETCD.test(unquoted) || ACCEPTS_THIS_CLUSTER.test(unquoted);
  const unusedTypes = unusedStoreTypesOf(line);
  const isRefused = (flag: string): boolean => unusedTypes.some((type) => flag.startsWith(`--${type}-`));
  let isMissing = true;
  const missing = flagsFor(NO_STORE.test(unquoted) ? 'member' : alsoConnects ? 'status' : commandName, written).filter((arg) => {
    // A value follows its flag.
    if (arg.startsWith('--')) isMissing = !present.has(FLAG_ALIASES[arg] ?? arg) && !isRefused(arg);
    return isMissing;
  });
  return missing.length === 0 ? line : `${line} ${command(...withStoreDirection(commandName, missing))}`;
}

/** A line that names its own stores inherits no others, and a command refuses `--s3-region` without an S3 address. */
function unusedStoreTypesOf(line: string): readonly string[] {
  const words = line.match(WORD) ?? [];
  const values = words.filter((_, index) => ['--from', '--to'].includes(words[index - 1] ?? ''));
  const addresses = values.map((value) => value.replaceAll("'", ''));
  const kinds = new Set<string>(addresses.map((address) => parseStoreAddress(address, '/').kind));
  if (kinds.size === 0) return [];
  return OBJECT_STORE_TYPES.filter((type) => !kinds.has(type));
}

/**
 * Rewrites the commands of a step, including those in its notes. The parts of a block are complete when it is built.
 * @param complete rewrites one line, for example with {@link completeCommand}
 */
export function withCommands(step: Step, complete: (line: string) => string): Step {
  const inCommand = (each: Command): Command => (typeof each === 'string' ? complete(each) : each);
  const inNote = (note: Note): Note => (typeof note === 'string' ? note.split('\n').map(complete).join('\n') : note);
  return { ...step, commands: step.commands.map(inCommand), notes: step.notes?.map(inNote) };
}
