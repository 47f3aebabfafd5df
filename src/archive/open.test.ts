import { createHash } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { constants, zstdCompressSync } from 'node:zlib';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { memoryStore, type MemoryStore } from '../../test/support/stores/memory-store.ts';
import { RoundTrips } from '../../test/support/stores/round-trips.ts';
import { seeded } from '../../test/support/random.ts';
import { decodeBytes, decodeStream, hashContent, hashStoredAndDecode, hashStored } from './decode.ts';
import { FRAME_LENGTH } from './zstd/frames.ts';
import { createReadRecord } from './zstd/frame-access.ts';
import { type OpenArchive, openObject, openPath, reopenObject } from './open.ts';
import { createArchiveWriter } from './archive-writer.ts';
import { encodeSeekTable } from './zstd/seek-table.ts';

const { signal } = new AbortController();
const LENGTH = 5 * FRAME_LENGTH + 12_345;
let directory: string;
let identity: string;
let identities: string[];
let plain: Buffer;
let store: MemoryStore;

async function encode(bytes: Buffer, recipients: readonly string[]): Promise<Buffer> {
  const writer = await createArchiveWriter({
    spoolPath: join(directory, `${Math.random()}`),
    maxPlainBytes: bytes.length,
    recipients,
    signal,
  });
  await writer.write(bytes);
  await writer.finish();
  const stored = readFileSync(writer.spool.path);
  await writer.abort();
  return stored;
}

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'open-'));
  identity = await generateIdentity();
  identities = [identity];
  plain = seeded(4).fill(Buffer.alloc(LENGTH));
  for (let at = 0; at < LENGTH; at += 4096) plain.fill(0, at, Math.min(LENGTH, at + 3500));
  store = memoryStore('memory');
  await store.put('a.db.zst', await encode(plain, []), { signal });
  await store.put('b.db.zst.age', await encode(plain, [await identityToRecipient(identity)]), { signal });
  await store.put('c.db', plain, { signal });
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

async function collect(source: AsyncIterable<Buffer>): Promise<Buffer> {
  const parts: Buffer[] = [];
  for await (const part of source) parts.push(part);
  return Buffer.concat(parts);
}

async function* inChunks(bytes: Buffer, length = 65_536): AsyncGenerator<Buffer> {
  for (let at = 0; at < bytes.length; at += length) yield bytes.subarray(at, at + length);
}

describe('reading archives', () => {
  test.each(['a.db.zst', 'b.db.zst.age', 'c.db'])('random reads of %s return the bytes of the plain file', async (key) => {
    const random = seeded(6);
    const path = join(directory, key);
    writeFileSync(path, store.objects.get(key)!.body);
    for (const open of [await openObject(store, key, { signal, identities }), await openPath(path, { signal, identities })]) {
      expect(open.size).toBe(LENGTH);
      expect({ encrypted: open.encrypted, compressed: open.compressed }).toEqual({
        encrypted: key.endsWith('.age'),
        compressed: key !== 'c.db',
      });
      const ranges: [number, number][] = [
        [0, 0],
        [0, 1],
        [LENGTH - 1, 1],
        [LENGTH, 0],
        [FRAME_LENGTH - 1, 2],
        [0, LENGTH],
        ...Array.from({ length: 60 }, (): [number, number] => {
          const at = random.below(LENGTH);
          return [at, random.below(Math.min(LENGTH - at, random.below(3) === 0 ? 3 * FRAME_LENGTH : 5000))];
        }),
      ];
      for (const [at, length] of ranges)
        expect((await open.read(at, length)).equals(plain.subarray(at, at + length)), `${at}+${length}`).toBe(true);
      await expect(open.read(LENGTH - 1, 2)).rejects.toMatchObject({ code: 'verification-failed' });
      await open.close();
    }
  });

  test.each(['a.db.zst', 'b.db.zst.age', 'c.db'])('%s in a bucket is open after two round trips, and has the right bytes', async (key) => {
    const trips = new RoundTrips();
    const open = await openObject(trips.through(store), key, { signal, identities });
    expect(trips.consecutive).toBe(2);
    for (let at = 0; at < LENGTH; at += 300_000) {
      const end = Math.min(at + 300_000, LENGTH);
      expect((await open.read(at, end - at)).equals(plain.subarray(at, end)), `at ${at}`).toBe(true);
    }
  });

  test('a scan of an object in a bucket takes ever larger requests', async () => {
    const trips = new RoundTrips();
    const open = await openObject(trips.through(store), 'c.db', { signal });
    for (let block = 0; block < 100; block += 1) await open.read(block * 50_000, 50_000);
    expect(trips.consecutive).toBeLessThanOrEqual(10);
  });

  test('concurrent reads of adjacent bytes in a bucket fetch nothing twice', async () => {
    const bucket = new RoundTrips().through(store);
    const get = vi.spyOn(bucket, 'get');
    const open = await openObject(bucket, 'c.db', { signal });
    get.mockClear();
    await Promise.all(Array.from({ length: 20 }, (_, block) => open.read(block * 50_000, 50_000)));
    expect(get.mock.calls.map(([, { range }]) => range?.length)).toEqual(Array.from({ length: 20 }, () => 50_000));
  });

  test.each(['a.db.zst', 'b.db.zst.age'])('the first and the last frame of %s can arrive with its seek table', async (key) => {
    const trips = new RoundTrips();
    const { length } = store.objects.get(key)!.body;
    const open = await openObject(trips.through(store), key, { signal, identities, endBytes: FRAME_LENGTH }, length);
    expect(await open.read(0, 16)).toEqual(plain.subarray(0, 16));
    expect(await open.read(LENGTH - 16, 16)).toEqual(plain.subarray(-16));
    expect(trips.consecutive).toBe(1);
  });

  test('a short read sends one request, and a nearby read sends none', async () => {
    const open = await openObject(store, 'b.db.zst.age', { signal, identities });
    store.calls.length = 0;
    await open.read(3 * FRAME_LENGTH + 100, 16);
    await open.read(3 * FRAME_LENGTH + 5000, 4096);
    expect(store.calls).toEqual(['get b.db.zst.age']);
  });

  describe.each(['a.db.zst', 'b.db.zst.age'])('%s after a pass over it', (key) => {
    async function pass(): Promise<OpenArchive> {
      const readRecord = createReadRecord();
      const { storedBytes } = await hashStoredAndDecode(store, key, { signal, identities, readRecord });
      store.calls.length = 0;
      return reopenObject(store, key, storedBytes, { readRecord, signal });
    }

    test('can be read at any offset, without a preliminary request', async () => {
      const open = await pass();
      for (const [at, length] of [
        [0, 1],
        [FRAME_LENGTH - 1, 2],
        [LENGTH - 10, 10],
      ] as const)
        expect((await open.read(at, length)).equals(plain.subarray(at, at + length)), `${at}+${length}`).toBe(true);
      expect(new Set(store.calls)).toEqual(new Set([`get ${key}`]));
      expect(open.size).toBe(LENGTH);
    });

    test('fails to read once a different archive has replaced it', async () => {
      const open = await pass();
      const { body, modified } = store.objects.get(key)!;
      const other = Buffer.from(plain);
      other[FRAME_LENGTH + 5]! ^= 1;
      store.objects.set(key, { body: await encode(other, key.endsWith('.age') ? [await identityToRecipient(identity)] : []), modified });
      try {
        await expect(open.read(FRAME_LENGTH, 1)).rejects.toMatchObject({ code: 'verification-failed' });
      } finally {
        store.objects.set(key, { body, modified });
      }
    });
  });

  test('decoding in file order returns the plain bytes, for chunks of any length', async () => {
    for (const key of ['a.db.zst', 'b.db.zst.age', 'c.db']) {
      expect((await collect(decodeStream(store, key, { signal, identities }))).equals(plain)).toBe(true);
      const { body } = store.objects.get(key)!;
      for (const cut of [977, 2 ** 20, body.length])
        expect((await collect(decodeBytes(inChunks(body, cut), key, { signal, identities }))).equals(plain)).toBe(true);
      expect((await collect(decodeBytes(inChunks(body), 'no suffix', { signal, identities }))).equals(plain)).toBe(true);
    }
  });

  test('hashStored and hashContent return the sizes and hashes of what was written', async () => {
    const { body } = store.objects.get('b.db.zst.age')!;
    const stored = await hashStored(store, 'b.db.zst.age', { signal });
    expect(stored).toMatchObject({ storedBytes: body.length, storedSha256: createHash('sha256').update(body).digest('hex') });
    const seen: number[] = [];
    const content = await hashContent(store, 'b.db.zst.age', { signal, identities, onProgress: (bytes) => void seen.push(bytes) });
    expect(content).toEqual({ ...stored, plainBytes: LENGTH, plainSha256: createHash('sha256').update(plain).digest('hex') });
    expect(seen.at(-1)).toBe(body.length);
  });

  test('errors name a missing object, a missing file and a directory', async () => {
    await expect(openObject(store, 'none', { signal })).rejects.toMatchObject({ code: 'object-missing' });
    await expect(openPath(join(directory, 'none'), { signal })).rejects.toMatchObject({ code: 'disk-failed' });
    await expect(openPath(directory, { signal })).rejects.toMatchObject({
      code: 'disk-failed',
      message: expect.stringMatching(/not a file/),
    });
  });

  test('reading an encrypted object without an identity has exit code 12', async () => {
    await expect(openObject(store, 'b.db.zst.age', { signal })).rejects.toMatchObject({ code: 'key-missing', exitCode: 12 });
    await expect(hashContent(store, 'b.db.zst.age', { signal, identities: [await generateIdentity()] })).rejects.toMatchObject({
      code: 'key-missing',
    });
  });

  test('a read detects that the file was truncated after it was opened', async () => {
    const path = join(directory, 'cut.db');
    writeFileSync(path, plain.subarray(0, 10_000));
    const open = await openPath(path, { signal });
    writeFileSync(path, plain.subarray(0, 100));
    await expect(open.read(50, 100)).rejects.toMatchObject({ code: 'verification-failed' });
    await open.close();
  });
});

describe('damage', () => {
  test('property: flipped bytes and truncation are errors, or do not change the plain bytes', async () => {
    const random = seeded(11);
    const small = plain.subarray(0, FRAME_LENGTH + 40_000);
    const recipient = await identityToRecipient(identity);
    for (const [name, body] of [
      ['x.zst', await encode(small, [])],
      ['x.zst.age', await encode(small, [recipient])],
    ] as const) {
      for (let i = 0; i < 60; i += 1) {
        const bad = Buffer.from(body);
        // Cover the start, end and middle: headers and tables are short and matter most.
        const at = [random.below(300), body.length - 1 - random.below(60), random.below(body.length)][i % 3]!;
        bad[at]! ^= 1 << random.below(8);
        const outcome = await collect(decodeBytes(inChunks(bad), name, { signal, identities })).catch((error: unknown) => error);
        if (Buffer.isBuffer(outcome)) expect(outcome.equals(small), `${name} byte ${at}`).toBe(true);
        else
          expect(outcome, `${name} byte ${at}`).toMatchObject({
            name: 'WardenError',
            exitCode: expect.toSatisfy((code) => code === 12 || code === 13) as number,
          });
      }
      for (let i = 0; i < 30; i += 1) {
        const length = i % 2 === 0 ? random.below(body.length) : body.length - 1 - random.below(40);
        const outcome = await collect(decodeBytes(inChunks(body.subarray(0, length)), name, { signal, identities })).catch(
          (error: unknown) => error,
        );
        // Truncating right after the last frame removes only the seek table. The content is complete, and the stored
        // hash reveals the truncation.
        if (Buffer.isBuffer(outcome)) expect(outcome.equals(small), `${name} cut to ${length}`).toBe(true);
        else expect(outcome, `${name} cut to ${length}`).toMatchObject({ name: 'WardenError' });
      }
    }
  });

  test('detects a wrong seek table in sequential and in random reads', async () => {
    const body = Buffer.from(store.objects.get('a.db.zst')!.body);
    const tableLength = encodeSeekTable(Array.from({ length: 6 }, () => ({ storedLength: 1, plainLength: 1 }))).length;
    const at = body.length - tableLength + 8;
    body.writeUInt32LE(body.readUInt32LE(at + 4) + 1, at + 4); // plain length of frame 0
    await expect(collect(decodeBytes(inChunks(body), 'x.zst', { signal }))).rejects.toMatchObject({
      code: 'verification-failed',
      message: expect.stringMatching(/seek table lists different lengths for frame 0/),
    });
    await store.put('lie.zst', body, { signal });
    const open = await openObject(store, 'lie.zst', { signal });
    await expect(open.read(10, 10)).rejects.toMatchObject({
      code: 'verification-failed',
      message: expect.stringMatching(/frame 0 contains/),
    });
    body.writeUInt32LE(body.readUInt32LE(at) + 1, at); // stored length: does not add up
    await expect(collect(decodeBytes(inChunks(body), 'x.zst', { signal }))).rejects.toMatchObject({
      code: 'verification-failed',
      message: expect.stringMatching(/all frames are intact, but the seek table adds up/),
    });
    body.writeUInt32LE(0xffffffff, body.length - 9);
    await store.put('claim.zst', body, { signal });
    await expect(openObject(store, 'claim.zst', { signal })).rejects.toMatchObject({ code: 'not-seekable' });
  });

  test('refuses a file whose content does not match its suffix', async () => {
    await expect(collect(decodeBytes(inChunks(plain), 'x.db.zst', { signal }))).rejects.toMatchObject({
      code: 'verification-failed',
      message: expect.stringMatching(/does not start with a zstd header/),
    });
    await expect(collect(decodeBytes(inChunks(plain), 'x.db.zst.age', { signal }))).rejects.toMatchObject({
      code: 'verification-failed',
      message: expect.stringMatching(/does not start with an age header/),
    });
    await expect(collect(decodeBytes(inChunks(Buffer.alloc(0)), 'x.db.zst', { signal }))).rejects.toMatchObject({
      code: 'verification-failed',
    });
    expect((await collect(decodeBytes(inChunks(Buffer.alloc(0)), 'x.db', { signal }))).length).toBe(0);
  });

  test('files from other tools without a seek table can only be decoded sequentially', async () => {
    const one = zstdCompressSync(plain, { params: { [constants.ZSTD_c_contentSizeFlag]: 0, [constants.ZSTD_c_checksumFlag]: 0 } });
    const skippable = Buffer.from('502a4d180300000061626300', 'hex').subarray(0, 11);
    const many = Buffer.concat([
      skippable,
      ...Array.from({ length: 12 }, (_, i) => zstdCompressSync(plain.subarray(i * 400_000, (i + 1) * 400_000))),
    ]);
    expect((await collect(decodeBytes(inChunks(one), 'x.zst', { signal }))).equals(plain)).toBe(true);
    expect((await collect(decodeBytes(inChunks(many), 'x.zst', { signal }))).equals(plain.subarray(0, 12 * 400_000))).toBe(true);
    await store.put('foreign.zst', many, { signal });
    await expect(openObject(store, 'foreign.zst', { signal })).rejects.toMatchObject({
      code: 'not-seekable',
      hint: expect.stringContaining('zstd -d') as string,
    });
  });

  test('refuses garbage after the frames, a reserved block and an oversized skippable frame', async () => {
    const frame = zstdCompressSync(Buffer.alloc(1000));
    await expect(collect(decodeBytes(inChunks(Buffer.concat([frame, Buffer.from('rubbish')])), 'x.zst', { signal }))).rejects.toMatchObject(
      { code: 'verification-failed', message: expect.stringMatching(/frame 1 is damaged: it does not start/) },
    );
    const reserved = Buffer.from('28b52ffd200506000000', 'hex');
    await expect(collect(decodeBytes(inChunks(reserved), 'x.zst', { signal }))).rejects.toThrow(/reserved/);
    const claim = Buffer.from('502a4d18ffffffff00', 'hex');
    await expect(collect(decodeBytes(inChunks(claim), 'x.zst', { signal }))).rejects.toThrow(/skippable frame of 4294967295/);
    const huge = Buffer.from('28b52ffda0010000080100000000', 'hex');
    await expect(collect(decodeBytes(inChunks(huge), 'x.zst', { signal }))).rejects.toThrow(/more than 128 MiB/);
  });

  test('a reader that stops early closes the source stream', async () => {
    let closed = false;
    async function* source(): AsyncGenerator<Buffer> {
      try {
        yield* inChunks(store.objects.get('a.db.zst')!.body);
      } finally {
        closed = true;
      }
    }
    for await (const part of decodeBytes(source(), 'a.db.zst', { signal })) if (part.length > 0) break;
    expect(closed).toBe(true);
  });
});
