/**
 * Compares a database with its raft log. A disk that loses a write can leave an old, well-formed page, or a page with
 * some old sectors. The structure of the database does not show that.
 */
import type { Bolt } from '../../boltdb/bolt.ts';
import { updateCrc32c } from '../../mvcc/crc32c/crc32c.ts';
import { digestKey, KeyTable } from '../../mvcc/key-table.ts';
import { historyBroken } from '../../mvcc/errors.ts';
import { type KeyValue, parseKeyValue } from '../../mvcc/key-value.ts';
import { readLeaseIds } from '../../mvcc/leases.ts';
import { openRecords, type RecordSource } from '../../mvcc/records.ts';
import { isTombstone } from '../../mvcc/revision.ts';
import type { SnapshotSummary } from '../build/snapshot-source.ts';
import type { LogCoverage } from './compare-records.ts';
import { explains, type NewestWrites, readNewestWrites, type StoredWrite } from './continuity.ts';
import { type EntryWrites, holds, type Transaction, transactionOf, writesOf } from './entry-writes.ts';
import { endsBefore } from './inspect.ts';
import { type RaftLog, readEntries } from './raft-log.ts';

export interface AuditedDatabase {
  readonly db: Bolt;
  readonly summary: SnapshotSummary;
  readonly applied: number;
  /** Set if the caller has read them. */
  readonly newest?: NewestWrites;
}

/** Only this many entries without a record are evaluated. The first write that a database lacks comes early. */
const MAX_IDLE_ENTRIES = 1_000;

/**
 * @param log from its first entry
 * @throws WardenError `history-broken` for the first contradiction. It never shows keys, which may be secrets.
 */
export async function auditDatabase(database: AuditedDatabase, log: RaftLog, signal: AbortSignal): Promise<ShortLog | undefined> {
  const { db, summary, applied } = database;
  const records = await openRecords(db, signal);
  const index = await LogIndex.read(log, { records, applied, revision: summary.head.revision }, signal);
  for await (const batch of records.records({ from: index.coveredFrom ?? summary.head.revision + 1n, signal }))
    for (const { key, value } of batch) {
      const record = parseKeyValue(value);
      if (!isTombstone(key) && index.contradicts(record))
        throw historyBroken(`the raft log does not have the write of revision ${record.modRevision}`);
    }
  const leases = new Set(await Array.fromAsync(readLeaseIds(db, signal)));
  const reason = (await findWrongEnd(database, index, leases, signal)) ?? findWrongLease(summary, index, leases);
  if (reason !== undefined) throw historyBroken(reason);
  return shortLogOf(index, summary);
}

/** A raft log that ends before its database. A disk that has lost those entries may have lost other writes too. */
export interface ShortLog {
  /** Undefined if it confirms no record. */
  readonly covered: LogCoverage | undefined;
}

export function shortLogOf({ log, coveredFrom: from, coveredTo: to }: LogIndex, { head }: SnapshotSummary): ShortLog | undefined {
  if (!endsBefore(log, head)) return undefined;
  return { covered: from === undefined || to === undefined ? undefined : { from, to } };
}

function mayHaveRejected({ auth, head }: SnapshotSummary, { lastAccessChange }: LogIndex, since: number): boolean {
  return auth || head.alarms.length > 0 || lastAccessChange >= since;
}

function findWrongLease(summary: SnapshotSummary, index: LogIndex, stored: ReadonlySet<bigint>): string | undefined {
  if (index.coveredFrom === undefined || index.log.last.index < index.applied) return undefined;
  for (const [id, events] of index.leases) {
    const last = events.at(-1)!;
    // etcd 3.4 stores a lease without advancing the index of the database.
    if (last.index > index.applied || mayHaveRejected(summary, index, last.index)) continue;
    if (stored.has(id) !== (last.ttl !== undefined))
      return `raft log entry ${last.index} ${last.ttl === undefined ? 'revokes a lease that it still has' : 'grants a lease that it lacks'}`;
  }
  return undefined;
}

/**
 * The database must end where its index says. Its last revision must come from an applied entry, and no later applied
 * entry may have had an effect. Those entries all saw the final state, so their conditions can be evaluated.
 */
export async function findWrongEnd(
  { db, summary, newest }: Omit<AuditedDatabase, 'applied'>,
  index: LogIndex,
  leases: ReadonlySet<bigint>,
  signal: AbortSignal,
): Promise<string | undefined> {
  const { log, applied, coveredFrom } = index;
  const { revision, compactRevision } = summary.head;
  const { revisions } = newest ?? (await readNewestWrites(db.file, signal));
  // Without a record of its last revision, the database has not changed since it was compacted.
  const last = revisions[0]?.revision === revision ? revisions[0] : undefined;
  const isWriter =
    last === undefined ? ({ compactedTo }: EntryWrites) => compactedTo === compactRevision : writerTestOf(last.writes, revisions.slice(1));
  const from = last === undefined ? log.first : await findRecentEntry(db, index, (revisions.at(-1) ?? last).revision, signal);
  const { writer, idle } = await findLastWriter(index, from, isWriter, signal);

  // The last revision may be beyond the end of the log.
  if (writer === undefined && log.last.index < applied) return undefined;
  if (writer === undefined && last !== undefined && coveredFrom !== undefined)
    return `the raft log does not have the write of revision ${revision}`;
  if (idle.length === 0 || mayHaveRejected(summary, index, writer ?? 1)) return undefined;
  const isIncomplete = await wouldChange(db, idle, leases, signal);
  return isIncomplete ? `the raft log has a write after revision ${revision} that it lacks` : undefined;
}

type WriterTest = (writes: EntryWrites) => boolean;

/** Returns a test for whether an entry can have made these writes. A revocation must be of the lease that the keys had. */
function writerTestOf(stored: readonly StoredWrite[], earlierRevisions: NewestWrites['revisions']): WriterTest {
  const earlierWrites = earlierRevisions.flatMap(({ writes }) => writes);
  const lease = earlierWrites.find(({ key }) => stored[0]?.key.equals(key))?.lease;
  return (writes) => {
    const revokesOther = writes.revokedLease !== undefined && lease !== undefined && writes.revokedLease !== lease;
    return !revokesOther && stored.every((write) => explains(writes, write));
  };
}

interface LastWriter {
  /** The index of the last applied entry that passes the test. */
  readonly writer: number | undefined;
  /** The applied entries after it that could write, and must have had no effect. */
  readonly idle: readonly Buffer[];
}

async function findLastWriter({ log, applied }: LogIndex, from: number, isWriter: WriterTest, signal: AbortSignal): Promise<LastWriter> {
  let idle: Buffer[] = [];
  let writer: number | undefined;
  for await (const entry of readEntries(log, { from, to: applied }, signal)) {
    const writes = writesOf(entry.bytes);
    const mayWrite = writes.puts.length + writes.deletions.length > 0 || writes.revokedLease !== undefined;
    if (isWriter(writes)) {
      writer = entry.index;
      idle = [];
    } else if (mayWrite && idle.length < MAX_IDLE_ENTRIES) {
      idle.push(Buffer.from(entry.bytes));
    }
  }
  return { writer, idle };
}

/** Whether one of the entries would certainly change the database as it is now. */
async function wouldChange(db: Bolt, entries: readonly Buffer[], leases: ReadonlySet<bigint>, signal: AbortSignal): Promise<boolean> {
  const transactions = entries.flatMap((bytes) => transactionOf(bytes) ?? []);
  const revoked = new Set(entries.flatMap((bytes) => writesOf(bytes).revokedLease ?? []));
  const state = await readKeys(db, transactions, revoked, signal);
  const hasEffect = ({ comparisons, success, failure }: Transaction): boolean => {
    const succeeds = comparisons.every((each) => holds(each, state.get(each.key.toString('latin1'))));
    const { puts, deletions } = succeeds ? success : failure;
    const mayFail = puts.some(({ value, lease }) => value === undefined || lease === undefined || (lease !== 0n && !leases.has(lease)));
    const deletesKey = deletions.some(({ key, end }) => end.length === 0 && state.has(key.toString('latin1')));
    return !mayFail && (puts.length > 0 || deletesKey);
  };
  return transactions.some(hasEffect) || [...state.values()].some(({ lease }) => revoked.has(lease));
}

/** @returns an entry that is not newer than the one that wrote the last revision */
async function findRecentEntry(db: Bolt, index: LogIndex, from: bigint, signal: AbortSignal): Promise<number> {
  let entry = index.log.first;
  for await (const batch of (await openRecords(db, signal)).records({ from, signal }))
    for (const { value } of batch) entry = index.entryOf(parseKeyValue(value)) ?? entry;
  return entry;
}

/** Reads the keys that the transactions compare or delete, and those with a revoked lease. */
async function readKeys(
  db: Bolt,
  transactions: readonly Transaction[],
  revoked: ReadonlySet<bigint>,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, KeyValue>> {
  const named = transactions.flatMap(({ comparisons, success, failure }) => [...comparisons, ...success.deletions, ...failure.deletions]);
  const wanted = new Set(named.map(({ key }) => key.toString('latin1')));
  const state = new Map<string, KeyValue>();
  for await (const batch of (await openRecords(db, signal)).records({ signal }))
    for (const { key, value } of batch) {
      const record = parseKeyValue(value);
      const name = record.key.toString('latin1');
      if (!isTombstone(key) && (wanted.has(name) || revoked.has(record.lease))) state.set(name, parseKeyValue(Buffer.from(value)));
      else state.delete(name);
    }
  return state;
}

// Indexes the writes in a member's entire raft log. The log has checksums and the pages of the database have none, so
// the log can tell which records are wrong, and which entry wrote a record.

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
