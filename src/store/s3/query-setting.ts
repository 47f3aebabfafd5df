/** Queries a setting that a service may lack, or hide from this user. */
import { CallFault } from '../calls.ts';
import type { Bucket } from './bucket.ts';
import type { Attempt } from './calls.ts';

/** `unknown` means that the service does not support the request or has no such configuration. */
type QueryResult<T> = T | 'denied' | 'unknown';

export async function querySetting<T extends object>(
  bucket: Bucket,
  subject: string,
  attempt: Attempt<T>,
  signal: AbortSignal,
): Promise<QueryResult<T>> {
  const what = `request for ${subject}`;
  try {
    const expects = ['denied', 'missing', 'unsupported', 'permanent', 'no-container', 'transient'] as const;
    return await bucket.call(what, attempt, { signal, expects });
  } catch (error) {
    if (!(error instanceof CallFault)) throw error;
    const { fault, status = 0 } = error.diagnosis;
    if (fault === 'denied') return 'denied';
    // A success status with an invalid body comes from a server that does not support the request.
    if (fault !== 'transient' || (status >= 200 && status < 300)) return 'unknown';
  }
  return bucket.call(what, attempt, { signal });
}
