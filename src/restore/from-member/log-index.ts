/**
 * Indexes the writes in a member's entire raft log. The log has checksums and the pages of the database have none, so
 * the log can tell which records are wrong, and which entry wrote a record.
 */
import { updateCrc32c } from '../../mvcc/crc32c/crc32c.ts';
import { digestKey } from '../../mvcc/digest.ts';
import { KeyTable } from '../../mvcc/key-table.ts';
import { type KeyValue, parseKeyValue } from '../../mvcc/key-value.ts';
import type { RecordSource } from '../../mvcc/record-source.ts';
import { isTombstone } from '../../mvcc/revision.ts';
import { writesOf } from './entry-writes.ts';
import { type RaftLog, readEntries } from './raft-log.ts';

/** The columns of a put: its entry, whether it is unconditional, and the newest record with the same key and value. */
const [ENTRY, IS_PLAIN, REVISION] = [0, 1, 2];
const COLUMNS = 3;
const SEVERAL_ENTRIES = -1;

/** A failed transaction can repeat a record that is older than the log. This many matches are no such coincidence. */
const MIN_MATCHES = 8;

/** etcd rejects a grant with a longer TTL (server/lease, `MaxLeaseTTL`). */
const MAX_LEASE_TTL = 9_000_000_000n;

export interface LeaseEvent {
  readonly index: number;
  /** Undefined if the entry revokes the lease. */
  readonly ttl: bigint | undefined;
}

export class LogIndex {
  readonly log: RaftLog;
  /** The index of the last entry that the database has applied. Only the puts up to it are indexed. */
  readonly applied: number;
  readonly leases = new Map<bigint, LeaseEvent[]>();
  /** The last applied entry that changes alarms, users or roles, or 0. */
  lastAccessChange = 0;
  readonly #puts = new KeyTable(COLUMNS);
  readonly #digest = new Uint32Array(2);
  /** The log has the write of each record in this range of revisions. */
  #covered: { readonly from: bigint; readonly to: bigint | undefined } | undefined;

  private constructor(log: RaftLog, applied: number) {
    this.log = log;
    this.applied = applied;
  }

  /** @param database `revision` may be too low */
  static async read(
    log: RaftLog,
    database: { readonly records: RecordSource; readonly applied: number; readonly revision: bigint },
    signal: AbortSignal,
  ): Promise<LogIndex> {
    const index = new LogIndex(log, database.applied);
    for await (const entry of readEntries(log, {}, signal)) index.#add(entry.index, entry.bytes);
    // An entry creates at most one revision.
    const from = database.revision - BigInt(Math.max(0, database.applied - log.first + 1));
    await index.#findCoverage(database.records.records({ from, signal }));
    return index;
  }

  get coveredFrom(): bigint | undefined {
    return this.#covered?.from;
  }

  /** Undefined unless the log ends before the database. */
  get coveredTo(): bigint | undefined {
    return this.#covered?.to;
  }

  /** Whether the log should have the write of this record, but has not. Does not work for deletions. */
  contradicts(record: KeyValue): boolean {
    return this.#covers(record) && this.#find(record.key, record.value) === -1 && this.#find(record.key, undefined) === -1;
  }

  /** @returns the index of the entry that wrote the record, if only one entry can have */
  entryOf(record: KeyValue): number | undefined {
    const slot = this.#covers(record) && this.#find(record.key, undefined) === -1 ? this.#find(record.key, record.value) : -1;
    const entry = slot === -1 ? SEVERAL_ENTRIES : this.#puts.values[slot * COLUMNS + ENTRY]!;
    return entry === SEVERAL_ENTRIES ? undefined : entry;
  }

  #covers({ modRevision }: KeyValue): boolean {
    return this.#covered !== undefined && modRevision >= this.#covered.from && modRevision <= (this.#covered.to ?? modRevision);
  }

  #add(index: number, bytes: Buffer): void {
    const { puts, isPlainPut, grantedLease, revokedLease, changesAccess } = writesOf(bytes);
    const lease = grantedLease !== undefined && grantedLease.ttl <= MAX_LEASE_TTL ? grantedLease.id : revokedLease;
    if (lease !== undefined && !this.leases.has(lease)) this.leases.set(lease, []);
    if (lease !== undefined) this.leases.get(lease)!.push({ index, ttl: grantedLease?.ttl });
    if (index > this.applied) return;
    if (changesAccess) this.lastAccessChange = index;
    for (const { key, value } of puts) {
      const at = this.#puts.claim(...this.#digestOf(key, value)) * COLUMNS;
      const { values } = this.#puts;
      values[at + ENTRY] = values[at + ENTRY] === 0 || values[at + ENTRY] === index ? index : SEVERAL_ENTRIES;
      values[at + IS_PLAIN] = Number(isPlainPut);
    }
  }

  async #findCoverage(batches: ReturnType<RecordSource['records']>): Promise<void> {
    const { values, slots } = this.#puts;
    for await (const batch of batches)
      for (const { key, value } of batch) {
        if (isTombstone(key)) continue;
        const record = parseKeyValue(value);
        const at = this.#find(record.key, record.value) * COLUMNS;
        if (at < 0 || values[at + ENTRY] === SEVERAL_ENTRIES) continue;
        // Clients often try again to create a key that exists, with the same value.
        if (record.version > 1n || values[at + IS_PLAIN] === 1) values[at + REVISION] = Number(record.modRevision);
      }
    const matches = Float64Array.from({ length: slots }, (_, slot) => values[slot * COLUMNS + REVISION]!)
      .filter((revision) => revision > 0)
      .toSorted();
    if (matches.length < MIN_MATCHES) return;
    const hasEnd = this.log.last.index >= this.applied;
    this.#covered = { from: BigInt(matches[MIN_MATCHES - 1]!), to: hasEnd ? undefined : BigInt(matches.at(-1)!) };
  }

  #find(key: Buffer, value: Buffer | undefined): number {
    return this.#puts.find(...this.#digestOf(key, value));
  }

  /** @param value undefined for a put that keeps the value */
  #digestOf(key: Buffer, value: Buffer | undefined): [high: number, low: number] {
    digestKey(key, value === undefined ? 1 : 0, this.#digest);
    return [this.#digest[0]!, updateCrc32c(this.#digest[1]!, value ?? key)];
  }
}
