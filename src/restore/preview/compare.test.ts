import { describe, expect, test } from 'vitest';
import type { DiffSide } from '../../inspect/diff.ts';
import { RESOURCES } from '../../kubernetes/resources.ts';
import { compareData, type Comparison, initialProgress, prefixesFirst, type PreviewKey, restrictedTo } from './compare.ts';
import { RESTORE_EFFECTS, Tally } from './tally.ts';

type Keys = Readonly<Record<string, readonly [modRevision: bigint, value: string]>>;

/** Fakes one side of a comparison, and records which values are read. */
function side(keys: Keys, onKey: (key: string) => void = () => undefined) {
  const read: string[] = [];
  const own: DiffSide<PreviewKey> = {
    async *keys({ from, to }, signal) {
      for (const [name, [modRevision, value]] of Object.entries(keys).toSorted(([a], [b]) => (a < b ? -1 : 1))) {
        const key = Buffer.from(name);
        if ((from !== undefined && Buffer.compare(key, from) < 0) || (to !== undefined && Buffer.compare(key, to) >= 0)) continue;
        onKey(name);
        signal.throwIfAborted();
        yield {
          key,
          createRevision: 1n,
          modRevision,
          version: 1n,
          lease: 0n,
          valueBytes: value.length,
          at: 100 - name.length,
          value: async () => {
            read.push(name);
            return Promise.resolve(Buffer.from(value));
          },
        };
      }
    },
  };
  return { side: own, read };
}

async function compared(now: DiffSide<PreviewKey>, restored: DiffSide<PreviewKey>, changes: Partial<Comparison> = {}): Promise<string[]> {
  const tally = new Tally(RESOURCES, 10);
  const rest = { sameHistory: true, ranges: [{}], first: 0, own: () => false, signal: new AbortController().signal };
  await compareData({ now, restored, tally, reached: initialProgress(), ...rest, ...changes });
  return tally
    .result()
    .groups.flatMap(({ names }) => RESTORE_EFFECTS.flatMap((fate) => names[fate].map((name) => `${fate} ${String(name)}`)));
}

describe('a comparison', () => {
  test('reads no values if both sides have the same history', async () => {
    const now = side({ a: [1n, 'x'], b: [5n, 'x'], c: [6n, 'x'] });
    const restored = side({ a: [1n, 'x'], b: [2n, 'x'], d: [3n, 'x'] });
    expect(await compared(now.side, restored.side)).toEqual(['gone c', 'back d', 'changed b']);
    expect([...now.read, ...restored.read]).toEqual([]);
  });

  test('reads only values of equal length, in file order, if the histories differ', async () => {
    const now = side({ a: [1n, 'xx'], bb: [5n, 'y'], ccc: [6n, 'z'], dddd: [7n, 'long'] });
    const restored = side({ a: [1n, 'xy'], bb: [2n, 'y'], ccc: [3n, 'z'], dddd: [7n, 'x'] });
    expect(await compared(now.side, restored.side, { sameHistory: false })).toEqual(['changed dddd', 'changed a']);
    expect(restored.read).toEqual(['ccc', 'bb', 'a']);
  });

  test('reports its progress when it is aborted', async () => {
    const keys: Keys = Object.fromEntries(['/a/1', '/a/2', '/m/1', '/z/1', '/z/2'].map((key) => [key, [1n, 'x']]));
    const stop = new AbortController();
    const restored = side(keys, (key) => key === '/z/2' && stop.abort(new Error('enough')));
    const reached = initialProgress();
    const ranges = prefixesFirst([Buffer.from('/m/')]);
    await expect(compared(side(keys).side, restored.side, { ranges, first: 1, signal: stop.signal, reached })).rejects.toThrow('enough');
    expect({ ranges: reached.ranges, key: String(reached.key) }).toEqual({ ranges: 2, key: '/z/1' });
  });

  test('does not count a key as compared before its value is', async () => {
    const keys: Keys = { a: [1n, 'x'], b: [1n, 'x'], c: [1n, 'x'] };
    const stop = new AbortController();
    const restored = side(keys, (key) => key === 'c' && stop.abort(new Error('enough')));
    const reached = initialProgress();
    await expect(compared(side(keys).side, restored.side, { sameHistory: false, signal: stop.signal, reached })).rejects.toThrow('enough');
    expect(String(reached.key)).toBe('a');
  });

  test('reads the priority prefixes first, and every key once', async () => {
    const order: string[] = [];
    const keys: Keys = Object.fromEntries(['a', 'm/1', 'n', 'p/1', 'z'].map((key) => [key, [1n, 'x']]));
    const all = side(keys, (key) => order.push(key));
    await compared(side(keys).side, all.side, { ranges: prefixesFirst([Buffer.from('p/'), Buffer.from('m/')]), first: 2 });
    expect(order).toEqual(['p/1', 'm/1', 'a', 'n', 'z']);
  });

  test('counts keys that --only and --without exclude as gone', async () => {
    const keys: Keys = { '/a/1': [1n, 'x'], '/a/b/1': [1n, 'x'], '/c': [1n, 'x'] };
    const restored = restrictedTo({ only: [Buffer.from('/a/')], without: [Buffer.from('/a/b/')] }, side(keys).side);
    expect((await compared(side(keys).side, restored)).toSorted()).toEqual(['gone /a/b/1', 'gone /c']);
  });
});
