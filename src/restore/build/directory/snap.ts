/**
 * Writes the .snap file next to the database. It contains the v2 store as JSON in a raft snapshot with a CRC.
 * etcd 3.4 to 3.6 load the members from this file. etcd 3.7 reads them from the database, but its etcdutl writes the file too.
 * etcd 3.8 ignores the file.
 *
 * Sources: etcd server/etcdserver/api/snap (snapshotter.go, snappb), api/v2store (store.go, node.go), api/membership (storev2.go).
 */
import { updateCrc32c } from '../../../mvcc/crc32c/crc32c.ts';
import type { EtcdMinor, NewCluster } from '../types.ts';
import { bytesField, goString, numberField, raftAttributesJson } from './encoding.ts';
import { encodeConfState } from './wal.ts';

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

/** A restored log starts with one entry for each member. */
function positionOf({ members }: NewCluster): LogPosition {
  return { index: BigInt(members.length), term: 1n };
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
