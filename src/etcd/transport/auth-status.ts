/** Reads the auth revision, which shows whether etcd users or roles have changed. Key changes do not show that. */
import { readFields, readUint64, skipValue } from '../../mvcc/protobuf.ts';
import type { Codec } from './channel.ts';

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
