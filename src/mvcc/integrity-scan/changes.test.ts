import { describe, expect, test } from 'vitest';
import { boltFile, inMemory } from '../../../test/support/database/bolt-file.ts';
import { memoryScratch, sourceOf } from '../../../test/support/database/history.ts';
import { seeded } from '../../../test/support/random.ts';
import { scatter } from '../../../test/support/database/bolt-scatter.ts';
import { hashKv } from '../hash-kv.ts';
import { encodeKeyValue } from '../key-value.ts';
import { encodeRevision } from '../revision.ts';
import type { RawRecord } from '../records.ts';
import { createIntegrityScan } from './integrity-scan.ts';

const { signal } = new AbortController();

function put(main: number, key: string, created: number, version: number): RawRecord {
  const [createRevision, modRevision] = [BigInt(created), BigInt(main)];
  return {
    key: encodeRevision({ main: BigInt(main), sub: 0n, tombstone: false }),
    value: encodeKeyValue({
      key: Buffer.from(key),
      createRevision,
      modRevision,
      version: BigInt(version),
      value: Buffer.from('v'),
      lease: 0n,
      unknown: [],
    }),
  };
}

function remove(main: number, key: string): RawRecord {
  const none = { createRevision: 0n, modRevision: 0n, version: 0n, value: Buffer.alloc(0), lease: 0n, unknown: [] };
  return {
    key: encodeRevision({ main: BigInt(main), sub: 0n, tombstone: true }),
    value: encodeKeyValue({ key: Buffer.from(key), ...none }),
  };
}

/** @returns the number of live keys, or the error. Asserts that in-memory and spilled tables agree. */
async function verdict(records: readonly RawRecord[], compacted: number): Promise<number | Error> {
  const mark = encodeRevision({ main: BigInt(compacted), sub: 0n, tombstone: false });
  const { bytes } = boltFile(
    {
      key: records.map(({ key, value }) => [key, value] as const),
      meta: compacted === 0 ? [] : [['finishedCompactRev', mark] as const, ['scheduledCompactRev', mark] as const],
    },
    { inlineBytes: 0, fanout: 2 },
  );
  const found: (number | Error)[] = [];
  for (const foldBytes of [undefined, 0]) {
    const scratch = memoryScratch();
    const scan = await createIntegrityScan({ scratch, foldBytes, seed: 4 });
    scan.write(bytes);
    found.push(
      await scan.finish(inMemory(bytes), signal).then(
        ({ keyCount }) => keyCount,
        (error: unknown) => error as Error,
      ),
    );
    await scan.close();
    expect(scratch.open()).toBe(0);
  }
  expect(found[1]).toEqual(found[0]);
  return found[0]!;
}

test('reads records from scratch files when they do not fit into memory', async () => {
  const [keys, half] = [11_200, 5600];
  const created = Array.from({ length: keys }, (_, i) => put(2 + i, `k${i}`, 2 + i, 1));
  const changed = Array.from({ length: half }, (_, i) => put(2 + keys + i, `k${2 * i}`, 2 + 2 * i, 2));
  const records = [...created, ...changed];
  const compactRevision = BigInt(1 + keys);
  const mark = encodeRevision({ main: compactRevision, sub: 0n, tombstone: false });
  const content = { key: records.map(({ key, value }) => [key, value] as const), meta: [['finishedCompactRev', mark] as const] };
  const { bytes } = scatter(boltFile(content, { inlineBytes: 0, fanout: 50, pageSize: 4096 }), seeded(8), 3);
  const scratch = memoryScratch();
  const scan = await createIntegrityScan({ scratch, heldBytes: 0 });
  scan.write(bytes);
  const result = await scan.finish(inMemory(bytes), signal);
  expect(scratch.made()).toBe(1);
  expect([result.recordCount, result.keyCount]).toEqual([keys + half, keys]);
  // Every other record was changed later, so each leaf below the compact revision is checksummed record by record.
  const revision = BigInt(1 + keys + half);
  expect(await result.hashKv(compactRevision, signal)).toBe(await hashKv(sourceOf(records), { revision, compactRevision }));
  await scan.close();
  expect(scratch.open()).toBe(0);
});

describe('the changes of each key', () => {
  test.each<[string, readonly RawRecord[], number, number]>([
    [
      'keys that were changed, deleted and recreated',
      [put(2, 'a', 2, 1), put(3, 'a', 2, 2), remove(4, 'a'), put(5, 'a', 5, 1), put(6, 'b', 6, 1)],
      0,
      2,
    ],
    ['deleted keys', [put(2, 'a', 2, 1), remove(3, 'a'), put(4, 'b', 4, 1)], 0, 1],
    ['a change to a key that survived a compaction', [put(2, 'a', 2, 1), put(3, 'c', 3, 1), put(5, 'a', 2, 2)], 4, 2],
    ['a deletion of a key that survived a compaction', [put(3, 'a', 2, 2), put(4, 'b', 4, 1), remove(5, 'a')], 4, 1],
    ['a tombstone that a compaction left, followed by a new creation', [remove(4, 'a'), put(5, 'a', 5, 1)], 4, 1],
    ['a tombstone that a compaction left', [put(3, 'b', 3, 1), remove(4, 'a'), put(5, 'c', 5, 1)], 4, 2],
  ])('%s', async (_, records, compacted, liveKeys) => {
    expect(await verdict(records, compacted)).toBe(liveKeys);
  });

  test.each<[string, readonly RawRecord[], number]>([
    ['a version that is skipped', [put(2, 'a', 2, 1), put(3, 'a', 2, 3)], 0],
    ['a creation of a live key', [put(2, 'a', 2, 1), put(3, 'a', 3, 1)], 0],
    ['a key that continues after its deletion', [put(2, 'a', 2, 1), remove(3, 'a'), put(4, 'a', 2, 3)], 0],
    ['a different create revision', [put(2, 'a', 2, 1), put(3, 'b', 3, 1), put(4, 'b', 2, 2)], 0],
    ['a key deleted twice', [put(2, 'a', 2, 1), remove(3, 'a'), remove(4, 'a')], 0],
    ['a create revision that differs from the compacted record', [put(2, 'a', 2, 1), put(5, 'a', 3, 2)], 4],
    ['a live key that a compaction removed', [put(5, 'a', 2, 3)], 4],
    ['the deletion of a key that a compaction removed', [remove(5, 'a')], 4],
    ['the deletion of a key that was deleted before the compaction', [remove(4, 'a'), remove(5, 'a')], 4],
  ])('%s is detected', async (_, records, compacted) => {
    expect(await verdict(records, compacted)).toMatchObject({ code: 'history-broken' });
  });
});
