/** Salvages the records of a damaged database, and finds the keys that may be wrong afterwards. */
import { copyFile, mkdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { openFile, type OpenFile } from '../../archive/file-access.ts';
import type { Bolt } from '../../boltdb/bolt.ts';
import { readMetas } from '../../boltdb/meta.ts';
import { leafEntries } from '../../boltdb/page.ts';
import { readPage } from '../../boltdb/tree.ts';
import type { NewEntry } from '../../boltdb/write/pages.ts';
import { numbersIn } from '../../data-dir/wal.ts';
import { refused, WardenError } from '../../errors.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { locationOfKey } from '../../kubernetes/resources.ts';
import { readAuth } from '../../mvcc/auth.ts';
import { digestKey, KeyTable } from '../../mvcc/key-table.ts';
import { readMetaBucket } from '../../mvcc/head.ts';
import { keyOf, parseKeyValue } from '../../mvcc/key-value.ts';
import { readLeaseIds } from '../../mvcc/leases.ts';
import { readStoredMembers } from '../../mvcc/members.ts';
import { openRecords, type RawRecord } from '../../mvcc/records.ts';
import { encodeRevision, isTombstone, mainOf, subOf } from '../../mvcc/revision.ts';
import { type Hole, openSurvivingRecords, parseIntactRecord } from '../../mvcc/surviving-records.ts';
import { readAhead } from '../build/database/build.ts';
import { bigEndian, readBucketEntries, type SmallBucket } from '../build/database/cluster.ts';
import { numberField } from '../build/directory/encoding.ts';
import { findWrongEnd, LogIndex, shortLogOf } from './audit.ts';
import { type Deletion, isDeleted, writesOf } from './entry-writes.ts';
import { appliedIn } from './inspect.ts';
import { membersBucketOf, readMembership } from './member-traces.ts';
import { readEntries } from './raft-log.ts';
import type { DoubtfulKey, Loss, ReportedHole } from './reconstruction.ts';
import { type Attempt, findDifference, replay, type Replayed, withDatabase, writeDatabase } from './replay.ts';
import { replaceBuckets } from './scratch-member.ts';

// Salvages one tree of a damaged database. The surviving records are copied, which leaves holes. If the raft log reaches
// back before a hole, etcd applies it again from there, and has to reproduce the records after the hole.

export interface Salvaged extends Replayed {
  readonly loss: Loss;
}

/** @throws WardenError if the tree has lost its metadata, its users and roles, or all records */
export async function salvageTree(tree: Bolt, attempt: Attempt): Promise<Salvaged> {
  const { wholeLog, scratch, context } = attempt;
  const { signal } = context;
  const { compactRevision, consistentIndex } = await readMetaBucket(tree, signal);
  await readAuth(tree, signal).catch((error: unknown) => {
    if (!(error instanceof WardenError)) throw error;
    throw refused(`users and roles are lost, and the cluster must not run without them: ${error.message}`, 'restore a backup');
  });
  const applied = appliedIn({ consistentIndex });
  const unchecked = await openSurvivingRecords(tree, { compactRevision }, signal);
  const index = await LogIndex.read(wholeLog, { records: unchecked, applied, revision: 0n }, signal);
  const records = await openSurvivingRecords(tree, { compactRevision, isWrong: (record) => index.contradicts(record) }, signal);
  const stored = await readSurvivingLeases(tree, signal);
  const { members } = await readStoredMembers(tree, signal).catch(() => readMembership(wholeLog, [], signal));
  const survivors = join(scratch, 'survivors.db');
  const buckets = [membersBucketOf(members), leasesAt(applied, stored.leases, index)];
  await writeDatabase(survivors, { records, buckets, rest: tree }, signal);

  return withDatabase(survivors, signal, async (db, summary) => {
    const { revision, compactionFinished } = summary.head;
    if ((await (await db.bucket('key', signal))!.last(signal)) === undefined) throw refused('no record can be reached', 'restore a backup');
    const found = [...records.holes()];
    const isOpenEnded = found.length > 0 && found.at(-1)!.to === undefined;
    if (!isOpenEnded && (await findWrongEnd({ db, summary }, index, new Set(stored.leases.keys()), signal)) !== undefined)
      found.push({ from: revision, to: undefined, records: 1 });
    const { holes, lastAnchor } = await findAnchors(db, found, index, signal);
    const { start, ...replayed } = await refill({ db, path: survivors, leases: stored.leases, holes, index }, attempt);
    // After a hole that stays, transactions may see other data than they did, and take the other branch.
    const isRefilled = start !== undefined && wholeLog.last.index >= applied && holes.every(({ from }) => from > start.revision);
    const isExact = (holes.length === 0 || isRefilled) && stored.isComplete;
    const unconfirmedFrom = replayed.log.entries.length === 0 ? undefined : (start === undefined ? applied : lastAnchor!.entry) + 1;
    const damage = { holes, index, compactionFinished, unconfirmedFrom };
    return {
      ...replayed,
      shortLog: shortLogOf(index, summary),
      loss: isExact ? NO_LOSS : await describeLoss(replayed.file, damage, signal),
    };
  });
}

export const NO_LOSS: Loss = { holes: [], doubtfulKeys: [], unlistedEstimate: 0, olderVersions: null };

async function findAnchors(
  db: Bolt,
  found: readonly Hole[],
  index: LogIndex,
  signal: AbortSignal,
): Promise<{ readonly holes: AnchoredHole[]; readonly lastAnchor: Anchor | undefined }> {
  const holes = found.map((hole): { -readonly [Name in keyof AnchoredHole]: AnchoredHole[Name] } => ({ ...hole }));
  let lastAnchor: Anchor | undefined;
  let [begun, ended] = [0, 0];
  for await (const batch of (await openRecords(db, signal)).records({ from: index.coveredFrom, signal }))
    for (const { key, value } of batch) {
      const [revision, entry] = [mainOf(key), index.entryOf(parseKeyValue(value))];
      if (entry === undefined) continue;
      for (; begun < holes.length && holes[begun]!.from <= revision; begun += 1) holes[begun]!.before = lastAnchor;
      lastAnchor = { revision, entry };
      for (; ended < begun && revision > (holes[ended]!.to ?? revision); ended += 1) holes[ended]!.after = lastAnchor;
    }
  for (const hole of holes.slice(begun)) hole.before = lastAnchor;
  return { holes, lastAnchor };
}

interface Survivors {
  readonly db: Bolt;
  readonly path: string;
  readonly leases: Leases;
  readonly holes: readonly AnchoredHole[];
  readonly index: LogIndex;
}

/** @returns `start` if the log was applied from there, and not only from the end of the database */
async function refill({ db, path, leases, holes, index }: Survivors, attempt: Attempt): Promise<Replayed & { readonly start?: Anchor }> {
  const { wholeLog, scratch, context } = attempt;
  const { signal } = context;
  const base = join(scratch, 'base.db');
  const records = await openRecords(db, signal);
  const { compactRevision } = await readMetaBucket(db, signal);
  // The database has no complete state before its compaction, and only the last state of its alarms, users and roles.
  const starts = holes.flatMap(({ before }) =>
    before !== undefined && before.revision >= compactRevision && before.entry > index.lastAccessChange ? [before] : [],
  );
  for (const start of new Set([...starts.slice(0, 1), ...starts.slice(-1)])) {
    const { term } = wholeLog.entries[start.entry - wholeLog.first]!;
    const meta = await editedMeta(db, { consistent_index: bigEndian(BigInt(start.entry)), term: bigEndian(BigInt(term)) }, signal);
    await writeDatabase(base, { records, upTo: start.revision, buckets: [meta, leasesAt(start.entry, leases, index)], rest: db }, signal);
    const replayed = await replay(base, attempt);
    if ((await findDifference(replayed.file, records, signal)) === undefined) return { ...replayed, start };
    await rm(replayed.file);
  }
  if (index.coveredFrom === undefined && wholeLog.last.index > index.applied)
    throw refused('the raft log cannot be shown to belong to the database', 'check --from-wal-dir');
  await copyFile(path, base);
  return replay(base, attempt);
}

/** @param values only `term` is not added if it is missing, because etcd 3.4 does not know it */
async function editedMeta(db: Bolt, values: Readonly<Record<string, Buffer>>, signal: AbortSignal): Promise<SmallBucket> {
  const meta = new Map((await readBucketEntries(db, 'meta', signal)).map(({ key, value }) => [key.toString('latin1'), value]));
  for (const [name, value] of Object.entries(values)) if (name !== 'term' || meta.has(name)) meta.set(name, value);
  return { name: 'meta', entries: sorted([...meta].map(([name, value]) => ({ key: Buffer.from(name, 'latin1'), value }))) };
}

/**
 * A history with holes must not be read or watched, so it is marked as compacted. etcd removes its superseded records.
 * @param bump added to the revision
 */
export async function discardHistory(file: string, bump: bigint, signal: AbortSignal): Promise<void> {
  const meta = await withDatabase(file, signal, (db, { head }) => {
    const revision = encodeRevision({ main: head.revision + bump, sub: 0n, tombstone: false });
    return editedMeta(db, { scheduledCompactRev: revision, ...(bump > 0n && { finishedCompactRev: revision }) }, signal);
  });
  await replaceBuckets(file, [meta], signal);
}

/** The stored form of each lease. */
type Leases = ReadonlyMap<bigint, Buffer>;

async function readSurvivingLeases(tree: Bolt, signal: AbortSignal): Promise<{ readonly leases: Leases; readonly isComplete: boolean }> {
  const leases = new Map<bigint, Buffer>();
  let isComplete = true;
  for await (const { entries } of (await tree.bucket('lease', signal))?.survivingPages(undefined, signal) ?? []) {
    const intact = entries?.filter(({ key, value }) => key.length === 8 && numbersIn(value)?.get(1) === key.readBigUInt64BE());
    isComplete &&= intact !== undefined && intact.length === entries!.length;
    for (const { key, value } of intact ?? []) leases.set(key.readBigInt64BE(), Buffer.from(value));
  }
  return { leases, isComplete };
}

/** A lease that is older than the log gets this TTL if the log revokes it later anyway. */
const PLACEHOLDER_TTL = 60n;

/** Returns the leases that existed after a raft log entry. */
function leasesAt(entry: number, stored: Leases, { leases: logged, lastAccessChange }: LogIndex): SmallBucket {
  const leases = new Map(stored);
  for (const [id, events] of logged) {
    const last = events.findLast(({ index }) => index <= entry);
    // An alarm or a missing permission may have rejected the request.
    if (last !== undefined && last.index < lastAccessChange && last === events.at(-1)) continue;
    const ttl = last === undefined ? (events[0]!.ttl === undefined ? PLACEHOLDER_TTL : undefined) : last.ttl;
    if (ttl === undefined) leases.delete(id);
    else if (!leases.has(id)) leases.set(id, Buffer.concat([numberField(1, BigInt.asUintN(64, id)), numberField(2, ttl)]));
  }
  return { name: 'lease', entries: sorted([...leases].map(([id, value]) => ({ key: bigEndian(BigInt.asUintN(64, id)), value }))) };
}

function sorted(entries: readonly NewEntry[]): NewEntry[] {
  return entries.toSorted((a, b) => Buffer.compare(a.key, b.key));
}

// Finds the keys that may be wrong after a salvage. The raft log entries between the two ends of a hole name its keys.

/** A record whose raft log entry is known. */
interface Anchor {
  readonly revision: bigint;
  readonly entry: number;
}

interface AnchoredHole extends Hole {
  readonly before?: Anchor | undefined;
  readonly after?: Anchor | undefined;
}

export interface SalvageFacts {
  /** In order. */
  readonly holes: readonly AnchoredHole[];
  readonly index: LogIndex;
  readonly compactionFinished: bigint;
  /** From this entry on, the log was applied to incomplete data, and no surviving record confirms the outcome. */
  readonly unconfirmedFrom: number | undefined;
}

/** Above every revision. */
const ALWAYS = 2n ** 63n;

/** A key is doubtful unless it has a record above this revision. 0n means unless it has any record. */
interface Mentions {
  readonly keys: Map<string, bigint>;
  readonly ranges: (Deletion & { readonly until: bigint })[];
}

async function describeLoss(file: string, facts: SalvageFacts, signal: AbortSignal): Promise<Loss> {
  const { keys, ranges } = await readMentions(facts, signal);
  const doubts = new Map([...keys.keys()].map((name): [string, DoubtfulKey['doubt']] => [name, 'may-be-missing']));
  await withDatabase(file, signal, async (db) => {
    const leases = new Set([0n, ...(await Array.fromAsync(readLeaseIds(db, signal)))]);
    for await (const batch of (await openRecords(db, signal)).records({ signal }))
      for (const { key: revision, value } of batch) {
        const { key, lease } = parseKeyValue(value);
        const [name, main] = [key.toString('latin1'), mainOf(revision)];
        const isNamed = main <= (keys.get(name) ?? 0n) || ranges.some((range) => main <= range.until && isDeleted(key, range));
        if (isNamed) doubts.set(name, isTombstone(revision) ? 'may-be-missing' : 'may-be-outdated');
        else if (leases.has(lease)) doubts.delete(name);
        else doubts.set(name, 'lease-lost');
      }
  });
  const holes = facts.holes.map((hole) => reportOf(hole, facts));
  const doubtfulKeys = [...doubts.keys()].toSorted().map((name): DoubtfulKey => {
    const key = Buffer.from(name, 'latin1');
    const { kind = null, namespace = null } = locationOfKey(key) ?? {};
    return { key: displayKey(key), keyBase64: key.toString('base64'), doubt: doubts.get(name)!, kind, namespace };
  });
  const unlistedEstimate = facts.holes.reduce((sum, { records }, i) => sum + (holes[i]!.unlistedKeys === 'intact' ? 0 : records), 0);
  return { holes, doubtfulKeys, unlistedEstimate, olderVersions: null };
}

function reportOf({ from, to, before, after }: AnchoredHole, { index, compactionFinished }: SalvageFacts): ReportedHole {
  const { log, applied, coveredFrom = ALWAYS } = index;
  const hasStart = before !== undefined || coveredFrom <= compactionFinished;
  const isNamed = hasStart && (after !== undefined || log.last.index >= applied);
  // A finished compaction leaves at most one record of a key, so a hole there cannot uncover an older one.
  const isCompacted = to !== undefined && to <= compactionFinished;
  const unlistedKeys = !isNamed && !isCompacted ? 'may-differ' : from <= compactionFinished ? 'may-be-missing' : 'intact';
  return { from: String(from), to: to === undefined ? null : String(to), unlistedKeys };
}

async function readMentions(
  { holes, index, compactionFinished, unconfirmedFrom = Infinity }: SalvageFacts,
  signal: AbortSignal,
): Promise<Mentions> {
  const { log, applied, leases } = index;
  const mentions: Mentions = { keys: new Map(), ranges: [] };
  /** These were put in a compacted hole. Most such keys have been deleted since, and are not worth a mention. */
  const compacted = new Map<string, bigint | undefined>();
  const mention = (key: Buffer, until: bigint): void => {
    const name = key.toString('latin1');
    if (until > (mentions.keys.get(name) ?? -1n)) mentions.keys.set(name, until);
  };
  // A hole that ends before the first anchor is older than the log, for all that is known.
  const logged = holes.filter(({ to = ALWAYS, before }) => before !== undefined || to > compactionFinished);
  let begun = 0;
  for await (const { index: entry, bytes } of readEntries(log, {}, signal)) {
    const { puts, deletions } = writesOf(bytes);
    for (const { key } of [...puts, ...deletions]) compacted.delete(key.toString('latin1'));
    while (begun < logged.length && (logged[begun]!.before?.entry ?? 0) < entry) begun += 1;
    const hole = logged[begun - 1];
    const isInHole = hole !== undefined && entry < (hole.after?.entry ?? applied + 1);
    const until = entry >= unconfirmedFrom ? ALWAYS : isInHole ? (hole.to ?? ALWAYS) : undefined;
    if (until === undefined) continue;
    if (until <= compactionFinished) {
      for (const { key, lease } of puts) compacted.set(key.toString('latin1'), lease);
      continue;
    }
    for (const { key } of [...puts, ...deletions.filter(({ end }) => end.length === 0)]) mention(key, until);
    for (const { key, end } of deletions) if (end.length > 0) mentions.ranges.push({ key: Buffer.from(key), end: Buffer.from(end), until });
  }
  for (const [name, lease = 0n] of compacted) {
    const isExpired = leases.get(lease)?.some(({ ttl }) => ttl === undefined) === true;
    if (!isExpired) mention(Buffer.from(name, 'latin1'), 0n);
  }
  return mentions;
}

// Collects older versions of the keys that a salvage may have lost, from all leaves of the damaged file and of a backup.
// Free pages also hold keys that were deleted on purpose, so they go into a separate snapshot.

/** The columns of a key: its newest revision, and where that record is. A length of 0 means a deletion. */
const [MAIN, SUB, FILE, OFFSET, LENGTH] = [0, 1, 2, 3, 4];
const COLUMNS = 5;
const REVISION_BYTES = 17;

export interface OlderVersionsRequest {
  readonly salvaged: string;
  readonly loss: Loss;
  /** The damaged database, and any backup. */
  readonly databases: readonly string[];
  readonly target: string;
}

/** @returns the number of keys. Without any, no file is written. */
export async function saveOlderVersions({ salvaged, loss, databases, target }: OlderVersionsRequest, signal: AbortSignal): Promise<number> {
  const digest = new Uint32Array(2);
  const digestOf = (key: Buffer): [number, number] => (digestKey(key, 0, digest), [digest[0]!, digest[1]!]);
  const known = new KeyTable(0);
  const listed = new Set(loss.doubtfulKeys.flatMap(({ keyBase64, doubt }) => (doubt === 'may-be-missing' ? [keyBase64] : [])));
  await withDatabase(salvaged, signal, async (db) => {
    for await (const batch of (await openRecords(db, signal)).records({ signal }))
      for (const { value } of batch) if (!listed.has(keyOf(value).toString('base64'))) known.claim(...digestOf(keyOf(value)));
  });
  const files: OpenFile[] = [];
  try {
    const newest = new KeyTable(COLUMNS);
    for (const path of databases) {
      const file = await openFile(path);
      files.push(file);
      for await (const { key, value, offset } of scanLeaves(file, signal)) {
        if (known.find(...digestOf(keyOf(value))) !== -1) continue;
        const at = newest.claim(digest[0]!, digest[1]!) * COLUMNS;
        const row = [Number(mainOf(key)), Number(subOf(key)), files.length - 1, offset, isTombstone(key) ? 0 : key.length + value.length];
        if (row[MAIN]! > newest.values[at + MAIN]!) newest.values.set(row, at);
      }
    }
    // A key that changed after the last hole was not lost in one.
    const limit = Number(loss.holes.at(-1)?.to ?? Infinity);
    const { values } = newest;
    const rows = Uint32Array.from({ length: newest.slots }, (_, slot) => slot * COLUMNS)
      .filter((at) => values[at + LENGTH]! > 0 && values[at + MAIN]! <= limit)
      .toSorted((a, b) => values[a + MAIN]! - values[b + MAIN]! || values[a + SUB]! - values[b + SUB]!)
      // After a restore without a bump, an old backup can have another key at the same revision.
      .filter((at, i, all) => i === 0 || [MAIN, SUB].some((column) => values[at + column] !== values[all[i - 1]! + column]));
    if (rows.length === 0) return 0;
    async function* records(): AsyncGenerator<RawRecord[]> {
      for (const at of rows) {
        const bytes = await files[values[at + FILE]!]!.read(values[at + OFFSET]!, values[at + LENGTH]!, signal);
        yield [{ key: bytes.subarray(0, REVISION_BYTES), value: bytes.subarray(REVISION_BYTES) }];
      }
    }
    const last = encodeRevision({ main: BigInt(values[rows.at(-1)! + MAIN]!), sub: 0n, tombstone: false });
    const entries = ['finishedCompactRev', 'scheduledCompactRev'].map((name) => ({ key: Buffer.from(name), value: last }));
    await mkdir(dirname(target), { recursive: true });
    await rm(target, { force: true });
    await writeDatabase(target, { records: { records }, buckets: [{ name: 'meta', entries }] }, signal);
    return rows.length;
  } finally {
    for (const file of files) await file.close();
  }
}

/** Yields the records of every page that looks like an intact leaf, whether a tree reaches it or not. */
async function* scanLeaves(file: OpenFile, signal: AbortSignal): AsyncGenerator<RawRecord & { readonly offset: number }> {
  const { current } = await readMetas(file, signal);
  const pages = Math.floor(file.size / current.pageSize);
  const tree = { file: readAhead(file), meta: { ...current, highWater: BigInt(pages) }, path: ['key'], root: 0 };
  for (let id = 2; id < pages; id += 1) {
    let records: (RawRecord & { offset: number })[] = [];
    try {
      // Most other pages continue a run. An error for each of them would be slow.
      if (current.order.id(await tree.file.read(id * current.pageSize, current.pageSize, signal), 0) !== id) continue;
      const page = await readPage(tree, id, signal);
      const start = id * current.pageSize - page.bytes.byteOffset;
      if (page.kind === 'leaf') records = leafEntries(page).map(({ key, value }) => ({ key, value, offset: start + key.byteOffset }));
    } catch {
      signal.throwIfAborted();
    }
    if (records.every((record) => parseIntactRecord(record) !== undefined)) yield* records;
  }
}
