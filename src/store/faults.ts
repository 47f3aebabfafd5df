/** Classifies failed calls to object stores and describes them for users. Each service has its own table of error codes. */
import { WardenError, type ErrorCode } from '../errors.ts';
import type { Route } from './http-agent.ts';
import { proxyFailureOf, proxyFaultText, type ProxyDetails } from './proxy-faults.ts';
import { StoreFull } from '../disk/free-space.ts';
import { withoutNodeAdvice } from '../util/net/tls-faults.ts';
import { parseRetryAfter } from '../util/net/retry-after.ts';

export type Fault =
  /** A retry may help, but the server may already have processed the request. */
  | 'transient'
  | 'missing'
  | 'no-container'
  /** An object with this name exists. */
  | 'exists'
  /** A precondition failed: `If-None-Match`, `If-Match`, or a policy of the service. */
  | 'changed'
  /** The parts of an upload are gone, because it was completed or aborted. */
  | 'no-parts'
  | 'range'
  /** The credentials were rejected or have expired. A renewed secret may help. */
  | 'login'
  /** The credentials are valid but lack a permission. */
  | 'denied'
  /** The object must be restored from the archive tier before it can be read. */
  | 'frozen'
  /** A quota is reached, or the server is out of space. */
  | 'full'
  | 'clock'
  | 'tls'
  /** S3: the bucket is in a different region. */
  | 'region'
  /** S3: the server does not support a feature. */
  | 'unsupported'
  /** Azure: the blob has a lease. */
  | 'leased'
  | 'immutable'
  /** A proxy responded instead of the store, and will do so again. The response says nothing about the store. */
  | 'proxy'
  | 'permanent';

export interface Diagnosis {
  readonly fault: Fault;
  /** The code from the service or the operating system, or the error name. */
  readonly code: string;
  readonly status: number | undefined;
  readonly message: string;
  /** The delay that the server requested. */
  readonly retryAfterMs: number;
  /** The region of an S3 bucket, if the response includes it. */
  readonly region?: string | undefined;
  /** S3: the request writes an object, or a part of one. */
  readonly isUpload?: boolean;
  /** The name of the store or its proxy exists, but not in an address family of this host. */
  readonly isOtherFamily?: boolean;
  /** Set if a proxy responded instead of the store. The fault is then `transient` or `proxy`. */
  readonly proxy?: ProxyDetails | undefined;
}

/** The fields of an SDK error that are used to classify it. */
export type ErrorResponse = Pick<Diagnosis, 'code' | 'status' | 'message'>;

/** 499 means that the client closed the connection, but that client may have been an intermediate proxy. */
const TRANSIENT_STATUS: ReadonlySet<number> = new Set([408, 425, 429, 499]);

/** Not Implemented, HTTP Version Not Supported, and Network Authentication Required. */
const LASTING_PROXY_STATUS: ReadonlySet<number> = new Set([501, 505, 511]);

const BY_STATUS: Readonly<Record<number, Fault>> = { 401: 'login', 403: 'denied', 404: 'missing', 412: 'changed', 416: 'range' };

/** These patterns match Node error codes. */
const TLS_FAULTS = /^(?:CERT_|DEPTH_ZERO_|SELF_SIGNED_|UNABLE_TO_|ERR_TLS_|ERR_SSL_|HOSTNAME_MISMATCH|EPROTO$)/;
const NETWORK_FAULTS =
  /^(?:ECONNRESET|ECONNREFUSED|ECONNABORTED|EPIPE|ETIMEDOUT|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|ENETDOWN|ERR_STREAM_PREMATURE_CLOSE)$/;

/**
 * QuotaExceeded (Ceph, VersityGW), XMinioAdminBucketQuotaExceeded and XMinioStorageFull (MinIO), InsufficientStorage
 * (VersityGW), and their variants.
 */
const FULL_CODES = /QuotaExceeded|StorageFull|StorageLimitExceeded|Insufficient(?:Storage|Capacity)/;
/** Other servers use a general code such as AccessDenied or InternalError. */
const FULL_MESSAGES =
  /\bquota\b.*\b(?:exceeded|reached)|\b(?:exceed\w*|over|out of)\b.*\bquota\b|storage cap exceeded|no space left|no (?:free|(?:more )?writable) volumes/i;
const RATE_LIMIT = /\b(?:rate|bandwidth|egress|requests|per (?:second|minute|day))\b/i;

/** This takes precedence over the status and the code, which mostly suggest a missing permission or an outage. */
export function isFullResponse({ code, status, message }: ErrorResponse): boolean {
  if (status === undefined || status === 429 || RATE_LIMIT.test(message)) return false;
  return status === 507 || FULL_CODES.test(code) || FULL_MESSAGES.test(message);
}

export const TOO_MANY_REQUESTS = 429;

/** 503 is the status of `SlowDown` and `ServerBusy`, and of nginx's rate limit. */
export function isThrottling(status: number | undefined): boolean {
  return status === TOO_MANY_REQUESTS || status === 503;
}

export function isNetworkFault(code: string): boolean {
  return NETWORK_FAULTS.test(code);
}

/** Classifies codes that are not in the service's own table. */
export function generalFault({ code, status, message }: ErrorResponse): Fault {
  if (TLS_FAULTS.test(code)) return 'tls';
  if (isNetworkFault(code)) return 'transient';
  if (status === undefined) return /socket hang up|aborted|premature/i.test(message) ? 'transient' : 'permanent';
  // A success status here means an invalid body, such as a truncated response.
  if (TRANSIENT_STATUS.has(status) || status >= 500 || status < 300) return 'transient';
  return BY_STATUS[status] ?? 'permanent';
}

/** Returns undefined unless a proxy responded instead of the store. Each service asks this before it reads its own table. */
export function diagnoseProxy(error: Error): Diagnosis | undefined {
  const failure = proxyFailureOf(error);
  if (failure === undefined) return undefined;
  const { response, details, retryAfter } = failure;
  const { status } = response;
  const isTransient = status === undefined || TRANSIENT_STATUS.has(status) || (status >= 500 && !LASTING_PROXY_STATUS.has(status));
  return { ...response, fault: isTransient ? 'transient' : 'proxy', retryAfterMs: retryAfterMsOf(retryAfter), proxy: details };
}

/** A proxy that reloads may briefly lack the route, or show a maintenance page. A login page would never go away. */
const MAX_PAGE_RETRIES = 2;

/** @param retries the configured number */
export function retriesFor({ fault, status = 0 }: Diagnosis, retries: number): number {
  if (fault === 'transient') return retries;
  const mayBeReloading = fault === 'proxy' && (status < 300 || status === 404);
  return mayBeReloading ? Math.min(retries, MAX_PAGE_RETRIES) : 0;
}

/** Services reject requests when the clock skew exceeds this. */
const MAX_CLOCK_SKEW_MS = 15 * 60_000;
/** A longer Retry-After is not worth waiting for. */
const MAX_RETRY_AFTER_MS = 60_000;

/** @param header reads a response header */
export function diagnosisOf(response: ErrorResponse, fault: Fault, header: (name: string) => string | undefined, now: number): Diagnosis {
  // A HEAD response has no error code. Only the Date header shows whether the clock or the access key is wrong.
  const isSkewed = response.status === 403 && Math.abs(now - Date.parse(header('date') ?? '')) > MAX_CLOCK_SKEW_MS;
  return {
    ...response,
    message: withoutNodeAdvice(response.message),
    fault: isSkewed ? 'clock' : fault,
    retryAfterMs: retryAfterMsOf(header('retry-after')),
  };
}

function retryAfterMsOf(header: string | undefined): number {
  return Math.min(parseRetryAfter(header) ?? 0, MAX_RETRY_AFTER_MS);
}

/** Service-specific text for a fault, which overrides the general text. */
export interface FaultText {
  /** This text follows the name of the call. */
  readonly sentence?: string | undefined;
  readonly hint?: string | undefined;
}

/** @param response the code, status and message */
export type DescribeFault = (diagnosis: Diagnosis, response: string) => FaultText;

const ERROR_CODES: Partial<Record<Fault, ErrorCode>> = {
  transient: 'store-unavailable',
  'no-container': 'store-unavailable',
  region: 'store-unavailable',
  tls: 'store-unavailable',
  proxy: 'store-unavailable',
  unsupported: 'store-unavailable',
  clock: 'store-denied',
  login: 'store-denied',
  denied: 'store-denied',
  leased: 'store-denied',
  immutable: 'store-denied',
  frozen: 'object-frozen',
};

const OTHER_FAMILY_HINT =
  'use an endpoint or a proxy that has both IPv4 and IPv6. For Amazon S3, set AWS_USE_DUALSTACK_ENDPOINT=true, and no endpoint';

export function responseText({ code, status, message }: ErrorResponse): string {
  return `${code}${status === undefined ? '' : ` (${status})`}${message === '' || message === code ? '' : `: ${message}`}`;
}

/**
 * @param what the location and the call
 * @param route lets the error name a proxy
 */
export function faultError(
  diagnosis: Diagnosis,
  what: string,
  attempts: number,
  cause: unknown,
  describeFault: DescribeFault,
  route?: Route,
): WardenError {
  const { fault, code } = diagnosis;
  const response = responseText(diagnosis);
  if (fault === 'full')
    return new StoreFull(`${what} failed, because the store is full: ${response}`, undefined, {
      hint: 'raise the quota or add capacity, or remove backups with `etcd-warden prune`. With versioning, deleted backups use space until their old versions expire',
      cause,
    });
  const specific = (route && proxyFaultText(diagnosis, route, attempts)) ?? describeFault(diagnosis, response);
  const general = generalFaultText(fault, code, response, attempts);
  return new WardenError(errorCodeOf(diagnosis), `${what} ${specific.sentence ?? general.sentence}`, {
    hint: diagnosis.isOtherFamily === true ? OTHER_FAMILY_HINT : (specific.hint ?? general.hint),
    cause,
  });
}

function errorCodeOf({ fault, code, status, proxy }: Diagnosis): ErrorCode {
  if (fault === 'transient' && (code === 'TimeoutError' || code === 'ETIMEDOUT')) return 'timeout';
  // A proxy that denies some methods makes a store read-only or append-only, as a policy does.
  if (proxy?.isTunnel === false && (status === 401 || status === 403)) return 'store-denied';
  return ERROR_CODES[fault] ?? 'failed';
}

function generalFaultText(fault: Fault, code: string, response: string, attempts: number): FaultText {
  if (fault === 'transient')
    return {
      sentence: attempts > 1 ? `failed ${attempts} times, last with ${response}` : `failed: ${response}`,
      hint: code === 'ENETUNREACH' ? `this host has no route to the store. If it lacks IPv4 or IPv6, ${OTHER_FAMILY_HINT}` : undefined,
    };
  if (fault === 'denied') return { sentence: `was denied: ${response}` };
  if (fault === 'clock')
    return {
      sentence: `failed: the clock skew between this host and the store is too large (${code})`,
      hint: 'synchronize the clock of this host (chronyd, systemd-timesyncd)',
    };
  if (fault === 'tls') return { sentence: `failed: cannot establish a trusted TLS connection: ${response}` };
  return { sentence: `failed: ${response}` };
}
