import { describe, expect, test } from 'vitest';
import {
  memoryScratch,
  type ModelChange,
  type ModelHistory,
  randomHistory,
  sourceOf,
  stateAt,
} from '../../test/support/database/history.ts';
import { seeded } from '../../test/support/random.ts';
import { parseKeyValue } from './key-value.ts';
import { parseRevision } from './revision.ts';
import { countKeys, liveRecords, requireRevision } from './state.ts';

const line = ({ main, sub, key, record }: ModelChange): string => `${main}.${sub} ${key} ${record?.value.toString('hex')}`;

async function live(history: ModelHistory, revision: bigint, options = {}, batch = 3): Promise<string[]> {
  const found: string[] = [];
  for await (const records of liveRecords(sourceOf(history.records, batch), history, revision, options)) {
    for (const { key, value } of records) {
      const { main, sub } = parseRevision(key)!;
      const record = parseKeyValue(value);
      found.push(line({ main, sub, key: record.key.toString('latin1'), record }));
    }
  }
  return found;
}

/** Returns the model's result, ordered by last change. */
function expected(history: ModelHistory, revision: bigint): string[] {
  const changes = [...stateAt(history.changes, revision).values()];
  return changes.sort((a, b) => Number(a.main - b.main) || Number(a.sub - b.sub)).map(line);
}

describe.each(['none', 'finished', 'unfinished'] as const)('the state, compaction: %s', (compaction) => {
  test('property: has the right keys at every revision that the file holds', async () => {
    const random = seeded(50);
    for (let round = 0; round < 6; round += 1) {
      const history = randomHistory({ random, steps: 5 + random.below(20), keys: 1 + random.below(8), compaction });
      const oldest = history.compactRevision > 1n ? history.compactRevision : 1n;
      const span = Number(history.revision - oldest);
      for (const revision of [oldest, oldest + BigInt(random.below(span + 1)), history.revision]) {
        const spill = random.below(2) === 0 ? { scratch: memoryScratch(), limitBytes: 0 } : {};
        expect(await live(history, revision, spill, 1 + random.below(9))).toEqual(expected(history, revision));
        const state = stateAt(history.changes, revision);
        expect(await countKeys(sourceOf(history.records), history, revision, spill)).toBe(state.size);
      }
    }
  });
});

describe('revisions that a file does not hold', () => {
  const history = { revision: 90n, compactRevision: 40n, compactionFinished: 40n };

  test('are refused, and the hint gives the range that it holds', async () => {
    expect(() => requireRevision(history, 40n)).not.toThrow();
    expect(() => requireRevision(history, 90n)).not.toThrow();
    const hint = 'the database contains revisions 40 to 90';
    expect(() => requireRevision(history, 91n)).toThrow(expect.objectContaining({ code: 'revision-future', hint }));
    expect(() => requireRevision(history, 39n)).toThrow(
      expect.objectContaining({ code: 'revision-compacted', hint: `${hint}; an older backup may contain this revision` }),
    );
    const fresh = { revision: 1n, compactRevision: 0n, compactionFinished: 0n };
    expect(() => requireRevision(fresh, 1n)).not.toThrow();
    expect(() => requireRevision(fresh, 0n)).toThrow(expect.objectContaining({ code: 'revision-compacted' }));
    await expect(countKeys(sourceOf([]), history, 91n)).rejects.toMatchObject({ code: 'revision-future' });
    await expect(liveRecords(sourceOf([]), history, 1n).next()).rejects.toMatchObject({ code: 'revision-compacted' });
  });

  test('an empty store has no keys', async () => {
    const fresh = { revision: 1n, compactRevision: 0n, compactionFinished: 0n };
    expect(await countKeys(sourceOf([]), fresh, 1n)).toBe(0);
    expect((await liveRecords(sourceOf([]), fresh, 1n).next()).done).toBe(true);
  });
});
