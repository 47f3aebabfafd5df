/**
 * Puts keys back in batches. Each batch is a transaction that fails if any of its keys has changed since planning.
 * After an uncertain result the keys are re-read, so that nothing is written twice. An interrupted command is safe to
 * rerun: the keys that were already written compare as equal.
 */
import { asError, WardenError } from '../../errors.ts';
import { isTooLargeError } from '../../etcd/error-causes.ts';
import { keyText, type ConditionalPut, type KeysClient } from '../../etcd/kv/keys-client.ts';
import type { KeyDirectory } from '../types.ts';
import { mapValues, unreadValueOf } from '../values.ts';
import type { Change, Put } from './plan.ts';

/** The number of times a batch is sent if responses are lost or other clients change its keys. */
const MAX_ATTEMPTS = 4;
/** etcd accepts 128 operations (--max-txn-ops). Conditions do not count. */
export const MAX_OPERATIONS = 100;
/** etcd accepts 1.5 MiB (--max-request-bytes). */
export const MAX_BYTES = 1024 * 1024;
/** The fields besides key and value need at most 62 bytes. */
const OVERHEAD = 64;

export interface ExecuteRequest {
  readonly changes: readonly Change[];
  readonly directory: KeyDirectory;
  readonly live: Pick<KeysClient, 'read' | 'put'>;
  readonly onProgress?: ((done: number) => void) | undefined;
  /** Stops execution between batches. A transaction in flight still completes. */
  readonly signal: AbortSignal;
}

export interface ExecuteResult {
  /** One result per change, in the same order. */
  readonly puts: readonly Put[];
  readonly stopped: WardenError | undefined;
}

/** Never rejects. */
export async function executePut(request: ExecuteRequest): Promise<ExecuteResult> {
  const { changes, signal } = request;
  const execution = new Execution(request);
  let stopped: WardenError | undefined;
  for (const batch of batchesOf(changes, ({ entry, revision }) => ({ keyBytes: entry.key.length, valueBytes: revision.valueBytes }))) {
    stopped = signal.aborted ? interrupted(signal) : await execution.run(batch);
    if (stopped !== undefined) break;
    request.onProgress?.(execution.results.size);
  }
  const reason = stopped === undefined ? {} : { reason: stopped.message };
  return { puts: changes.map((change) => execution.results.get(change) ?? { change, outcome: 'not-tried', ...reason }), stopped };
}

type Puts = ReadonlyMap<Change, ConditionalPut>;

class Execution {
  readonly results = new Map<Change, Put>();
  readonly #request: ExecuteRequest;

  constructor(request: ExecuteRequest) {
    this.#request = request;
  }

  /** @returns the error that stops the entire execution */
  async run(batch: readonly Change[]): Promise<WardenError | undefined> {
    let puts: Puts;
    try {
      puts = await this.#readValues(batch);
    } catch (error) {
      return wardenError(error);
    }
    let remaining = batch;
    let failure: WardenError | undefined;
    // After a lost response, keys that are equal may have been written by this run.
    let maybePut = false;
    for (let attempt = 1; remaining.length > 0 && attempt <= MAX_ATTEMPTS; attempt++) {
      const result = await this.#send(remaining, puts);
      if (result instanceof WardenError) {
        if (!isTooLargeError(result)) return this.#handleRejection(remaining, puts, result);
        if (remaining.length > 1) {
          const middle = remaining.length >> 1;
          return (await this.run(remaining.slice(0, middle))) ?? (await this.run(remaining.slice(middle)));
        }
        this.#set(remaining, 'failed', `exceeds etcd's request size limit (--max-request-bytes): ${result.message}`);
        return undefined;
      }
      if (result.outcome === 'put') {
        this.#set(remaining, 'put');
        return undefined;
      }
      failure = result.outcome === 'unclear' ? result.error : undefined;
      maybePut ||= failure !== undefined;
      try {
        remaining = await this.#reread(remaining, puts, maybePut);
      } catch (error) {
        return maybePut ? this.#markUncertain(remaining, failure ?? wardenError(error)) : wardenError(error);
      }
    }
    if (remaining.length > 0 && failure !== undefined) return this.#markUncertain(remaining, failure);
    this.#set(remaining, 'conflict', 'other clients keep changing it');
    return undefined;
  }

  /**
   * After NOSPACE the keys are re-read: the member that exceeds its quota responds with an error, but still applies the
   * transaction (etcd's quotaApplierV3).
   */
  async #handleRejection(changes: readonly Change[], puts: Puts, rejection: WardenError): Promise<WardenError> {
    let remaining = changes;
    try {
      if (rejection.code === 'no-space') remaining = await this.#reread(changes, puts, true);
    } catch {
      return this.#markUncertain(changes, rejection);
    }
    this.#set(remaining, 'failed', rejection.message);
    return rejection;
  }

  #markUncertain(changes: readonly Change[], error: WardenError): WardenError {
    this.#set(changes, 'failed', `it may have been put: ${error.message}`);
    return error;
  }

  #set(changes: readonly Change[], outcome: Put['outcome'], reason?: string): void {
    for (const change of changes) this.results.set(change, { change, outcome, ...(reason === undefined ? {} : { reason }) });
  }

  async #send(changes: readonly Change[], puts: Puts): Promise<Awaited<ReturnType<KeysClient['put']>> | WardenError> {
    const transaction = changes.flatMap((change) => puts.get(change) ?? []);
    try {
      // No signal is passed, so that Ctrl-C cannot hide the result of a transaction in flight.
      return await this.#request.live.put(transaction, undefined);
    } catch (error) {
      return wardenError(error);
    }
  }

  /** @returns the changes whose live keys are unchanged since planning */
  async #reread(changes: readonly Change[], puts: Puts, maybePut: boolean): Promise<readonly Change[]> {
    const keys = changes.map(({ entry }) => entry.key);
    const found = await this.#request.live.read(keys, undefined);
    return changes.filter((change) => {
      const now = found.get(keyText(change.entry.key));
      if ((now?.modRevision ?? 0n) === change.liveModRevision) return true;
      if (now !== undefined && now.value.equals(puts.get(change)!.value)) this.#set([change], maybePut ? 'put' : 'already-there');
      else this.#set([change], 'conflict', describeConflict(change, now?.modRevision));
      return false;
    });
  }

  async #readValues(batch: readonly Change[]): Promise<Puts> {
    const { directory, signal } = this.#request;
    const unread = batch.map(({ entry, revision }) => unreadValueOf(directory, entry, revision));
    const values = await mapValues(unread, (value) => Buffer.from(value), signal);
    const puts = new Map<Change, ConditionalPut>();
    for (const [index, change] of batch.entries()) {
      const { entry, liveModRevision: modRevision, lease } = change;
      puts.set(change, { key: entry.key, value: values[index]!, modRevision, lease });
    }
    return puts;
  }
}

function describeConflict({ liveModRevision }: Change, now: bigint | undefined): string {
  if (now === undefined) return `another client deleted it after mod revision ${liveModRevision}`;
  return liveModRevision === 0n
    ? `another client created it at mod revision ${now}`
    : `another client changed it at mod revision ${now}, after ${liveModRevision}`;
}

function wardenError(error: unknown): WardenError {
  return error instanceof WardenError ? error : new WardenError('failed', asError(error).message, { cause: error });
}

function interrupted(signal: AbortSignal): WardenError {
  return signal.reason instanceof WardenError ? signal.reason : new WardenError('interrupted', 'stopped before all keys were put');
}

export interface Sized {
  readonly keyBytes: number;
  readonly valueBytes: number;
}

/** The key counts twice: once in the condition and once in the operation. */
export function requestBytes({ keyBytes, valueBytes }: Sized): number {
  return 2 * keyBytes + valueBytes + OVERHEAD;
}

/** Keeps the order. An item that is larger than {@link MAX_BYTES} gets its own batch. */
export function batchesOf<Item>(items: readonly Item[], sizeOf: (item: Item) => Sized): Item[][] {
  const batches: Item[][] = [];
  let batch: Item[] = [];
  let bytes = 0;
  for (const item of items) {
    const more = requestBytes(sizeOf(item));
    if (batch.length > 0 && (batch.length >= MAX_OPERATIONS || bytes + more > MAX_BYTES)) {
      batches.push(batch);
      batch = [];
      bytes = 0;
    }
    batch.push(item);
    bytes += more;
  }
  if (batch.length > 0) batches.push(batch);
  return batches;
}
