/** Codecs for the etcd RPCs. See snapshot-call.ts for Snapshot, and range-page.ts for ranges of many keys. */
import { create, type DescMessage, fromBinary, type MessageInitShape, type MessageShape, toBinary } from '@bufbuild/protobuf';
import type { Codec } from './channel.ts';
import * as rpc from '../proto/rpc_pb.ts';
import { parseWatchResponse, type WatchResponse } from './watch-parser.ts';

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
