import { describe, expect, test } from 'vitest';
import { boltFile, inMemory } from '../../../test/support/database/bolt-file.ts';
import { memoryScratch, type ModelHistory, naiveHashKv, randomHistory, sourceOf, stateAt } from '../../../test/support/database/history.ts';
import { type Random, seeded } from '../../../test/support/random.ts';
import { scatter } from '../../../test/support/database/bolt-scatter.ts';
import { fnv1a64 } from '../../boltdb/meta.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { WardenError } from '../../errors.ts';
import { hashKv } from '../hash-kv.ts';
import { varintBytes } from '../protobuf.ts';
import { encodeRevision, isRevision } from '../revision.ts';
import { createIntegrityScan, type IntegrityScanOptions } from './integrity-scan.ts';
import type { IntegrityScanResult } from './types.ts';

const signal = new AbortController().signal;

function metaOf(history: ModelHistory): [string, Buffer][] {
  const mark = (main: bigint): Buffer => encodeRevision({ main, sub: 0n, tombstone: false });
  const meta: [string, Buffer][] = [];
  if (history.compactionFinished > 0n) meta.push(['finishedCompactRev', mark(history.compactionFinished)]);
  if (history.compactRevision > 0n) meta.push(['scheduledCompactRev', mark(history.compactRevision)]);
  return meta;
}

interface Layout {
  readonly pageSize?: number;
  readonly fanout?: number;
  readonly free?: number;
  readonly inlineBytes?: number;
}

function fileOf(history: ModelHistory, random: Random, layout: Layout = {}): ReturnType<typeof scatter> {
  const entries = history.records.map(({ key, value }) => [key, value] as const);
  const { free = 2, ...options } = layout;
  return scatter(boltFile({ key: entries, meta: metaOf(history), alarm: [] }, { fanout: 4, inlineBytes: 0, ...options }), random, free);
}

/** @param pieces the lengths of the chunks passed to `write`, in rotation */
async function scanBytes(
  bytes: Buffer,
  options: Partial<IntegrityScanOptions> & { readonly pieces?: readonly number[]; readonly file?: RandomAccess } = {},
): Promise<IntegrityScanResult> {
  const { pieces = [bytes.length], file = inMemory(bytes), ...rest } = options;
  const scan = await createIntegrityScan({ scratch: memoryScratch(), ...rest });
  for (let at = 0, turn = 0; at < bytes.length; turn += 1) {
    const piece = Buffer.from(bytes.subarray(at, at + pieces[turn % pieces.length]!));
    scan.write(piece);
    at += piece.length;
    piece.fill(0xdd);
  }
  return await scan.finish(file, signal);
}

/** Returns the offset at which the elements of a branch or leaf page end. Assumes 1 KiB pages without overflow. */
function usedLengthOf(bytes: Buffer, page: number): number {
  const at = page * 1024;
  let end = 16;
  for (let i = 0; i < bytes.readUInt16LE(at + 10); i += 1) {
    const element = 16 + 16 * i;
    const branch = bytes.readUInt16LE(at + 8) === 1;
    const [position, key, value] = branch ? [0, 4, undefined] : [4, 8, 12];
    end =
      element +
      [position, key, value].reduce<number>((sum, each) => sum + (each === undefined ? 0 : bytes.readUInt32LE(at + element + each)), 0);
  }
  return end;
}

function isRecordLeaf(bytes: Buffer, page: number): boolean {
  const at = page * 1024;
  const key = at + 16 + bytes.readUInt32LE(at + 20);
  return (
    bytes.readUInt16LE(at + 8) === 2 &&
    isRevision(bytes.subarray(key, key + bytes.readUInt32LE(at + 24))) &&
    bytes.readUInt32LE(at + 16) === 0
  );
}

/** Wraps a file and records the offset of every read. */
function trackReads(bytes: Buffer): { readonly file: RandomAccess; readonly offsets: number[] } {
  const inner = inMemory(bytes);
  const offsets: number[] = [];
  return {
    offsets,
    file: {
      size: inner.size,
      read(offset, length, each) {
        offsets.push(offset);
        return inner.read(offset, length, each);
      },
    },
  };
}

describe.each(['none', 'finished', 'unfinished'] as const)('an integrity scan, compaction: %s', (compaction) => {
  test('property: counts and hashes are correct for any page order and any chunk length', async () => {
    const random = seeded(compaction.length);
    for (let round = 0; round < 8; round += 1) {
      const history = randomHistory({ random, steps: 3 + random.below(60), keys: 1 + random.below(12), compaction });
      const { bytes } = fileOf(history, random, {
        pageSize: [1024, 2048, 4096][random.below(3)]!,
        fanout: 2 + random.below(6),
        inlineBytes: random.below(4) === 0 ? 4096 : 0,
      });
      const result = await scanBytes(bytes, {
        pieces: Array.from({ length: 5 }, () => 1 + random.below(bytes.length)),
        seed: round,
        heldBytes: 0,
        eagerRecords: random.below(2) === 0 ? 0 : 1000,
        foldBytes: random.below(2) === 0 ? 0 : undefined,
      });
      expect(result.recordCount, `round ${round}`).toBe(history.records.length);
      expect(result.keyCount, `round ${round}`).toBe(stateAt(history.changes, history.revision).size);
      expect(result.head).toMatchObject({ revision: history.revision, compactRevision: history.compactRevision });
      for (let c = history.compactRevision === 0n ? -1n : history.compactRevision; c <= history.revision; c += 1n + BigInt(random.below(4)))
        expect(await result.hashKv(c, signal), `round ${round}, C=${c}`).toBe(naiveHashKv(history.records, history.revision, c));
    }
  });
});

describe('an integrity scan', () => {
  const random = seeded(77);
  const history = randomHistory({ random, steps: 150, keys: 12, compaction: 'finished' });
  const { bytes } = fileOf(history, random);

  test('does not read a leaf twice', async () => {
    const uncompacted = fileOf(randomHistory({ random, steps: 120, keys: 12 }), random);
    const { file, offsets } = trackReads(uncompacted.bytes);
    await scanBytes(uncompacted.bytes, { file });
    const leaves = uncompacted.live.filter((page) => uncompacted.bytes.readUInt16LE(page * 1024 + 8) === 2).length;
    expect(leaves).toBeGreaterThan(30);
    // Expected reads: the meta pages, the root bucket with its inline buckets, the last leaf for the head, and the leaf
    // that contains the compact revision.
    expect(new Set(offsets.map((offset) => Math.floor(offset / 1024))).size).toBeLessThan(12);
  });

  test('lets the process do other work while it finishes', async () => {
    // Each branch has two children, so there are many.
    const many = fileOf(randomHistory({ random, steps: 150, keys: 12 }), random, { fanout: 2 });
    let others = 0;
    const timer = setInterval(() => (others += 1), 0);
    const expected = await scanBytes(many.bytes);
    expect(others).toBe(0);
    const result = await scanBytes(many.bytes, { yieldToEventLoop: () => new Promise((resolve) => void setTimeout(resolve, 2)) });
    clearInterval(timer);
    expect(others).toBeGreaterThan(2);
    expect(result.keyCount).toBe(expected.keyCount);
  });

  test('gives the same result when only part of the bytes, or none, were streamed', async () => {
    const expected = await scanBytes(bytes);
    for (const seen of [Buffer.alloc(0), bytes.subarray(0, 3000), bytes.subarray(10 * 1024)]) {
      const result = await scanBytes(seen, { file: inMemory(bytes) });
      expect([result.recordCount, result.keyCount]).toEqual([expected.recordCount, expected.keyCount]);
      for (const c of [history.compactRevision, history.revision - 1n])
        expect(await result.hashKv(c, signal)).toBe(await expected.hashKv(c, signal));
    }
  });

  test('uses the pages of the file when different bytes were streamed', async () => {
    const other = fileOf(randomHistory({ random, steps: 150, keys: 12, compaction: 'finished' }), seeded(3)).bytes;
    const result = await scanBytes(other, { file: inMemory(bytes) }).catch((error: unknown) => error);
    // By contract, the stream and the file are the same snapshot. If they differ, the scan must still return a result
    // or throw a WardenError.
    expect(result instanceof WardenError || typeof (result as IntegrityScanResult).keyCount === 'number').toBe(true);
  });

  test('includes values that are longer than a page, including in very long runs', async () => {
    const big = randomHistory({ random, steps: 3, keys: 1 });
    const { key } = big.records.at(-1)!;
    const main = key.readBigInt64BE(0) + 1n;
    const value = (length: number): Buffer =>
      Buffer.concat([
        Buffer.from([0x0a, 1, 0x7a, 0x10, Number(main), 0x18, Number(main), 0x20, 1, 0x2a]),
        Buffer.from(varintBytes(BigInt(length))),
        Buffer.alloc(length, 0x61),
      ]);
    for (const length of [5_000, 9_000_000]) {
      const records = [...big.records, { key: encodeRevision({ main, sub: 0n, tombstone: false }), value: value(length) }];
      const file = boltFile({ key: records.map((each) => [each.key, each.value] as const), meta: [] }, { pageSize: 4096 });
      const result = await scanBytes(file.bytes, { pieces: [2 ** 20] });
      expect(result.recordCount).toBe(records.length);
      expect(await result.hashKv(-1n, signal)).toBe(await hashKv(sourceOf(records), { revision: main, compactRevision: -1n }));
    }
  });

  test('accepts an empty store', async () => {
    const file = boltFile({ key: [], meta: [] }, { inlineBytes: 0 });
    const result = await scanBytes(file.bytes);
    expect([result.recordCount, result.keyCount]).toEqual([0, 0]);
    expect(await result.hashKv(-1n, signal)).toBe(naiveHashKv([], 1n, -1n));
  });

  test('reads big-endian files', async () => {
    const entries = history.records.map(({ key, value }) => [key, value] as const);
    const file = boltFile({ key: entries, meta: metaOf(history) }, { bigEndian: true, inlineBytes: 0 });
    const result = await scanBytes(file.bytes);
    expect(result.recordCount).toBe(history.records.length);
    expect(await result.hashKv(history.compactRevision, signal)).toBe(
      naiveHashKv(history.records, history.revision, history.compactRevision),
    );
  });

  test('counts the marker of a revision bump as one more key', async () => {
    const mark = { key: encodeRevision({ main: 1000n, sub: 0n, tombstone: false }), value: Buffer.alloc(0) };
    const records = [...history.records, mark];
    // A restore that bumps the revision schedules a compaction at the new revision.
    const meta = [...metaOf(history).filter(([name]) => name === 'finishedCompactRev'), ['scheduledCompactRev', mark.key] as const];
    const file = boltFile({ key: records.map((each) => [each.key, each.value] as const), meta }, { inlineBytes: 0 });
    const result = await scanBytes(file.bytes);
    expect(result.keyCount).toBe(stateAt(history.changes, history.revision).size + 1);
    expect(await result.hashKv(1000n, signal)).toBe(naiveHashKv(records, 1000n, 1000n));
    // etcd never writes such a record above the compact revision.
    const alone = boltFile({ key: records.map((each) => [each.key, each.value] as const), meta: metaOf(history) }, { inlineBytes: 0 });
    await expect(scanBytes(alone.bytes)).rejects.toMatchObject({ code: 'history-broken' });
  });
});

describe('damage', () => {
  const random = seeded(5);
  const history = randomHistory({ random, steps: 120, keys: 8, compaction: 'finished' });
  const { bytes, live } = fileOf(history, random);
  /** This hash covers all records, because damage to a superseded record does not change the hash of a compacted cluster. */
  const intactHash = naiveHashKv(history.records, history.revision, -1n);

  test('fuzz: a flipped bit in a used page is detected, or changes the hash', async () => {
    for (let round = 0; round < 100; round += 1) {
      const damaged = Buffer.from(bytes);
      const page = live[random.below(live.length)]!;
      // Stay within the used part of the page; the rest is ignored.
      const offset = random.below(Math.min(1024, usedLengthOf(bytes, page)));
      damaged[page * 1024 + offset]! ^= 1 << random.below(8);
      const outcome = await scanBytes(damaged)
        .then((result) => result.hashKv(-1n, signal))
        .catch((error: unknown) => error);
      if (outcome instanceof WardenError) continue;
      expect(outcome, `round ${round}: page ${page}, byte ${offset}`).not.toBeInstanceOf(Error);
      if (isRecordLeaf(bytes, page)) expect(outcome, `round ${round}: page ${page}, byte ${offset}`).not.toBe(intactHash);
    }
  });

  test('fuzz: truncated, mixed and scrambled files give a documented error or a result', async () => {
    for (let round = 0; round < 40; round += 1) {
      const damaged = Buffer.from(bytes);
      const [from, to, length] = [random.below(bytes.length), random.below(bytes.length), random.below(3000)];
      if (round % 3 === 0) damaged.copyWithin(to, from, from + length);
      else if (round % 3 === 1) random.fill(damaged.subarray(from, from + length));
      const cut = round % 5 === 0 ? damaged.subarray(0, from) : damaged;
      const outcome = await scanBytes(cut)
        .then((result) => result.hashKv(-1n, signal))
        .catch((error: unknown) => error);
      if (outcome instanceof Error) expect(outcome).toBeInstanceOf(WardenError);
    }
  });

  test('pages that all declare the entire file cost no more than a few passes', async () => {
    const pageSize = 4096;
    const pages = 1500;
    const hostile = Buffer.alloc(pages * pageSize);
    const file = boltFile({ key: [], meta: [] }, { pageSize });
    file.bytes.copy(hostile);
    for (let page = file.bytes.length / pageSize; page < pages; page += 1) {
      const at = page * pageSize;
      hostile.writeUInt32LE(page, at);
      hostile.writeUInt16LE(2, at + 8);
      hostile.writeUInt16LE(1, at + 10);
      hostile.writeUInt32LE(pages - page - 1, at + 12);
    }
    for (const meta of [0, 1]) {
      hostile.writeBigUInt64LE(BigInt(pages), meta * pageSize + 16 + 40);
      hostile.writeBigUInt64LE(fnv1a64(hostile.subarray(meta * pageSize + 16, meta * pageSize + 16 + 56)), meta * pageSize + 16 + 56);
    }
    expect((await scanBytes(hostile)).recordCount).toBe(0);
  });
});

test('a database that has grown in the transaction of its second meta page is scanned in one pass', async () => {
  const random = seeded(5);
  const { bytes } = fileOf(randomHistory({ random, steps: 50, keys: 12 }), random, { pageSize: 1024 });
  const [first, second] = [bytes.subarray(16, 80), bytes.subarray(1024 + 16, 1024 + 80)];
  first.copy(second);
  second.writeBigUInt64LE(first.readBigUInt64LE(48) + 1n, 48);
  first.writeBigUInt64LE(first.readBigUInt64LE(40) - 1n, 40);
  for (const meta of [first, second]) meta.writeBigUInt64LE(fnv1a64(meta.subarray(0, 56)), 56);
  // The locations of the leaves are known only if none was read again.
  expect((await scanBytes(bytes)).reportedTree).toBeDefined();
});
