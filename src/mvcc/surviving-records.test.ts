import { expect, test } from 'vitest';
import { leavesOf } from '../../test/support/database/bolt-damage.ts';
import { type BoltFile, boltFile, inMemory } from '../../test/support/database/bolt-file.ts';
import { openBolt } from '../boltdb/bolt.ts';
import { encodeKeyValue } from './key-value.ts';
import { encodeRevision, mainOf } from './revision.ts';
import { openSurvivingRecords, type SurvivalRules } from './surviving-records.ts';

const { signal } = new AbortController();

/** Revisions 2 to 13, in four leaves of three records. */
function fileOf(omitted?: bigint): BoltFile & { readonly leaves: number[] } {
  const entries = Array.from({ length: 12 }, (_, i) => BigInt(i + 2))
    .filter((main) => main !== omitted)
    .map((main) => {
      const record = { key: Buffer.from(`key-${main}`), createRevision: main, modRevision: main, version: 1n, lease: 0n, unknown: [] };
      return [encodeRevision({ main, sub: 0n, tombstone: false }), encodeKeyValue({ ...record, value: Buffer.alloc(250, 'v') })] as const;
    });
  const file = boltFile({ key: entries }, { fanout: 3 });
  return { ...file, leaves: leavesOf(file, file.bucketRoots.get('key')!) };
}

async function read({ bytes }: BoltFile, rules: SurvivalRules = { compactRevision: 0n }) {
  const source = await openSurvivingRecords(await openBolt(inMemory(bytes)), rules, signal);
  const revisions: number[] = [];
  for await (const batch of source.records()) revisions.push(...batch.map(({ key }) => Number(mainOf(key))));
  return { revisions, holes: source.holes() };
}

function zero(file: BoltFile, page: number): void {
  file.bytes.fill(0, page * file.pageSize, (page + 1) * file.pageSize);
}

test('a lost leaf is a hole with the revisions that its parent gives it, and the last leaf has no end', async () => {
  const file = fileOf();
  zero(file, file.leaves[1]!);
  zero(file, file.leaves[3]!);
  expect(await read(file)).toEqual({
    revisions: [2, 3, 4, 8, 9, 10],
    holes: [
      { from: 5n, to: 7n, records: 3 },
      { from: 11n, to: undefined, records: 3 },
    ],
  });
});

test('a gap between intact leaves is a hole only above the compaction', async () => {
  expect((await read(fileOf(6n))).holes).toMatchObject([{ from: 5n, to: 6n }]);
  expect((await read(fileOf(6n), { compactRevision: 6n })).holes).toEqual([]);
});

test('an old page that fits the range but starts with another key is lost', async () => {
  const [file, other] = [fileOf(), fileOf(5n)];
  const at = file.leaves[1]! * file.pageSize;
  other.bytes.copy(file.bytes, at, at, at + file.pageSize);
  expect((await read(file, { compactRevision: 13n })).holes).toMatchObject([{ from: 5n, to: 7n }]);
});

test('one broken record drops its whole leaf, and a record that the caller rejects only itself', async () => {
  const file = fileOf();
  file.bytes.fill(0xff, file.bytes.indexOf('key-7') - 2, file.bytes.indexOf('key-7'));
  const { revisions } = await read(file, { compactRevision: 0n, isWrong: ({ modRevision }) => modRevision === 12n });
  expect(revisions).toEqual([2, 3, 4, 8, 9, 10, 11, 13]);
});

test('a page whose last element was cleared keeps its other records', async () => {
  const file = fileOf();
  file.bytes.writeUInt16LE(2, file.leaves[0]! * file.pageSize + 10);
  expect(await read(file, { compactRevision: 13n })).toMatchObject({
    revisions: [2, 3, 5, 6, 7, 8, 9, 10, 11, 12, 13],
    holes: [{ from: 3n, to: 4n }],
  });
});

test('the estimate of a hole counts records, also if they share one revision', async () => {
  const record = { createRevision: 2n, modRevision: 2n, version: 1n, value: Buffer.alloc(250, 'v'), lease: 0n, unknown: [] };
  const entries = Array.from({ length: 12 }, (_, i) => {
    const value = encodeKeyValue({ ...record, key: Buffer.from(`key-${i}`) });
    return [encodeRevision({ main: 2n, sub: BigInt(i), tombstone: false }), value] as const;
  });
  const file = boltFile({ key: entries }, { fanout: 3 });
  zero(file, leavesOf(file, file.bucketRoots.get('key')!)[1]!);
  expect((await read(file)).holes).toEqual([{ from: 2n, to: 2n, records: 3 }]);
});
