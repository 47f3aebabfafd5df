/**
 * Replaces the old cluster's metadata in the database: its members, the raft log position, and the compact revision.
 * All of this is in small buckets. Users, roles and leases are kept.
 *
 * Sources: etcdutl/snapshot/v3_snapshot.go (saveDB, saveWALAndSnap, updateCIndex) and server/storage/schema (meta.go,
 * membership.go, cindex.go), 3.4 to 3.7.
 */
import type { Bolt } from '../../../boltdb/bolt.ts';
import type { NewEntry } from '../../../boltdb/write/pages.ts';
import { refused } from '../../../errors.ts';
import { isAuthEnabled } from '../../../mvcc/auth.ts';
import { notEtcd } from '../../../mvcc/errors.ts';
import type { Head } from '../../../mvcc/head.ts';
import { logOffsetAt } from '../../../mvcc/raft-index.ts';
import { encodeRevision } from '../../../mvcc/revision.ts';
import { requireKnownSchema } from '../../../mvcc/schema.ts';
import { maxOf } from '../../../util/values.ts';
import { memberJson } from '../directory/encoding.ts';
import type { DatabaseRequest, EtcdMinor, NewCluster, RestoreSource } from '../types.ts';

export interface ClusterChange {
  readonly cluster: NewCluster;
  readonly minor: EtcdMinor;
  /** Mark everything up to this revision as compacted, and continue from it; undefined changes nothing. */
  readonly compacted: bigint | undefined;
  /** The raft index after which the new log starts. */
  readonly logOffset: bigint;
}

export interface SmallBucket {
  readonly name: string;
  readonly entries: readonly NewEntry[];
}

const MAX_BUCKET_BYTES = 2 ** 20;

export async function clusterEdits(db: Bolt, change: ClusterChange, signal?: AbortSignal): Promise<SmallBucket[]> {
  const meta = metaEntries(await readBucketEntries(db, 'meta', signal), change);
  return [...(await membershipEdits(db, change.cluster, signal)), { name: 'meta', entries: meta }];
}

/**
 * Returns the raft index after which the new log starts. Every host computes the same one.
 * `bumped` is undefined if the revision stays unchanged.
 */
export async function readLogOffset(
  db: Bolt,
  { consistentIndex = 0n, bumped }: Pick<Head, 'consistentIndex'> & { readonly bumped: bigint | undefined },
  { source, cluster, content }: Pick<DatabaseRequest, 'source' | 'cluster' | 'content'>,
  signal?: AbortSignal,
): Promise<bigint> {
  if (bumped !== undefined) return (await isAuthEnabled(db, signal)) ? logOffsetAt(bumped) : 0n;
  if (content.keepsRaftIndex !== true) return 0n;
  const lastIndex = maxOf(consistentIndex, source.raftIndex ?? 0n);
  return maxOf(lastIndex - BigInt(cluster.members.length), 0n);
}

export async function membershipEdits(db: Bolt, cluster: NewCluster, signal?: AbortSignal): Promise<SmallBucket[]> {
  return [
    { name: 'members', entries: memberEntries(cluster) },
    { name: 'members_removed', entries: [] },
    // NOSPACE would reject every write until an operator disarms it. etcd raises it again if the quota is still
    // exceeded. CORRUPT applies to a member that no longer exists.
    { name: 'alarm', entries: [] },
    // Otherwise the new members would continue a downgrade that the old members had started.
    { name: 'cluster', entries: (await readBucketEntries(db, 'cluster', signal)).filter(({ key }) => key.toString() !== 'downgrade') },
  ];
}

/** As in etcdutl, the key is the ID in hex without padding, so the key order differs from the numeric order of the IDs. */
function memberEntries({ members }: NewCluster): NewEntry[] {
  return members
    .map((member) => ({ key: Buffer.from(member.id.toString(16)), value: memberJson(member) }))
    .toSorted((a, b) => Buffer.compare(a.key, b.key));
}

/**
 * The snapshot record of a restored log counts one entry of term 1 for each member (directory/raft-files.ts).
 * 3.4 knows neither `term` nor `confState`. 3.6 and later read the schema version from `term`.
 * Early releases of 3.6 also need `confState`, or they raise the storage version only after the next raft snapshot.
 * etcdutl leaves the old members in `confState`; nothing but this check reads them.
 */
function metaEntries(old: readonly NewEntry[], { cluster, minor, compacted, logOffset }: ClusterChange): NewEntry[] {
  const meta = new Map(old.map(({ key, value }) => [key.toString('latin1'), value]));
  meta.set('consistent_index', bigEndian(logOffset + BigInt(cluster.members.length)));
  if (minor === '3.4') {
    meta.delete('term');
    meta.delete('confState');
  } else {
    meta.set('term', bigEndian(1n));
    meta.set('confState', Buffer.from(`{"voters":[${cluster.members.map(({ id }) => id).join(',')}],"auto_leave":false}`));
  }
  if (compacted !== undefined) {
    // Every release takes its current revision from a finished compaction. Early 3.4 and 3.5 ignore one that is only scheduled.
    const revision = encodeRevision({ main: compacted, sub: 0n, tombstone: false });
    meta.set('finishedCompactRev', revision);
    meta.set('scheduledCompactRev', revision);
  }
  return [...meta].map(([key, value]) => ({ key: Buffer.from(key, 'latin1'), value })).toSorted((a, b) => Buffer.compare(a.key, b.key));
}

/** Copies a small bucket. A missing bucket has no entries. */
export async function readBucketEntries(db: Bolt, name: string, signal?: AbortSignal): Promise<NewEntry[]> {
  const bucket = await db.bucket(name, signal);
  if (bucket === undefined) return [];
  const entries: NewEntry[] = [];
  let bytes = 0;
  for await (const { key, value, isBucket } of bucket.entries(signal)) {
    if (isBucket) throw notEtcd(`bucket ${name} contains a nested bucket`);
    bytes += key.length + value.length;
    if (bytes > MAX_BUCKET_BYTES) throw notEtcd(`bucket ${name} is larger than ${MAX_BUCKET_BYTES} bytes`);
    entries.push({ key: Buffer.from(key), value: Buffer.from(value) });
  }
  return entries;
}

/** Refuses data that the new etcd could not start from, or that comes from a corrupt cluster. */
export async function requireStartable(
  db: Bolt,
  head: Head,
  { minor, acceptSuspect, source }: Pick<DatabaseRequest, 'minor' | 'acceptSuspect' | 'source'>,
  signal?: AbortSignal,
): Promise<void> {
  requireKnownSchema(head, 'a cluster restored from it');
  const clusterVersion = (await readBucketEntries(db, 'cluster', signal))
    .find(({ key }) => key.toString() === 'clusterVersion')
    ?.value.toString();
  for (const [what, version] of [
    ['storage version', head.storageVersion],
    ['cluster version', clusterVersion],
    ['schema', head.etcdSchema === '3.5' ? '3.5.0' : undefined],
  ] as const) {
    const match = /^3\.(\d{1,6})\./.exec(version ?? '');
    if (match !== null && Number(match[1]) > Number(minor.slice(2)))
      throw refused(
        `the snapshot's ${what} is ${version}, and etcd ${minor} is older: etcd does not support restoring to an older release`,
        `restore it for etcd 3.${match[1]}: --etcd-version 3.${match[1]}`,
      );
  }
  const corrupt = head.alarms.filter(({ type }) => type === 'CORRUPT');
  if (corrupt.length > 0 && !acceptSuspect && !isConfirmed(source)) {
    const members = corrupt.map(({ memberId }) => memberId.toString(16)).join(', ');
    throw refused(
      `the CORRUPT alarm of member ${members} was active when the snapshot was taken: the members' data differed`,
      'restore another backup; `restore ID --accept-suspect` restores this one anyway, without the alarm',
    );
  }
}

export function bigEndian(value: bigint): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64BE(value);
  return bytes;
}

/**
 * Whether a member other than the one that sent the backup had the same data. If so, a CORRUPT alarm, which applies to
 * a single member, does not make the backup suspect.
 */
export function isConfirmed({ backup, proof }: Pick<RestoreSource, 'backup' | 'proof'>): boolean {
  return proof?.members.some((name) => name !== backup?.manifest.member?.name) === true;
}
