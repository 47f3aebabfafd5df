import { createHash, randomBytes } from 'node:crypto';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import fc from 'fast-check';
import { afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { seeded } from '../../test/support/random.ts';
import { WardenError } from '../errors.ts';
import { decodeBytes } from './decode.ts';
import { FRAME_LENGTH } from './zstd/frames.ts';
import { openFinishedSpool } from './open.ts';
import { createArchiveWriter, ArchiveWriter } from './archive-writer.ts';
import { Spool } from './spool.ts';

const never = new AbortController().signal;
let directory: string;
let identity: string;
let recipient: string;
let spoolCount = 0;

beforeAll(async () => {
  identity = await generateIdentity();
  recipient = await identityToRecipient(identity);
});
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'sealer-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

function createWriter(options: { recipients?: string[]; signal?: AbortSignal } = {}): Promise<ArchiveWriter> {
  spoolCount += 1;
  return createArchiveWriter({
    spoolPath: join(directory, `${spoolCount}.tmp`),
    maxPlainBytes: 2 ** 24,
    recipients: options.recipients ?? [],
    signal: options.signal ?? never,
  });
}

async function feed(writer: ArchiveWriter, plain: Buffer, nextLength: () => number): Promise<void> {
  for (let at = 0; at < plain.length;) {
    const length = Math.min(plain.length - at, nextLength());
    const scratch = Buffer.from(plain.subarray(at, at + length));
    const backpressure = writer.write(scratch);
    if (backpressure !== undefined) await backpressure;
    scratch.fill(0xee); // the writer must have copied the bytes
    at += length;
  }
}

async function decode(path: string, name: string, identities: readonly string[] = []): Promise<Buffer> {
  const parts: Buffer[] = [];
  async function* once(): AsyncGenerator<Buffer> {
    yield readFileSync(path);
  }
  for await (const part of decodeBytes(once(), name, { signal: never, identities })) parts.push(part);
  return Buffer.concat(parts);
}

function sampleOf(length: number, seed: number): Buffer {
  const plain = seeded(seed).fill(Buffer.alloc(length));
  for (let at = 0; at < length; at += 4096) plain.fill(0x61, at, Math.min(length, at + 3000)); // compresses, but not to nothing
  return plain;
}

describe('sealer', () => {
  test('property: the spool decodes to the plain bytes and has the reported sizes and hashes, for pieces of any length', async () => {
    await fc.assert(
      fc.asyncProperty(
        fc.nat(),
        fc.integer({ min: 0, max: 2 * FRAME_LENGTH + 5 }),
        fc.integer({ min: 1, max: 2_000_000 }),
        fc.boolean(),
        async (seed, length, maxPieceLength, encrypted) => {
          const plain = sampleOf(length, seed);
          const random = seeded(seed);
          const writer = await createWriter({ recipients: encrypted ? [recipient] : [] });
          await feed(writer, plain, () => 1 + random.below(maxPieceLength));
          const summary = await writer.finish();
          const stored = readFileSync(writer.spool.path);
          expect(summary).toEqual({
            plainBytes: length,
            plainSha256: createHash('sha256').update(plain).digest('hex'),
            storedBytes: stored.length,
            storedSha256: createHash('sha256').update(stored).digest('hex'),
            storedCrc32: crc32(stored).toString(16).padStart(8, '0'),
            encryption: encrypted ? 'age' : 'none',
          });
          expect(writer.spool.maxLength).toBeGreaterThanOrEqual(stored.length);
          expect(await writer.spool.finished).toEqual({ length: stored.length, sha256: summary.storedSha256, crc32: summary.storedCrc32 });
          expect((await decode(writer.spool.path, encrypted ? 'x.zst.age' : 'x.zst', [identity])).equals(plain)).toBe(true);
          const open = await openFinishedSpool(writer.finishedSpool());
          expect(open.size).toBe(length);
          const from = random.below(length + 1);
          const count = random.below(length - from + 1);
          expect((await open.read(from, count)).equals(plain.subarray(from, from + count))).toBe(true);
          await open.close();
          await writer.abort();
          expect(existsSync(writer.spool.path)).toBe(false);
        },
      ),
      { numRuns: 12, seed: 7 },
    );
  });

  test('a digest before the end covers all bytes so far', async () => {
    const writer = await createWriter();
    await writer.write(Buffer.from('data'));
    expect(writer.digest().equals(createHash('sha256').update('data').digest())).toBe(true);
    await writer.write(Buffer.from(' and more'));
    expect((await writer.finish()).plainSha256).toBe(createHash('sha256').update('data and more').digest('hex'));
    await writer.abort();
  });

  test('a caller that is faster than the disk has to wait', async () => {
    const release: (() => void)[] = [];
    const spool = new Spool(
      {
        writev: (buffers) =>
          new Promise((resolve) =>
            release.push(() => resolve({ bytesWritten: buffers.reduce((sum, each) => sum + each.byteLength, 0), buffers })),
          ),
        datasync: () => Promise.resolve(),
        close: () => Promise.resolve(),
      },
      join(directory, 'slow'),
      1,
    );
    const writer = new ArchiveWriter(spool, { signal: never });
    const block = Buffer.alloc(FRAME_LENGTH);
    let taken = 0;
    let backpressure: void | Promise<void> = undefined;
    while (backpressure === undefined) {
      backpressure = writer.write(block);
      taken += 1;
    }
    expect(taken).toBe(9); // eight blocks are in use, the ninth waits
    let resumed = false;
    const waiting = backpressure.then(() => (resumed = true));
    const drain = setInterval(() => release.splice(0).forEach((each) => each()), 1);
    await waiting;
    expect(resumed).toBe(true);
    expect((await writer.finish()).plainBytes).toBe(9 * FRAME_LENGTH);
    clearInterval(drain);
  });

  test('a file may be longer than estimated', async () => {
    const plain = randomBytes(FRAME_LENGTH + 5);
    const writer = await createArchiveWriter({ spoolPath: join(directory, 'longer'), maxPlainBytes: 1000, recipients: [], signal: never });
    for (let at = 0; at < plain.length; at += 700) await writer.write(plain.subarray(at, at + 700));
    expect(await writer.finish()).toMatchObject({
      plainBytes: plain.length,
      plainSha256: createHash('sha256').update(plain).digest('hex'),
    });
    expect((await decode(join(directory, 'longer'), 'longer.zst')).equals(plain)).toBe(true);
    await writer.abort();
  });

  test('a waiting caller receives the error from a failing disk', async () => {
    const failure = Object.assign(new Error('EIO'), { code: 'EIO' });
    const spool = new Spool(
      { writev: () => Promise.reject(failure), datasync: () => Promise.resolve(), close: () => Promise.resolve() },
      join(directory, 'bad'),
      1,
    );
    const writer = new ArchiveWriter(spool, { signal: never });
    const incompressible = randomBytes(FRAME_LENGTH);
    await expect(async () => {
      for (let i = 0; i < 20; i += 1) await writer.write(incompressible);
    }).rejects.toMatchObject({ code: 'disk-failed' });
    await expect(writer.finish()).rejects.toMatchObject({ code: 'disk-failed' });
    await expect(writer.spool.finished).rejects.toMatchObject({ code: 'disk-failed' });
  });

  test('an abort stops writing, passes the reason to readers, and leaves no file', async () => {
    const stop = new AbortController();
    const writer = await createWriter({ signal: stop.signal });
    await writer.write(Buffer.alloc(100));
    const reader = writer.spool.waitBeyond(2 ** 30, never);
    reader.catch(() => undefined);
    stop.abort(new WardenError('interrupted', 'stopped by SIGTERM'));
    expect(() => writer.write(Buffer.alloc(1))).toThrow('stopped by SIGTERM');
    await expect(reader).rejects.toThrow('stopped by SIGTERM');
    await expect(writer.finish()).rejects.toThrow('stopped by SIGTERM');
    await writer.abort();
    await writer.abort();
    expect(existsSync(writer.spool.path)).toBe(false);
    await expect(createWriter({ signal: stop.signal })).rejects.toThrow('stopped by SIGTERM');
  });

  test('readers receive the reason that was passed to abort', async () => {
    const writer = await createWriter();
    const finished = writer.spool.finished;
    finished.catch(() => undefined);
    await writer.abort(new WardenError('snapshot-hash-mismatch', 'wrong'));
    await expect(finished).rejects.toMatchObject({ code: 'snapshot-hash-mismatch' });
  });

  test('a spool that is not finished cannot be opened', async () => {
    const writer = await createWriter();
    expect(() => writer.finishedSpool()).toThrow(/not finished/);
    await writer.abort();
  });

  test('an invalid recipient is refused before a file is created', async () => {
    await expect(createWriter({ recipients: ['age1wrong'] })).rejects.toMatchObject({ code: 'config-invalid' });
    expect(existsSync(join(directory, `${spoolCount}.tmp`))).toBe(false);
  });
});
