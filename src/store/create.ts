import { WardenError } from '../errors.ts';
import { CallFault } from './calls.ts';
import { alreadyExists } from './object-errors.ts';
import type { CallOptions } from './types.ts';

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
    // Without a response, even a single attempt may have succeeded.
    const mayExist = attempts > 1 || (error instanceof WardenError && ['store-unavailable', 'timeout'].includes(error.code));
    // The original error is more important than an error from this check.
    if (mayExist && (await find({ signal }).catch(() => undefined)) === 'ours') return;
    signal.throwIfAborted();
    if (!(error instanceof CallFault)) throw error;
    const { fault, code, message } = error.diagnosis;
    if (fault !== 'no-parts' && fault !== 'missing') throw alreadyExists(location, key);
    throw new WardenError(
      'store-misbehaves',
      `${location}: the parts of ${key} disappeared before the upload was complete (${code}: ${message})`,
    );
  }
}
