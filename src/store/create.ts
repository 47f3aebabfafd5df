import { WardenError } from '../errors.ts';
import { CallFault } from './calls.ts';
import { type Fault, responseText } from './faults.ts';
import { alreadyExists } from './object-errors.ts';
import type { CallOptions } from './types.ts';

/**
 * These faults usually mean that the object exists, and callers then discard their own copy. But Google also responds
 * with 412 if a policy forbids the kind of encryption. So only the object itself is proof.
 */
const AMBIGUOUS_FAULTS: ReadonlySet<Fault> = new Set(['changed', 'immutable', 'leased']);

/** The operation that makes an object visible. */
export interface Creation {
  readonly location: string;
  readonly key: string;
  /** Checks whether the store has the object that was sent, a different object, or none. */
  readonly find: (options: CallOptions) => Promise<'ours' | 'other' | undefined>;
  /**
   * Calls the service. Each attempt first calls `isDone`, and stops if it returns true.
   * @param isDone its `isSafe` argument indicates whether the service rejects overwrites
   */
  readonly call: (isDone: (signal: AbortSignal, isSafe: boolean) => Promise<boolean>) => Promise<unknown>;
}

/**
 * Creates an object even though responses may be lost: the service may have created the object and then rejects the
 * retry. A visible backup must not count as failed.
 * @throws WardenError `object-exists` if another writer created the object first
 */
export async function createObject({ location, key, find, call }: Creation, signal: AbortSignal): Promise<void> {
  let attempts = 0;
  try {
    await call(async (inner, isSafe) => {
      const isFirst = ++attempts === 1;
      const found = isFirst && isSafe ? undefined : await find({ signal: inner });
      if (found === 'other' || (isFirst && found !== undefined)) throw alreadyExists(location, key);
      return found === 'ours';
    });
  } catch (error) {
    signal.throwIfAborted();
    if (error instanceof CallFault && AMBIGUOUS_FAULTS.has(error.diagnosis.fault)) {
      const found = await find({ signal });
      if (found === 'ours' && attempts > 1) return;
      throw found === undefined ? rejectedError(location, key, error) : alreadyExists(location, key);
    }
    // Without a response, even a single attempt may have succeeded.
    const mayExist = attempts > 1 || (error instanceof WardenError && ['store-unavailable', 'timeout'].includes(error.code));
    // The original error is more important than an error from this check.
    if (mayExist && (await find({ signal }).catch(() => undefined)) === 'ours') return;
    signal.throwIfAborted();
    if (!(error instanceof CallFault)) throw error;
    const { fault, code, message } = error.diagnosis;
    if (fault === 'exists') throw alreadyExists(location, key);
    throw new WardenError(
      'store-misbehaves',
      `${location}: the parts of ${key} disappeared before the upload was complete (${code}: ${message})`,
    );
  }
}

function rejectedError(location: string, key: string, cause: CallFault): WardenError {
  return new WardenError('store-denied', `${location}: the upload of ${key} was rejected: ${responseText(cause.diagnosis)}`, {
    hint: 'the store has no such object, so check the policies of the bucket and its organization, such as the kinds of encryption that they allow',
    cause,
  });
}
