/** Receives the pages of a database: a file, or memory in tests. */
export interface PageSink {
  /** The caller may reuse `bytes` when this returns or resolves. An error aborts the write. */
  write(offset: number, bytes: Buffer): void | Promise<void>;
}

export interface NewEntry {
  readonly key: Buffer;
  readonly value: Buffer;
}
