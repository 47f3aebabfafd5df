/** Merges the changes to one key from one or more backups with the same history. */
import type { TimeMark } from '../changes/point-in-time.ts';
import type { RevisionMark } from '../format/types.ts';
import { compareBigints } from '../util/values.ts';
import type { KeyEntry, KeyRevision } from './types.ts';

/** The interval in which a revision was written: later than `after`, and no later than `before`. Times are RFC 3339. */
export interface TimeBracket {
  readonly after: string | undefined;
  readonly before: string | undefined;
}

export interface HistoryLine {
  readonly revision: KeyRevision;
  readonly when: TimeBracket;
  /** The names of the snapshots that contain this change. */
  readonly heldBy: readonly string[];
}

export interface KnownChanges {
  readonly name: string;
  readonly entry: KeyEntry;
}

/**
 * Returns the changes from all snapshots, oldest first.
 * @param marks revisions of the same history with known times, in any order
 */
export function mergeHistory(known: readonly KnownChanges[], marks: readonly RevisionMark[]): HistoryLine[] {
  const lines = new Map<string, { revision: KeyRevision; heldBy: string[] }>();
  for (const { name, entry } of known) {
    for (const revision of entry.revisions) {
      const id = `${revision.main}/${revision.sub}`;
      const line = lines.get(id);
      if (line === undefined) lines.set(id, { revision, heldBy: [name] });
      else line.heldBy.push(name);
    }
  }
  const ordered = [...lines.values()].sort(
    (a, b) => compareBigints(a.revision.main, b.revision.main) || compareBigints(a.revision.sub, b.revision.sub),
  );
  const brackets = bracketsOf(marks);
  return ordered.map(({ revision, heldBy }) => ({ revision, heldBy, when: brackets(revision.main) }));
}

/** Revisions above a mark's revision were written after its time, and all others before it. */
export function bracketsOf(marks: readonly RevisionMark[]): (main: bigint) => TimeBracket {
  const known = marks.map(({ time, revision }) => ({ time, revision: BigInt(revision) }));
  return (main) => {
    // UTC times with milliseconds can be compared as strings.
    let before: string | undefined;
    for (const { time, revision } of known) if (revision >= main && (before === undefined || time < before)) before = time;
    let after: string | undefined;
    for (const { time, revision } of known) {
      // A recorder can lag behind the cluster, so a later mark may still name an earlier revision.
      const isEarlier = revision < main && (before === undefined || time <= before);
      if (isEarlier && (after === undefined || time > after)) after = time;
    }
    return { after, before };
  };
}

export function revisionMarkOf({ timeMs, revision }: TimeMark): RevisionMark {
  return { time: new Date(timeMs).toISOString(), revision: String(revision) };
}

export function bracketText({ after, before }: TimeBracket): string | undefined {
  const seconds = (time: string): string => time.replace(/\.\d+Z$/u, 'Z');
  if (after !== undefined && before !== undefined) return `${seconds(after)} to ${seconds(before)}`;
  if (before !== undefined) return `before ${seconds(before)}`;
  return after === undefined ? undefined : `after ${seconds(after)}`;
}
