/** Reads a stream by length instead of by chunk. */
export class ByteQueue {
  readonly #source: AsyncIterator<Buffer>;
  #buffer: Buffer = Buffer.alloc(0);
  #start = 0;
  #end = 0;
  #ended = false;

  constructor(source: AsyncIterable<Buffer>) {
    this.#source = source[Symbol.asyncIterator]();
  }

  get length(): number {
    return this.#end - this.#start;
  }

  /**
   * Reads until `length` bytes are in memory or the stream ends.
   * @returns whether they are in memory
   */
  async fill(length: number): Promise<boolean> {
    while (this.length < length && !this.#ended) {
      const next = await this.#source.next();
      if (next.done === true) this.#ended = true;
      else this.#append(next.value);
    }
    return this.length >= length;
  }

  /**
   * Returns a view of at most `length` bytes. It is valid until the next call of `fill` or `take`.
   */
  peek(length: number): Buffer {
    return this.#buffer.subarray(this.#start, Math.min(this.#end, this.#start + length));
  }

  /** Removes at most `length` bytes from the queue and returns a copy of them. */
  take(length: number): Buffer {
    const taken = Buffer.from(this.peek(length));
    this.#start += taken.length;
    return taken;
  }

  /** Drops `length` bytes, which must be in memory. */
  skip(length: number): void {
    this.#start += length;
  }

  /** Reads and drops the rest of the stream, for callers that hash the whole stream. */
  async drain(): Promise<void> {
    this.#start = this.#end = 0;
    while (!this.#ended) this.#ended = (await this.#source.next()).done === true;
  }

  /** Closes the source, which may hold a socket. */
  async close(): Promise<void> {
    await this.#source.return?.();
  }

  #append(chunk: Buffer): void {
    if (this.#end + chunk.length > this.#buffer.length) {
      const needed = this.length + chunk.length;
      // Moving bytes to the front must stay rare, so the buffer is reused only if it will be at least half empty.
      const target = needed > this.#buffer.length / 2 ? Buffer.allocUnsafeSlow(Math.max(2 ** 16, 2 * needed)) : this.#buffer;
      this.#buffer.copy(target, 0, this.#start, this.#end);
      this.#end -= this.#start;
      this.#start = 0;
      this.#buffer = target;
    }
    chunk.copy(this.#buffer, this.#end);
    this.#end += chunk.length;
  }
}
