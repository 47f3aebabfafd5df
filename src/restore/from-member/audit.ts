/**
 * Compares a database with its raft log. A disk that loses a write can leave an old, well-formed page, or a page with
 * some old sectors. The structure of the database does not show that.
 */
import type { Bolt } from '../../boltdb/bolt.ts';
import { historyBroken } from '../../mvcc/errors.ts';
import { type KeyValue, parseKeyValue } from '../../mvcc/key-value.ts';
import { readLeaseIds } from '../../mvcc/leases.ts';
import { openRecords } from '../../mvcc/records.ts';
import { isTombstone } from '../../mvcc/revision.ts';
import type { SnapshotSummary } from '../build/snapshot-summary.ts';
import type { LogCoverage } from './compare-records.ts';
import { explains, type NewestWrites, readNewestWrites, type StoredWrite } from './continuity.ts';
import { type EntryWrites, holds, type Transaction, transactionOf, writesOf } from './entry-writes.ts';
import { endsBefore } from './inspect.ts';
import { LogIndex } from './log-index.ts';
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
