/** Reads the TTL that a lease was granted with. A snapshot contains it, but the change log does not. */
import { BYTES, readFields, readInt64, skipValue, VARINT, varintBytes } from '../../mvcc/protobuf.ts';
import type { Codec } from './channel.ts';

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
