/** Applies a member's raft log to a base: a database from before the damage, or what is left of the damaged one. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { withFile } from '../../archive/file-access.ts';
import { type Bolt, openBolt } from '../../boltdb/bolt.ts';
import { rootTree } from '../../boltdb/bucket-header.ts';
import { createClaims, findTreeDamage } from '../../boltdb/walk.ts';
import { createBoltWriter } from '../../boltdb/write/writer.ts';
import { refused, WardenError } from '../../errors.ts';
import { copyBucket, openRecords, type RecordSource } from '../../mvcc/records.ts';
import { historyBroken } from '../../mvcc/errors.ts';
import { releaseOf } from '../../mvcc/head.ts';
import { keyOf } from '../../mvcc/key-value.ts';
import { mainOf } from '../../mvcc/revision.ts';
import { readAhead } from '../build/database/build.ts';
import { bigEndian, type SmallBucket } from '../build/database/cluster.ts';
import { createDatabaseFile, HOST_ORDER } from '../build/database/file.ts';
import { type SnapshotSummary, type SourceContext, summarizeSnapshot } from '../build/snapshot-source.ts';
import { auditDatabase, type ShortLog } from './audit.ts';
import { findLogEtcd } from './binary-supply.ts';
import { checkContinuity, readNewestWrites } from './continuity.ts';
import { type BaseBackup, type DataDirOptions, etcdSearchOf, howToSupplyEtcd, requireLogAfterBackup } from './data-dir-source.ts';
import { appliedIn, inspectRaftLog, walDirectoryIn } from './inspect.ts';
import { membersBucketOf, readMembership } from './member-traces.ts';
import type { RaftLog } from './raft-log.ts';
import { applyToCopy, writeBase } from './read-database.ts';
import { replaceBuckets } from './scratch-member.ts';

/** One attempt to reconstruct a member's database. */
export interface Attempt {
  readonly options: DataDirOptions;
  /** From its first entry. */
  readonly wholeLog: RaftLog;
  /** An empty directory, which is removed with the result. */
  readonly scratch: string;
  readonly context: SourceContext;
}

export interface Replayed {
  readonly file: string;
  /** From the first entry after the base. */
  readonly log: RaftLog;
  readonly warnings: readonly string[];
  readonly etcdOrigin: string | undefined;
  readonly shortLog?: ShortLog | undefined;
}

export function withDatabase<Result>(
  path: string,
  signal: AbortSignal,
  use: (db: Bolt, summary: SnapshotSummary) => Promise<Result>,
): Promise<Result> {
  return withFile(path, async (file) => use(await openBolt(readAhead(file), signal), await summarizeSnapshot(file, signal)));
}

/**
 * @param base a file in the scratch directory, which is used up
 * @throws WardenError `refused` if the log does not continue the base, or no etcd binary can apply it
 */
export async function replay(base: string, { options, wholeLog, scratch, context }: Attempt): Promise<Replayed> {
  const { path, walDir } = options;
  const { signal } = context;
  const directory = await withDatabase(base, signal, (db, summary) =>
    inspectRaftLog(path, walDir, { summary, databaseBytes: db.length }, signal),
  );
  const { log, summary, warnings } = directory;
  if (log === undefined) throw refused(warnings.at(-1)!, 'restore a backup');
  let file = base;
  let etcdOrigin: string | undefined;
  if (log.entries.length > 0) {
    const release = releaseOf(summary.head);
    const etcd = await findLogEtcd(etcdSearchOf(options, release), signal);
    if (typeof etcd === 'string') {
      // The message has the fix, because the list of skipped bases shows no hints.
      throw new WardenError('refused', `${howToSupplyEtcd(options, release)}, because ${etcd}`);
    }
    file = await etcd.use((binary) => applyToCopy({ ...directory, log, database: base }, binary, scratch, context), signal);
    etcdOrigin = etcd.origin;
    await rm(base);
  }
  const { members } = await readMembership(summary.members.length === 0 ? wholeLog : log, summary.members, signal);
  await replaceBuckets(file, [membersBucketOf(members)], signal);
  return { file, log, warnings, etcdOrigin };
}

export interface NewDatabase {
  readonly records: RecordSource | undefined;
  /** Only the records up to this revision are written. */
  readonly upTo?: bigint;
  readonly buckets: readonly SmallBucket[];
  /** Provides the other buckets. */
  readonly rest?: Bolt;
}

const PAGE_BYTES = 4096;

export async function writeDatabase(path: string, { records, upTo, buckets, rest }: NewDatabase, signal: AbortSignal): Promise<void> {
  const file = await createDatabaseFile(path, rest?.length ?? 0);
  const writer = createBoltWriter(file, { pageSize: rest?.meta.pageSize ?? PAGE_BYTES, order: HOST_ORDER, signal });
  try {
    const target = writer.bucket('key');
    copying: for await (const batch of records?.records({ signal }) ?? [])
      for (const { key, value } of batch) {
        if (upTo !== undefined && mainOf(key) > upTo) break copying;
        await target.add(Buffer.concat([key, value]), 0, key.length, value.length);
      }
    await target.end();
    for (const { name, entries } of buckets) await writer.smallBucket(name, entries);
    const written = new Set(['key', ...buckets.map(({ name }) => name)]);
    for (const name of (await rest?.bucketKeys(signal)) ?? [])
      if (!written.has(String(name))) await copyBucket(writer, rest!, name, signal);
    await writer.finish();
    await file.finish();
  } catch (error) {
    await writer.settle();
    await file.discard();
    throw error;
  }
}

/**
 * A replay must reproduce the records that the damaged database still has. Values are not compared, because a torn page
 * can have wrong ones.
 * @returns the first revision that differs, or that is beyond the end of the result
 */
export function findDifference(file: string, surviving: RecordSource, signal: AbortSignal): Promise<bigint | undefined> {
  return withDatabase(file, signal, async (db, { head }) => {
    const from = head.compactRevision + 1n;
    const own = eachRecord(await openRecords(db, signal), from, signal);
    for await (const { key, value } of eachRecord(surviving, from, signal)) {
      let found = await own.next();
      while (found.done !== true && found.value.key.compare(key) < 0) found = await own.next();
      if (found.done === true || !found.value.key.equals(key) || !keyOf(found.value.value).equals(keyOf(value))) return mainOf(key);
    }
    return undefined;
  });
}

async function* eachRecord(source: RecordSource, from: bigint, signal: AbortSignal) {
  for await (const batch of source.records({ from, signal })) yield* batch;
}

// The bases from which a member's raft log leads to all of its data. Each function throws a WardenError with the reason if it does not.

const BASE = 'base.db';

export async function replayOntoBackup(base: BaseBackup, attempt: Attempt): Promise<Replayed> {
  const { options, scratch, context } = attempt;
  const { signal } = context;
  const directory = await inspectRaftLog(options.path, options.walDir, { ...base, databaseBytes: base.source.databaseBytes }, signal);
  await requireLogAfterBackup(options, directory, base, signal);
  return replay(await writeBase(base.source, join(scratch, BASE), signal), attempt);
}

export async function replayFromStart(attempt: Attempt): Promise<Replayed> {
  const { wholeLog: log, scratch, context } = attempt;
  const { signal } = context;
  if (log.first !== 1 || log.entries.length === 0)
    throw unusable(`it starts at entry ${log.entries.length > 0 ? log.first : log.last.index + 1}`);
  if (log.isRestored) throw unusable('the cluster was restored from a snapshot, whose data the log does not have');
  const { version } = await readMembership(log, [], signal);
  if (version === undefined) throw unusable('it does not record the etcd version');
  const minor = Number(version.split('.')[1]);
  const entry = (key: string, value: string | Buffer) => ({ key: Buffer.from(key), value: Buffer.from(value) });
  // etcd infers the schema from these entries (server/storage/schema/schema.go).
  const meta = [
    ...(minor >= 5 ? [entry('confState', '{}')] : []),
    ...(minor >= 6 ? [entry('storageVersion', `3.${minor}.0`)] : []),
    ...(minor >= 5 ? [entry('term', bigEndian(1n))] : []),
  ];
  const buckets = [
    { name: 'meta', entries: meta },
    { name: 'cluster', entries: [entry('clusterVersion', version)] },
  ];
  await writeDatabase(join(scratch, BASE), { records: undefined, buckets }, signal);
  return replay(join(scratch, BASE), attempt);
}

/** Later transactions may have reused the pages of this tree, so the log must confirm it. */
export async function replayOntoTree(tree: Bolt, attempt: Attempt): Promise<Replayed> {
  const { options, wholeLog, scratch, context } = attempt;
  const { signal } = context;
  const claims = createClaims(Number(tree.meta.highWater));
  for await (const damage of findTreeDamage(rootTree(tree.file, tree.meta), {}, { claims, signal })) throw damage;
  const base = join(scratch, BASE);
  await writeDatabase(base, { records: await openRecords(tree, signal), buckets: [], rest: tree }, signal);
  await withDatabase(base, signal, async (db, summary) => {
    const applied = appliedIn(summary.head);
    const newest = await readNewestWrites(db.file, signal);
    const continuity = await checkContinuity(walDirectoryIn(options), applied, { summary, newest }, signal);
    if (continuity.kind !== 'same') throw historyBroken(continuity.reason);
    await auditDatabase({ db, summary, applied, newest }, wholeLog, signal);
  });
  return replay(base, attempt);
}

function unusable(reason: string): Error {
  return refused(reason, 'restore a backup');
}
