/** A record of etcd's bucket `key`. */
export interface RawRecord {
  /** The revision (revision.ts). */
  readonly key: Buffer;
  /** The KeyValue (key-value.ts). */
  readonly value: Buffer;
}

/** Provides records in revision order. This is the only input that the history functions in this directory need. */
export interface RecordSource {
  /**
   * Yields the records in batches. The views are valid until the next batch. Each call starts a new
   * pass.
   * @param options.from the first main revision to read
   */
  records(options?: { readonly from?: bigint | undefined; readonly signal?: AbortSignal | undefined }): AsyncIterable<readonly RawRecord[]>;
}
