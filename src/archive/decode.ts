/** Reads archives sequentially in bounded memory, and checks every frame, every chunk and the seek table. */
import { createHash } from 'node:crypto';
import { release } from '../store/release-buffer.ts';
import type { Store } from '../store/types.ts';
import { type AgeKey, MAX_HEADER_LENGTH, openHeader } from './age/age.ts';
import { openPayload } from './age/age-payload.ts';
import { ByteQueue } from './byte-queue.ts';
import { Checksums } from './checksums.ts';
import { decodeFrames, type FrameOptions } from './zstd/frame-stream.ts';
import { createSweeper } from './free-memory.ts';
import { createHashThread, type HashThread } from './hash-thread.ts';
import { isCompressed, isEncrypted, MAGIC_LENGTH } from './format-detection.ts';
import type { OpenOptions } from './open.ts';

export interface StoredSummary {
  readonly storedBytes: number;
  readonly storedSha256: string;
  readonly storedCrc32: string;
}

export interface PlainSummary {
  readonly plainBytes: number;
  readonly plainSha256: string;
}

export interface ContentSummary extends StoredSummary, PlainSummary {}

export interface DecodedSummary extends Pick<StoredSummary, 'storedBytes' | 'storedSha256'>, Pick<PlainSummary, 'plainBytes'> {}

export interface DecodeOptions extends OpenOptions, FrameOptions {}

export interface ReadOptions extends DecodeOptions {
  readonly onProgress?: ((storedBytes: number) => void) | undefined;
}

export interface ContentOptions extends ReadOptions {
  /**
   * Receives the plain bytes in file order, and must not retain them. Its promise is awaited before the
   * next call.
   */
  readonly onPlain?: ((block: Buffer) => void | Promise<void>) | undefined;
  /** How many more blocks `onPlain` may receive before its first promise has resolved. */
  readonly ahead?: number | undefined;
  /** The approximate number of plain bytes. Large content is hashed in a worker thread. */
  readonly expectedBytes?: number | undefined;
}

/** A thread costs as much time as hashing this many bytes, plus some memory. */
export const HASH_THREAD_MIN_BYTES = 50 * 2 ** 20;

/** A backup is about a fifth the size of its content. */
const USUAL_COMPRESSION_RATIO = 5;

/** Hashes the stored bytes of an object, which needs no key. */
export async function hashStored(store: Store, key: string, options: ReadOptions): Promise<StoredSummary> {
  const sums = new Checksums();
  for await (const chunk of readStored(store, key, options)) sums.add(chunk);
  return storedSummary(sums);
}

/**
 * Hashes the stored and the plain bytes of an object.
 * @throws WardenError `key-missing`, `verification-failed`
 */
export async function hashContent(store: Store, key: string, options: ContentOptions): Promise<ContentSummary> {
  const sums = new Checksums();
  const stored = readStored(store, key, options, (chunk) => sums.add(chunk));
  const plain = await hashDecoded(stored, key, options);
  return { ...storedSummary(sums), ...plain };
}

/** Hashes only the plain bytes. Also hashing the stored bytes would take a tenth of the CPU time of a restore. */
export function hashPlain(store: Store, key: string, options: ContentOptions): Promise<PlainSummary> {
  return hashDecoded(readStored(store, key, options), key, options);
}

/**
 * Hashes only the stored bytes, and passes the plain bytes to `onPlain`. There are fewer stored bytes, which saves a
 * sixth of the CPU time of a restore (docs/contributing/decisions/restore-and-members.md).
 * @throws WardenError `key-missing`, `verification-failed`
 */
export async function hashStoredAndDecode(store: Store, key: string, options: ContentOptions): Promise<DecodedSummary> {
  const sha256 = createHasher((options.expectedBytes ?? 0) / USUAL_COMPRESSION_RATIO);
  try {
    let storedBytes = 0;
    const chunks = readStored(store, key, options, undefined, (chunk) => {
      storedBytes += chunk.length;
      return sha256.update(unshared(chunk));
    });
    const plainBytes = await forwardPlain(chunks, key, options, release);
    return { storedBytes, storedSha256: await sha256.digest(), plainBytes };
  } finally {
    await sha256.close();
  }
}

async function hashDecoded(source: AsyncIterable<Buffer>, key: string, options: ContentOptions): Promise<PlainSummary> {
  const sha256 = createHasher(options.expectedBytes ?? 0);
  try {
    const plainBytes = await forwardPlain(source, key, options, (plain) => sha256.update(unshared(plain)));
    return { plainBytes, plainSha256: await sha256.digest() };
  } finally {
    await sha256.close();
  }
}

/**
 * Decodes `source` and passes the blocks to `onPlain`.
 * @param done receives each block afterwards, and frees its memory
 * @returns the number of plain bytes
 */
async function forwardPlain(
  source: AsyncIterable<Buffer>,
  key: string,
  options: ContentOptions,
  done: (plain: Buffer) => void | Promise<void>,
): Promise<number> {
  const sweep = createSweeper();
  const { ahead = 0, onPlain } = options;
  const pending: { readonly plain: Buffer; readonly taken: void | Promise<void> }[] = [];
  let plainBytes = 0;
  async function finishFirst(): Promise<void> {
    const { plain, taken } = pending[0]!;
    if (taken !== undefined) await taken;
    void pending.shift();
    plainBytes += plain.length;
    sweep(plain.length);
    const freeing = done(plain);
    if (freeing !== undefined) await freeing;
  }
  try {
    for await (const plain of decodeBytes(source, key, options)) {
      const taken = onPlain?.(plain);
      taken?.catch(() => undefined); // awaited below
      pending.push({ plain, taken });
      while (pending.length > ahead) await finishFirst();
    }
    while (pending.length > 0) await finishFirst();
    return plainBytes;
  } finally {
    await Promise.allSettled(pending.map(async ({ taken }) => taken));
  }
}

export function createHasher(expectedBytes: number): HashThread {
  return expectedBytes < HASH_THREAD_MIN_BYTES ? createInlineHasher() : createHashThread();
}

/** Hashes in the current thread. Each buffer is freed immediately, because V8 would let 100 MiB of them accumulate. */
function createInlineHasher(): HashThread {
  const sha256 = createHash('sha256');
  return {
    update(bytes) {
      sha256.update(bytes);
      bytes.buffer.transfer(0);
    },
    digest: () => Promise.resolve(sha256.digest('hex')),
    close: () => Promise.resolve(),
  };
}

/** Copies the bytes if they share their ArrayBuffer, which is rare for decoder output. */
export function unshared(bytes: Buffer): Buffer<ArrayBuffer> {
  const { buffer } = bytes;
  if (buffer instanceof ArrayBuffer && buffer.byteLength === bytes.length) return bytes as Buffer<ArrayBuffer>;
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  bytes.copy(copy);
  return copy;
}

export function decodeStream(store: Pick<Store, 'stream'>, key: string, options: OpenOptions): AsyncGenerator<Buffer> {
  return decodeBytes(store.stream(key, options), key, options);
}

/**
 * Streams the plain bytes of an archive.
 * @param name its suffixes determine the format; without suffixes, the first bytes do
 * @throws WardenError `key-missing`, `verification-failed`
 */
export async function* decodeBytes(source: AsyncIterable<Buffer>, name: string, options: DecodeOptions): AsyncGenerator<Buffer> {
  const stored = new ByteQueue(source);
  try {
    await stored.fill(MAGIC_LENGTH);
    const inner = isEncrypted(name, stored.peek(MAGIC_LENGTH))
      ? new ByteQueue(openPayload((await takeHeader(stored, options)).payloadKey, stored))
      : stored;
    await inner.fill(MAGIC_LENGTH);
    if (isCompressed(name, inner.peek(MAGIC_LENGTH))) yield* decodeFrames(inner, options);
    else while (await inner.fill(1)) yield inner.take(inner.length);
  } finally {
    await stored.close();
  }
}

async function takeHeader(stored: ByteQueue, options: DecodeOptions): Promise<AgeKey> {
  await stored.fill(MAX_HEADER_LENGTH);
  const key = await openHeader(stored.peek(MAX_HEADER_LENGTH), options.identities ?? []);
  stored.take(key.headerLength);
  if (options.readRecord !== undefined) options.readRecord.key = key;
  return key;
}

/**
 * Streams an object.
 * @param onChunk receives each chunk before it is yielded
 * @param done receives each chunk when the next one is requested, and frees its memory
 */
async function* readStored(
  store: Store,
  key: string,
  options: ReadOptions,
  onChunk?: (chunk: Buffer) => void,
  done: (chunk: Buffer) => void | Promise<void> = release,
): AsyncGenerator<Buffer> {
  const { signal, onProgress } = options;
  let storedBytes = 0;
  for await (const chunk of store.stream(key, options)) {
    signal.throwIfAborted();
    storedBytes += chunk.length;
    onChunk?.(chunk);
    onProgress?.(storedBytes);
    yield chunk;
    const freeing = done(chunk);
    if (freeing !== undefined) await freeing;
  }
}

function storedSummary(sums: Checksums): StoredSummary {
  const { length, sha256, crc32 } = sums.end();
  return { storedBytes: length, storedSha256: sha256, storedCrc32: crc32 };
}
