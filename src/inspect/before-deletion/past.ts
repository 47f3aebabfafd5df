/** What is known about the past of the running cluster: its own history, its backups and its change log. */
import { backupsFor } from '../../catalog/choice.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { readDatedChanges } from '../../changes/dated-changes.ts';
import { findRestorePath, nearestRestorable, restorableRanges, type TimeMark } from '../../changes/point-in-time.ts';
import { firstRevision } from '../../changes/recovery-window.ts';
import { decodingBytesOf, readMarks, type ReadSegmentOptions } from '../../changes/segments/read-segments.ts';
import { chooseSegments, coverage, readStoredChanges, type RevisionRange, type StoredSegment } from '../../changes/segments/segments.ts';
import { asError } from '../../errors.ts';
import type { RevisionMark } from '../../format/types.ts';
import type { KeyValue } from '../../mvcc/key-value.ts';
import type { Revision } from '../../mvcc/revision.ts';
import { readAhead } from '../../store/read/read-ahead.ts';
import type { Store } from '../../store/types.ts';
import { raceTimeout } from '../../util/timeouts.ts';
import { maxOf, pushAll } from '../../util/values.ts';
import { openCopies } from '../copies.ts';
import { bracketsOf, revisionMarkOf, type TimeBracket } from '../revisions.ts';
import { openKeyDirectory } from '../key-directory.ts';
import type { KeyDirectory, KeyRange } from '../types.ts';
import type { Deletion } from './timeline.ts';

export interface PastSources {
  /** Undefined for a snapshot file. */
  readonly catalog: Catalog | undefined;
  readonly stores: readonly Store[];
  readonly changeStores: readonly Store[];
  readonly identities: readonly string[] | undefined;
}

/** The stored data of one history. */
export interface StoredPast extends PastSources {
  /** The newest backup of that history. */
  readonly backup: Backup;
  /** A backup without a key index is scanned for these keys. */
  readonly range: KeyRange;
  readonly scratchDirectory: string | undefined;
}

export interface KeysWithHistory {
  readonly directory: KeyDirectory;
  readonly held: RevisionRange;
}

/** The history of etcd, or a backup that is opened on demand. */
export interface History {
  /** Undefined for the history of etcd. */
  readonly backup: Backup | undefined;
  readonly held: RevisionRange;
  /** @throws if the backup cannot be read */
  readonly read: (visit: (keys: KeysWithHistory) => Promise<void>, signal: AbortSignal) => Promise<void>;
}

/** Data that `get` can read. */
export interface ReadablePoint {
  /** Undefined for the history of etcd. */
  readonly backup: Backup | undefined;
  readonly revision: bigint;
}

/** Receives views into a shared buffer, and returns the part to keep. */
export type Keep<Kept> = (revision: Revision, record: KeyValue) => Kept | undefined;

/** The older backups may take half of it, so that the change log gets its turn. */
const SEARCH_TIMEOUT_MS = 120_000;
/** Bounds the memory for one segment. */
const MAX_CHANGES = 400_000;

export class Past {
  /** Why the first part was skipped: the time was up, or it could not be read. */
  failure: string | undefined;
  readonly live: KeysWithHistory;
  readonly #stored: StoredPast | undefined;
  /** Those of the same generation. The revisions of other generations are unrelated. */
  readonly #backups: readonly Backup[];
  readonly #marks: RevisionMark[];
  readonly #datedSegments = new Set<StoredSegment>();
  #segments: readonly StoredSegment[] | undefined;
  #remainingMs: number;

  constructor(live: KeysWithHistory, stored: StoredPast | undefined, timeoutMs = SEARCH_TIMEOUT_MS) {
    this.live = live;
    this.#stored = stored;
    this.#remainingMs = timeoutMs;
    const generation = stored?.catalog?.backups.filter(({ generationId }) => generationId === stored.backup.generationId) ?? [];
    this.#backups = backupsFor('cluster-data', generation);
    this.#marks = backupsFor('reference', generation).flatMap(({ manifest }) => manifest.marks);
  }

  /**
   * Runs one step of a search, for at most this share of the remaining time.
   * @throws only if the signal aborts
   */
  async attempt(work: (signal: AbortSignal) => Promise<void>, signal: AbortSignal, share = 1): Promise<void> {
    const startMs = performance.now();
    try {
      if (this.#remainingMs > 0) await raceTimeout(this.#remainingMs * share, signal, work);
      else this.failure ??= 'the search took too long';
    } catch (error) {
      this.skip(error, signal);
    }
    this.#remainingMs -= performance.now() - startMs;
  }

  /** Visits the backups before a revision, newest first, until `visit` returns true. An unreadable one is skipped. */
  async visitBackups(
    before: bigint,
    visit: (keys: KeysWithHistory, signal: AbortSignal) => Promise<boolean>,
    signal: AbortSignal,
  ): Promise<void> {
    const older = this.#backups.filter(({ manifest }) => BigInt(manifest.revision) < before).toReversed();
    const visitAll = async (limited: AbortSignal): Promise<void> => {
      for (const backup of older) {
        const isDone = await withBackupKeys(backup, this.#stored!, (keys) => visit(keys, limited), limited).catch((error: unknown) =>
          this.skip(error, limited),
        );
        if (isDone === true) return;
      }
    };
    await this.attempt(visitAll, signal, 0.5);
  }

  /** Returns the snapshots on the way back from a revision. Each reaches further back than the one before it. */
  historiesFrom(revision: bigint): History[] {
    const live: History = { backup: undefined, held: this.live.held, read: (visit) => visit(this.live) };
    const backups = this.#backups.toReversed().map((backup): History => ({
      backup,
      held: heldBy(backup),
      read: (visit, signal) => withBackupKeys(backup, this.#stored!, visit, signal),
    }));
    const histories: History[] = [];
    for (const history of [live, ...backups]) {
      const reached = histories.at(-1)?.held.first ?? revision + 1n;
      if (history.held.first < reached) histories.push(history);
    }
    return histories;
  }

  /** Returns the last revision that is known to have been written by this time, or 0n. */
  async findRevisionAt(timeMs: number, signal: AbortSignal): Promise<bigint> {
    const segments = await this.listSegments(0n, undefined, signal);
    // A segment is stored shortly after its last change.
    const earlier = segments.find(({ storedMs }) => storedMs <= timeMs);
    const next = segments.findLast(({ storedMs }) => storedMs > timeMs);
    for (const segment of [earlier, next]) await this.#readMarks(segment, signal);
    const marks = this.#marks.filter(({ time }) => Date.parse(time) <= timeMs);
    return marks.reduce((last, { revision }) => maxOf(last, BigInt(revision)), earlier?.last ?? 0n);
  }

  /** Lets {@link timeOf} use the time marks of the change log around a revision. */
  async readMarksNear(revision: bigint, signal: AbortSignal): Promise<void> {
    const [own, previous] = await this.listSegments(0n, revision, signal);
    for (const segment of [own, previous]) await this.#readMarks(segment, signal);
  }

  async #readMarks(segment: StoredSegment | undefined, signal: AbortSignal): Promise<void> {
    if (segment === undefined || this.#datedSegments.has(segment)) return;
    this.#datedSegments.add(segment);
    const marks = await readMarks(segment, this.readOptionsFor(signal)).catch((error: unknown) => this.skip(error, signal));
    pushAll(this.#marks, marks?.map(revisionMarkOf) ?? []);
  }

  /** Whether the change log has this revision. Call {@link listSegments} first. */
  isRecorded(revision: bigint): boolean {
    return this.#segments?.some(({ first, last }) => first <= revision && revision <= last) === true;
  }

  readOptionsFor(signal: AbortSignal): ReadSegmentOptions {
    const { changeStores = [], identities, catalog } = this.#stored ?? {};
    return { stores: changeStores, identities, trust: catalog?.trust, signal };
  }

  /** Returns the segments with changes after `after` and up to `until`, newest first. */
  async listSegments(after: bigint, until: bigint | undefined, signal: AbortSignal): Promise<StoredSegment[]> {
    if (this.#stored === undefined) return [];
    if (this.#segments === undefined) {
      const { changeStores, backup } = this.#stored;
      const { segments, unreachable } = await readStoredChanges(changeStores, backup.cluster, signal);
      for (const { error } of unreachable) this.skip(error, signal);
      const own = segments.filter(({ generationId }) => generationId === backup.generationId);
      this.#segments = coverage(own).flatMap(({ first, last }) => chooseSegments(own, first - 1n, last) ?? []);
    }
    return this.#segments.filter(({ first, last }) => last > after && first <= (until ?? first)).toReversed();
  }

  /**
   * Reads several segments at once, because an hour has 180 of them. Yields them in the given order, without `changes` if
   * one cannot be read.
   */
  readChanges<Kept>(
    segments: readonly StoredSegment[],
    keep: Keep<Kept>,
    signal: AbortSignal,
  ): AsyncIterable<{ readonly segment: StoredSegment; readonly changes: Kept[] | undefined }> {
    const options = { signal, bytesOf: decodingBytesOf };
    return readAhead(
      segments,
      async (segment, reading) => ({ segment, changes: await this.#readSegment(segment, keep, reading) }),
      options,
    );
  }

  async #readSegment<Kept>(segment: StoredSegment, keep: Keep<Kept>, signal: AbortSignal): Promise<Kept[] | undefined> {
    const changes: Kept[] = [];
    const marks = new Set<TimeMark | undefined>();
    try {
      for await (const { kept, after, by } of readDatedChanges([segment], this.readOptionsFor(signal), keep)) {
        if (changes.length === MAX_CHANGES) throw new Error(`${segment.key} has more than ${MAX_CHANGES} such changes`);
        changes.push(kept);
        marks.add(after).add(by);
      }
    } catch (error) {
      return this.skip(error, signal);
    }
    for (const mark of marks) if (mark !== undefined) this.#marks.push(revisionMarkOf(mark));
    return changes;
  }

  timeOf({ intact, by }: Deletion): TimeBracket {
    const bracketOf = bracketsOf(this.#marks);
    return { after: bracketOf(intact.last + 1n).after, before: bracketOf(by).before };
  }

  /** Returns the last of these revisions that can be read. */
  lastPointIn(range: RevisionRange): ReadablePoint | undefined {
    if (range.last >= this.live.held.first) return { backup: undefined, revision: range.last };
    const segments = this.#segments ?? [];
    const bases = this.#backups.map((backup) => {
      const { first, last } = heldBy(backup);
      return { backup, first, revision: last };
    });
    const revision = nearestRestorable(restorableRanges(bases, segments), range.last).before;
    if (revision === undefined || revision < range.first) return undefined;
    // A backup that contains the revision needs no replay of the change log.
    const containing = bases.findLast((base) => base.first <= revision && revision <= base.revision)?.backup;
    const backup = containing ?? findRestorePath(revision, bases, segments)?.base.backup;
    return backup && { backup, revision };
  }

  /** Notes why a part of the past is left out. @throws only if the signal has aborted */
  skip(error: unknown, signal: AbortSignal): undefined {
    signal.throwIfAborted();
    this.failure ??= asError(error).message;
    return undefined;
  }
}

export async function withBackupKeys<Result>(
  backup: Backup,
  stored: StoredPast,
  visit: (keys: KeysWithHistory) => Promise<Result>,
  signal: AbortSignal,
): Promise<Result> {
  const options = { ...stored, signal };
  const snapshot = await openCopies(backup, options);
  try {
    const { directory } = await openKeyDirectory(snapshot, options);
    try {
      directory.expect?.(stored.range);
      return await visit({ directory, held: heldBy(backup) });
    } finally {
      await directory.close();
    }
  } finally {
    await snapshot.close();
  }
}

function heldBy({ manifest }: Backup): RevisionRange {
  return { first: firstRevision(manifest), last: BigInt(manifest.revision) };
}
