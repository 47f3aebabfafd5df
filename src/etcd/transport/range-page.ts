/**
 * Decodes a page of keys. A generic decoder would allocate a dozen objects per key. With 200 000 keys, that is most of
 * the time and memory of a comparison.
 */
import { readBytes, readFields, readUint64, skipValue } from '../../mvcc/protobuf.ts';
import type { Codec } from './channel.ts';
import { RANGE } from './codecs.ts';
import { parseHeader } from './watch-parser.ts';

export type PageRequest = Parameters<typeof RANGE.encode>[0];

export interface RangePage {
  readonly clusterId: bigint;
  /** The member's latest revision. */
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
