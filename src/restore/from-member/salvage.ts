/**
 * Salvages one tree of a damaged database. The surviving records are copied, which leaves holes. If the raft log reaches
 * back before a hole, etcd applies it again from there, and has to reproduce the records after the hole.
 */
import { copyFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Bolt } from '../../boltdb/bolt.ts';
import type { NewEntry } from '../../boltdb/write/sink.ts';
import { refused, WardenError } from '../../errors.ts';
import { numbersIn } from '../../data-dir/wal.ts';
import { readAuth } from '../../mvcc/auth.ts';
import { readMetaBucket } from '../../mvcc/head.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { readStoredMembers } from '../../mvcc/members.ts';
import { openRecords } from '../../mvcc/records.ts';
import { encodeRevision, mainOf } from '../../mvcc/revision.ts';
import { type Hole, openSurvivingRecords } from '../../mvcc/surviving-records.ts';
import { bigEndian, readBucketEntries, type SmallBucket } from '../build/database/cluster.ts';
import { numberField } from '../build/directory/encoding.ts';
import { findWrongEnd, shortLogOf } from './audit.ts';
import { type Anchor, type AnchoredHole, describeLoss } from './doubtful-keys.ts';
import { appliedIn } from './inspect.ts';
import { LogIndex } from './log-index.ts';
import { membersBucketOf, readMembership } from './log-membership.ts';
import type { Loss } from './reconstruction.ts';
import { type Attempt, findDifference, replay, type Replayed, withDatabase, writeDatabase } from './replay.ts';
import { replaceBuckets } from './scratch-member.ts';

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

/** Finds the nearest anchors around each hole. */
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
