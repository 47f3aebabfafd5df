/**
 * Checks that a raft log continues a database. The cluster ID, the index and the term do not show that: a restore with
 * the same names and token keeps the ID, and counts entries and terms again. The log also holds the entries up to the
 * database's index, so their writes are compared with the newest records of the database.
 */
import { hash } from 'node:crypto';
import { type OpenFile, openFile } from '../../archive/file-access.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { type HistoryComparison, SAME_HISTORY, unknownBecause } from '../../format/history-comparison.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { encodeRevision, isTombstone, mainOf } from '../../mvcc/revision.ts';
import type { SnapshotSummary } from '../build/snapshot-source.ts';
import { type Deletion, type EntryWrites, isDeleted, type Put, writesOf } from './entry-writes.ts';
import { readRaftLog } from './raft-log.ts';

export interface StoredWrite {
  readonly key: Buffer;
  /** The result of {@link digestOf}. Undefined for a deletion. */
  readonly digest: string | undefined;
  readonly lease: bigint;
}

export interface NewestWrites {
  /** Newest first. */
  readonly revisions: readonly { readonly revision: bigint; readonly writes: readonly StoredWrite[] }[];
  /** The database has no older records. */
  readonly isComplete: boolean;
}

export interface DatabaseState extends NewestWrites {
  readonly compactRevision: bigint;
  /** etcd 3.4 does not store the term. */
  readonly term: bigint | undefined;
  /** An alarm is active, or authentication is enabled. */
  readonly mayRejectPuts: boolean;
}

const MAX_REVISIONS = 500n;
const MAX_ENTRIES = 20_000;

export async function readNewestWrites(file: RandomAccess, signal: AbortSignal): Promise<NewestWrites> {
  const records = await (await openBolt(file, signal)).bucket('key', signal);
  const last = await records?.last(signal);
  if (records === undefined || last === undefined) return { revisions: [], isComplete: true };
  const main = mainOf(last.key) > MAX_REVISIONS ? mainOf(last.key) - MAX_REVISIONS : 0n;
  const revisions: { revision: bigint; writes: StoredWrite[] }[] = [];
  for await (const batch of records.batches({ from: encodeRevision({ main, sub: 0n, tombstone: false }), signal }))
    for (const record of batch) {
      const { key, value, lease } = parseKeyValue(record.value);
      if (revisions.at(-1)?.revision !== mainOf(record.key)) revisions.push({ revision: mainOf(record.key), writes: [] });
      revisions.at(-1)!.writes.push({ key: Buffer.from(key), digest: isTombstone(record.key) ? undefined : digestOf(value), lease });
    }
  return { revisions: revisions.toReversed(), isComplete: main === 0n };
}

/** @param applied the index of the last entry that the database has */
export async function checkContinuity(
  walDir: string,
  applied: number,
  { summary: { head, auth }, newest }: { readonly summary: SnapshotSummary; readonly newest: NewestWrites },
  signal: AbortSignal,
): Promise<HistoryComparison> {
  const { compactRevision, term, alarms } = head;
  const database = { ...newest, compactRevision, term, mayRejectPuts: auth || alarms.length > 0 };
  return compareWrites(readBackward(walDir, applied, signal), database);
}

async function* readBackward(walDir: string, applied: number, signal: AbortSignal): AsyncGenerator<EntryWrites> {
  const log = await readRaftLog(walDir, Math.max(0, applied - MAX_ENTRIES), signal);
  if (typeof log === 'string' || log.entries[applied - log.first] === undefined) return;
  let open: { readonly path: string; readonly file: OpenFile } | undefined;
  try {
    for (const { path, at, bytes } of log.entries.slice(0, applied - log.first + 1).toReversed()) {
      if (open?.path !== path) {
        await open?.file.close();
        open = { path, file: await openFile(path) };
      }
      yield writesOf(await open.file.read(at, bytes, signal));
    }
  } finally {
    await open?.file.close();
  }
}

/**
 * Each revision must come from one entry, in order. An entry may lack a revision if etcd rejected it, if it is a
 * transaction whose condition failed, or if compaction has removed its records.
 * @param entries from the database's index backward
 */
export async function compareWrites(
  entries: AsyncIterable<EntryWrites> | Iterable<EntryWrites>,
  database: DatabaseState,
): Promise<HistoryComparison> {
  const comparison = new WriteComparison(database);
  let hasEntries = false;
  for await (const entry of entries) {
    const isNewestEntry = !hasEntries;
    hasEntries = true;
    if (isNewestEntry && !mayEndInTerm(database, entry.term))
      return { kind: 'other', reason: `the database ends in term ${database.term}, but the log has term ${entry.term} at that entry` };
    if (comparison.isOutOfRecords()) break;
    const mismatch = comparison.compare(entry);
    if (mismatch !== undefined) return mismatch;
  }
  if (!hasEntries) return unknownBecause('no-overlap', 'the log does not reach back to the last entry of the database');
  return comparison.verdict();
}

function mayEndInTerm({ term }: DatabaseState, entryTerm: number): boolean {
  const isStored = term !== undefined && term !== 0n;
  return !isStored || term === BigInt(entryTerm);
}

/** Walks backward through the revisions of a database, and pairs each with the entry that wrote it. */
class WriteComparison {
  readonly #database: DatabaseState;
  readonly #later = new LaterWrites();
  #mayRejectPuts: boolean;
  #matchedRevisions = 0;
  /** Only these count as evidence, because a deletion has no value to compare. */
  #matchedRevisionsWithPut = 0;
  /** Counts the entries since the last match that have a put without a record. */
  #unexplainedEntries = 0;
  /** The term of the newest write after the newest revision. Such a write must have had no effect. */
  #idleTerm: number | undefined;

  constructor(database: DatabaseState) {
    this.#database = database;
    this.#mayRejectPuts = database.mayRejectPuts;
  }

  /** Whether all revisions that were read are matched, and the database has older ones. */
  isOutOfRecords(): boolean {
    return this.#nextRevision() === undefined && !this.#database.isComplete;
  }

  /** @returns undefined if the entry agrees with the database */
  compare(entry: EntryWrites): HistoryComparison | undefined {
    const next = this.#nextRevision();
    const wroteNext = next !== undefined && next.writes.every((write) => explains(entry, write));
    const mismatch = wroteNext ? this.#match(entry, next.writes) : this.#skip(entry, next?.revision);
    this.#later.add(entry);
    if (entry.liftsRestriction) this.#mayRejectPuts = true;
    return mismatch;
  }

  /** Decides after the last entry. */
  verdict(): HistoryComparison {
    const unmatched = this.#nextRevision();
    const hasEvidence = this.#matchedRevisionsWithPut > 0;
    if (unmatched === undefined) {
      if (hasEvidence || this.#unexplainedEntries === 0) return SAME_HISTORY;
    } else {
      // The oldest revisions may be older than the log. The log then has hardly any writes before the last match.
      if (hasEvidence && this.#unexplainedEntries <= this.#matchedRevisionsWithPut) return SAME_HISTORY;
    }
    return unknownBecause('ambiguous', `the log does not have the writes of revision ${unmatched?.revision ?? 1n}`);
  }

  /** Counts an entry that wrote the next revision. */
  #match(entry: EntryWrites, writes: readonly StoredWrite[]): HistoryComparison | undefined {
    // Distrust writes without a record if an election came before them: histories can only diverge at a new term.
    const isNewestRevision = this.#matchedRevisions === 0;
    const hasWritesInLaterTerm = this.#idleTerm !== undefined && this.#idleTerm !== entry.term;
    if (isNewestRevision && hasWritesInLaterTerm)
      return unknownBecause('ambiguous', 'the log has writes after an election, and the database has no record of them');

    this.#matchedRevisions += 1;
    this.#unexplainedEntries = 0;
    if (writes.some(({ digest }) => digest !== undefined)) this.#matchedRevisionsWithPut += 1;
    if (!this.#mustHaveWritten(entry)) this.#later.addPossibleRepeats(entry.puts);
    return undefined;
  }

  /** Checks that an entry may have left no record. */
  #skip(entry: EntryWrites, nextRevision: bigint | undefined): HistoryComparison | undefined {
    // Compaction removes the record of a put that a later write has superseded.
    const isCompacted = (nextRevision ?? 0n) < this.#database.compactRevision;
    const missingPuts = isCompacted ? entry.puts.filter((put) => !this.#later.supersede(put)) : entry.puts;
    if (this.#mustHaveWritten(entry) && missingPuts.some((put) => !this.#later.mayRepeat(put)))
      return { kind: 'other', reason: `the log has a write after revision ${nextRevision ?? 1n} that the database lacks` };

    const lacksPut = missingPuts.length > 0;
    const lacksDeletion = entry.deletions.length > 0 && !isCompacted;
    if (lacksPut) this.#unexplainedEntries += 1;
    if (lacksPut || lacksDeletion) this.#idleTerm ??= entry.term;
    return undefined;
  }

  #mustHaveWritten(entry: EntryWrites): boolean {
    return entry.isPlainPut && !this.#mayRejectPuts;
  }

  /** Returns the newest revision that has no entry yet. */
  #nextRevision(): NewestWrites['revisions'][number] | undefined {
    return this.#database.revisions[this.#matchedRevisions];
  }
}

export function digestOf(value: Buffer): string {
  return hash('sha256', value, 'base64');
}

export function explains({ puts, deletions, revokedLease }: EntryWrites, { key, digest, lease }: StoredWrite): boolean {
  if (digest === undefined) return revokedLease !== undefined || deletions.some((deletion) => isDeleted(key, deletion));
  return puts.some(
    (put) => put.key.equals(key) && (put.lease ?? lease) === lease && (put.value === undefined || digestOf(put.value) === digest),
  );
}

/** What the entries after the current one have done. */
class LaterWrites {
  readonly #keys = new Set<string>();
  readonly #ranges: Deletion[] = [];
  readonly #revoked = new Set<bigint | undefined>();
  readonly #repeated = new Set<string>();

  add({ puts, deletions, revokedLease }: EntryWrites): void {
    for (const { key } of [...puts, ...deletions]) this.#keys.add(key.toString('latin1'));
    for (const { key, end } of deletions) if (end.length > 0) this.#ranges.push({ key: Buffer.from(key), end: Buffer.from(end) });
    if (revokedLease !== undefined) this.#revoked.add(revokedLease);
  }

  supersede({ key, lease }: Put): boolean {
    return this.#keys.has(key.toString('latin1')) || this.#revoked.has(lease) || this.#ranges.some((range) => isDeleted(key, range));
  }

  /** A failed transaction can match the revision of an earlier put of the same key. That put then has no revision left. */
  addPossibleRepeats(puts: readonly Put[]): void {
    for (const { key } of puts) this.#repeated.add(key.toString('latin1'));
  }

  mayRepeat({ key }: Put): boolean {
    return this.#repeated.has(key.toString('latin1'));
  }
}
