/** Key ranges. etcd sorts keys bytewise. */
import type { KeyRange } from './types.ts';

/** The range of a single key. Its successor is `key` followed by a zero byte. */
export function onlyKey(key: Buffer): KeyRange {
  return { from: key, to: Buffer.concat([key, Buffer.alloc(1)]) };
}

export function prefixRange(prefix: Buffer): KeyRange {
  return prefix.length === 0 ? {} : { from: prefix, to: afterPrefix(prefix) };
}

export function isInRange(key: Buffer, { from, to }: KeyRange): boolean {
  return (from === undefined || key.compare(from) >= 0) && (to === undefined || key.compare(to) < 0);
}

/** Returns undefined if no key can be in both ranges. */
export function overlapOf(range: KeyRange, bounds: Readonly<Record<'from' | 'to', Buffer>>): KeyRange | undefined {
  const from = range.from !== undefined && range.from.compare(bounds.from) > 0 ? range.from : bounds.from;
  const to = range.to !== undefined && range.to.compare(bounds.to) < 0 ? range.to : bounds.to;
  return from.compare(to) < 0 ? { from, to } : undefined;
}

/** The first key after all keys with this prefix; undefined if the prefix consists of 0xff bytes. */
export function afterPrefix(prefix: Buffer): Buffer | undefined {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === 0xff) length -= 1;
  if (length === 0) return undefined;
  const end = Buffer.from(prefix.subarray(0, length));
  end[length - 1]! += 1;
  return end;
}
