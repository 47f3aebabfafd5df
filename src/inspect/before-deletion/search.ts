/** Searches for the last state before a deletion: of one key or Kubernetes object, of a prefix, or of a kind. */
import type { StoredSegment } from '../../changes/segments/segments.ts';
import { isEncryptedAtRest } from '../../mvcc/kubernetes.ts';
import { differences, noDifferences, snapshotSide } from '../diff.ts';
import type { Keyring } from '../keyring.ts';
import { deletionTimeOf, readObject } from '../objects/reader.ts';
import { isInRange } from '../range.ts';
import { changeAt, type CountedChange, DeletionSearch, liveAt } from '../revisions.ts';
import type { KeyRange } from '../types.ts';
import type { Keep, KeysWithHistory, Past, ReadablePoint } from './past.ts';
import { type Deletion, isExact, type KeyState, Timeline } from './timeline.ts';

export interface KeyQuery {
  readonly key: Buffer;
  readonly keyring: Keyring;
  /** The key of a namespace is deleted after its objects, so its tombstone does not say when the deletion began. */
  readonly isNamespace: boolean;
  /** Whether the search goes on if the key is intact in the opened data. */
  readonly includesIntact: boolean;
  /** Whether changes after the opened data count too. */
  readonly includesLater: boolean;
}

export interface KeyFate {
  /** The state in the opened data. Undefined if it could not be read. */
  readonly opened: KeyState | undefined;
  readonly newest: KeyState | undefined;
  readonly deletion: Deletion | undefined;
  /** The newest data in which the key is intact, unless a deletion follows. */
  readonly present: ReadablePoint | undefined;
}

/** A key that exists was rarely deleted before, so only this many backups before its creation are searched. */
const BACKUPS_BEFORE_CREATION = 3;

/** The key indexes of older backups narrow down which part of the change log is worth reading. */
export async function findKeyFate(past: Past, query: KeyQuery, signal: AbortSignal): Promise<KeyFate> {
  const search = new KeySearch(past, query);
  const { timeline } = search;
  await past.attempt((limited) => search.readBackup(past.opened, limited), signal);
  const opened = timeline.newest();
  const isWanted = opened !== undefined && (opened.kind !== 'intact' || query.includesIntact);
  if (isWanted) {
    await search.readOlderBackups(opened, signal);
    await past.attempt((limited) => search.readChangeLog(opened, limited), signal);
  }
  const newest = timeline.newest();
  const present =
    newest?.kind === 'intact' ? past.lastPointIn({ first: newest.createRevision, last: timeline.knownUntil(newest) }) : undefined;
  return { opened, newest, present, deletion: isWanted ? search.lastDeletion() : undefined };
}

class KeySearch {
  readonly timeline = new Timeline();
  readonly #past: Past;
  readonly #query: KeyQuery;
  readonly #readSegments = new Set<StoredSegment>();
  #lastTombstone: bigint | undefined;

  constructor(past: Past, query: KeyQuery) {
    this.#past = past;
    this.#query = query;
  }

  /** If no earlier value was seen, a tombstone still proves that the key existed just before. */
  lastDeletion(): Deletion | undefined {
    const by = this.#query.isNamespace ? undefined : this.#lastTombstone;
    return this.timeline.lastDeletion() ?? (by === undefined ? undefined : { intact: { first: by - 1n, last: by - 1n }, by });
  }

  async readBackup({ directory, held }: KeysWithHistory, signal: AbortSignal): Promise<void> {
    const { key } = this.#query;
    const entry = (await directory.find(key, signal)) ?? { key, revisions: [] };
    const oldest = changeAt(entry, held.first);
    const first = oldest?.main ?? held.first;
    const states = oldest === undefined ? [absentAt(first)] : [];
    // A deletion cannot be taken back, so the values before an intact one need not be read.
    let intactSince: bigint | undefined;
    for (const revision of entry.revisions.filter(({ main }) => first <= main && main <= held.last).toReversed()) {
      if (revision.createRevision === intactSince) continue;
      const state = this.#stateOf(revision, revision.tombstone ? undefined : await directory.value(entry, revision, signal));
      states.push(state);
      if (state.kind !== 'intact') continue;
      intactSince = state.createRevision;
      const isLastBeforeDeletion = revision !== changeAt(entry, held.last);
      if (isLastBeforeDeletion) break;
    }
    this.timeline.add({ first, last: held.last }, states);
  }

  async readOlderBackups(opened: KeyState, signal: AbortSignal): Promise<void> {
    if (this.timeline.lastDeletion() !== undefined) return;
    const exists = opened.kind === 'intact';
    let remaining = exists ? BACKUPS_BEFORE_CREATION : Infinity;
    const visit = async (keys: KeysWithHistory, limited: AbortSignal): Promise<boolean> => {
      await this.readBackup(keys, limited);
      remaining -= 1;
      return remaining === 0 || this.timeline.lastDeletion() !== undefined;
    };
    await this.#past.visitBackups(exists ? opened.createRevision : this.#past.opened.held.last, visit, signal);
  }

  /** Reads the part around a known deletion first, because the time may not suffice for the rest. */
  async readChangeLog(opened: KeyState, signal: AbortSignal): Promise<void> {
    const { held } = this.#past.opened;
    const known = this.timeline.lastDeletion();
    if (known !== undefined) await this.#readBetween(known.intact.last, known.by, signal);
    if (this.#query.includesLater) await this.#readBetween(held.last, undefined, signal);
    // A key can come and go between two backups.
    if (opened.kind !== 'intact') await this.#readBetween(known?.by ?? 0n, held.first, signal);
  }

  async #readBetween(after: bigint, until: bigint | undefined, signal: AbortSignal): Promise<void> {
    const { key, includesLater } = this.#query;
    const end = this.#past.opened.held.last;
    const isSelected = (revision: bigint): boolean => includesLater || revision <= end;
    const keep: Keep<KeyState> = ({ main, tombstone }, record) => {
      if (!isSelected(main) || !record.key.equals(key)) return undefined;
      return this.#stateOf({ main, createRevision: record.createRevision }, tombstone ? undefined : record.value);
    };
    const listed = await this.#past.listSegments(after, until, signal);
    const unread = listed.filter((segment) => !this.#readSegments.has(segment) && !this.#isSettledAfter(segment.last));
    for await (const { segment, changes } of this.#past.readChanges(unread, keep, signal)) {
      const { first, last } = segment;
      this.#readSegments.add(segment);
      if (changes !== undefined) this.timeline.add({ first, last: isSelected(last) ? last : end }, changes);
      if (this.#isSettledAfter(first - 1n)) return;
    }
  }

  /** Whether the changes up to this revision can no longer alter the result. */
  #isSettledAfter(revision: bigint): boolean {
    const deletion = this.timeline.lastDeletion();
    return deletion !== undefined && isExact(deletion) && deletion.by > revision;
  }

  /** @param value undefined for a tombstone */
  #stateOf({ main, createRevision }: Pick<KeyState, 'main' | 'createRevision'>, value: Buffer | undefined): KeyState {
    if (value === undefined) {
      if (main > (this.#lastTombstone ?? 0n)) this.#lastTombstone = main;
      return absentAt(main);
    }
    const { key, keyring, isNamespace } = this.#query;
    const plain = keyring.plainOf(key, value);
    if (isNamespace && isEncryptedAtRest(plain)) throw new Error('an encrypted namespace does not show whether it is being deleted');
    const object = readObject(plain);
    const deletionTime = object && deletionTimeOf(object);
    if (deletionTime === undefined) return { main, createRevision, kind: 'intact' };
    // The timestamp of other kinds is the end of a grace period.
    return { main, createRevision, kind: 'terminating', deletionTime: isNamespace ? deletionTime : undefined };
  }
}

function absentAt(main: bigint): KeyState {
  return { main, kind: 'absent', createRevision: 0n };
}

export interface RangeDeletion extends Deletion {
  readonly keys: number;
}

const MAX_EXAMPLES = 3;

export async function findRangeDeletion(past: Past, ranges: readonly KeyRange[], signal: AbortSignal): Promise<RangeDeletion | undefined> {
  const { opened } = past;
  let found: RangeDeletion | undefined;
  const readable = (search: DeletionSearch): RangeDeletion | undefined => {
    const deletion = deletionOf(search);
    return deletion !== undefined && past.lastPointIn(deletion.intact) !== undefined ? deletion : undefined;
  };

  async function readOwnHistory(limited: AbortSignal): Promise<void> {
    found = readable(await collectDeletions(opened, ranges, limited));
  }

  let goneBy = opened.held.first;
  async function readBackup(older: KeysWithHistory, limited: AbortSignal): Promise<boolean> {
    const { first, last } = older.held;
    const keys = await countLostKeys(older, opened, ranges, limited);
    found = keys > 0 ? { intact: { first: last, last }, by: goneBy, keys } : readable(await collectDeletions(older, ranges, limited));
    goneBy = first;
    return found !== undefined;
  }

  async function readChangeLog(limited: AbortSignal): Promise<void> {
    const after = found?.intact.last ?? 0n;
    const until = found?.by ?? opened.held.last;
    const search = new DeletionSearch();
    const keep: Keep<CountedChange> = ({ main, tombstone }, { key, version }) => {
      const isCounted = (tombstone || version === 1n) && after < main && main <= until;
      return isCounted && ranges.some((range) => isInRange(key, range)) ? { main, tombstone, version } : undefined;
    };
    // With only a part of the changes, the result could be a state in the middle of the deletion.
    const segments = await past.listSegments(after, until, limited);
    for await (const { changes } of past.readChanges(segments, keep, limited)) {
      if (changes === undefined) return;
      for (const change of changes) search.add(change);
    }
    found = readable(search) ?? found;
  }

  await past.attempt(readOwnHistory, signal);
  if (found === undefined) await past.visitBackups(opened.held.last, readBackup, signal);
  if (found === undefined || !isExact(found)) await past.attempt(readChangeLog, signal);
  return found;
}

/** Collects the deletions in these ranges, as far as the backup contains their history. */
export async function collectDeletions(
  { directory, held }: KeysWithHistory,
  ranges: readonly KeyRange[],
  signal: AbortSignal,
): Promise<DeletionSearch> {
  const search = new DeletionSearch();
  for (const range of ranges)
    for await (const { revisions } of directory.entries(range, signal)) {
      // The state before a tombstone at the compacted revision is no longer in the backup.
      for (const change of revisions) if (held.first < change.main && change.main <= held.last) search.add(change);
      if (search.isUnclear) return search;
    }
  return search;
}

/** Returns the first few keys that existed at an earlier revision, and were written again since. */
export async function findChangedKeys(
  { directory, held }: KeysWithHistory,
  range: KeyRange,
  since: bigint,
  signal: AbortSignal,
): Promise<Buffer[]> {
  const keys: Buffer[] = [];
  for await (const entry of directory.entries(range, signal)) {
    const newest = liveAt(entry, held.last);
    const hasChanged = newest !== undefined && newest.createRevision <= since && since < newest.main;
    if (hasChanged) keys.push(Buffer.from(entry.key));
    if (keys.length === MAX_EXAMPLES) break;
  }
  return keys;
}

function deletionOf(search: DeletionSearch): RangeDeletion | undefined {
  const result = search.result();
  return result && { intact: { first: result.revision, last: result.revision }, by: result.revision + 1n, keys: result.deletions };
}

/** Keys with a lease do not count: they are meant to disappear. */
async function countLostKeys(
  older: KeysWithHistory,
  newer: KeysWithHistory,
  ranges: readonly KeyRange[],
  signal: AbortSignal,
): Promise<number> {
  const [olds, news] = [snapshotSide(older.directory, older.held.last), snapshotSide(newer.directory, newer.held.last)];
  let lost = 0;
  for (const range of ranges) {
    const found = differences(olds, news, { range, signal, sameHistory: true, compare: () => 'same', counts: noDifferences() });
    for await (const { kind, before } of found) if (kind === 'removed' && before.lease === 0n) lost += 1;
  }
  return lost;
}
