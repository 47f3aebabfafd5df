/** Codecs for the etcd RPCs. See snapshot-call.ts for Snapshot, and watch-parser.ts for Watch. */
import { create, type DescMessage, fromBinary, type MessageInitShape, type MessageShape, toBinary } from '@bufbuild/protobuf';
import type { Permission } from '../../mvcc/login-types.ts';
import { permissionOf } from '../../mvcc/logins.ts';
import { BYTES, Message, readBytes, readFields, readInt64, readUint64, skipValue, VARINT, varintBytes } from '../../mvcc/protobuf.ts';
import * as rpc from '../proto/rpc_pb.ts';
import type { Codec } from './channel.ts';
import { parseHeader, parseWatchResponse, type WatchResponse } from './watch-parser.ts';

export const STATUS = codec('Maintenance/Status', rpc.StatusRequestSchema, rpc.StatusResponseSchema);
export const ALARM = codec('Maintenance/Alarm', rpc.AlarmRequestSchema, rpc.AlarmResponseSchema);
export const HASH_KV = codec('Maintenance/HashKV', rpc.HashKVRequestSchema, rpc.HashKVResponseSchema);
export const DEFRAGMENT = codec('Maintenance/Defragment', rpc.DefragmentRequestSchema, rpc.DefragmentResponseSchema);
export const MOVE_LEADER = codec('Maintenance/MoveLeader', rpc.MoveLeaderRequestSchema, rpc.MoveLeaderResponseSchema);
export const MEMBER_LIST = codec('Cluster/MemberList', rpc.MemberListRequestSchema, rpc.MemberListResponseSchema);
export const MEMBER_ADD = codec('Cluster/MemberAdd', rpc.MemberAddRequestSchema, rpc.MemberAddResponseSchema);
export const MEMBER_REMOVE = codec('Cluster/MemberRemove', rpc.MemberRemoveRequestSchema, rpc.MemberRemoveResponseSchema);
export const MEMBER_PROMOTE = codec('Cluster/MemberPromote', rpc.MemberPromoteRequestSchema, rpc.MemberPromoteResponseSchema);
export const AUTHENTICATE = codec('Auth/Authenticate', rpc.AuthenticateRequestSchema, rpc.AuthenticateResponseSchema);
export const RANGE = codec('KV/Range', rpc.RangeRequestSchema, rpc.RangeResponseSchema);
export const PUT = codec('KV/Put', rpc.PutRequestSchema, rpc.PutResponseSchema);
export const DELETE = codec('KV/DeleteRange', rpc.DeleteRangeRequestSchema, rpc.DeleteRangeResponseSchema);
export const TXN = codec('KV/Txn', rpc.TxnRequestSchema, rpc.TxnResponseSchema);
export const COMPACT = codec('KV/Compact', rpc.CompactionRequestSchema, rpc.CompactionResponseSchema);
export const LEASE_GRANT = codec('Lease/LeaseGrant', rpc.LeaseGrantRequestSchema, rpc.LeaseGrantResponseSchema);
export const LEASE_REVOKE = codec('Lease/LeaseRevoke', rpc.LeaseRevokeRequestSchema, rpc.LeaseRevokeResponseSchema);
export const LEASE_KEEP_ALIVE = codec('Lease/LeaseKeepAlive', rpc.LeaseKeepAliveRequestSchema, rpc.LeaseKeepAliveResponseSchema);
/** See watch-call.ts for long-lived watches. */
export const WATCH: Codec<MessageInitShape<typeof rpc.WatchRequestSchema>, WatchResponse> = {
  path: '/etcdserverpb.Watch/Watch',
  encode: encoder(rpc.WatchRequestSchema),
  decode: parseWatchResponse,
};

function codec<Request extends DescMessage, Reply extends DescMessage>(
  method: string,
  request: Request,
  reply: Reply,
): Codec<MessageInitShape<Request>, MessageShape<Reply>> {
  return { path: `/etcdserverpb.${method}`, encode: encoder(request), decode: (bytes) => fromBinary(reply, bytes) };
}

function encoder<Request extends DescMessage>(schema: Request): (value: MessageInitShape<Request>) => Buffer {
  return (value) => {
    const bytes = toBinary(schema, create(schema, value));
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  };
}

// Decodes a page of keys. A generic decoder would allocate a dozen objects per key. With 200 000 keys, that is most of
// the time and memory of a comparison.

export type PageRequest = Parameters<typeof RANGE.encode>[0];

export interface RangePage {
  readonly clusterId: bigint;
  readonly revision: bigint;
  readonly more: boolean;
  /** The number of keys in the whole range, not only on this page. */
  readonly count: bigint;
  /** KeyValues as etcd encodes them. */
  readonly records: readonly Buffer[];
}

export const RANGE_PAGE: Codec<PageRequest, RangePage> = {
  path: RANGE.path,
  encode: (request) => RANGE.encode(request),
  decode(bytes) {
    const records: Buffer[] = [];
    let header = { clusterId: 0n, revision: 0n };
    let more = false;
    let count = 0n;
    // RangeResponse { header 1, kvs 2, more 3, count 4 }
    readFields({ bytes, at: 0, what: 'a page of keys' }, (field, tag, cursor) => {
      if (field === 2) records.push(readBytes(cursor));
      else if (field === 1) header = parseHeader(readBytes(cursor));
      else if (field === 3) more = readUint64(cursor) !== 0n;
      else if (field === 4) count = readUint64(cursor);
      else skipValue(cursor, tag);
    });
    return { ...header, more, count, records };
  },
};

// Lists leases, and reads the TTL that one was granted with. A snapshot contains it, but the change log does not.

export interface LeaseTtl {
  /** The remaining seconds, or -1n if the lease does not exist. */
  readonly left: bigint;
  readonly granted: bigint;
}

/** LeaseTimeToLiveRequest { ID 1 }, LeaseTimeToLiveResponse { header 1, ID 2, TTL 3, grantedTTL 4 }. */
export const LEASE_TTL: Codec<bigint, LeaseTtl> = {
  path: '/etcdserverpb.Lease/LeaseTimeToLive',
  encode: (id) => Buffer.from([(1 << 3) | VARINT, ...varintBytes(id)]),
  decode(bytes) {
    let [left, granted] = [0n, 0n];
    readFields({ bytes, at: 0, what: 'a LeaseTimeToLive response' }, (field, tag, cursor) => {
      if ((tag & 7) === BYTES || field < 3 || field > 4) skipValue(cursor, tag);
      else if (field === 3) left = readInt64(cursor);
      else granted = readInt64(cursor);
    });
    return { left, granted };
  },
};

/** LeaseTimeToLiveRequest { ID 1, keys 2 }, LeaseTimeToLiveResponse { keys 5 }. An unknown lease has no keys. */
export const LEASE_KEYS: Codec<bigint, Buffer[]> = {
  path: LEASE_TTL.path,
  encode: (id) => Buffer.from([(1 << 3) | VARINT, ...varintBytes(id), (2 << 3) | VARINT, 1]),
  decode(bytes) {
    const keys: Buffer[] = [];
    readFields({ bytes, at: 0, what: 'a LeaseTimeToLive response' }, (field, tag, cursor) => {
      if (field === 5) keys.push(readBytes(cursor));
      else skipValue(cursor, tag);
    });
    return keys;
  },
};

/** LeaseLeasesResponse { header 1, leases 2 { ID 1 } }. etcd has no paging for it, so only the first IDs are decoded. */
export function leaseListCodec(limit: number): Codec<undefined, bigint[]> {
  const what = 'a LeaseLeases response';
  return {
    path: '/etcdserverpb.Lease/LeaseLeases',
    encode: () => Buffer.alloc(0),
    decode(bytes) {
      const ids: bigint[] = [];
      const readLease = (lease: Buffer): void =>
        readFields({ bytes: lease, at: 0, what }, (field, tag, cursor) => {
          if (field === 1) ids.push(readInt64(cursor));
          else skipValue(cursor, tag);
        });
      readFields({ bytes, at: 0, what }, (field, tag, cursor) => {
        if (field === 2 && ids.length < limit) readLease(readBytes(cursor));
        else skipValue(cursor, tag);
      });
      return ids;
    },
  };
}

// Reads the auth revision, which shows whether etcd users or roles have changed. Key changes do not show that.

/** AuthStatusRequest {}, AuthStatusResponse { header 1, enabled 2, authRevision 3 }, since etcd 3.5. */
export const AUTH_REVISION: Codec<undefined, bigint> = {
  path: '/etcdserverpb.Auth/AuthStatus',
  encode: () => Buffer.alloc(0),
  decode(bytes) {
    let revision = 0n;
    readFields({ bytes, at: 0, what: 'an AuthStatus response' }, (field, tag, cursor) => {
      if (field === 3) revision = readUint64(cursor);
      else skipValue(cursor, tag);
    });
    return revision;
  },
};

/** With authentication enabled, every release serves the two lists only to the root role. */
export const USER_LIST = authCodec('UserList', String);
export const ROLE_LIST = authCodec('RoleList', String);
export const USER_ROLES = authCodec('UserGet', String);
export const ROLE_PERMISSIONS = authCodec('RoleGet', (bytes): Permission => permissionOf(new Message(bytes, 'a permission')));

/** Request { name 1 }, which a list lacks, and Response { header 1, items 2 }. */
function authCodec<Item>(method: string, parse: (bytes: Buffer) => Item): Codec<string | undefined, Item[]> {
  return {
    path: `/etcdserverpb.Auth/${method}`,
    encode(name) {
      if (name === undefined) return Buffer.alloc(0);
      const bytes = Buffer.from(name);
      return Buffer.concat([Buffer.from([0x0a, ...varintBytes(BigInt(bytes.length))]), bytes]);
    },
    decode: (bytes) => new Message(bytes, `a ${method} response`).all(2).map((item) => parse(item)),
  };
}

/**
 * A transaction that only compares the empty key: TxnRequest { compare 1 }. etcd rejects it. A grpc-proxy with
 * --namespace adds its prefix first (client/v3/namespace/kv.go), which makes the key valid.
 */
export const COMPARE_EMPTY_KEY: Codec<undefined, true> = {
  path: '/etcdserverpb.KV/Txn',
  encode: () => Buffer.from([0x0a, 0]),
  decode: () => true,
};
