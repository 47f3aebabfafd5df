/**
 * Keeps decoded frames in a scratch file. Values lie in the order of their writes, so a reader that goes by key would
 * otherwise fetch and decode a whole frame for each value.
 */
import type { RandomAccess } from '../boltdb/random-access.ts';
import type { Scratch, ScratchFile } from '../mvcc/scratch.ts';
import { CACHE_BYTES } from './zstd/frame-access.ts';
import { FRAME_LENGTH } from './zstd/frames.ts';

const FRAMES_IN_MEMORY = CACHE_BYTES / FRAME_LENGTH;
/** A lookup, or one pass in file order, stays below this and writes nothing. */
const REREADS_BEFORE_CACHING = 16;

/** The cache only saves time: without room on its disk, reads go to the compressed file. */
export class ScratchCache implements RandomAccess {
  readonly size: number;
  readonly isRemote: boolean | undefined;
  readonly #inner: RandomAccess;
  readonly #scratch: Scratch;
  readonly #seen = new Set<number>();
  /** The frames that `inner` still has in memory, least recently used first. */
  readonly #recent = new Set<number>();
  #rereads = 0;
  /** The offset of each frame in the scratch file. Undefined until the frame is written. */
  readonly #offsets = new Map<number, number | undefined>();
  #opening: Promise<ScratchFile | undefined> | undefined;
  #spareBytes = 0;
  /** The last frame that was read from the scratch file. It is loaded whole once a second value is read from it. */
  #last: { readonly frame: number; bytes?: Promise<Buffer> } | undefined;

  constructor(inner: RandomAccess, scratch: Scratch) {
    this.size = inner.size;
    this.isRemote = inner.isRemote;
    this.#inner = inner;
    this.#scratch = scratch;
  }

  async read(offset: number, length: number, signal?: AbortSignal): Promise<Buffer> {
    const isInFile = offset >= 0 && length > 0 && offset + length <= this.size;
    const first = Math.floor(offset / FRAME_LENGTH);
    this.#countRead(first);
    const file = isInFile && this.#rereads > REREADS_BEFORE_CACHING ? await (this.#opening ??= this.#open()) : undefined;
    if (file === undefined) return this.#inner.read(offset, length, signal);
    signal?.throwIfAborted();
    const parts: Buffer[] = [];
    for (let frame = first; frame * FRAME_LENGTH < offset + length; frame += 1) {
      const from = Math.max(0, offset - frame * FRAME_LENGTH);
      const to = Math.min(FRAME_LENGTH, offset + length - frame * FRAME_LENGTH);
      parts.push(await this.#readPart(file, frame, from, to, signal));
    }
    return parts.length === 1 ? parts[0]! : Buffer.concat(parts);
  }

  /** Leaves the compressed file open. */
  async close(): Promise<void> {
    await (await this.#opening)?.close();
  }

  #countRead(frame: number): void {
    const isInMemory = this.#recent.delete(frame);
    if (!isInMemory && this.#seen.has(frame)) this.#rereads += 1;
    this.#seen.add(frame);
    this.#recent.add(frame);
    if (this.#recent.size > FRAMES_IN_MEMORY) this.#recent.delete(this.#recent.values().next().value!);
  }

  async #open(): Promise<ScratchFile | undefined> {
    const file = await this.#scratch.create().catch(() => undefined);
    // etcd may use the same disk.
    this.#spareBytes = ((await file?.readFreeBytes?.()) ?? Infinity) / 2;
    return file;
  }

  async #readPart(file: ScratchFile, frame: number, from: number, to: number, signal: AbortSignal | undefined): Promise<Buffer> {
    const offset = this.#offsets.get(frame);
    if (offset !== undefined) return this.#readStored(file, frame, offset, from, to);
    const start = frame * FRAME_LENGTH;
    const plain = await this.#inner.read(start, Math.min(FRAME_LENGTH, this.size - start), signal);
    const fits = file.size + plain.length <= this.#spareBytes;
    if (fits && !this.#offsets.has(frame)) await this.#store(file, frame, plain);
    return plain.subarray(from, to);
  }

  async #readStored(file: ScratchFile, frame: number, offset: number, from: number, to: number): Promise<Buffer> {
    if (this.#last?.frame !== frame) {
      this.#last = { frame };
      return file.read(offset + from, to - from);
    }
    this.#last.bytes ??= file.read(offset, Math.min(FRAME_LENGTH, this.size - frame * FRAME_LENGTH));
    return (await this.#last.bytes).subarray(from, to);
  }

  async #store(file: ScratchFile, frame: number, plain: Buffer): Promise<void> {
    // A concurrent read must neither store the frame again, nor read it before it is written.
    this.#offsets.set(frame, undefined);
    const offset = file.size;
    try {
      await file.append(plain);
      this.#offsets.set(frame, offset);
    } catch {
      this.#spareBytes = 0;
    }
  }
}
