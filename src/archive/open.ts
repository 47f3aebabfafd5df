/**
 * Opens an archive for random access: a local file or an object in a store, plain, compressed or encrypted. Opening an object
 * costs two round trips: its size, and then its header and seek table.
 */
import type { RandomAccess } from '../boltdb/random-access.ts';
import { withDiskTimeout } from '../disk/disk-timeout.ts';
import { WardenError } from '../errors.ts';
import type { Store } from '../store/types.ts';
import { CHUNK_LENGTH, openChunk, payloadPlainLength, SEALED_LENGTH } from './age/age-payload.ts';
import { type AgeKey, MAX_HEADER_LENGTH, openHeader } from './age/age.ts';
import type { FinishedSpool } from './archive-writer.ts';
import { checkedAccess, openFile, outOfFile } from './file-access.ts';
import { isCompressed, isEncrypted, MAGIC_LENGTH } from './format-detection.ts';
import { frameAccess, type ReadRecord, readSeekTable, TAIL_READ_LENGTH } from './zstd/frame-access.ts';
import { MAX_FRAME_LENGTH } from './zstd/frames.ts';
import type { Frame } from './zstd/seek-table.ts';

export interface OpenOptions {
  readonly signal: AbortSignal;
  /** `AGE-SECRET-KEY-1...`; only needed for encrypted archives. */
  readonly identities?: readonly string[] | undefined;
}

export interface OpenObjectOptions extends OpenOptions {
  /** The first round trip to an object store also fetches this many bytes of frames at each end. */
  readonly endBytes?: number | undefined;
}

/** Provides the plain bytes: the file that `etcdctl snapshot save` writes. */
export interface OpenArchive extends RandomAccess {
  readonly encrypted: boolean;
  readonly compressed: boolean;
  close(): Promise<void>;
}

/**
 * Opens a spool that this process has just written. It needs no identity: the key is still in
 * memory.
 */
export async function openFinishedSpool({ path, key, frames }: FinishedSpool): Promise<OpenArchive> {
  const file = await withDiskTimeout(path, () => openFile(path));
  const plain = frameAccess(key === undefined ? file : ageAccess(file, key), frames);
  return { ...plain, encrypted: key !== undefined, compressed: true, close: () => file.close() };
}

/** @throws WardenError `disk-failed`, `key-missing`, `not-seekable`, `verification-failed` */
export async function openPath(path: string, options: OpenOptions): Promise<OpenArchive> {
  const file = await openFile(path);
  try {
    return { ...(await openLayers(file, path, options, readForeignSeekTable)), close: () => file.close() };
  } catch (error) {
    await file.close();
    throw error;
  }
}

/**
 * @param listedSize the size that a listing has just shown, which saves a round trip
 * @throws WardenError `object-missing`, `key-missing`, `not-seekable`, `verification-failed`
 */
export async function openObject(store: Store, key: string, options: OpenObjectOptions, listedSize?: number): Promise<OpenArchive> {
  const { signal } = options;
  const isSizeReused = listedSize !== undefined && store.kind !== 'local';
  const size = isSizeReused ? listedSize : await readSize(store, key, signal);
  const object = await openObjectAccess(store, key, size, options);
  return { ...(await openLayers(object, key, options)), close: () => Promise.resolve() };
}

/**
 * Reopens a compressed object after a sequential pass over it, without sending a request.
 * @param size the size of the stored object
 * @param readRecord what the pass recorded
 * @throws WardenError on reads: `object-missing`; `verification-failed`, including when the object has changed since
 *   the pass
 */
export function reopenObject(
  store: Store,
  key: string,
  size: number,
  { readRecord, signal }: { readRecord: ReadRecord; signal: AbortSignal },
): OpenArchive {
  const stored = objectAccess(store, key, size, signal);
  const inner = readRecord.key === undefined ? stored : ageAccess(stored, readRecord.key);
  const plain = frameAccess(inner, readRecord.frames, readRecord.checks);
  return { ...plain, encrypted: readRecord.key !== undefined, compressed: true, close: () => Promise.resolve() };
}

/**
 * Reads only the header of an encrypted object.
 * @throws WardenError if the object cannot be read, or its header is damaged
 */
export async function canDecryptObject(store: Store, key: string, size: number, { signal, identities }: OpenOptions): Promise<boolean> {
  try {
    await readAgeKey(objectAccess(store, key, size, signal), identities ?? [], signal);
    return true;
  } catch (error) {
    if (error instanceof WardenError && error.code === 'key-missing') return false;
    throw error;
  }
}

async function readSize(store: Store, key: string, signal: AbortSignal): Promise<number> {
  const info = await store.head(key, { signal });
  if (info === undefined) throw new WardenError('object-missing', `store ${store.name} has no object ${key}`);
  return info.size;
}

async function openObjectAccess(
  store: Store,
  key: string,
  size: number,
  { signal, endBytes = 0 }: OpenObjectOptions,
): Promise<RandomAccess> {
  const object = objectAccess(store, key, size, signal);
  if (store.kind === 'local') return object;
  // Encrypted bytes are read in whole chunks.
  const margin = endBytes + (key.endsWith('.age') ? SEALED_LENGTH : 0);
  return prefetchEnds(object, { head: HEADER_READ_LENGTH + margin, tail: TAIL_READ_LENGTH + margin });
}

/** Random access decodes whole frames. A file with longer ones is decoded as a stream, like one without a seek table. */
async function readForeignSeekTable(inner: RandomAccess, signal?: AbortSignal): Promise<Frame[]> {
  const frames = await readSeekTable(inner, signal);
  if (frames.some(({ plainLength }) => plainLength > MAX_FRAME_LENGTH))
    throw new WardenError('not-seekable', 'the frames of the file are too long for random access');
  return frames;
}

async function openLayers(
  stored: RandomAccess,
  name: string,
  options: OpenOptions,
  readTable = readSeekTable,
): Promise<Omit<OpenArchive, 'close'>> {
  const encrypted = isEncrypted(name, await readMagic(stored, options.signal));
  const inner = encrypted ? ageAccess(stored, await readAgeKey(stored, options.identities ?? [], options.signal)) : stored;
  const compressed = isCompressed(name, await readMagic(inner, options.signal));
  const plain = compressed ? frameAccess(inner, await readTable(inner, options.signal)) : inner;
  return { ...plain, encrypted, compressed };
}

/** This is large enough for a header with about 15 recipients. */
const HEADER_READ_LENGTH = 4096;

/**
 * Decrypts the header of an age file with the first matching identity.
 * @throws WardenError as {@link openHeader}
 */
async function readAgeKey(inner: RandomAccess, identities: readonly string[], signal?: AbortSignal): Promise<AgeKey> {
  const first = await inner.read(0, Math.min(inner.size, HEADER_READ_LENGTH), signal);
  const hasFullHeader = first.includes('\n--- ', 0, 'latin1') || first.length === inner.size;
  return openHeader(hasFullHeader ? first : await inner.read(0, Math.min(inner.size, MAX_HEADER_LENGTH), signal), identities);
}

/** @throws WardenError `verification-failed` when the length of `inner` is not valid for an age file */
function ageAccess(inner: RandomAccess, { headerLength, payloadKey }: AgeKey): RandomAccess {
  const stored = inner.size - headerLength;
  const chunks = Math.ceil(stored / SEALED_LENGTH);
  return checkedAccess('the decrypted file', payloadPlainLength(stored), async (offset, length, signal) => {
    const first = Math.floor(offset / CHUNK_LENGTH);
    const last = Math.floor((offset + length - 1) / CHUNK_LENGTH);
    const start = first * SEALED_LENGTH;
    const sealed = await inner.read(headerLength + start, Math.min(stored, (last + 1) * SEALED_LENGTH) - start, signal);
    const opened: Buffer[] = [];
    for (let chunk = first; chunk <= last; chunk += 1) {
      const at = (chunk - first) * SEALED_LENGTH;
      opened.push(openChunk(payloadKey, chunk, chunk === chunks - 1, sealed.subarray(at, at + SEALED_LENGTH)));
    }
    const plain = opened.length === 1 ? opened[0]! : Buffer.concat(opened);
    const from = offset - first * CHUNK_LENGTH;
    return plain.subarray(from, from + length);
  });
}

function readMagic(access: RandomAccess, signal: AbortSignal): Promise<Buffer> {
  return access.read(0, Math.min(access.size, MAGIC_LENGTH), signal);
}

/** Two adjacent reads are usual in a lookup, because a page may span two frames. More of them mean a scan. */
const READS_BEFORE_SCAN = 2;
const MAX_SCAN_AHEAD_BYTES = 4 << 20;

interface Extent {
  readonly offset: number;
  readonly bytes: Buffer;
}

/** @param signal applies to reads that pass no signal of their own */
function objectAccess(store: Store, key: string, size: number, signal: AbortSignal): RandomAccess {
  const ranges = checkedAccess(key, size, async (offset, length, readSignal) => {
    const bytes = await store.get(key, { signal: readSignal ?? signal, range: { offset, length } });
    if (bytes.length !== length) throw outOfFile(key, offset + bytes.length, offset, length); // a shorter object has replaced it
    return bytes;
  });
  return store.kind === 'local' ? ranges : checkedAccess(key, size, scanningReader(ranges));
}

/** While each read continues the one before, a request also fetches as many further bytes as the scan has covered. */
function scanningReader(inner: RandomAccess): RandomAccess['read'] {
  let scan = { start: 0, end: 0, reads: 0 };
  let ahead: Extent | undefined;
  let inFlight = 0;
  const fetch: RandomAccess['read'] = (...range) => {
    inFlight += 1;
    return inner.read(...range).finally(() => (inFlight -= 1));
  };
  return async (offset, length, signal) => {
    const end = offset + length;
    // Encrypted reads overlap by a chunk.
    const isAdjacent = offset >= scan.start && offset <= scan.end && end > scan.end;
    // A caller with concurrent reads already reads ahead.
    const continuesScan = isAdjacent && inFlight === 0;
    scan = continuesScan ? { start: scan.start, end, reads: scan.reads + 1 } : { start: offset, end, reads: 1 };
    const known = ahead && copyFrom(ahead, offset, length);
    if (known !== undefined) return known;
    if (scan.reads <= READS_BEFORE_SCAN) return fetch(offset, length, signal);
    const extraBytes = Math.min(end - scan.start, MAX_SCAN_AHEAD_BYTES, inner.size - end);
    const bytes = await fetch(offset, length + extraBytes, signal);
    ahead = { offset, bytes };
    return Buffer.from(bytes.subarray(0, length));
  };
}

/** Fetches the start and the end of an object in one round trip, and serves later reads of them from memory. */
async function prefetchEnds(inner: RandomAccess, { head, tail }: { readonly head: number; readonly tail: number }): Promise<RandomAccess> {
  const { size } = inner;
  const fetch = async (offset: number, length: number): Promise<Extent> => ({ offset, bytes: await inner.read(offset, length) });
  const ends = await Promise.all(size <= head + tail ? [fetch(0, size)] : [fetch(0, head), fetch(size - tail, tail)]);
  return {
    size,
    async read(offset, length, signal) {
      for (const extent of ends) {
        const known = copyFrom(extent, offset, length);
        if (known !== undefined) return known;
      }
      return inner.read(offset, length, signal);
    },
  };
}

/** Returns a copy, because some readers free their buffers. Undefined if the extent lacks any of the bytes. */
function copyFrom(extent: Extent, offset: number, length: number): Buffer | undefined {
  const start = offset - extent.offset;
  const isInside = start >= 0 && length >= 0 && start + length <= extent.bytes.length;
  return isInside ? Buffer.from(extent.bytes.subarray(start, start + length)) : undefined;
}
