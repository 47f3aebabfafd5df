import { describe, expect, test } from 'vitest';
import { inParallel } from './scan.ts';

const { signal } = new AbortController();

describe('parallel work', () => {
  test('respects the limit, and returns results in the order of the items', async () => {
    let running = 0;
    let maxRunning = 0;
    const results = await inParallel([5, 3, 1, 4, 2], 2, signal, async (turns) => {
      running += 1;
      maxRunning = Math.max(maxRunning, running);
      for (let turn = 0; turn < turns; turn += 1) await Promise.resolve();
      running -= 1;
      return turns * 10;
    });
    expect(results).toEqual([50, 30, 10, 40, 20]);
    expect(maxRunning).toBe(2);
  });

  test('starts no item after an error or an abort', async () => {
    const started: number[] = [];
    const failing = inParallel([1, 2, 3, 4, 5], 2, signal, async (item) => {
      started.push(item);
      throw new Error(`item ${item}`);
    });
    await expect(failing).rejects.toThrow('item 1');
    expect(started).toEqual([1, 2]);
    await expect(inParallel([1], 2, AbortSignal.abort(new Error('stop')), async () => 1)).rejects.toThrow('stop');
    expect(await inParallel([], 2, signal, async () => 1)).toEqual([]);
  });
});
