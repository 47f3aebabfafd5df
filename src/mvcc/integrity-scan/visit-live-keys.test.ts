import { expect, test } from 'vitest';
import { boltFile, inMemory } from '../../../test/support/database/bolt-file.ts';
import { memoryScratch, randomHistory, stateAt } from '../../../test/support/database/history.ts';
import { seeded } from '../../../test/support/random.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { createIntegrityScan } from './integrity-scan.ts';
import { visitLiveKeys } from './visit-live-keys.ts';

const { signal } = new AbortController();

test.each([1, 2, 3, 4, 5, 6])('each live key is visited once, with its last value, in the order of changes (seed %i)', async (seed) => {
  const history = randomHistory({ random: seeded(seed), steps: 80 });
  const entries = history.records.map(({ key, value }) => [key, value] as const);
  const file = inMemory(boltFile({ key: entries, meta: [], alarm: [] }, { fanout: 4, inlineBytes: 0 }).bytes);
  const scan = await createIntegrityScan({ scratch: memoryScratch() });
  scan.write(await file.read(0, file.size));
  const result = await scan.finish(file, signal);
  expect(result.readLeaves).toBeDefined();
  const state = stateAt(history.changes, result.head.revision);
  const expected = new Map([...state.values()].map(({ record }) => [String(record!.key), String(record!.value)]));
  // The second source has no `readLeaves`, which forces a tree walk.
  for (const source of [result, { head: result.head }]) {
    const seen: [string, string][] = [];
    const read = async (offset: number, length: number): Promise<Buffer> => Buffer.from(await file.read(offset, length));
    const options = { read, done: () => undefined, scratch: memoryScratch(), signal };
    await visitLiveKeys(source, await openBolt(file, signal), options, (key, value) => seen.push([String(key), String(value)]));
    expect(seen).toHaveLength(expected.size);
    expect(new Map(seen)).toEqual(expected);
    const revisions = seen.map(([key]) => Number([...state.values()].find(({ record }) => String(record!.key) === key)!.main));
    expect(revisions).toEqual(revisions.toSorted((a, b) => a - b));
  }
  await scan.close();
});
