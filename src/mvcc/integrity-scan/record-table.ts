/**
 * Stores a few words per record, in file order. All but the first records go to a scratch file, because millions would
 * need too much memory. Reading starts only after all writing is done.
 */
import { asError } from '../../errors.ts';
import type { Scratch, ScratchFile } from '../scratch.ts';
import { RECORD_WORDS } from './leaf-reader.ts';

/** Records per read or write: 256 KiB. */
const CHUNK_RECORDS = 8192;
const CHUNK_WORDS = CHUNK_RECORDS * RECORD_WORDS;
const CHUNK_BYTES = CHUNK_WORDS * 4;
/** This holds 65,536 records. Keeping more in memory would gain little, because the file stays in the page cache. */
const HELD_BYTES = 2 * 2 ** 20;
/**
 * The number of chunks that are cached after a read: 4 MiB. Key order follows file order for long stretches, but
 * returns to earlier chunks.
 */
const CACHED_CHUNKS = 16;
/** Up to this many records are read directly, without reading the entire chunk. */
const MAX_DIRECT_READ_RECORDS = 256;

export class RecordTable {
  count = 0;
  readonly #scratch: Scratch;
  readonly #held: Uint32Array[] = [];
  readonly #heldChunks: number;
  #file: ScratchFile | undefined;
  #chunk: Uint32Array = new Uint32Array(0);
  /** The used words of the current chunk. */
  #used = 0;
  #spare: Uint32Array[] = [];
  #writing: Promise<void> = Promise.resolve();
  #failure: Error | undefined;
  /** The last result of `held`, because the next record is usually in the same chunk. */
  #view: { readonly words: Uint32Array; readonly first: number } | undefined;
  /** Chunks of the file, least recently used first. */
  readonly #cached = new Map<number, Uint32Array>();

  constructor(scratch: Scratch, heldBytes: number = HELD_BYTES) {
    this.#scratch = scratch;
    this.#heldChunks = Math.max(1, Math.floor(heldBytes / CHUNK_BYTES));
  }

  add(words: Uint32Array, count: number): void {
    const total = count * RECORD_WORDS;
    for (let from = 0; from < total;) {
      if (this.#used === this.#chunk.length) this.#nextChunk();
      const copied = Math.min(total - from, this.#chunk.length - this.#used);
      if (from === 0 && copied === total && copied < 128) for (let i = 0; i < copied; i += 1) this.#chunk[this.#used + i] = words[i]!;
      else this.#chunk.set(words.subarray(from, from + copied), this.#used);
      this.#used += copied;
      from += copied;
    }
    this.count += count;
  }

  /** Await this before reading. @throws WardenError from the scratch file */
  async settle(): Promise<void> {
    await this.#writing;
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Like `chunkAt`, but returns undefined when the chunk is not in memory. */
  held(record: number): { readonly words: Uint32Array; readonly first: number } | undefined {
    const index = Math.floor(record / CHUNK_RECORDS);
    if (this.#view?.first === index * CHUNK_RECORDS) return this.#view;
    const words = this.#held[index];
    return words === undefined ? undefined : (this.#view = { words, first: index * CHUNK_RECORDS });
  }

  /**
   * Returns the words of the chunk that holds a record, and the number of its first record. The
   * view is valid until the next read.
   */
  async chunkAt(record: number): Promise<{ readonly words: Uint32Array; readonly first: number }> {
    const index = Math.floor(record / CHUNK_RECORDS);
    return { words: await this.#loadChunk(index), first: index * CHUNK_RECORDS };
  }

  async read(first: number, count: number): Promise<Uint32Array> {
    const [index, last] = [Math.floor(first / CHUNK_RECORDS), Math.floor((first + count - 1) / CHUNK_RECORDS)];
    const written = index >= this.#heldChunks && last < Math.floor((this.count - 1) / CHUNK_RECORDS);
    if (written && count <= MAX_DIRECT_READ_RECORDS && !this.#cached.has(index)) {
      const offset = (first - this.#heldChunks * CHUNK_RECORDS) * RECORD_WORDS * 4;
      return wordsIn(await this.#file!.read(offset, count * RECORD_WORDS * 4));
    }
    const words = new Uint32Array(count * RECORD_WORDS);
    for (let done = 0; done < count;) {
      const chunk = await this.chunkAt(first + done);
      const from = first + done - chunk.first;
      const copied = Math.min(count - done, CHUNK_RECORDS - from);
      words.set(chunk.words.subarray(from * RECORD_WORDS, (from + copied) * RECORD_WORDS), done * RECORD_WORDS);
      done += copied;
    }
    return words;
  }

  async close(): Promise<void> {
    await this.#writing;
    await this.#file?.close();
    this.#file = undefined;
    this.#held.length = 0;
    this.#spare = [];
    this.#cached.clear();
    this.#view = undefined;
    this.#chunk = new Uint32Array(0);
    this.#used = 0;
  }

  #nextChunk(): void {
    if (this.#held.length < this.#heldChunks) {
      this.#chunk = new Uint32Array(CHUNK_WORDS);
      this.#held.push(this.#chunk);
    } else {
      // A full chunk is written while the next one fills.
      if (this.#chunk !== this.#held.at(-1)) this.#spill(this.#chunk);
      this.#chunk = this.#spare.pop() ?? new Uint32Array(CHUNK_WORDS);
    }
    this.#used = 0;
  }

  #spill(chunk: Uint32Array): void {
    this.#writing = this.#writing.then(async () => {
      if (this.#failure !== undefined) return;
      try {
        this.#file ??= await this.#scratch.create();
        await this.#file.append(Buffer.from(chunk.buffer, chunk.byteOffset, chunk.byteLength));
      } catch (error) {
        this.#failure = asError(error);
      }
      this.#spare.push(chunk);
    });
  }

  async #loadChunk(index: number): Promise<Uint32Array> {
    const held = this.#held[index];
    if (held !== undefined) return held;
    // The last chunk is never written.
    if (index === Math.floor((this.count - 1) / CHUNK_RECORDS)) return this.#chunk;
    const cached = this.#cached.get(index);
    if (cached !== undefined) {
      this.#cached.delete(index);
      this.#cached.set(index, cached);
      return cached;
    }
    for (const [oldest] of this.#cached) {
      if (this.#cached.size < CACHED_CHUNKS) break;
      this.#cached.delete(oldest);
    }
    const words = wordsIn(await this.#file!.read((index - this.#heldChunks) * CHUNK_BYTES, CHUNK_BYTES));
    this.#cached.set(index, words);
    return words;
  }
}

/** The buffer may start at an offset that is not a multiple of four. */
function wordsIn(bytes: Buffer): Uint32Array {
  if (bytes.byteOffset % 4 === 0) return new Uint32Array(bytes.buffer, bytes.byteOffset, bytes.length / 4);
  return new Uint32Array(Uint8Array.from(bytes).buffer);
}
