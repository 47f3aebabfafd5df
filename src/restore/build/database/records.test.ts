import { expect, test } from 'vitest';
import { boltFile, inMemory } from '../../../../test/support/database/bolt-file.ts';
import { memoryScratch, naiveHashKv } from '../../../../test/support/database/history.ts';
import { openBolt } from '../../../boltdb/bolt.ts';
import { createBoltWriter } from '../../../boltdb/write/writer.ts';
import { createIntegrityScan } from '../../../mvcc/integrity-scan/integrity-scan.ts';
import { encodeKeyValue } from '../../../mvcc/key-value.ts';
import { encodeRevision } from '../../../mvcc/revision.ts';
import { copyRecords, select } from './records.ts';

const { signal } = new AbortController();

/** Each value needs its own run of pages, which the copy takes over unchanged. */
const records = Array.from({ length: 12 }, (_, i) => {
  const main = BigInt(i + 2);
  const key = Buffer.from(`/registry/${String(i).padStart(3, '0')}`);
  const value = encodeKeyValue({
    key,
    createRevision: main,
    modRevision: main,
    version: 1n,
    value: Buffer.alloc(3000, i + 1),
    lease: 0n,
    unknown: [],
  });
  return { key: encodeRevision({ main, sub: 0n, tombstone: false }), value };
});

test('a partial restore records the hash of the verified bytes, so that the restore check detects a disk that returned different bytes', async () => {
  const { bytes } = boltFile({ key: records.map(({ key, value }) => [key, value] as const), meta: [], alarm: [] }, { fanout: 2 });
  const scratch = memoryScratch();
  const scan = await createIntegrityScan({ scratch });
  scan.write(bytes);
  const scanResult = await scan.finish(inMemory(bytes), signal);
  const copy = async (corrupt: (read: Buffer) => void): Promise<number> => {
    const read = async (offset: number, length: number): Promise<Buffer> => {
      const found = Buffer.from(bytes.subarray(offset, offset + length));
      corrupt(found);
      return found;
    };
    const writer = createBoltWriter({ write: async () => {} }, { pageSize: 1024 });
    const verified = { read: {} as never, db: await openBolt(inMemory(bytes), signal), scanned: scanResult, scratch };
    const selection = await select(
      { revision: undefined, only: [Buffer.from('/registry/')], without: [], defragmented: false, bump: 'none' },
      verified,
      signal,
    );
    const { hash, count } = await copyRecords(verified, selection, writer, { read, signal, onRecords: () => {} });
    expect(count).toBe(records.length);
    return hash;
  };
  const expected = naiveHashKv(records, 13n, -1n);
  expect(await copy(() => {})).toBe(expected);
  let corrupted = 0;
  expect(
    await copy((read) => {
      const at = read.indexOf(Buffer.alloc(100, 5));
      if (at < 0) return;
      read[at + 50]! ^= 1;
      corrupted += 1;
    }),
  ).toBe(expected);
  expect(corrupted).toBe(1);
  await scan.close();
});
