/** Calls an object store with a deadline for each attempt, and retries after transient faults. */
import type { UnexpandedValue } from '../config/load/unexpanded.ts';
import { awaitStore } from '../disk/awaited-stores.ts';
import { asError, WardenError } from '../errors.ts';
import type { Logger } from '../telemetry/logger.ts';
import { backoffMs } from '../util/backoff.ts';
import { findFamilyMismatch } from '../util/net/address-family.ts';
import { raceTimeout } from '../util/timeouts.ts';
import { formatDurationShort } from '../util/units.ts';
import { wait } from '../util/waiting.ts';
import { CredentialsFailure } from './credentials-failure.ts';
import { type DescribeFault, type Diagnosis, type Fault, faultError, isThrottling, retriesFor, TOO_MANY_REQUESTS } from './faults.ts';
import type { Route } from './http-agent.ts';
import { createReadLimiter, type Limiter, type Slot } from './limiter.ts';
import { readBudget } from './read/budget.ts';
import { maxRetriesIfRefused } from './refused-connections.ts';
import type { Tuning } from './tuning.ts';
import type { UploadWatch } from './upload-watch.ts';

/** A refusal is retried too, because a new role takes effect with a delay, and a busy metadata service looks like none. */
const MAX_CREDENTIALS_RETRIES = 2;

export interface CallSettings {
  readonly signal: AbortSignal;
  /** The timeout of one attempt, in ms. Defaults to the configured request timeout. */
  readonly deadlineMs?: number;
  /** Faults that the caller handles. They are thrown immediately as {@link CallFault}. */
  readonly expects?: readonly Fault[];
  /**
   * Looks for the object in a listing. Two responses count as `missing` only if it is not there:
   * * A 404 page of a proxy, which may have replaced the error of the store, or have lost its route to the store.
   * * A denial. If a policy allows listings only below a prefix, older Ceph responds with 403 for a missing key.
   */
  readonly isListed?: ((signal: AbortSignal) => Promise<boolean>) | undefined;
  /** Each attempt of a read or of a part waits for this slot. The caller releases it. */
  readonly slot?: Slot | undefined;
  /** Set if the request uploads data. All parts of an object share one watch. */
  readonly watch?: UploadWatch;
}

export class CallFault extends Error {
  readonly diagnosis: Diagnosis;

  constructor(diagnosis: Diagnosis, cause: unknown) {
    super(diagnosis.message, { cause });
    this.name = 'CallFault';
    this.diagnosis = diagnosis;
  }
}

export interface Target {
  readonly name?: string;
  readonly requestTimeoutMs: number;
  readonly retries: number;
  /** `s3://bucket/prefix` or `azure://container/prefix`. */
  readonly location: string;
  readonly logger: Logger;
  readonly tuning: Tuning;
  readonly unexpanded?: readonly UnexpandedValue[] | undefined;
}

/** The service-specific parts of a call. */
interface Service<Settings> {
  /** Returns undefined if the service lacks a feature and the next attempt will omit it. */
  diagnose(error: unknown, settings: Settings): Diagnosis | undefined | Promise<Diagnosis | undefined>;
  /**
   * Creates, for each call, a function that removes the cause of a fault, for example by re-reading a secret.
   * @returns whether a retry may help
   */
  corrector(): (diagnosis: Diagnosis) => boolean | Promise<boolean>;
  readonly describeFault: DescribeFault;
  route(): Route | undefined;
}

export interface Calls<Settings extends CallSettings = CallSettings> extends Target {
  readonly reads: Limiter;
  readonly quota: RequestQuota;
  /**
   * Retries the attempt after transient failures, at most `retries` times unless our own load may have caused them.
   * @param what describes the call in errors and in the log
   * @param attempt receives a signal that aborts at its deadline
   */
  call<T>(what: string, attempt: (signal: AbortSignal) => Promise<T>, settings: Settings): Promise<T>;
  /** Waits for the backoff after this number of failures, or longer if the server requested it. */
  backOff(failures: number, diagnosis: Diagnosis, signal: AbortSignal): Promise<void>;
  /** Returns the last fault that is being retried, or that the store has never responded. Undefined after a success. */
  retryReason(): string | undefined;
  errorOf(diagnosis: Diagnosis, what: string, attempts: number, cause: unknown): WardenError;
  /** Returns a timeout that is long enough for a slow link. */
  deadlineFor(bytes: number): number;
}

export function createCalls<Settings extends CallSettings>(target: Target, service: Service<Settings>): Calls<Settings> {
  const { requestTimeoutMs, retries, location, logger, tuning, unexpanded } = target;
  const quota = new RequestQuota(location, logger);
  let retryReason: string | undefined;
  let wasCalled = false;

  async function call<T>(what: string, attempt: (signal: AbortSignal) => Promise<T>, settings: Settings): Promise<T> {
    const { signal, slot, watch, deadlineMs = requestTimeoutMs, expects = [] } = settings;
    const correct = service.corrector();
    wasCalled = true;
    for (let failures = 0; ;) {
      if (slot !== undefined) await slot.acquire(signal);
      try {
        // Some parts of the SDKs ignore the signal, for example the loading of credentials.
        const result = await (watch?.run(what, deadlineMs, signal, attempt) ?? raceTimeout(deadlineMs, signal, attempt));
        retryReason = undefined;
        return result;
      } catch (error) {
        signal.throwIfAborted();
        if (error instanceof WardenError) throw error;
        if (error instanceof CredentialsFailure) {
          if (++failures > (error.isTemporary ? retries : Math.min(retries, MAX_CREDENTIALS_RETRIES)))
            throw withUnexpandedCause(error.toError(location, failures), error.diagnosis, unexpanded);
          retryReason = error.message;
          logger.debug({ call: what, failures, error: { message: error.message } }, 'cannot get credentials; retrying');
          await pause(failures, error.diagnosis, signal);
          continue;
        }
        const diagnosis = await diagnose(error, settings);
        if (diagnosis !== undefined) {
          const { fault } = diagnosis;
          if (expects.includes(fault)) throw new CallFault(diagnosis, error);
          if (await isMissingByListing(diagnosis, settings)) throw new CallFault({ ...diagnosis, fault: 'missing' }, error);
          if (!(await correct(diagnosis))) {
            const isExcused = slot?.fail(diagnosis) ?? false;
            if (!isExcused) failures++;
            quota.recordFailure(diagnosis);
            const mayRetry = isExcused || failures <= retriesAfter(diagnosis) || quota.isWorthWaiting(diagnosis);
            if (!mayRetry) throw errorOf(diagnosis, what, failures, error);
            retryReason = diagnosis.proxy === undefined ? diagnosis.message || diagnosis.code : `proxy: ${diagnosis.message}`;
            await pause(failures, diagnosis, signal);
          }
        }
        const { code, status } = diagnosis ?? {};
        logger.debug(
          { call: what, code, status, failures, error: { code, message: asError(error).message } },
          'store request failed; retrying',
        );
      }
    }
  }

  function retriesAfter(diagnosis: Diagnosis): number {
    const usual = retriesFor(diagnosis, retries);
    // A store that has responded before is probably restarting, and a long download is worth the wait.
    const isDown = diagnosis.code === 'ECONNREFUSED' && service.route()?.hasResponded !== true;
    return isDown ? Math.min(usual, maxRetriesIfRefused()) : usual;
  }

  async function diagnose(error: unknown, settings: Settings): Promise<Diagnosis | undefined> {
    const diagnosis = await service.diagnose(error, settings);
    if (diagnosis?.code !== 'ENOTFOUND') return diagnosis;
    const mismatch = await findFamilyMismatch(diagnosis.message, settings.signal);
    return mismatch === undefined ? diagnosis : { ...diagnosis, message: mismatch, isOtherFamily: true };
  }

  async function pause(failures: number, { status, retryAfterMs }: Diagnosis, signal: AbortSignal): Promise<void> {
    // The download of another host may have used up a quota per minute. With double steps, the default retries outlast that.
    const isWaitUnknown = status === TOO_MANY_REQUESTS && retryAfterMs === 0;
    const step = isWaitUnknown ? 2 * failures : failures;
    const fullMs = backoffMs(Math.max(1, step), { firstMs: tuning.initialBackoffMs, maxMs: tuning.maxBackoffMs });
    // Add jitter, so that many daemons do not retry at the same time after an outage.
    await wait(retryAfterMs + fullMs * (0.5 + Math.random() / 2), signal);
  }

  function errorOf(diagnosis: Diagnosis, what: string, attempts: number, cause: unknown): WardenError {
    const error = faultError(diagnosis, `${location}: ${what}`, attempts, cause, service.describeFault, service.route());
    return withUnexpandedCause(error, diagnosis, unexpanded);
  }

  return {
    ...target,
    reads: createReadLimiter(readBudget().requests),
    quota,
    call: (what, attempt, settings) => awaitStore(target.name, call(what, attempt, settings)),
    backOff: pause,
    retryReason: () => retryReason ?? (wasCalled && service.route()?.hasResponded !== true ? 'no response' : undefined),
    errorOf,
    deadlineFor: (bytes) => requestTimeoutMs + (bytes / tuning.minRate) * 1000,
  };
}

async function isMissingByListing({ fault, status, proxy }: Diagnosis, { isListed, signal }: CallSettings): Promise<boolean> {
  if (isListed === undefined) return false;
  const isNotFoundPage = proxy?.isTunnel === false && status === 404;
  if (isNotFoundPage) return !(await isListed(signal));
  if (fault !== 'denied') return false;
  try {
    return !(await isListed(signal));
  } catch (error) {
    // The denial of the request itself says more than that of the listing.
    if (error instanceof WardenError && error.code === 'store-denied') return false;
    throw error;
  }
}

/** The code makes the fault transient, so the request is retried. */
export function truncatedResponseError(missingBytes: number): Error {
  return Object.assign(new Error(`the response ended ${missingBytes} bytes early`), { code: 'ERR_STREAM_PREMATURE_CLOSE' });
}

// Starts the error of a request with its likely cause, if a setting of the store contains a literal `${NAME}`.

type Failure = Pick<Diagnosis, 'fault' | 'status'>;

/** Servers reject an unknown key, region or KMS key with any of these. */
const REJECTIONS: ReadonlySet<Fault> = new Set(['login', 'denied', 'region', 'no-container', 'missing', 'permanent']);

function withUnexpandedCause(error: WardenError, failure: Failure, values: readonly UnexpandedValue[] = []): WardenError {
  const suspect = values.find(({ option }) => mayCause(option, failure));
  if (suspect === undefined) return error;
  return new WardenError(error.code, `${suspect.warning} (${error.message})`, { hint: error.hint, cause: error.cause });
}

function mayCause(option: string, { fault, status }: Failure): boolean {
  // Any prefix works, unless a policy allows only certain ones.
  if (option === 'prefix') return fault === 'denied';
  if (option === 'endpoint' || option === 'proxy') return status === undefined || fault === 'proxy';
  return REJECTIONS.has(fault);
}

// Keeps ranges from failing a download that one request would have finished. A gateway may allow a number of requests
// per minute, and fewer concurrent ranges use that up all the same.

/** A job reads this many ranges at once, so it gives them up without waiting for a Retry-After. */
const MAX_THROTTLED_REQUESTS = 4;
/** Throttling is attributed to the ranges for this long after the last one. */
const THROTTLING_WAIT_MS = 2 * 60_000;

class RequestQuota {
  readonly #location: string;
  readonly #logger: Logger;
  readonly #exhausted = new AbortController();
  #lastRangeMs = -Infinity;
  #throttledRequests = 0;

  constructor(location: string, logger: Logger) {
    this.#location = location;
    this.#logger = logger;
  }

  /** Aborts after repeated throttling. The store is then no longer read in ranges. */
  get exhausted(): AbortSignal {
    return this.#exhausted.signal;
  }

  recordRange(): void {
    this.#lastRangeMs = performance.now();
  }

  recordFailure(diagnosis: Diagnosis): void {
    if (!this.isWorthWaiting(diagnosis)) return;
    this.#throttledRequests += 1;
    if (this.#throttledRequests !== MAX_THROTTLED_REQUESTS) return;
    this.#logger.warn(
      { notable: true, status: diagnosis.status },
      `${this.#location} throttles requests; waiting up to ${formatDurationShort(THROTTLING_WAIT_MS)} for it, and continuing with one request per download`,
    );
    this.#exhausted.abort();
  }

  /** Whether our ranges may have caused this failure of any request, which is then retried beyond `retries`. */
  isWorthWaiting(diagnosis: Diagnosis): boolean {
    const hasRecentRanges = performance.now() - this.#lastRangeMs < THROTTLING_WAIT_MS;
    return hasRecentRanges && diagnosis.fault === 'transient' && isThrottling(diagnosis.status);
  }
}
