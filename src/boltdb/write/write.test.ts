import { describe, expect, test } from 'vitest';
import { boltFile, inMemory } from '../../../test/support/database/bolt-file.ts';
import { type Random, seeded } from '../../../test/support/random.ts';
import { openBolt } from '../bolt.ts';
import { check } from '../check.ts';
import type { Entry } from '../page.ts';
import { editBuckets } from './edit.ts';
import type { NewEntry, PageSink } from './pages.ts';
import { createBoltWriter } from './writer.ts';

interface MemorySink extends PageSink {
  readonly bytes: Buffer;
  readonly offsets: number[];
}

/** Like a disk, this sink is asynchronous and does not retain a buffer after the write. */
function memorySink(start: Buffer = Buffer.alloc(0)): MemorySink {
  let bytes = Buffer.from(start);
  const offsets: number[] = [];
  return {
    offsets,
    get bytes() {
      return bytes;
    },
    async write(offset, part) {
      offsets.push(offset);
      await Promise.resolve();
      if (offset + part.length > bytes.length) bytes = Buffer.concat([bytes, Buffer.alloc(offset + part.length - bytes.length)]);
      part.copy(bytes, offset);
      part.fill(0xdd);
    },
  };
}

function randomEntries(random: Random, count: number, sizes: { readonly key: number; readonly value: number }): NewEntry[] {
  const keys = new Map<string, Buffer>();
  while (keys.size < count) {
    const key = random.fill(Buffer.alloc(1 + random.below(sizes.key)));
    keys.set(key.toString('latin1'), key);
  }
  return [...keys.values()]
    .toSorted((a, b) => Buffer.compare(a, b))
    .map((key) => ({
      key,
      value: random.fill(Buffer.alloc(random.below(10) === 0 ? random.below(sizes.value * 20) : random.below(sizes.value))),
    }));
}

/** Checks the structure, and that both meta pages describe the same database, as in a snapshot. */
async function expectIntact(bytes: Buffer): Promise<void> {
  await check(inMemory(bytes));
  const [first, second] = (await openBolt(inMemory(bytes))).metas.pages;
  expect(first).toEqual({ ...second, txid: second!.txid + 1n });
}

async function readContent(bytes: Buffer): Promise<Record<string, (readonly [string, string])[]>> {
  const db = await openBolt(inMemory(bytes));
  const content: Record<string, (readonly [string, string])[]> = {};
  for (const name of await db.bucketNames()) {
    const entries: (readonly [string, string])[] = [];
    for await (const { key, value } of (await db.bucket(name))!.entries()) entries.push([key.toString('hex'), value.toString('hex')]);
    content[name] = entries;
  }
  return content;
}

const asHex = (entries: readonly (NewEntry | Entry)[]): (readonly [string, string])[] =>
  entries.map(({ key, value }) => [key.toString('hex'), value.toString('hex')]);

async function write(
  buckets: Readonly<Record<string, readonly NewEntry[]>>,
  options: { readonly pageSize: number; readonly order?: 'little-endian' | 'big-endian' },
): Promise<Buffer> {
  const sink = memorySink();
  const writer = createBoltWriter(sink, options);
  for (const [name, entries] of Object.entries(buckets)) {
    const bucket = writer.bucket(name);
    for (const { key, value } of entries) {
      const both = Buffer.concat([Buffer.from('before'), key, value]);
      const added = bucket.add(both, 6, key.length, value.length);
      both.fill(0xdd);
      await added;
    }
    await bucket.end();
  }
  expect(await writer.finish()).toBe(sink.bytes.length);
  return sink.bytes;
}

/** The leaves of a database with one large bucket and pages of 1 KiB, in order. */
function leavesOf(bytes: Buffer): { readonly at: number; readonly length: number; readonly entries: NewEntry[] }[] {
  return Array.from({ length: bytes.length / 1024 }, (_, id) => id * 1024)
    .filter(
      (at) => bytes.readBigUInt64LE(at) === BigInt(at / 1024) && bytes.readUInt16LE(at + 8) === 2 && bytes.readUInt32LE(at + 16) === 0,
    )
    .map((at) => {
      let end = 0;
      const entries = Array.from({ length: bytes.readUInt16LE(at + 10) }, (_, i) => {
        const element = at + 16 + 16 * i;
        const key = element + bytes.readUInt32LE(element + 4);
        const value = key + bytes.readUInt32LE(element + 8);
        end = value + bytes.readUInt32LE(element + 12);
        return { key: bytes.subarray(key, value), value: bytes.subarray(value, end) };
      });
      return { at, length: end - at, entries };
    });
}

describe('a written database', () => {
  test('property: passes the check and contains all entries, for any sizes', async () => {
    const random = seeded(6);
    for (let round = 0; round < 3; round += 1) {
      const pageSize = [1024, 4096, 16_384, 65_536][random.below(4)]!;
      const order = random.below(4) === 0 ? 'big-endian' : 'little-endian';
      const buckets: Record<string, NewEntry[]> = {};
      for (let i = random.below(4); i >= 0; i -= 1)
        buckets[`bucket-${i}-${round}`] = randomEntries(random, random.below(150), {
          key: 1 + random.below(80),
          value: 1 + random.below(400),
        });
      const bytes = await write(buckets, { pageSize, order });
      await expectIntact(bytes);
      const expected = Object.fromEntries(Object.entries(buckets).map(([name, entries]) => [name, asHex(entries)]));
      expect(await readContent(bytes), `round ${round}`).toEqual(expected);
    }
  });

  test('with the longest keys has branches of several pages, each with at least two children', async () => {
    const entries = Array.from({ length: 30 }, (_, i) => ({
      key: Buffer.concat([Buffer.from([i]), Buffer.alloc(32_767, 0x61)]),
      value: Buffer.from('v'),
    }));
    const bytes = await write({ key: entries }, { pageSize: 1024 });
    await expectIntact(bytes);
    expect((await readContent(bytes))['key']).toEqual(asHex(entries));
    const branches = Array.from({ length: bytes.length / 1024 }, (_, id) => id).filter(
      (id) => bytes.readBigUInt64LE(id * 1024) === BigInt(id) && bytes.readUInt16LE(id * 1024 + 8) === 1,
    );
    expect(branches.length).toBeGreaterThan(2);
    for (const id of branches) expect(bytes.readUInt16LE(id * 1024 + 10)).toBeGreaterThanOrEqual(2);
  });

  test.each([
    ['small records', { key: 20, value: 60 }, 2000, 0.2],
    ['records of all sizes', { key: 40, value: 600 }, 400, 0],
  ])('property: contains all entries when leaves are copied from another database: %s', async (_, sizes, count, minCopiedRatio) => {
    const random = seeded(61);
    for (const missing of [0, 3, 40]) {
      const entries = randomEntries(random, count, sizes);
      const source = await write({ key: entries }, { pageSize: 1024 });
      const sink = memorySink();
      const writer = createBoltWriter(sink, { pageSize: 1024 });
      const bucket = writer.bucket('key');
      const kept: NewEntry[] = [];
      let [leaves, copied] = [0, 0];
      for (const { at, length, entries: found } of leavesOf(source)) {
        leaves += 1;
        const left = random.below(100) < missing ? random.below(found.length) : -1;
        kept.push(...found.filter((_entry, i) => i !== left));
        if (left === -1 && bucket.takesLeaf(found.length, length)) {
          copied += 1;
          await bucket.addLeaf(source, at, found.length, length);
          continue;
        }
        for (const [i, { key, value }] of found.entries())
          if (i !== left) await bucket.add(Buffer.concat([key, value]), 0, key.length, value.length);
      }
      await bucket.end();
      await writer.finish();
      await expectIntact(sink.bytes);
      expect((await readContent(sink.bytes))['key'], `${missing} of 100 leaves lack an entry`).toEqual(asHex(kept));
      expect(copied).toBeGreaterThanOrEqual(leaves * (missing === 40 ? 0 : minCopiedRatio));
      expect(sink.bytes.length).toBeLessThan(1.05 * (await write({ key: kept }, { pageSize: 1024 })).length);
    }
  });

  test('fills nine tenths of its pages with small records', async () => {
    const entries = Array.from({ length: 8000 }, (_, i) => ({ key: Buffer.from(String(i).padStart(8, '0')), value: Buffer.alloc(40) }));
    const bytes = await write({ key: entries }, { pageSize: 4096 });
    expect((entries.length * (16 + 48)) / bytes.length).toBeGreaterThan(0.85);
  });

  test('is written in order and in few writes, the meta pages last', async () => {
    const sink = memorySink();
    const writer = createBoltWriter(sink, { pageSize: 4096 });
    const bucket = writer.bucket('key');
    const record = Buffer.alloc(3000);
    for (let i = 0; i < 1500; i += 1) {
      record.writeUInt32BE(i, 0);
      await bucket.add(record, 0, 4, 2996);
    }
    await bucket.end();
    await writer.finish();
    expect(sink.offsets.length).toBeLessThan(12);
    expect(sink.offsets.slice(-2)).toEqual([4096, 0]);
    expect(sink.offsets.slice(0, -2)).toEqual(sink.offsets.slice(0, -2).toSorted((a, b) => a - b));
  });

  test('stores a small bucket inline in the root bucket, and a large one in its own pages', async () => {
    const sink = memorySink();
    const writer = createBoltWriter(sink, { pageSize: 1024 });
    const small = [{ key: Buffer.from('a'), value: Buffer.from('b') }];
    const large = Array.from({ length: 100 }, (_, i) => ({ key: Buffer.from([i]), value: Buffer.alloc(30, i) }));
    await writer.smallBucket('small', small);
    await writer.smallBucket('large', large);
    await writer.smallBucket('empty', []);
    await writer.finish();
    await expectIntact(sink.bytes);
    expect(await readContent(sink.bytes)).toEqual({ empty: [], large: asHex(large), small: asHex(small) });
  });

  test.each([
    ['a key that is not greater', ['b', 'a'], /not greater/],
    ['a key twice', ['a', 'a'], /not greater/],
    ['a prefix of the previous key', ['ab', 'a'], /not greater/],
    ['an empty key', [''], /0 bytes/],
    ['a key that is too long', ['x'.repeat(32_769)], /32769 bytes/],
  ])('refuses %s', (_, keys, pattern) => {
    const bucket = createBoltWriter(memorySink(), { pageSize: 1024 }).bucket('key');
    const add = (key: string): void | Promise<void> => bucket.add(Buffer.from(key), 0, key.length, 0);
    for (const key of keys.slice(0, -1)) void add(key);
    expect(() => add(keys.at(-1)!)).toThrow(expect.objectContaining({ code: 'failed', message: expect.stringMatching(pattern) }));
  });

  test('refuses a duplicate bucket name, and a new bucket while the previous one is still open', async () => {
    const writer = createBoltWriter(memorySink(), { pageSize: 1024 });
    const first = writer.bucket('first');
    expect(() => writer.bucket('second')).toThrow(
      expect.objectContaining({ code: 'failed', message: expect.stringMatching(/is still open/) }),
    );
    await expect(writer.finish()).rejects.toMatchObject({ code: 'failed', message: expect.stringMatching(/is still open/) });
    await first.end();
    expect(() => writer.bucket('first')).toThrow(/already exists/);
  });

  test('is not continued after a failed write', async () => {
    const written: number[] = [];
    const writer = createBoltWriter(
      {
        write(offset) {
          written.push(offset);
          throw new Error('no space left');
        },
      },
      { pageSize: 4096 },
    );
    const bucket = writer.bucket('key');
    const record = Buffer.alloc(2 ** 20);
    async function fill(): Promise<void> {
      for (let i = 0; i < 20; i += 1) {
        record.writeUInt32BE(i, 0);
        await bucket.add(record, 0, 4, 2 ** 19);
      }
      await bucket.end();
      await writer.finish();
    }
    await expect(fill()).rejects.toThrow('no space left');
    await writer.settle();
    expect(written).toHaveLength(1);
  });
});

describe('an edited database', () => {
  const random = seeded(61);
  const records = randomEntries(random, 200, { key: 20, value: 60 });
  const old = [{ key: Buffer.from('old'), value: Buffer.from('1') }];
  const fresh = [{ key: Buffer.from('new'), value: Buffer.from('2') }];
  const tuple = (entries: readonly NewEntry[]): [Buffer, Buffer][] => entries.map(({ key, value }) => [key, value]);

  test.each([
    ['no stored freelist', 'absent', false],
    ['a stored freelist', 'stored', false],
    ['a large freelist', 'large', false],
    ['big-endian byte order', 'stored', true],
  ] as const)('has the new buckets, and keeps the others: %s', async (_, freelist, bigEndian) => {
    const source = boltFile(
      { key: tuple(records), members: tuple(old), gone: tuple(old), alarm: tuple(old) },
      { freelist, bigEndian, gap: () => random.below(2) },
    );
    const sink = memorySink(source.bytes);
    const large = randomEntries(random, 60, { key: 20, value: 30 });
    const { bytes } = await editBuckets(
      inMemory(source.bytes),
      [
        { name: 'members', entries: fresh },
        { name: 'gone', entries: undefined },
        { name: 'added', entries: large },
        { name: 'alarm', entries: [] },
      ],
      sink,
    );
    expect(bytes).toBe(sink.bytes.length);
    await expectIntact(sink.bytes);
    expect(await readContent(sink.bytes)).toEqual({ added: asHex(large), alarm: [], key: asHex(records), members: asHex(fresh) });
    expect((await openBolt(inMemory(sink.bytes))).meta.freelist).toBeUndefined();
  });

  test('is either the old or the new one after a crash', async () => {
    const source = boltFile({ key: tuple(records), members: tuple(old) }, { freelist: 'stored' });
    const before = await readContent(source.bytes);
    const sink = memorySink(source.bytes);
    const states: Buffer[] = [Buffer.from(source.bytes)];
    const steps: string[] = [];
    await editBuckets(inMemory(source.bytes), [{ name: 'members', entries: fresh }], {
      async write(offset, part) {
        steps.push(offset < 2048 ? 'meta' : 'pages');
        await sink.write(offset, part);
        states.push(Buffer.from(sink.bytes));
      },
      barrier() {
        steps.push('barrier');
        return Promise.resolve();
      },
    });
    expect(steps).toEqual(['pages', 'barrier', 'meta', 'meta']);
    const after = { ...before, members: asHex(fresh) };
    const seen = await Promise.all(states.map((state) => readContent(state)));
    expect(seen).toEqual([before, before, after, after]);
  });

  test('can be edited again', async () => {
    const source = boltFile({ key: tuple(records), members: tuple(old) });
    let bytes = source.bytes;
    for (let i = 0; i < 3; i += 1) {
      const sink = memorySink(bytes);
      await editBuckets(inMemory(bytes), [{ name: 'members', entries: [{ key: Buffer.from([i + 1]), value: Buffer.alloc(i) }] }], sink);
      ({ bytes } = sink);
      await expectIntact(bytes);
    }
    expect((await readContent(bytes))['members']).toEqual([['03', '0000']]);
  });
});
