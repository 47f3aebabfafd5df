/**
 * Collects consecutive pages into blocks for the sink: writing a megabyte costs about as much as
 * writing one page.
 */
import { asError } from '../../errors.ts';
import type { PageSink } from './sink.ts';

const BLOCK_LENGTH = 2 ** 20;

/** The number of blocks that may be in flight to the disk while the next block is filled. */
const MAX_PENDING_WRITES = 3;

export class Blocks {
  readonly #sink: PageSink;
  #block: Buffer;
  #used = 0;
  #offset: number;
  #spare: Buffer[] = [];
  readonly #writing = new Set<Promise<void>>();
  #failure: Error | undefined;

  /** @param offset the file offset of the first byte */
  constructor(sink: PageSink, offset: number) {
    this.#sink = sink;
    this.#offset = offset;
    this.#block = Buffer.allocUnsafeSlow(BLOCK_LENGTH);
  }

  /**
   * Returns the next `length` bytes of the file. The caller must overwrite all of them before the
   * next call.
   */
  take(length: number): Buffer {
    if (this.#used + length > this.#block.length) this.#submitBlock(length);
    const view = this.#block.subarray(this.#used, this.#used + length);
    this.#used += length;
    return view;
  }

  /** Await the result, if there is one, before the next call of `take`. @throws errors of the sink */
  waitForSink(): Promise<void> | undefined {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#writing.size < MAX_PENDING_WRITES) return undefined;
    return Promise.race(this.#writing).then(() => {
      if (this.#failure !== undefined) throw this.#failure;
    });
  }

  /** Resolves when the sink has all bytes. @throws errors of the sink */
  async flush(): Promise<void> {
    this.#submitBlock(0);
    await this.settle();
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Waits for pending writes after an error. */
  async settle(): Promise<void> {
    await Promise.all(this.#writing);
  }

  /** @param needed the minimum length of the next block */
  #submitBlock(needed: number): void {
    const [block, used, offset] = [this.#block, this.#used, this.#offset];
    this.#offset += used;
    this.#used = 0;
    // A leaf with large values can be longer than a block.
    this.#block = needed > BLOCK_LENGTH ? Buffer.allocUnsafeSlow(needed) : (this.#spare.pop() ?? Buffer.allocUnsafeSlow(BLOCK_LENGTH));
    if (used === 0 || this.#failure !== undefined) return;
    // Start the write immediately. If it waited for the previous write, it would start only when the main thread is idle.
    const writing = this.#write(offset, block, used).finally(() => this.#writing.delete(writing));
    this.#writing.add(writing);
  }

  async #write(offset: number, block: Buffer, used: number): Promise<void> {
    try {
      await this.#sink.write(offset, block.subarray(0, used));
    } catch (error) {
      this.#failure ??= asError(error);
    }
    if (block.length === BLOCK_LENGTH) this.#spare.push(block);
  }
}
