/** Queries a setting of a bucket that a service may lack, or hide from this user. */
import { asError } from '../../errors.ts';
import { CallFault } from '../calls.ts';
import { isNetworkFault } from '../faults.ts';
import { ProxyResponse } from '../responder.ts';
import type { Attempt, Bucket } from './bucket.ts';
import { diagnose } from './faults.ts';

/** `absent` means that the service itself does not support the request, or has no such configuration. */
type QueryResult<T> = T | 'denied' | 'absent';

const REJECTIONS = ['denied', 'missing', 'unsupported', 'permanent', 'no-container'] as const;

/** @throws WardenError if the setting is unknown, because the store did not respond, or a proxy did */
export async function querySetting<T extends object>(
  bucket: Bucket,
  subject: string,
  attempt: Attempt<T>,
  signal: AbortSignal,
): Promise<QueryResult<T>> {
  const what = `request for ${subject}`;
  // One invalid body may have been cut short. A server that sends two does not support the request.
  let invalidBodies = 0;
  const tolerantAttempt: Attempt<T | 'absent'> = (...args) =>
    attempt(...args).catch((error: unknown) => {
      if (hasInvalidBody(error) && ++invalidBodies > Math.min(bucket.retries, 1)) return 'absent';
      throw error;
    });
  try {
    return await bucket.call(what, tolerantAttempt, { signal, expects: REJECTIONS });
  } catch (error) {
    if (!(error instanceof CallFault)) throw error;
    const { diagnosis, cause } = error;
    // Without a status, the store has not responded.
    if (diagnosis.status === undefined) throw bucket.errorOf(diagnosis, what, 1, cause);
    return diagnosis.fault === 'denied' ? 'denied' : 'absent';
  }
}

/** A proxy sends its own page for a request, every time. The store may have sent the same status, or have never seen the request. */
export class ErrorPage {
  readonly status: number;

  constructor(status: number) {
    this.status = status;
  }
}

/** With these statuses, a store says that a setting is absent, denied or not supported. */
const REJECTION_STATUS: ReadonlySet<number> = new Set([400, 403, 404, 405, 501]);

/**
 * Like {@link querySetting}, for a caller that can go on behind a proxy that replaces the errors of the store.
 * @throws WardenError after a transient fault, or a login page
 */
export async function querySettingOrPage<T extends object>(
  bucket: Bucket,
  subject: string,
  attempt: Attempt<T>,
  signal: AbortSignal,
): Promise<QueryResult<T> | ErrorPage> {
  const query = (): Promise<QueryResult<T> | ErrorPage> => querySetting(bucket, subject, attempt, signal).catch(requireErrorPage);
  const first = await query();
  if (!(first instanceof ErrorPage)) return first;
  // A proxy that has briefly lost its route sends the same page, so it counts only if it repeats after a listing has worked.
  await bucket.probe(signal);
  return query();
}

function requireErrorPage(error: unknown): ErrorPage {
  const { cause } = asError(error);
  if (cause instanceof ProxyResponse && REJECTION_STATUS.has(cause.status)) return new ErrorPage(cause.status);
  throw error;
}

/** The store reported success, and the SDK could not parse the body. A broken connection has a system error code instead. */
export function hasInvalidBody(error: unknown): boolean {
  const { fault, status = 0, code } = diagnose(error);
  return fault === 'transient' && status >= 200 && status < 300 && !isNetworkFault(code);
}
