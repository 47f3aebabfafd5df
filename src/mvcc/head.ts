/**
 * Reads the revisions, schema and alarms of an etcd database. The response header of a snapshot
 * cannot provide them, because writes continue while the snapshot streams.
 *
 * Sources: server/storage/schema (bucket names and encodings) and mvcc/kvstore.go (restore), the
 * same from 3.4 to 3.7 unless noted.
 */
import type { Bolt, Bucket } from '../boltdb/bolt.ts';
import { maxOf } from '../util/values.ts';
import { notEtcd } from './errors.ts';
import { expectWire, invalid, readFields, readUint64, VARINT } from './protobuf.ts';
import { encodeRevision, isRevision, mainOf } from './revision.ts';

export interface Head {
  /** The current revision; 1 in an empty store. */
  readonly revision: bigint;
  /** Older revisions are gone. 0 when nothing was ever compacted, where etcd's HashKV reports -1. */
  readonly compactRevision: bigint;
  /**
   * The last compaction that has certainly removed its records: at or below it, each key has at
   * most one. Less than `compactRevision` during a compaction, and 0 when it may never have run, as
   * after a restore that bumped the revision.
   */
  readonly compactionFinished: bigint;
  /** The raft index that was applied last; undefined in a 3.4 database without any write. */
  readonly consistentIndex: bigint | undefined;
  /** The raft term of that index, stored since 3.5. */
  readonly term: bigint | undefined;
  /** Written by 3.6 and later, some time after an upgrade. */
  readonly storageVersion: string | undefined;
  /** 3.6+ when there is a storage version, 3.5 when there is a term or `confState`. */
  readonly etcdSchema: '3.4' | '3.5' | '3.6+';
  /** The lowest etcd version among the members. etcd writes it a few seconds before the storage version. */
  readonly clusterVersion?: string | undefined;
  readonly alarms: readonly StoredAlarm[];
}

/** Returns the newest etcd release recorded in the data. No older release may start on this data. */
export function releaseOf({
  storageVersion,
  etcdSchema,
  clusterVersion,
}: Pick<Head, 'storageVersion' | 'etcdSchema' | 'clusterVersion'>): string {
  const stored = storageVersion ?? etcdSchema;
  return clusterVersion !== undefined && minorVersionOf(clusterVersion) > minorVersionOf(stored) ? clusterVersion : stored;
}

/** Returns NaN if the string is not a 3.x version. */
function minorVersionOf(version: string): number {
  return Number(/^3\.(\d{1,3})\b/.exec(version)?.[1]);
}

export interface StoredAlarm {
  readonly memberId: bigint;
  readonly type: 'NOSPACE' | 'CORRUPT' | 'unknown';
}

/** @throws WardenError `not-etcd`, `bolt-damaged` */
export async function readHead(db: Bolt, signal?: AbortSignal): Promise<Head> {
  const [meta, records] = [await db.bucket('meta', signal), await db.bucket('key', signal)];
  if (meta === undefined || records === undefined) throw notEtcd(`bucket "${meta === undefined ? 'meta' : 'key'}" is missing`);
  const last = parseMainRevision((await records.last(signal))?.key, 'the last record');
  const scheduled = parseMainRevision(await meta.get(Buffer.from('scheduledCompactRev'), signal), 'scheduledCompactRev');
  const finished = parseMainRevision(await meta.get(Buffer.from('finishedCompactRev'), signal), 'finishedCompactRev');
  const term = await readInteger(meta, 'term', signal);
  const storageVersion = (await meta.get(Buffer.from('storageVersion'), signal))?.toString();
  const since35 = term !== undefined || (await meta.get(Buffer.from('confState'), signal)) !== undefined;
  return {
    // After a compaction of everything, or a restore that bumped the revision, the current revision
    // has no record.
    revision: maxOf(last, finished, scheduled, 1n),
    // A scheduled compaction counts: etcd rejects older reads from then on, and resumes the
    // compaction after a restart.
    compactRevision: maxOf(scheduled, finished, 0n),
    compactionFinished: (await hasRecordNear(records, finished, signal)) ? finished : 0n,
    consistentIndex: await readInteger(meta, 'consistent_index', signal),
    term,
    storageVersion,
    etcdSchema: storageVersion !== undefined ? '3.6+' : since35 ? '3.5' : '3.4',
    clusterVersion: (await (await db.bucket('cluster', signal))?.get(Buffer.from('clusterVersion'), signal))?.toString(),
    alarms: await readAlarms(await db.bucket('alarm', signal), signal),
  };
}

/** Reads no record, so it works for a database whose records are damaged. @throws WardenError `not-etcd`, `bolt-damaged` */
export async function readMetaBucket(db: Bolt, signal?: AbortSignal): Promise<Pick<Head, 'compactRevision' | 'consistentIndex'>> {
  const meta = await db.bucket('meta', signal);
  if (meta === undefined) throw notEtcd('bucket "meta" is missing');
  const read = async (name: string): Promise<bigint> => parseMainRevision(await meta.get(Buffer.from(name), signal), name);
  return {
    compactRevision: maxOf(await read('scheduledCompactRev'), await read('finishedCompactRev'), 0n),
    consistentIndex: await readInteger(meta, 'consistent_index', signal),
  };
}

/**
 * A compaction keeps the last put up to its revision, and only deletes can follow that put. If the
 * last record is further away than this, the revision was probably bumped. Mistaking that for a
 * compaction would count keys twice; the opposite mistake only costs time.
 */
export const BUMP_DETECTION_GAP = 2n ** 16n;

async function hasRecordNear(records: Bucket, finished: bigint, signal?: AbortSignal): Promise<boolean> {
  if (finished < BUMP_DETECTION_GAP) return true;
  const from = encodeRevision({ main: finished - BUMP_DETECTION_GAP + 1n, sub: 0n, tombstone: false });
  for await (const [first] of records.batches({ from, signal })) return parseMainRevision(first!.key, 'a record') <= finished;
  return false;
}

/**
 * The keys of bucket `alarm` are etcdserverpb.AlarmMember { 1 memberID uint64, 2 alarm enum }; its
 * values are empty.
 */
async function readAlarms(bucket: Bucket | undefined, signal?: AbortSignal): Promise<StoredAlarm[]> {
  const alarms: StoredAlarm[] = [];
  if (bucket === undefined) return alarms;
  for await (const { key } of bucket.entries(signal)) {
    const numbers = [0n, 0n];
    readFields({ bytes: key, at: 0, what: 'an entry of bucket alarm' }, (field, tag, cursor) => {
      if (field > 2) throw invalid(cursor, `it has the unknown field ${field}`);
      expectWire(cursor, tag, VARINT);
      numbers[field - 1] = readUint64(cursor);
    });
    const [memberId, type] = numbers as [bigint, bigint];
    alarms.push({ memberId, type: type === 1n ? 'NOSPACE' : type === 2n ? 'CORRUPT' : 'unknown' });
  }
  return alarms;
}

async function readInteger(meta: Bucket, name: string, signal?: AbortSignal): Promise<bigint | undefined> {
  const value = await meta.get(Buffer.from(name), signal);
  if (value === undefined) return undefined;
  if (value.length !== 8) throw notEtcd(`${name} has ${value.length} bytes instead of 8`);
  return value.readBigUInt64BE(0);
}

/** @returns 0n for undefined bytes */
function parseMainRevision(bytes: Buffer | undefined, what: string): bigint {
  if (bytes === undefined) return 0n;
  if (!isRevision(bytes)) throw notEtcd(`${what} (${bytes.length} bytes) is not a revision`);
  return mainOf(bytes);
}
