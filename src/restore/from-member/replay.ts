/** Applies a member's raft log to a base: a database from before the damage, or what is left of the damaged one. */
import { rm } from 'node:fs/promises';
import { withFile } from '../../archive/file-access.ts';
import { type Bolt, openBolt } from '../../boltdb/bolt.ts';
import { createBoltWriter } from '../../boltdb/write/writer.ts';
import { refused, WardenError } from '../../errors.ts';
import { copyBucket } from '../../mvcc/copy-bucket.ts';
import { releaseOf } from '../../mvcc/head.ts';
import { keyOf } from '../../mvcc/key-value.ts';
import type { RecordSource } from '../../mvcc/record-source.ts';
import { openRecords } from '../../mvcc/records.ts';
import { mainOf } from '../../mvcc/revision.ts';
import type { SmallBucket } from '../build/database/cluster.ts';
import { createDatabaseFile, HOST_ORDER } from '../build/database/file.ts';
import { readAhead } from '../build/database/rewrite.ts';
import type { SourceContext } from '../build/snapshot-source.ts';
import { type SnapshotSummary, summarizeSnapshot } from '../build/snapshot-summary.ts';
import type { ShortLog } from './audit.ts';
import { findLogEtcd } from './binary-supply.ts';
import { type DataDirOptions, etcdSearchOf, howToSupplyEtcd } from './data-dir-source.ts';
import { inspectRaftLog } from './inspect.ts';
import { membersBucketOf, readMembership } from './log-membership.ts';
import type { RaftLog } from './raft-log.ts';
import { applyToCopy } from './read-database.ts';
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
