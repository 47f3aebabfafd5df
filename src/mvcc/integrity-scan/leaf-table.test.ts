import { expect, test } from 'vitest';
import { seeded } from '../../../test/support/random.ts';
import { LeafReader } from './leaf-reader.ts';
import { LeafTable } from './leaf-table.ts';

test('returns every field exactly, however much the leaves of a chunk differ', () => {
  const random = seeded(4);
  const leaves = new LeafTable();
  const reader = new LeafReader(0);
  const added: string[] = [];
  // One chunk for each range, on both sides of each width, and an incomplete one.
  for (const range of [0, 255, 256, 2 ** 16 - 1, 2 ** 16, 2 ** 32 - 1, 2 ** 32, 2 ** 51, 7]) {
    for (let i = 0; i < (range === 7 ? 10 : 4096); i += 1) {
      const difference = i === 1 ? range : i === 0 ? 0 : random.below(Math.min(range, 2 ** 31) + 1);
      const word = difference % 2 ** 32;
      reader.firstMain = 2 ** 51 + difference;
      reader.lastMain = reader.firstMain + difference;
      [reader.firstSub, reader.lastSub, reader.crc, reader.length] = [word, word >>> 1, 2 ** 32 - 1 - word, word >>> 2];
      [reader.count, reader.tombstones, reader.creations, reader.gapless] = [word % 65_536, word % 3, word % 5, word % 2 === 0];
      const [page, pages, record] = [added.length + 2, 1 + (word % 2048), word];
      leaves.add(page, pages, reader, record);
      const { firstMain, lastMain, firstSub, lastSub, crc, length, count, tombstones, creations, gapless } = reader;
      added.push([firstMain, lastMain, firstSub, lastSub, crc, length, count, tombstones, creations, gapless, page, pages, record].join());
    }
  }
  const fields = 'firstMain lastMain firstSub lastSub crc length size tombstones creations gapless page pages record'.split(' ') as 'crc'[];
  expect(added.find((expected, leaf) => fields.map((field) => leaves[field](leaf)).join() !== expected)).toBeUndefined();
  expect(leaves.count).toBe(added.length);
});
