/**
 * Checks that a raft log continues a database. The cluster ID, the index and the term do not show that: a restore with
 * the same names and token keeps the ID, and counts entries and terms again. The log also holds the entries up to the
 * database's index, so their writes are compared with the newest records of the database.
 */
import { hash } from 'node:crypto';
import { type OpenFile, openFile } from '../archive/file-access.ts';
import { openBolt } from '../boltdb/bolt.ts';
import type { RandomAccess } from '../boltdb/random-access.ts';
import { parseKeyValue } from '../mvcc/key-value.ts';
import { encodeRevision, isTombstone, mainOf } from '../mvcc/revision.ts';
import type { SnapshotSummary } from '../restore-build/snapshot-summary.ts';
import { type Deletion, type EntryWrites, isDeleted, type Put, writesOf } from './entry-writes.ts';
import { readRaftLog } from './raft-log.ts';

export type Continuity = { readonly kind: 'same' } | { readonly kind: 'other' | 'unknown'; readonly reason: string };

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
): Promise<Continuity> {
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
): Promise<Continuity> {
  const { revisions, isComplete, compactRevision, term = 0n } = database;
  const later = new LaterWrites();
  let { mayRejectPuts } = database;
  let [next, matched, unexplained] = [0, 0, 0];
  let isLast = true;
  /** The term of the newest write after the newest revision. Such a write must have had no effect. */
  let idleTerm: number | undefined;
  for await (const entry of entries) {
    if (isLast && term !== 0n && BigInt(entry.term) !== term)
      return { kind: 'other', reason: `the database ends in term ${term}, but the log has term ${entry.term} at that entry` };
    isLast = false;
    const current = revisions[next];
    if (current === undefined && !isComplete) break;
    const isCertain = entry.isPlainPut && !mayRejectPuts;
    if (current?.writes.every((write) => explains(entry, write)) === true) {
      // Histories can only diverge at a new term.
      if (next === 0 && idleTerm !== undefined && idleTerm !== entry.term)
        return { kind: 'unknown', reason: `the log has writes after an election, and the database has no record of them` };
      [next, unexplained] = [next + 1, 0];
      if (current.writes.some(({ digest }) => digest !== undefined)) matched += 1;
      if (!isCertain) later.addPossibleRepeats(entry.puts);
    } else {
      const isCompacted = (current?.revision ?? 0n) < compactRevision;
      const missing = entry.puts.filter((put) => !(isCompacted && later.supersede(put)));
      if (isCertain && missing.some((put) => !later.mayRepeat(put)))
        return { kind: 'other', reason: `the log has a write after revision ${current?.revision ?? 1n} that the database lacks` };
      if (missing.length > 0) unexplained += 1;
      if (missing.length > 0 || (entry.deletions.length > 0 && !isCompacted)) idleTerm ??= entry.term;
    }
    later.add(entry);
    mayRejectPuts ||= entry.liftsRestriction;
  }
  if (isLast) return { kind: 'unknown', reason: 'the log does not reach back to the last entry of the database' };
  const left = revisions[next];
  // The oldest revisions may be older than the log. The log then has hardly any writes before the last match.
  if (left === undefined ? matched > 0 || unexplained === 0 : matched > 0 && unexplained <= matched) return { kind: 'same' };
  return { kind: 'unknown', reason: `the log does not have the writes of revision ${left?.revision ?? 1n}` };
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
