/** Searches for deleted keys, newest first: in the history of etcd, then in the change log and the backups in turn. */
import { refused } from '../../errors.ts';
import { minOf } from '../../util/values.ts';
import { isInRange } from '../range.ts';
import { keyRevisionOf } from '../record-directory.ts';
import { liveAt } from '../revisions.ts';
import type { KeyEntry, KeyRange, KeyRevision } from '../types.ts';
import { DeletedKeys, type DeletionFilter, MAX_TRACKED_KEYS, type ValueSource } from './deleted-keys.ts';
import { type History, type Keep, type KeysWithHistory, type Past, type StoredPast, withBackupKeys } from './past.ts';

export interface KeySearchQuery {
  readonly ranges: readonly KeyRange[];
  /** Whether a key belongs to etcd-warden. */
  readonly own: (key: Buffer) => boolean;
  /** Later deletions are ignored. */
  readonly last: bigint | undefined;
}

/** A week of changes takes many minutes. After this time, the change log is read only where a backup shows a deletion. */
const CHANGE_LOG_TIMEOUT_MS = 30_000;

export class KeySearch {
  readonly deleted: DeletedKeys;
  readonly #query: KeySearchQuery;
  #changeLogMs = 0;

  private constructor(head: bigint, query: KeySearchQuery) {
    this.deleted = new DeletedKeys(head, query.last);
    this.#query = query;
  }

  static async start(live: KeysWithHistory, query: KeySearchQuery, signal: AbortSignal): Promise<KeySearch> {
    const search = new KeySearch(live.held.last, query);
    await search.#readSnapshot(live, { kind: 'etcd' }, signal);
    return search;
  }

  /**
   * Goes back until older data cannot change the chosen keys. What cannot be read is a gap.
   * @throws WardenError `refused` if the ranges have too many keys
   */
  async readStored(past: Past, filter: DeletionFilter, signal: AbortSignal): Promise<void> {
    for (const history of this.#historiesOf(past)) {
      if (this.deleted.isSettled(filter)) return;
      await this.#readBackTo(history, past, signal);
    }
  }

  /** Goes back by one more backup, so that the list of earlier deletions does not end at a compaction. */
  async readEarlier(past: Past, signal: AbortSignal): Promise<void> {
    const [history] = this.#historiesOf(past);
    if (history !== undefined) await this.#readBackTo(history, past, signal);
  }

  /** Takes the keys that are missing now from the newest backup of another cluster. */
  async readUnrelated(stored: StoredPast, signal: AbortSignal): Promise<void> {
    this.#requireRoom();
    const readKeys = async (keys: KeysWithHistory): Promise<void> => {
      for await (const entry of this.#entriesOf(keys, signal)) {
        const put = liveAt(entry, keys.held.last);
        if (put !== undefined) this.deleted.addUnrelated(entry.key, put, stored.backup);
      }
    };
    await withBackupKeys(stored.backup, stored, readKeys, signal);
  }

  #historiesOf(past: Past): History[] {
    return past.historiesFrom(this.deleted.until - 1n);
  }

  async #readBackTo(history: History, past: Past, signal: AbortSignal): Promise<void> {
    const source = { kind: 'backup', backup: history.backup! } as const;
    const skip = (error: unknown): undefined => past.skip(error, signal);
    this.#requireRoom();
    const isInTime = this.#changeLogMs < CHANGE_LOG_TIMEOUT_MS;
    if (isInTime || (await this.#hasMissingKey(history, signal).catch(skip))) await this.#readChangeLog(history.held.last, past, signal);
    this.#requireRoom();
    await history.read((keys) => this.#readSnapshot(keys, source, signal), signal).catch(skip);
  }

  async #hasMissingKey(history: History, signal: AbortSignal): Promise<boolean> {
    let isFound = false;
    await history.read(async (keys) => {
      for await (const entry of this.#entriesOf(keys, signal)) {
        isFound = liveAt(entry, keys.held.last) !== undefined && !this.deleted.isTracked(entry.key);
        if (isFound) return;
      }
    }, signal);
    return isFound;
  }

  async #readChangeLog(after: bigint, past: Past, signal: AbortSignal): Promise<void> {
    const { deleted } = this;
    const { until } = deleted;
    if (after >= until) return;
    const startMs = performance.now();
    const keep: Keep<readonly [Buffer, KeyRevision]> = ({ main, tombstone }, record) => {
      const isWanted = after < main && main <= until && this.#matches(record.key);
      return isWanted ? [Buffer.from(record.key), keyRevisionOf(record, main, tombstone)] : undefined;
    };
    for await (const { segment, changes } of past.readChanges(await past.listSegments(after, until, signal), keep, signal)) {
      if (changes === undefined) continue;
      this.#requireRoom();
      deleted.continueAt(segment.last);
      const source = { kind: 'change-log', segment } as const;
      // Segments can overlap.
      for (const [key, change] of changes.toReversed()) if (change.main <= deleted.until) deleted.addChange(key, change, source);
      deleted.until = segment.first > after ? minOf(deleted.until, segment.first - 1n) : after;
    }
    this.#changeLogMs += performance.now() - startMs;
  }

  async #readSnapshot(keys: KeysWithHistory, source: ValueSource, signal: AbortSignal): Promise<void> {
    const { first, last } = keys.held;
    this.deleted.continueAt(last);
    for await (const entry of this.#entriesOf(keys, signal)) this.deleted.addEntry(entry, first, source);
    this.deleted.finishSnapshot(first);
  }

  async *#entriesOf({ directory }: KeysWithHistory, signal: AbortSignal): AsyncGenerator<KeyEntry, void, undefined> {
    for (const range of this.#query.ranges)
      for await (const entry of directory.entries(range, signal)) {
        signal.throwIfAborted();
        // A restore that bumps the revision writes a record without a key.
        if (entry.key.length > 0 && !this.#query.own(entry.key)) yield entry;
      }
  }

  #matches(key: Buffer): boolean {
    return this.#query.ranges.some((range) => isInRange(key, range)) && !this.#query.own(key);
  }

  #requireRoom(): void {
    if (!this.deleted.isFull) return;
    throw refused(`the search would have to compare more than ${MAX_TRACKED_KEYS} keys with the backups`, 'use a longer prefix');
  }
}
