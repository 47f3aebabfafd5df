/** The older backups and the change log of an opened snapshot, as far as they can be read cheaply and within a deadline. */
import { isEligible } from '../../catalog/choice.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { readDatedChanges } from '../../changes/dated-changes.ts';
import { findRestorePath, nearestRestorable, restorableRanges, type TimeMark } from '../../changes/point-in-time.ts';
import { firstRevision } from '../../changes/recovery-window.ts';
import { decodingBytesOf } from '../../changes/segments/read-segments.ts';
import { chooseSegments, coverage, readStoredChanges, type RevisionRange, type StoredSegment } from '../../changes/segments/segments.ts';
import type { RevisionMark } from '../../format/types.ts';
import type { KeyValue } from '../../mvcc/key-value.ts';
import type { Revision } from '../../mvcc/revision.ts';
import { readAhead } from '../../store/read/read-ahead.ts';
import type { Store } from '../../store/types.ts';
import { raceTimeout } from '../../util/timeouts.ts';
import { maxOf } from '../../util/values.ts';
import { openCopies } from '../copies.ts';
import { bracketsOf, revisionMarkOf, type TimeBracket } from '../revisions.ts';
import { openKeyIndex } from '../index/reader.ts';
import type { KeyDirectory } from '../types.ts';
import type { Deletion } from './timeline.ts';

export interface PastSources {
  /** Undefined for a snapshot file. */
  readonly catalog: Catalog | undefined;
  readonly stores: readonly Store[];
  readonly changeStores: readonly Store[];
  readonly identities: readonly string[] | undefined;
}

export interface KeysWithHistory {
  readonly directory: KeyDirectory;
  readonly held: RevisionRange;
}

/** The opened snapshot, or a backup whose key index is read on demand. */
export interface History {
  readonly held: RevisionRange;
  /** @throws if the key index cannot be read */
  readonly read: (visit: (keys: KeysWithHistory) => Promise<void>, signal: AbortSignal) => Promise<void>;
}

/** Data that `get` can read. */
export interface ReadablePoint {
  /** Undefined for a snapshot file. */
  readonly backup: Backup | undefined;
  readonly revision: bigint;
  /** Whether the revision alone selects this data among all backups. */
  readonly isUnambiguous: boolean;
}

/** Receives views into a shared buffer, and returns the part to keep. */
export type Keep<Kept> = (revision: Revision, record: KeyValue) => Kept | undefined;

/** The older backups may take half of it, so that the change log gets its turn. */
const SEARCH_TIMEOUT_MS = 5000;
/** Bounds the memory for one segment. */
const MAX_CHANGES = 200_000;

export class Past {
  /** False if the time was up, or something could not be read. */
  isComplete = true;
  readonly opened: KeysWithHistory;
  readonly #backup: Backup | undefined;
  readonly #sources: PastSources;
  /** Those of the same generation. The revisions of other generations are unrelated. */
  readonly #backups: readonly Backup[];
  readonly #marks: RevisionMark[];
  #segments: readonly StoredSegment[] | undefined;
  #remainingMs: number;

  /** @param opened its history ends at the revision that the user has selected */
  constructor(opened: KeysWithHistory, backup: Backup | undefined, sources: PastSources, timeoutMs = SEARCH_TIMEOUT_MS) {
    this.opened = opened;
    this.#backup = backup;
    this.#sources = sources;
    this.#remainingMs = timeoutMs;
    const generation = sources.catalog?.backups.filter(({ generationId }) => generationId === backup?.generationId) ?? [];
    this.#backups = generation.filter((each) => isEligible(each) || each.id === backup?.id);
    this.#marks = generation.flatMap(({ manifest }) => manifest.marks);
  }

  /**
   * Runs one step of a search, for at most this share of the remaining time.
   * @throws only if the signal aborts
   */
  async attempt(work: (signal: AbortSignal) => Promise<void>, signal: AbortSignal, share = 1): Promise<void> {
    const startMs = performance.now();
    try {
      if (this.#remainingMs > 0) await raceTimeout(this.#remainingMs * share, signal, work);
      else this.isComplete = false;
    } catch {
      this.#skip(signal);
    }
    this.#remainingMs -= performance.now() - startMs;
  }

  /** Visits the backups before a revision, newest first, until `visit` returns true. One without a key index is skipped. */
  async visitBackups(
    before: bigint,
    visit: (keys: KeysWithHistory, signal: AbortSignal) => Promise<boolean>,
    signal: AbortSignal,
  ): Promise<void> {
    const older = this.#backups.filter(({ manifest }) => BigInt(manifest.revision) < before).toReversed();
    const visitAll = async (limited: AbortSignal): Promise<void> => {
      for (const backup of older) {
        const isDone = await this.#withIndex(backup, (keys) => visit(keys, limited), limited).catch(() => this.#skip(limited));
        if (isDone === true) return;
      }
    };
    await this.attempt(visitAll, signal, 0.5);
  }

  /** Returns the snapshots on the way back from a revision. Each reaches further back than the one before it. */
  historiesFrom(revision: bigint): History[] {
    const opened: History = { held: this.opened.held, read: (visit) => visit(this.opened) };
    const backups = this.#backups.toReversed().map((backup): History => ({
      held: heldBy(backup),
      read: (visit, signal) => this.#withIndex(backup, visit, signal),
    }));
    const histories: History[] = [];
    for (const history of [opened, ...backups]) {
      const reached = histories.at(-1)?.held.first ?? revision + 1n;
      if (history.held.first < reached) histories.push(history);
    }
    return histories;
  }

  /** Returns the last revision that is known to have been written by this time, or 0n. */
  async findRevisionAt(timeMs: number, signal: AbortSignal): Promise<bigint> {
    const segment = (await this.listSegments(0n, undefined, signal)).find(({ storedMs }) => storedMs <= timeMs);
    const marks = this.#marks.filter(({ time }) => Date.parse(time) <= timeMs);
    return marks.reduce((last, { revision }) => maxOf(last, BigInt(revision)), segment?.last ?? 0n);
  }

  /** Returns the segments with changes after `after` and up to `until`, newest first. */
  async listSegments(after: bigint, until: bigint | undefined, signal: AbortSignal): Promise<StoredSegment[]> {
    if (this.#backup === undefined) return [];
    if (this.#segments === undefined) {
      const { segments, unreachable } = await readStoredChanges(this.#sources.changeStores, this.#backup.cluster, signal);
      if (unreachable.length > 0) this.isComplete = false;
      const own = segments.filter(({ generationId }) => generationId === this.#backup?.generationId);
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
    const { changeStores: stores, identities } = this.#sources;
    const changes: Kept[] = [];
    const marks = new Set<TimeMark | undefined>();
    try {
      for await (const { kept, after, by } of readDatedChanges([segment], { stores, identities, signal }, keep)) {
        if (changes.length === MAX_CHANGES) return this.#skip(signal);
        changes.push(kept);
        marks.add(after).add(by);
      }
    } catch {
      return this.#skip(signal);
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
    if (this.#backup === undefined)
      return range.last < this.opened.held.first ? undefined : { backup: undefined, revision: range.last, isUnambiguous: false };
    const segments = this.#segments ?? [];
    const bases = this.#backups.map((backup) => {
      const { first, last } = heldBy(backup);
      return { backup, first, revision: last };
    });
    const revision = nearestRestorable(restorableRanges(bases, segments), range.last).before;
    if (revision === undefined || revision < range.first) return undefined;
    const newest = this.#sources.catalog?.backups.at(-1);
    // A backup that contains the revision needs no replay of the change log.
    const containing = bases.findLast((base) => base.first <= revision && revision <= base.revision)?.backup;
    if (containing !== undefined) return { backup: containing, revision, isUnambiguous: containing === newest };
    const backup = findRestorePath(revision, bases, segments)?.base.backup;
    return backup && { backup, revision, isUnambiguous: isEligible(backup) && backup.generationId === newest?.generationId };
  }

  async #withIndex<Result>(backup: Backup, visit: (keys: KeysWithHistory) => Promise<Result>, signal: AbortSignal): Promise<Result> {
    const options = { ...this.#sources, signal };
    const snapshot = await openCopies(backup, options);
    try {
      const directory = await openKeyIndex(snapshot, options);
      if (directory === undefined) throw new Error(`backup ${backup.id} has no key index`);
      try {
        return await visit({ directory, held: heldBy(backup) });
      } finally {
        await directory.close();
      }
    } finally {
      await snapshot.close();
    }
  }

  #skip(signal: AbortSignal): undefined {
    signal.throwIfAborted();
    this.isComplete = false;
    return undefined;
  }
}

function heldBy({ manifest }: Backup): RevisionRange {
  return { first: firstRevision(manifest), last: BigInt(manifest.revision) };
}
