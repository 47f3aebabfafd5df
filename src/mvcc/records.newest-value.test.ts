import { expect, test, vi } from 'vitest';
import { boltFile, inMemory } from '../../test/support/database/bolt-file.ts';
import { type Change, recordsOf } from '../../test/support/database/records.ts';
import { openBolt } from '../boltdb/bolt.ts';
import { readNewestValue } from './records.ts';

const { signal } = new AbortController();
const KEY = Buffer.from('/wanted');
const USUAL = { key: KEY, sub: 0n, tombstone: false, createRevision: 2n, version: 1n, lease: 0n, value: Buffer.from('value') };

const other = (value: Buffer): Partial<Change> => ({ key: Buffer.from('/other'), value });
const historyOf = (changes: Partial<Change>[]) => recordsOf(changes.map((each, index) => ({ ...USUAL, main: BigInt(index + 2), ...each })));
const databaseOf = (changes: Partial<Change>[]): Buffer => boltFile({ key: historyOf(changes) }).bytes;
const readValue = async (bytes: Buffer) => (await readNewestValue(await openBolt(inMemory(bytes)), KEY, signal))?.toString();

test('the newest value is found without a read for each page', async () => {
  const others = Array.from({ length: 1_000 }, () => other(Buffer.alloc(3_000)));
  const file = inMemory(databaseOf([{}, ...others, { value: Buffer.from('newest') }, ...others]));
  const read = vi.spyOn(file, 'read');
  expect(String(await readNewestValue(await openBolt(file), KEY, signal))).toBe('newest');
  expect(read.mock.calls.length).toBeLessThan(30);
});

test('a key that was deleted, or never written, has no value', async () => {
  expect(await readValue(databaseOf([{}, { tombstone: true }]))).toBeUndefined();
  expect(await readValue(databaseOf([{ key: Buffer.from('/wanted/child') }]))).toBeUndefined();
});

test('records inside the value of another key do not count', async () => {
  const embedded = Buffer.concat(historyOf([{}, { value: Buffer.from('embedded') }, { tombstone: true }]).flat());
  expect(await readValue(databaseOf([{}, other(embedded)]))).toBe('value');
});

test('a record is found wherever the end of a block cuts it', async () => {
  const db = await openBolt(inMemory(databaseOf([{}])));
  const record = Buffer.concat(historyOf([{}]).flat());
  for (let cut = 0; cut <= record.length; cut++) {
    const bytes = Buffer.concat([Buffer.alloc(2 ** 20 - cut), record]);
    expect(String(await readNewestValue({ ...db, file: inMemory(bytes), length: bytes.length }, KEY, signal))).toBe('value');
  }
});
