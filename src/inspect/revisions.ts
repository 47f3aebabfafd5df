/** The revisions that a snapshot contains, and the history of keys across them: their states and changes. */
import { openBolt } from '../boltdb/bolt.ts';
import { blame } from '../boltdb/errors.ts';
import type { TimeMark } from '../changes/point-in-time.ts';
import { WardenError } from '../errors.ts';
import type { RevisionMark } from '../format/types.ts';
import { readHead } from '../mvcc/head.ts';
import { newerSchema } from '../mvcc/schema.ts';
import { compareBigints, partitionPoint } from '../util/values.ts';
import type { KeyEntry, KeyRevision, OpenedSnapshot } from './types.ts';

export interface RevisionRange {
  /** The compact revision, or 1n if the history was never compacted. */
  readonly first: bigint;
  readonly last: bigint;
  /** A warning that results may be incomplete, because an unknown, newer etcd version wrote the snapshot. */
  readonly newer?: string | undefined;
}

/** @throws WardenError `not-bolt`, `not-etcd`, `bolt-damaged` */
export async function readRevisionRange(snapshot: OpenedSnapshot, signal: AbortSignal): Promise<RevisionRange> {
  const manifest = snapshot.backup?.manifest;
  if (manifest !== undefined)
    return { ...revisionRangeOf(BigInt(manifest.compactRevision), BigInt(manifest.revision)), newer: newerSchema(manifest) };
  const head = await openBolt(snapshot.file, signal)
    .then((db) => readHead(db, signal))
    .catch((error: unknown) => Promise.reject(blame(error, snapshot.name)));
  return { ...revisionRangeOf(head.compactRevision, head.revision), newer: newerSchema(head) };
}

/** As in etcd, the state at the compacted revision itself is still available. */
function revisionRangeOf(compactRevision: bigint, revision: bigint): RevisionRange {
  return { first: compactRevision > 1n ? compactRevision : 1n, last: revision };
}

/**
 * @param requested the value of `--revision`. Default: the latest revision
 * @throws WardenError `revision-compacted`, `revision-future`
 */
export function chooseRevision(requested: bigint | undefined, held: RevisionRange, name: string): bigint {
  if (requested === undefined) return held.last;
  const hint = `${name} contains revisions ${held.first} to ${held.last}; find another backup with \`etcd-warden list\``;
  if (requested < held.first)
    throw new WardenError('revision-compacted', `revision ${requested} is already compacted in ${name}`, { hint });
  if (requested > held.last) throw new WardenError('revision-future', `revision ${requested} is newer than ${name}`, { hint });
  return requested;
}

/** The last change to a key up to `revision`, which may be a deletion. */
export function changeAt(entry: KeyEntry, revision: bigint): KeyRevision | undefined {
  return entry.revisions.findLast(({ main }) => main <= revision);
}

/** The last change to a key, provided that the key existed at `revision`. */
export function liveAt(entry: KeyEntry, revision: bigint): KeyRevision | undefined {
  // `etcdutl snapshot restore --bump-revision` writes a record without a key, which etcd clients never see.
  if (entry.key.length === 0) return undefined;
  const change = changeAt(entry, revision);
  return change === undefined || change.tombstone ? undefined : change;
}

// Merges the changes to one key from one or more backups with the same history.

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
  known.sort((a, b) => compareBigints(a.revision, b.revision));
  // Gap `i` holds the revisions between the marks `i - 1` and `i`. UTC times with milliseconds can be compared as strings.
  const befores = known.map(({ time }) => time);
  for (let gap = known.length - 2; gap >= 0; gap -= 1) if (befores[gap + 1]! < befores[gap]!) befores[gap] = befores[gap + 1]!;
  const afters = Array.from<string | undefined>({ length: known.length + 1 });
  for (const [index, { time }] of known.entries()) {
    // A recorder can lag behind the cluster, so a later mark may still name an earlier revision. It counts only for
    // the gaps that do not end before its time.
    const gapsThatEndEarlier = partitionPoint(befores.length, (gap) => befores[gap]! < time);
    const gap = Math.max(index + 1, gapsThatEndEarlier);
    afters[gap] = laterOf(afters[gap], time);
  }
  for (let gap = 1; gap < afters.length; gap += 1) afters[gap] = laterOf(afters[gap], afters[gap - 1]);
  return (main) => {
    const gap = partitionPoint(known.length, (index) => known[index]!.revision < main);
    return { after: afters[gap], before: befores[gap] };
  };
}

function laterOf(a: string | undefined, b: string | undefined): string | undefined {
  return a === undefined || (b !== undefined && b > a) ? b : a;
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
