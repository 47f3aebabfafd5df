/** Lists leases, and reads the TTL that one was granted with. A snapshot contains it, but the change log does not. */
import { BYTES, readBytes, readFields, readInt64, skipValue, VARINT, varintBytes } from '../../mvcc/protobuf.ts';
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
