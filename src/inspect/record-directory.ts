/** A key directory of records that arrive one by one, such as those of a watch. */
import { keyText } from '../etcd/kv/keys-client.ts';
import type { KeyValue } from '../mvcc/key-value.ts';
import { getOrCreate } from '../util/values.ts';
import { isInRange } from './range.ts';
import type { KeyDirectory, KeyEntry, KeyRange, KeyRevision } from './types.ts';

type ReadValue = (signal: AbortSignal) => Promise<Buffer>;

export class RecordDirectory implements KeyDirectory {
  readonly #entries = new Map<string, { readonly key: Buffer; readonly revisions: KeyRevision[] }>();
  readonly #values = new Map<KeyRevision, Buffer | ReadValue>();

  /**
   * The changes of one key must be added oldest first. The buffers are kept.
   * @param value the value, or a function that reads it from elsewhere
   */
  add(key: Buffer, revision: KeyRevision, value: Buffer | ReadValue): void {
    getOrCreate(this.#entries, keyText(key), () => ({ key, revisions: [] })).revisions.push(revision);
    this.#values.set(revision, value);
  }

  /** Copies a record as etcd returns it. That of a deletion has only the key and the revision. */
  addRecord(record: Omit<KeyValue, 'unknown'>, tombstone = false): void {
    this.add(Buffer.from(record.key), keyRevisionOf(record, record.modRevision, tombstone), Buffer.from(record.value));
  }

  async *entries(range: KeyRange): AsyncGenerator<KeyEntry, void, undefined> {
    // Latin-1 strings sort like their bytes.
    for (const text of [...this.#entries.keys()].sort()) {
      const entry = this.#entries.get(text)!;
      if (isInRange(entry.key, range)) yield entry;
    }
  }

  async find(key: Buffer): Promise<KeyEntry | undefined> {
    return this.#entries.get(keyText(key));
  }

  async value(_: KeyEntry, revision: KeyRevision, signal: AbortSignal): Promise<Buffer> {
    const value = this.#values.get(revision)!;
    return typeof value === 'function' ? value(signal) : value;
  }

  async close(): Promise<void> {
    this.#entries.clear();
    this.#values.clear();
  }
}

export function keyRevisionOf(record: Omit<KeyValue, 'unknown'>, main: bigint, tombstone: boolean): KeyRevision {
  const { createRevision, version, lease, value } = record;
  return { main, sub: 0n, tombstone, createRevision, version, lease, valueBytes: value.length };
}
