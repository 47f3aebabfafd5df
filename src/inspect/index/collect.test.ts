import { expect, test } from 'vitest';
import { boltFile, inMemory, type BoltFile, type BoltFileOptions } from '../../../test/support/database/bolt-file.ts';
import { scatter } from '../../../test/support/database/bolt-scatter.ts';
import { memoryScratch } from '../../../test/support/database/history.ts';
import { randomHistory, recordsOf } from '../../../test/support/database/records.ts';
import { seeded } from '../../../test/support/random.ts';
import { createIntegrityScan } from '../../mvcc/integrity-scan/integrity-scan.ts';
import type { Scratch } from '../../mvcc/scratch.ts';
import { buildKeyIndex } from './build.ts';
import { type CollectedRecords, RecordCollector } from './collect.ts';

const { signal } = new AbortController();
const KEYS = Array.from({ length: 80 }, (_, i) => Buffer.from(`/registry/pods/${'n'.repeat(i % 7)}/p${i}`));

function database(options: BoltFileOptions = {}, { keys = KEYS, transactions = 400 } = {}): BoltFile {
  const key = recordsOf(randomHistory(seeded(1), { keys, transactions, valueBytes: 300 }));
  return boltFile({ key, meta: [['consistent_index', Buffer.alloc(8, 1)]] }, { inlineBytes: 0, ...options });
}

async function collect(file: Buffer, collector: RecordCollector): Promise<CollectedRecords | undefined> {
  const scan = await createIntegrityScan({ scratch: memoryScratch(), onLeaf: collector.addLeaf });
  for (let at = 0; at < file.length; at += 5003) {
    scan.write(file.subarray(at, at + 5003));
    await new Promise((resolve) => setImmediate(resolve));
  }
  const records = await collector.finish(await scan.finish(inMemory(file), signal));
  await scan.close();
  return records;
}

/** With records, the snapshot is not available. */
async function indexOf(file: Buffer, records?: CollectedRecords): Promise<Buffer> {
  const readable = records === undefined ? file : Buffer.alloc(0);
  const parts: Buffer[] = [];
  await buildKeyIndex({
    subject: { id: '20261122T100000123Z-k3f9qa', sha256: 'ab'.repeat(32), plainBytes: file.length },
    file: inMemory(readable),
    async *stream() {
      yield readable;
    },
    records,
    sink: { write: (bytes) => void parts.push(Buffer.from(bytes)) },
    scratch: memoryScratch(),
    runLength: 10_000,
    signal,
  });
  return Buffer.concat(parts);
}

test.each([
  ['pages in key order', () => database().bytes],
  ['leaves of several pages', () => database({ fanout: 60 }).bytes],
  ['free pages with old records', () => database({ gap: () => 2 }).bytes],
  ['scattered pages', () => scatter(database(), seeded(2)).bytes],
])('the collected records yield the same index as reading the snapshot: %s', async (_, make) => {
  const file = make();
  const scratch = memoryScratch();
  const collector = new RecordCollector(scratch, Infinity, 2048);
  const records = await collect(file, collector);
  expect(records?.bytes).toBeGreaterThan(20_000);
  expect((await indexOf(file, records)).equals(await indexOf(file))).toBe(true);
  await collector.close();
  expect([scratch.made(), scratch.open()]).toEqual([1, 0]);
});

test.each([
  ['an inline bucket', () => database({ inlineBytes: 4096, pageSize: 8192 }, { transactions: 2 })],
  ['a big-endian file', () => database({ bigEndian: true })],
  ['a key that is longer than a chunk', () => database({}, { keys: [...KEYS, Buffer.alloc(3000, 'k')] })],
])('there are no records, rather than some of them, for %s', async (_, make) => {
  expect(await collect(make().bytes, new RecordCollector(memoryScratch(), Infinity, 2048))).toBeUndefined();
});

test('a scratch disk that fails does not fail the scan', async () => {
  const collector = new RecordCollector({ create: () => Promise.reject(new Error('no space left')) }, Infinity, 2048);
  expect(await collect(database().bytes, collector)).toBeUndefined();
  await collector.close();
});

test('the collector gives up on a slow scratch disk, instead of keeping all records in memory', async () => {
  const inner = memoryScratch();
  const ready = Promise.withResolvers<void>();
  const slow: Scratch = { create: () => ready.promise.then(() => inner.create()) };
  const collector = new RecordCollector(slow, Infinity, 512);
  const { bytes } = database();
  const scan = await createIntegrityScan({ scratch: memoryScratch(), onLeaf: collector.addLeaf });
  scan.write(bytes);
  const result = await scan.finish(inMemory(bytes), signal);
  expect(result.reportedTree).toBeDefined();
  ready.resolve();
  expect(await collector.finish(result)).toBeUndefined();
  await collector.close();
  expect(inner.open()).toBe(0);
});

test('the collector gives up beyond its budget, and releases its file before it is closed', async () => {
  const scratch = memoryScratch();
  expect(await collect(database().bytes, new RecordCollector(scratch, 10_000, 2048))).toBeUndefined();
  expect([scratch.made(), scratch.open()]).toEqual([1, 0]);
});
