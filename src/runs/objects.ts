/** Lists and reads the objects of the record in one store. */
import { asError, errorDetails } from '../errors.ts';
import type { Trust } from '../catalog/types.ts';
import { signerOfJson } from '../format/signatures.ts';
import { readBudget } from '../store/read/budget.ts';
import { Semaphore } from '../util/semaphore.ts';
import type { ObjectInfo, Store } from '../store/types.ts';
import { pushAll } from '../util/values.ts';
import * as format from './format.ts';
import type { RecordObject } from './format.ts';
import type { Recorded } from './types.ts';

export type ListedObject = RecordObject & Pick<ObjectInfo, 'size'>;

export interface ObjectContent {
  readonly key: string;
  readonly runs: readonly Recorded[];
  readonly batches: readonly string[];
  /** Signatures are checked, and no trusted key has signed this object. */
  readonly isUntrusted: boolean;
  /** Why the object, or a batch in it, cannot be read. */
  readonly problem?: string | undefined;
}

/** After more faults that may pass, the store counts as unreachable. Each of them has taken its retries. */
const MAX_PASSING_FAULTS = 8;
const PASSING_FAULTS: ReadonlySet<string> = new Set(['store-unavailable', 'store-missing', 'timeout']);

export class StoredRecord {
  readonly store: Store;
  readonly cluster: string;
  readonly #trust: Trust | undefined;
  readonly #signal: AbortSignal;
  readonly #onResponse: (() => void) | undefined;
  readonly #requests = new Semaphore(readBudget().requests);
  #passingFaults = 0;

  constructor(store: Store, cluster: string, options: { trust: Trust | undefined; signal: AbortSignal; onResponse?: () => void }) {
    this.store = store;
    this.cluster = cluster;
    this.#trust = options.trust;
    this.#signal = options.signal;
    this.#onResponse = options.onResponse;
  }

  /** Oldest first. */
  listBundles(): Promise<ListedObject[]> {
    return Array.fromAsync(this.#list(format.bundlesPrefix(this.cluster), undefined));
  }

  /** Yields the batches after this key, oldest first. */
  batchesAfter(startAfter: string | undefined): AsyncGenerator<ListedObject> {
    return this.#list(format.batchesPrefix(this.cluster), startAfter);
  }

  async request<T>(call: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const result = await this.#requests.run(() => call(this.#signal), this.#signal);
    this.#onResponse?.();
    return result;
  }

  /**
   * @returns the error, if it concerns only this object
   * @throws the error of the store, also `object-missing`
   */
  async readBytes({ key }: RecordObject): Promise<Buffer | Error> {
    const maxLength = isBundle(key) ? format.MAX_BUNDLE_BYTES : format.MAX_BATCH_BYTES;
    try {
      return await this.request((signal) => this.store.get(key, { signal, maxLength }));
    } catch (error) {
      this.#signal.throwIfAborted();
      const { code } = errorDetails(error);
      if (PASSING_FAULTS.has(code)) this.#passingFaults += 1;
      if (code === 'object-missing' || this.#passingFaults > MAX_PASSING_FAULTS) throw error;
      return asError(error);
    }
  }

  /** @throws the error of the store, also `object-missing` */
  async read(object: RecordObject): Promise<ObjectContent> {
    const { key, name } = object;
    const bytes = await this.readBytes(object);
    try {
      if (bytes instanceof Error) throw bytes;
      if (isBundle(key)) return this.#openBundle(key, bytes);
      return { key, runs: this.#runsOf(bytes.toString(), () => signerOfJson(bytes)), batches: [name], isUntrusted: false };
    } catch (error) {
      return { key, runs: [], batches: [], isUntrusted: false, problem: asError(error).message };
    }
  }

  #openBundle(key: string, bytes: Buffer): ObjectContent {
    const { signer, batches } = format.decodeBundle(bytes, this.cluster);
    const isUntrusted = this.#isTrusted(() => signer) === false;
    const runs: Recorded[] = [];
    let problem: string | undefined;
    for (const batch of batches) {
      // Anyone can name a signer. That counts only in a bundle that a trusted key has signed.
      const signerOfBatch = (): string | undefined => (isUntrusted ? signerOfJson(Buffer.from(batch.text)) : batch.signer);
      try {
        pushAll(runs, this.#runsOf(batch.text, signerOfBatch));
      } catch (error) {
        problem = `${batch.name}: ${asError(error).message}`;
      }
    }
    return { key, runs, batches: batches.map(({ name }) => name), isUntrusted, problem };
  }

  #runsOf(text: string, signerOf: () => string | undefined): readonly Recorded[] {
    const runs = format.decodeBatch(text, this.cluster);
    const signed = this.#isTrusted(signerOf);
    return signed === undefined ? runs : runs.map((run) => ({ ...run, signed }));
  }

  /** Returns undefined if signatures are not checked. */
  #isTrusted(signerOf: () => string | undefined): boolean | undefined {
    return this.#trust?.keys.has(signerOf() ?? '');
  }

  async *#list(prefix: string, startAfter: string | undefined): AsyncGenerator<ListedObject> {
    for await (const { key, size } of this.store.list(prefix, { signal: this.#signal, startAfter, onResponse: this.#onResponse })) {
      this.#onResponse?.();
      const object = format.parseRecordKey(key);
      if (object !== undefined) yield { ...object, size };
    }
  }
}

export function isBundle(key: string): boolean {
  return key.endsWith('.gz');
}
