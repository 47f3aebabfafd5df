/**
 * Creates a data directory on which etcd applies the rest of a raft log and does nothing else.
 *
 * The log starts where the database ends, and all of its entries are marked as committed. etcd therefore applies them
 * on startup with its own logic for transactions, leases, users and permissions. The scratch cluster has new IDs and a
 * second member that does not exist. Without that member no leader is elected, so no lease expires and nothing new is
 * written. The sockets are in the scratch directory, so this etcd cannot reach the members of the old cluster, and no
 * client can reach it.
 *
 * `--force-new-cluster` is not suitable: it first drops the entries above the recorded commit index, then becomes the
 * leader, and connects to the old members until it has removed them (server/etcdserver/bootstrap.go, in 3.4 and 3.5
 * raft.go).
 */
import { constants } from 'node:fs';
import { copyFile, mkdir, open, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { diskError } from '../../archive/disk-errors.ts';
import { withFile } from '../../archive/file-access.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { editBuckets } from '../../boltdb/write/edit.ts';
import { CRC, ENTRY, HARD_STATE, METADATA, SNAPSHOT } from '../../data-dir/wal.ts';
import { BYTES, readBytes, readFields, readUnsigned, skipValue, VARINT } from '../../mvcc/protobuf.ts';
import { bigEndian, membershipEdits, readBucketEntries, type SmallBucket } from '../build/database/cluster.ts';
import { openDatabaseFile } from '../build/database/file.ts';
import { bytesField, numberField } from '../build/directory/encoding.ts';
import {
  encodeConfState,
  encodeSnap,
  type LogPosition,
  recordEncoder,
  snapFileName,
  WAL_FILE_NAME,
} from '../build/directory/raft-files.ts';
import type { EtcdMinor, NewCluster } from '../build/types.ts';
import { type RaftLog, readEntries } from './raft-log.ts';

/** The socket names are relative to the working directory of etcd. */
export const PEER_SOCKET = 'unix://peer:1';
export const CLIENT_SOCKET = 'unix://client:1';

export const SCRATCH_CLUSTER: NewCluster = {
  token: 'scratch',
  clusterId: 1n,
  members: [
    { id: 1n, name: 'scratch', peerUrls: [PEER_SOCKET] },
    { id: 2n, name: 'nobody', peerUrls: ['unix://nobody:1'] },
  ],
};

/**
 * etcd commits its database when it writes a snapshot, and with `--snapshot-count=1` it does so after any two entries.
 * The empty entries ensure that two follow the last real entry.
 */
const EMPTY_ENTRIES = 2;
const WRITE_BYTES = 2 ** 20;

export interface ScratchRequest {
  readonly dataDir: string;
  readonly database: string;
  /** The Raft position up to which the log is applied to the database. */
  readonly applied: LogPosition;
  readonly log: RaftLog;
  readonly minor: EtcdMinor;
  readonly signal: AbortSignal;
}

/** @returns the path of the database */
export async function makeScratchMember({ dataDir, database, applied, log, minor, signal }: ScratchRequest): Promise<string> {
  const [snap, wal] = [join(dataDir, 'member', 'snap'), join(dataDir, 'member', 'wal')];
  const path = join(snap, 'db');
  for (const directory of [snap, wal]) await mkdir(directory, { recursive: true, mode: 0o700 });
  await copyFile(database, path, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE).catch(async (error: unknown) => {
    throw await diskError(error, 'copy the database to', path, 0);
  });
  await editMembers(path, applied, signal);
  await writeFile(join(snap, snapFileName(SCRATCH_CLUSTER, applied)), encodeSnap(SCRATCH_CLUSTER, minor, applied), { mode: 0o600 });
  await writeLog(join(wal, WAL_FILE_NAME), { applied, log, minor, signal });
  return path;
}

async function editMembers(path: string, { index }: LogPosition, signal: AbortSignal): Promise<void> {
  const file = await openDatabaseFile(path, { isScratch: true });
  try {
    const access = file.access(file.size);
    const db = await openBolt(access, signal);
    const members = (await membershipEdits(db, SCRATCH_CLUSTER, signal)).filter(({ name }) =>
      (MEMBER_BUCKETS as readonly string[]).includes(name),
    );
    const meta = (await readBucketEntries(db, 'meta', signal)).filter(({ key }) => key.toString() !== 'consistent_index');
    meta.push({ key: Buffer.from('consistent_index'), value: bigEndian(index) });
    const edits = [...members, { name: 'meta', entries: meta.toSorted((a, b) => Buffer.compare(a.key, b.key)) }];
    const { bytes } = await editBuckets(access, edits, file, signal);
    await file.truncate(bytes);
    await file.finish();
  } catch (error) {
    await file.discard();
    throw error;
  }
}

export async function replaceBuckets(path: string, buckets: readonly SmallBucket[], signal: AbortSignal): Promise<void> {
  const file = await openDatabaseFile(path, { isScratch: true });
  try {
    const { bytes } = await editBuckets(file.access(file.size), buckets, file, signal);
    // A file may be longer than its database, as it is when etcd writes it.
    if (bytes > file.size) await file.truncate(bytes);
    await file.finish();
  } catch (error) {
    await file.discard();
    throw error;
  }
}

export function readMemberBuckets(path: string, signal: AbortSignal): Promise<SmallBucket[]> {
  return withFile(path, async (file) => {
    const db = await openBolt(file, signal);
    const entries = await Promise.all(MEMBER_BUCKETS.map((name) => readBucketEntries(db, name, signal)));
    return MEMBER_BUCKETS.map((name, index) => ({ name, entries: entries[index]! }));
  });
}

const MEMBER_BUCKETS = ['members', 'members_removed'] as const;

async function writeLog(path: string, { applied, log, minor, signal }: Omit<ScratchRequest, 'dataDir' | 'database'>): Promise<void> {
  const encode = recordEncoder();
  const { term, index } = applied;
  const confState = minor === '3.4' ? [] : [bytesField(3, encodeConfState(SCRATCH_CLUSTER, minor))];
  const last = { index: log.first + log.entries.length - 1, term: log.last.term };
  const handle = await open(path, 'wx', 0o600);
  let frames: Buffer[] = [];
  let bytes = 0;
  const flush = async (): Promise<void> => {
    await handle.appendFile(Buffer.concat(frames));
    [frames, bytes] = [[], 0];
  };
  const append = (type: number, data?: Buffer): void => {
    const frame = encode(type, data);
    frames.push(frame);
    bytes += frame.length;
  };
  try {
    append(CRC);
    append(METADATA, Buffer.concat([numberField(1, SCRATCH_CLUSTER.members[0]!.id), numberField(2, SCRATCH_CLUSTER.clusterId)]));
    append(SNAPSHOT, Buffer.concat([numberField(1, 0), numberField(2, 0)]));
    append(SNAPSHOT, Buffer.concat([numberField(1, index), numberField(2, term), ...confState]));
    for await (const entry of readEntries(log, {}, signal)) {
      append(ENTRY, dataEntry(entry.bytes));
      if (bytes >= WRITE_BYTES) await flush();
    }
    for (let more = 1; more <= EMPTY_ENTRIES; more += 1) append(ENTRY, emptyEntry(last.term, last.index + more));
    append(HARD_STATE, Buffer.concat([numberField(1, last.term), numberField(2, 0), numberField(3, last.index + EMPTY_ENTRIES)]));
    await flush();
  } catch (error) {
    throw await diskError(error, 'write', path, 0);
  } finally {
    await handle.close();
  }
}

// Decides which raft log entries change data. The other entries change the membership, versions or the v2 store. The
// restored cluster has its own members, and etcd exits if an entry refers to an unknown member, so those entries are
// replaced with empty ones.
//
// Sources: raft/raftpb (Entry), api/etcdserverpb/raft_internal.proto (InternalRaftRequest), 3.4 to 3.7.

/** EntryNormal. The other entry types change the membership. */
const NORMAL = 0;
/** The `v2` field of InternalRaftRequest. In a plain v2 request, the same field number holds the method. */
const V2_REQUEST_FIELD = 2;
/** The fields that set the cluster version, a member's name and client URLs, and downgrades. */
const CLUSTER_METADATA_FIELDS: ReadonlySet<number> = new Set([1300, 1301, 1302, 9900]);

/** @returns the unchanged entry, or an empty entry with the same term and index */
export function dataEntry(entry: Buffer): Buffer {
  let type = NORMAL;
  let term = 0;
  let index = 0;
  let request: Buffer = Buffer.alloc(0);
  readFields({ bytes: entry, at: 0, what: 'a log entry' }, (field, tag, cursor) => {
    const wire = tag & 7;
    if (wire === VARINT && field <= 3) {
      const value = readUnsigned(cursor);
      if (field === 1) type = value;
      else if (field === 2) term = value;
      else index = value;
    } else if (wire === BYTES && field === 4) request = readBytes(cursor);
    else skipValue(cursor, tag);
  });
  if (type === NORMAL && !changesClusterMetadata(request)) return entry;
  return emptyEntry(term, index);
}

/** Encodes an empty entry like the one that a new leader writes. */
export function emptyEntry(term: number, index: number): Buffer {
  return Buffer.concat([numberField(1, NORMAL), numberField(2, term), numberField(3, index)]);
}

function changesClusterMetadata(request: Buffer): boolean {
  let found = false;
  readFields({ bytes: request, at: 0, what: 'a request in the raft log' }, (field, tag, cursor) => {
    if (CLUSTER_METADATA_FIELDS.has(field) || (field === V2_REQUEST_FIELD && (tag & 7) === BYTES)) found = true;
    skipValue(cursor, tag);
  });
  return found;
}
