/** Reads any part of a local file, a compressed archive, or an object in a store. */
export interface RandomAccess {
  readonly size: number;
  /** A read may cost a round trip. Reads may then run concurrently, and do not invalidate each other's buffers. */
  readonly isRemote?: boolean | undefined;
  /**
   * Reads exactly `length` bytes. The buffer is valid until the next read. Do not write to it,
   * because it may be part of a cache.
   * @throws WardenError when the range is outside the file or cannot be read
   */
  read(offset: number, length: number, signal?: AbortSignal): Promise<Buffer>;
}
