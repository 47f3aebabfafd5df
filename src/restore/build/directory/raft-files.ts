/** Writes the raft state of a restored member: its write-ahead log and its .snap file. */
import { CRC, ENTRY, HARD_STATE, METADATA, SNAPSHOT } from '../../../data-dir/wal.ts';
import type { NewMember } from '../../../etcd/types.ts';
import { updateCrc32c } from '../../../mvcc/crc32c/crc32c.ts';
import type { EtcdMinor, NewCluster } from '../types.ts';
import { bytesField, goString, memberJson, numberField, raftAttributesJson } from './encoding.ts';

// Writes the write-ahead log of a restored member: one raft entry for each member, then a snapshot record.
// Because of that record, etcd sends the whole database to a member that is added later.
// With a log from index 1 on, the added member would start without the restored data.
//
// Sources: etcd server/storage/wal (wal.go Create, encoder.go), etcdutl/snapshot/v3_snapshot.go saveWALAndSnap,
// raft raftpb. 3.4 to 3.8 differ only as FORMS says.

export { WAL_FILE_BYTES } from '../../../data-dir/wal.ts';

/** Sequence number and index of the first entry, both 0, in hex. */
export const WAL_FILE_NAME = `${'0'.repeat(16)}-${'0'.repeat(16)}.wal`;

/** Differences between the etcd releases. Each release also reads the formats of the others. */
interface Form {
  /** The snapshot record has a ConfState since 3.5. */
  readonly confStateInWal: boolean;
  /** The protobuf library of 3.7 and later omits unset fields. Earlier releases write ConfChange.ID = 0 and ConfState.auto_leave = false. */
  readonly unsetFields: boolean;
}

const FORMS: Readonly<Record<EtcdMinor, Form>> = {
  '3.4': { confStateInWal: false, unsetFields: true },
  '3.5': { confStateInWal: true, unsetFields: true },
  '3.6': { confStateInWal: true, unsetFields: true },
  '3.7': { confStateInWal: true, unsetFields: false },
  '3.8': { confStateInWal: true, unsetFields: false },
};

const CONF_CHANGE_ENTRY = 1;
const ADD_NODE = 0;
/** The term of everything that a restore writes. */
const TERM = 1;

/**
 * @param hasSnapshot false for a member of an empty cluster, which has no database yet and applies the entries
 * @param logOffset the index after which the log starts
 * @returns the records of the only WAL file, without the zeros after them
 */
export function encodeWal(
  member: Pick<NewMember, 'id'>,
  cluster: Pick<NewCluster, 'clusterId' | 'members'>,
  minor: EtcdMinor,
  { hasSnapshot = true, logOffset = 0n } = {},
): Buffer {
  const { confStateInWal, unsetFields } = FORMS[minor];
  const { members } = cluster;
  const last = positionOf(cluster, logOffset).index;
  const frames: Buffer[] = [];
  const encode = recordEncoder();
  const append = (type: number, data?: Buffer): void => void frames.push(encode(type, data));

  append(CRC);
  append(METADATA, Buffer.concat([numberField(1, member.id), numberField(2, cluster.clusterId)]));
  append(SNAPSHOT, Buffer.concat([numberField(1, 0), numberField(2, 0)]));
  // With an offset, the log has no entries. It then looks like that of a member which has received a snapshot.
  const added = logOffset === 0n ? members : [];
  added.forEach((each, index) => {
    const change = Buffer.concat([
      ...(unsetFields ? [numberField(1, 0)] : []),
      numberField(2, ADD_NODE),
      numberField(3, each.id),
      bytesField(4, memberJson(each)),
    ]);
    append(
      ENTRY,
      Buffer.concat([numberField(1, CONF_CHANGE_ENTRY), numberField(2, TERM), numberField(3, index + 1), bytesField(4, change)]),
    );
  });
  // A member that joins gets everything from the leader.
  if (members.length === 0) return Buffer.concat(frames);
  append(HARD_STATE, Buffer.concat([numberField(1, TERM), numberField(2, members[0]?.id ?? 0n), numberField(3, last)]));
  if (!hasSnapshot) return Buffer.concat(frames);
  const confState = confStateInWal ? [bytesField(3, encodeConfState(cluster, minor))] : [];
  append(SNAPSHOT, Buffer.concat([numberField(1, last), numberField(2, TERM), ...confState]));
  return Buffer.concat(frames);
}

/** The CRC in a record covers the data of all records so far, so one encoder must produce all records of a file, in order. */
export function recordEncoder(): (type: number, data?: Buffer) => Buffer {
  let crc = 0;
  return (type, data) => {
    if (data !== undefined) crc = updateCrc32c(crc, data);
    return frame(Buffer.concat([numberField(1, type), numberField(2, crc), ...(data === undefined ? [] : [bytesField(3, data)])]));
  };
}

/** Encodes a raftpb.ConfState in which all members are voters. */
export function encodeConfState({ members }: Pick<NewCluster, 'members'>, minor: EtcdMinor): Buffer {
  return Buffer.concat([...members.map(({ id }) => numberField(1, id)), ...(FORMS[minor].unsetFields ? [numberField(5, 0)] : [])]);
}

/**
 * Puts an 8-byte little-endian length before the record, and pads the record to a multiple of 8 bytes.
 * The top byte of the length then is 0x80 plus the number of padding bytes.
 */
function frame(record: Buffer): Buffer {
  const padding = (8 - (record.length % 8)) % 8;
  const bytes = Buffer.alloc(8 + record.length + padding);
  bytes.writeBigUInt64LE(BigInt(record.length) | (padding === 0 ? 0n : BigInt(0x80 | padding) << 56n));
  record.copy(bytes, 8);
  return bytes;
}

// Writes the .snap file next to the database. It contains the v2 store as JSON in a raft snapshot with a CRC.
// etcd 3.4 to 3.6 load the members from this file. etcd 3.7 reads them from the database, but its etcdutl writes the file too.
// etcd 3.8 ignores the file.
//
// Sources: etcd server/etcdserver/api/snap (snapshotter.go, snappb), api/v2store (store.go, node.go), api/membership (storev2.go).

/** The raft index and term up to which the database has applied the log. */
export interface LogPosition {
  readonly index: bigint;
  readonly term: bigint;
}

const V2_STORE_VERSION = 2;

/** The name contains the term and index in hex. etcd loads the newest file that has a snapshot record in the WAL. */
export function snapFileName(cluster: NewCluster, { index, term } = positionOf(cluster)): string {
  return `${hex16(term)}-${hex16(index)}.snap`;
}

export function encodeSnap(cluster: NewCluster, minor: EtcdMinor, { index, term } = positionOf(cluster)): Buffer {
  const metadata = Buffer.concat([bytesField(1, encodeConfState(cluster, minor)), numberField(2, index), numberField(3, term)]);
  const snapshot = Buffer.concat([bytesField(1, encodeV2Store(cluster)), bytesField(2, metadata)]);
  return Buffer.concat([numberField(1, updateCrc32c(0, snapshot)), bytesField(2, snapshot)]);
}

/** A restored log counts one entry for each member. */
export function positionOf({ members }: Pick<NewCluster, 'members'>, logOffset = 0n): LogPosition {
  return { index: logOffset + BigInt(members.length), term: 1n };
}

/** Omits the statistics and the event history: for missing fields, etcd keeps the values of an empty store. */
function encodeV2Store({ members }: NewCluster): Buffer {
  const nodes = members.map(({ id, peerUrls }, index) => {
    const path = `/0/members/${id.toString(16)}`;
    const attributes = node(`${path}/raftAttributes`, index + 1, raftAttributesJson(peerUrls), undefined);
    return [id.toString(16), node(path, index + 1, '', [['raftAttributes', attributes]])] as const;
  });
  const root = node('/', 0, '', [
    ['0', node('/0', 0, '', [['members', node('/0/members', 1, '', nodes)]])],
    ['1', node('/1', 0, '', [])],
  ]);
  return Buffer.from(`{"Root":${root},"CurrentIndex":${members.length},"CurrentVersion":${V2_STORE_VERSION}}`);
}

/** @param children undefined for a value; may be empty for a directory */
function node(path: string, index: number, value: string, children: readonly (readonly [string, string])[] | undefined): string {
  const inside = children === undefined ? 'null' : `{${children.map(([name, child]) => `"${name}":${child}`).join(',')}}`;
  // Go's zero time means that the node never expires.
  return `{"Path":"${path}","CreatedIndex":${index},"ModifiedIndex":${index},"ExpireTime":"0001-01-01T00:00:00Z","Value":${goString(value)},"Children":${inside}}`;
}

function hex16(value: bigint): string {
  return value.toString(16).padStart(16, '0');
}
