import { NUL, type Range } from '../../../src/etcd/kv/pages.ts';
import { encode } from './protobuf.ts';

interface RangeModel {
  readonly range: Range;
  readonly cost: { readonly requests: number; readonly countedKeys: number };
}

/** Models etcd's Range over keys in latin1, which all have the same value. */
export function rangeModel(sorted: readonly string[], value: Buffer = Buffer.alloc(0)): RangeModel {
  const indexOf = (key: Uint8Array | undefined): number => {
    const text = Buffer.from(key!).toString('latin1');
    let [low, high] = [0, sorted.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (sorted[middle]! < text) low = middle + 1;
      else high = middle;
    }
    return low;
  };
  const cost = { requests: 0, countedKeys: 0 };
  const range: Range = async ({ key, rangeEnd, limit }) => {
    const [from, to] = [indexOf(key), NUL.equals(rangeEnd!) ? sorted.length : indexOf(rangeEnd)];
    const page = sorted.slice(from, Math.min(to, from + Number(limit)));
    cost.requests += 1;
    cost.countedKeys += to - from;
    return {
      count: BigInt(to - from),
      more: from + page.length < to,
      records: page.map((one) => encode([1, Buffer.from(one, 'latin1')], [5, value])),
    };
  };
  return { range, cost };
}
