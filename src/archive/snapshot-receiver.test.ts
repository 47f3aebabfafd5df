import { createHash } from 'node:crypto';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { seeded } from '../../test/support/random.ts';
import { type ReceiveOptions, type SnapshotChunk, writeSnapshotStream } from './snapshot-receiver.ts';
import type { ArchiveWriter } from './archive-writer.ts';

const never = new AbortController().signal;
const MESSAGE = 32_768;

/** A fake archive writer that keeps all bytes. Every `slow`th write returns a promise. */
function collector(slow = Infinity): { readonly writer: ArchiveWriter; readonly bytes: () => Buffer } {
  const parts: Buffer[] = [];
  let calls = 0;
  const writer = {
    write(bytes: Buffer) {
      calls += 1;
      if (calls % slow !== 0) {
        parts.push(Buffer.from(bytes));
        return undefined;
      }
      return new Promise<void>((resolve) => {
        setImmediate(() => {
          parts.push(Buffer.from(bytes));
          resolve();
        });
      });
    },
    digest: () => createHash('sha256').update(Buffer.concat(parts)).digest(),
  } as unknown as ArchiveWriter;
  return { writer, bytes: () => Buffer.concat(parts) };
}

function sha256(bytes: Buffer): Buffer {
  return createHash('sha256').update(bytes).digest();
}

/** Returns the messages that a member sends for a database. */
function messagesOf(database: Buffer, version = '3.6.0'): SnapshotChunk[] {
  const messages: SnapshotChunk[] = [];
  for (let at = 0; at < database.length; at += MESSAGE) {
    const blob = database.subarray(at, at + MESSAGE);
    messages.push({ blob, remaining: database.length - at - blob.length, version });
  }
  return [...messages, { blob: sha256(database), remaining: 0, version }];
}

async function* inBatches(messages: readonly SnapshotChunk[], sizes: () => number = () => 3): AsyncGenerator<SnapshotChunk[]> {
  for (let at = 0; at < messages.length;) {
    const count = sizes();
    yield messages.slice(at, at + count);
    at += count;
  }
}

function receive(
  messages: readonly SnapshotChunk[],
  options: Partial<ReceiveOptions> = {},
  writer = collector().writer,
): ReturnType<typeof writeSnapshotStream> {
  return writeSnapshotStream(inBatches(messages), writer, { signal: never, ...options });
}

const database = seeded(3).fill(Buffer.alloc(3 * MESSAGE + 4096));

describe('intake', () => {
  test('property: writes database and trailer as etcdctl does, for any length and any batches', async () => {
    await fc.assert(
      fc.asyncProperty(fc.integer({ min: 1, max: 300 }), fc.nat(), fc.integer({ min: 1, max: 9 }), async (pages, seed, slow) => {
        const random = seeded(seed);
        const data = random.fill(Buffer.alloc(pages * 512));
        const { writer, bytes } = collector(slow);
        const totals: number[] = [];
        const received = await writeSnapshotStream(
          inBatches(messagesOf(data), () => 1 + random.below(5)),
          writer,
          { signal: never, onTotal: (total) => void totals.push(total) },
        );
        expect(received).toEqual({ databaseBytes: data.length, databaseSha256: sha256(data).toString('hex'), storageVersion: '3.6.0' });
        expect(bytes().equals(Buffer.concat([data, sha256(data)]))).toBe(true);
        expect(totals).toEqual([data.length]);
      }),
    );
  });

  test('accepts "0 remaining" twice, as sent for a multiple of 32 KiB', async () => {
    const even = database.subarray(0, 2 * MESSAGE);
    expect(messagesOf(even).map((message) => message.remaining)).toEqual([MESSAGE, 0, 0]);
    expect((await receive(messagesOf(even))).databaseBytes).toBe(even.length);
  });

  test('the version is absent before 3.6, and empty while a database has none', async () => {
    expect((await receive(messagesOf(database, ''))).storageVersion).toBeUndefined();
    expect((await receive(messagesOf(database).map(({ blob, remaining }) => ({ blob, remaining })))).storageVersion).toBeUndefined();
  });

  test('a stream that ends cleanly without the hash is rejected: "snapshot missing hash"', async () => {
    await expect(receive(messagesOf(database).slice(0, -1))).rejects.toMatchObject({
      code: 'snapshot-missing-hash',
      message: expect.stringContaining('snapshot missing hash') as string,
    });
  });

  test('a last chunk that is one byte short is rejected as the wrong length', async () => {
    const messages = messagesOf(database);
    const data = messages.at(-2)!;
    const short = [...messages.slice(0, -2), { ...data, blob: data.blob.subarray(0, -1) }, messages.at(-1)!];
    await expect(receive(short)).rejects.toMatchObject({
      code: 'snapshot-wrong-length',
      message: expect.stringContaining('size % 512 is 511') as string,
    });
    const hash = messages.at(-1)!;
    await expect(receive([...messages.slice(0, -1), { ...hash, blob: hash.blob.subarray(0, -1) }])).rejects.toMatchObject({
      code: 'snapshot-wrong-length',
      message: expect.stringContaining('size % 512 is 31') as string,
    });
  });

  test('regression #454: a stream that ends early is incomplete, and the error gives the received bytes', async () => {
    const messages = messagesOf(database);
    for (let count = 1; count < messages.length - 1; count += 1) {
      await expect(receive(messages.slice(0, count))).rejects.toMatchObject({
        code: 'snapshot-incomplete',
        message: `the snapshot stream ended after ${count * MESSAGE} of ${database.length} bytes`,
      });
    }
    await expect(receive([])).rejects.toMatchObject({
      code: 'snapshot-incomplete',
      message: expect.stringContaining('before its first byte') as string,
    });
  });

  test('a lost message and extra bytes at the end are rejected as the wrong length', async () => {
    const messages = messagesOf(database);
    await expect(receive([messages[0]!, ...messages.slice(2)])).rejects.toMatchObject({ code: 'snapshot-wrong-length' });
    await expect(receive([...messages, { blob: Buffer.alloc(1), remaining: 0 }])).rejects.toMatchObject({ code: 'snapshot-wrong-length' });
    await expect(receive([{ blob: Buffer.alloc(100), remaining: 0 }])).rejects.toMatchObject({
      code: 'snapshot-wrong-length',
      message: expect.stringMatching(/announced 100 bytes/),
    });
    await expect(receive([{ blob: Buffer.alloc(0), remaining: 0 }])).rejects.toMatchObject({ code: 'snapshot-wrong-length' });
  });

  test('any flipped bit is a hash mismatch, including in the trailer', async () => {
    const random = seeded(9);
    for (let i = 0; i < 20; i += 1) {
      const messages = messagesOf(database).map((message) => ({ ...message, blob: Buffer.from(message.blob) }));
      const { blob } = messages[i % messages.length]!;
      blob[random.below(blob.length)]! ^= 1 << random.below(8);
      await expect(receive(messages)).rejects.toMatchObject({ code: 'snapshot-hash-mismatch' });
    }
  });

  test('the trailer may arrive in pieces, or together with the last bytes of the database', async () => {
    const hash = sha256(database);
    const joined = [
      { blob: Buffer.concat([database, hash.subarray(0, 5)]), remaining: -5 },
      { blob: hash.subarray(5, 20), remaining: 0 },
      { blob: hash.subarray(20), remaining: 0 },
    ];
    await expect(
      receive([{ blob: database.subarray(0, 512), remaining: database.length - 512 }, ...joined.slice(1)]),
    ).rejects.toMatchObject({
      code: 'snapshot-wrong-length',
    });
    const { writer, bytes } = collector();
    await receive([{ blob: database, remaining: 0 }, { blob: hash.subarray(0, 5), remaining: 0 }, ...joined.slice(1)], {}, writer);
    expect(bytes().length).toBe(database.length + 32);
  });

  test('writes nothing before onTotal accepts the length', async () => {
    const { writer, bytes } = collector();
    await expect(
      receive(messagesOf(database), { onTotal: () => Promise.reject(new Error('too large for the disk')) }, writer),
    ).rejects.toThrow('too large');
    expect(bytes().length).toBe(0);
  });

  test('reports progress up to the total length', async () => {
    const seen: [number, number][] = [];
    await receive(messagesOf(database), { onProgress: (bytes, total) => void seen.push([bytes, total]) });
    expect(seen).toEqual([
      [3 * MESSAGE, database.length],
      [database.length, database.length],
    ]);
  });

  test('an abort stops the transfer, even if the stream ends at the same time', async () => {
    const stop = new AbortController();
    await expect(receive(messagesOf(database), { signal: stop.signal, onProgress: () => stop.abort(new Error('stop')) })).rejects.toThrow(
      'stop',
    );
    await expect(receive([], { signal: stop.signal })).rejects.toThrow('stop');
  });

  test('rethrows stream errors unchanged', async () => {
    async function* broken(): AsyncGenerator<SnapshotChunk[]> {
      yield messagesOf(database).slice(0, 1);
      throw new Error('connection reset');
    }
    await expect(writeSnapshotStream(broken(), collector().writer, { signal: never })).rejects.toThrow('connection reset');
  });
});
