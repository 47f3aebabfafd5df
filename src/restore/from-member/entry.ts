/**
 * Decides which raft log entries change data. The other entries change the membership, versions or the v2 store. The
 * restored cluster has its own members, and etcd exits if an entry refers to an unknown member, so those entries are
 * replaced with empty ones.
 *
 * Sources: raft/raftpb (Entry), api/etcdserverpb/raft_internal.proto (InternalRaftRequest), 3.4 to 3.7.
 */
import { BYTES, readBytes, readFields, readUnsigned, skipValue, VARINT } from '../../mvcc/protobuf.ts';
import { numberField } from '../build/directory/encoding.ts';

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
