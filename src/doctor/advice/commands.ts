/** Completes etcd-warden commands, so that an operator can paste them unchanged. */
import { command } from '../../quote.ts';
import type { Step } from '../../step.ts';

/** @returns the flags for this command, as command-line arguments */
export type FlagsFor = (verb: string) => readonly string[];

/** These commands read no store. */
export const ETCD_ONLY: ReadonlySet<string> = new Set(['compact', 'defrag', 'disarm', 'member']);

/** A command with these flags uses a different configuration, or contacts neither the cluster nor the stores. */
const ALONE = /\s--(?:config|check)\b/;
/** A command with these flags needs no store. `--log` passes its connection flags on to the commands that it prints. */
const NO_STORE = /\s--(?:cluster-only|log)\b/;
/** These arguments make a command connect to the cluster, which it otherwise does not. */
const ALSO_ETCD = /\s(?:--put|--put-prefix|live)(?=\s|$)/;
/** Flag aliases, mapped to one canonical name. */
const SAME: Readonly<Record<string, string>> = { '--to': '--from' };

/** Appends the missing flags to an `etcd-warden COMMAND ...` line. Other lines are returned unchanged. */
export function completed(line: string, flagsFor: FlagsFor): string {
  const verb = /^etcd-warden ([a-z][a-z-]*)/.exec(line)?.[1];
  if (verb === undefined || ALONE.test(line)) return line;
  const present = new Set((line.match(/(?<=\s)--[a-z0-9-]+/g) ?? []).map((flag) => SAME[flag] ?? flag));
  let isMissing = true;
  const missing = flagsFor(NO_STORE.test(line) ? 'member' : ALSO_ETCD.test(line) ? 'status' : verb).filter((word) => {
    // A value follows its flag.
    if (word.startsWith('--')) isMissing = !present.has(SAME[word] ?? word);
    return isMissing;
  });
  return missing.length === 0 ? line : `${line} ${command(...missing)}`;
}

/**
 * Rewrites the commands of a step, including those in its notes.
 * @param whole rewrites one line, for example with {@link completed}
 */
export function withCommands(step: Step, whole: (line: string) => string): Step {
  const inNote = (note: string): string => note.split('\n').map(whole).join('\n');
  return { ...step, commands: step.commands.map(whole), notes: step.notes?.map(inNote) };
}
