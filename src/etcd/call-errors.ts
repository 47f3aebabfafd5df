/**
 * Explains failed calls to a member. The text decides, because the code does not: 3.4 and 3.5
 * return errors of Snapshot, Defragment and HashKV as UNKNOWN with the prefix `auth: `. All other
 * calls, and 3.6 and later, use proper codes and `etcdserver: `.
 */
import { existsSync } from 'node:fs';
import { type ServiceError, status as Code } from '@grpc/grpc-js';
import { asError, type ErrorCode, WardenError } from '../errors.ts';
import { command } from '../quote.ts';
import { ConnectionError } from './error-causes.ts';
import { membershipRefusal } from './membership-errors.ts';

export interface CallContext {
  readonly endpoint: string;
  /** For example `Maintenance/Snapshot`. */
  readonly method: string;
  readonly user: string | undefined;
  readonly signal: AbortSignal | undefined;
  readonly deadlineMs: number | undefined;
  readonly spacedPassword?: boolean;
}

interface Fault {
  readonly pattern: RegExp;
  readonly code: ErrorCode;
  /** Follows `METHOD at ENDPOINT: `. Default: the text of etcd. */
  readonly short?: string;
  readonly message?: (call: CallContext, details: string) => string;
  readonly hint?: string | ((call: CallContext) => string | undefined);
}

const TOKEN_REFUSED = /(auth|etcdserver): (invalid auth token|user name is empty|revision of auth store is old|revision in header is old)/;

/** The first match counts. */
const FAULTS: readonly Fault[] = [
  {
    pattern: /(auth|etcdserver): permission denied/,
    code: 'permission-denied',
    message: ({ user = 'of the client certificate', method }) => `user ${user} lacks the root role, which ${method.split('/').pop()} needs`,
    hint: ({ user = 'USER' }) => command('etcdctl', 'user', 'grant-role', user, 'root'),
  },
  {
    pattern: TOKEN_REFUSED,
    code: 'login-failed',
    message: ({ endpoint, user }, details) =>
      user === undefined ? `${endpoint} requires a user: ${details}` : `${endpoint} refuses the token of user ${user}: ${details}`,
    hint: ({ user }) =>
      user === undefined
        ? 'set user and password (--user, --password-file), or a client certificate whose common name is a user with the root role'
        : undefined,
  },
  {
    pattern: /authentication failed, invalid user ID or password|authentication is not enabled/,
    code: 'login-failed',
    message: ({ endpoint, user = '(none)' }, details) => `${endpoint} refuses user ${user}: ${details}`,
    hint: ({ spacedPassword }) =>
      spacedPassword === true
        ? 'the configured password begins or ends with a space; remove the space unless the password in etcd has it too'
        : 'check the user and the password',
  },
  {
    // The user logs in with a client certificate only. No release maps this error to a gRPC code.
    pattern: /password was given for no password user/,
    code: 'login-failed',
    message: ({ endpoint, user = '(none)' }) => `${endpoint} refuses a password for user ${user}, who has none in etcd`,
    hint: 'remove user and password here and use a client certificate whose common name is this user, or configure a user with a password',
  },
  {
    // The common name of the client certificate is no user, or the user was deleted after the login.
    pattern: /(auth|etcdserver): user (name )?not found/,
    code: 'login-failed',
    message: ({ endpoint, user }) =>
      `${endpoint} does not know ${user === undefined ? 'the user that the client certificate names' : `user ${user}`}`,
    hint: ({ user }) =>
      `create the user (\`${user === undefined ? 'etcdctl user add NAME --no-password' : command('etcdctl', 'user', 'add', user)}\`) and grant the root role, or configure another user`,
  },
  {
    pattern:
      /etcdserver: (no leader|leader changed|not leader|request timed out, possibly due to previous leader failure)|raft proposal dropped/,
    code: 'no-quorum',
  },
  {
    pattern: /etcdserver: request timed out/,
    code: 'request-timed-out',
    hint: '`etcd-warden status` shows whether the cluster has a quorum; if so, this member or its disk is slow, or it is cut off from the others',
  },
  { pattern: /etcdserver: server stopped|raft: stopped/, code: 'unreachable', short: 'the member is shutting down' },
  { pattern: /database space exceeded/, code: 'no-space', hint: 'compact, defragment and disarm the NOSPACE alarm' },
  {
    pattern: /etcdserver: corrupt cluster/,
    code: 'corrupt',
    hint: 'replace the member that the alarm names (`etcd-warden member replace`), then disarm CORRUPT',
  },
  { pattern: /required revision has been compacted/, code: 'revision-compacted', short: 'the revision is compacted' },
  { pattern: /required revision is a future revision/, code: 'revision-future', short: 'the member has not applied the revision yet' },
  {
    pattern: /not supported for learner/,
    code: 'learner',
    short: 'learners do not answer this call',
    hint: 'name a voter with --endpoints, or with `endpoints` in the configuration',
  },
];

/** A new token may help: this one expired, a restarted member forgot it, or users or roles changed since. */
export function tokenRefused(thrown: unknown): boolean {
  return TOKEN_REFUSED.test(asError(thrown).message);
}

export function authDisabled(thrown: unknown): boolean {
  return asError(thrown).message.includes('authentication is not enabled');
}

/** Hides what follows a colon: `user:password` is a valid name for etcdctl, and may hold a real password. */
export function shownUser<T extends string | undefined>(user: T): T | string {
  return user?.replace(/:.*/s, ':********') ?? user;
}

export function explainCall(thrown: unknown, context: CallContext): WardenError {
  if (thrown instanceof WardenError) return thrown;
  const call = { ...context, user: shownUser(context.user) };
  const cause = asError(thrown);
  const details = detailsOf(cause);
  const what = `${call.method} at ${call.endpoint}`;
  if (call.signal?.aborted) return interruption(call.signal, what);
  const fault = FAULTS.find(({ pattern }) => pattern.test(details));
  if (fault !== undefined) {
    const { code, message, short = details, hint } = fault;
    // Reads need no role root, only a role for these keys.
    if (code === 'permission-denied' && /\bKV\/Range$/.test(call.method)) return keysDenied(cause, call.user, 'read');
    return new WardenError(code, message?.(call, details) ?? `${what}: ${short}`, {
      hint: typeof hint === 'function' ? hint(call) : hint,
      cause,
    });
  }
  const refusal = call.method.startsWith('Cluster/') ? membershipRefusal(details, what, cause) : undefined;
  if (refusal !== undefined) return refusal;
  const code = codeOf(cause);
  // The member knows the deadline too. When it gives up first, it resets the stream or sends its own text.
  const late = code === Code.DEADLINE_EXCEEDED || code === Code.CANCELLED || /context (deadline exceeded|canceled)/.test(details);
  if (late && call.deadlineMs !== undefined)
    return new WardenError('timeout', `${what} did not answer within ${call.deadlineMs} ms`, { cause });
  if ((code === Code.UNAVAILABLE || code === Code.INTERNAL || code === Code.CANCELLED) && !details.startsWith('etcdserver:'))
    return connectionError(what, call.endpoint, details, cause);
  return new WardenError('etcd-failed', `${what}: ${details}`, { cause });
}

/**
 * For reads and writes of single keys, which do not need the root role that {@link explainCall} asks for.
 * @param key undefined = several keys
 */
export function keysDenied(cause: Error, user: string | undefined, what: 'read' | 'write', key?: string): WardenError {
  return new WardenError('permission-denied', `user ${user ?? 'of the client certificate'} may not ${what} ${key ?? 'all of these keys'}`, {
    hint: command(
      'etcdctl',
      'role',
      'grant-permission',
      'ROLE',
      what === 'read' ? 'read' : 'readwrite',
      ...(key === undefined ? ['--prefix=true', 'PREFIX'] : [key]),
    ),
    cause,
  });
}

export function interruption(signal: AbortSignal, what: string): WardenError {
  const reason: unknown = signal.reason;
  if (reason instanceof WardenError) return reason;
  if (reason instanceof Error && reason.name === 'TimeoutError')
    return new WardenError('timeout', `${what} did not end in time`, { cause: reason });
  return new WardenError('interrupted', `${what} was stopped`, { cause: reason });
}

/**
 * Stops waiting when the signal aborts. The promise itself continues, because other callers may
 * wait for it too.
 */
export async function abortable<T>(pending: Promise<T>, signal: AbortSignal | undefined, what: string): Promise<T> {
  if (signal === undefined) return pending;
  pending.catch(() => {}); // a later failure has no listener
  const gaveUp = Promise.withResolvers<never>();
  const onAbort = (): void => gaveUp.reject(interruption(signal, what));
  if (signal.aborted) onAbort();
  signal.addEventListener('abort', onAbort, { once: true });
  try {
    return await Promise.race([pending, gaveUp.promise]);
  } finally {
    signal.removeEventListener('abort', onAbort);
  }
}

const TLS_FAULTS: readonly { readonly pattern: RegExp; readonly message: string; readonly hint: string }[] = [
  {
    pattern: /certificate has expired|CERT_HAS_EXPIRED/i,
    message: 'its certificate has expired',
    hint: 'renew the server certificate of that member',
  },
  {
    pattern: /not yet valid|CERT_NOT_YET_VALID/i,
    message: 'its certificate is not valid yet',
    hint: 'compare the clocks of the two machines',
  },
  {
    pattern: /does not match certificate|ERR_TLS_CERT_ALTNAME/i,
    message: 'its certificate is for another name',
    hint: 'use a name that the certificate lists, or set tls.serverName (--tls-server-name) to one of them',
  },
  {
    pattern:
      /self[- ]signed certificate in certificate chain|unable to get (local )?issuer|unable to verify the first certificate|certificate signature failure|UNABLE_TO_/i,
    message: 'its certificate is signed by a CA that is not trusted here',
    hint: 'set tls.caFile (--cacert) to the CA that signed the server certificates; an intermediate CA is enough',
  },
  {
    pattern: /self[- ]signed certificate|DEPTH_ZERO_SELF_SIGNED/i,
    message: 'its certificate is self-signed',
    hint: 'set tls.caFile (--cacert) to that certificate, if it is the one you expect',
  },
  {
    pattern: /alert certificate required|alert number 116|alert bad certificate|alert number 42/i,
    message: 'it requires a client certificate that it trusts',
    hint: 'set tls.certFile and tls.keyFile (--cert, --key) to a client certificate that has not expired, signed by the CA that etcd trusts',
  },
  {
    pattern: /alert certificate expired|alert number 45/i,
    message: 'our client certificate has expired',
    hint: 'renew the files of tls.certFile and tls.keyFile (--cert, --key)',
  },
  {
    pattern: /alert unknown ca|alert number 48|alert certificate (unknown|revoked)|alert number 4[46]/i,
    message: 'it does not accept our client certificate',
    hint: 'set tls.certFile and tls.keyFile (--cert, --key) to a client certificate signed by the CA that etcd trusts',
  },
  {
    pattern: /wrong version number|packet length too long|record layer failure/i,
    message: 'it does not speak TLS',
    hint: 'use http:// for this endpoint',
  },
];

function connectionError(what: string, endpoint: string, details: string, cause: Error): WardenError {
  const fault = TLS_FAULTS.find(({ pattern }) => pattern.test(details));
  if (fault !== undefined)
    return new WardenError('tls-failed', `no TLS connection to ${endpoint}: ${fault.message} (${lastError(details)})`, {
      hint: fault.hint,
      cause,
    });
  const message = `${what}: ${lastError(details)}`;
  const options = { hint: k3sHint(endpoint, details) ?? schemeHint(endpoint, details), cause };
  if (details.includes('ECONNREFUSED')) return new ConnectionError('refused', message, options);
  if ('dialTimedOut' in cause) return new ConnectionError('dial-timeout', message, options);
  return new WardenError('unreachable', message, options);
}

/** Also in a container, into which the Helm chart mounts certificates below this folder. */
const K3S_FOLDER = '/var/lib/rancher/k3s/server';

/** k3s makes certificates for etcd even if it runs none. */
function k3sHint(endpoint: string, details: string): string | undefined {
  if (!details.includes('ECONNREFUSED') || !/\/\/(127\.|localhost|\[::1\])/.test(endpoint) || !existsSync(K3S_FOLDER)) return undefined;
  return 'if k3s runs, it has no etcd here: without `cluster-init`, its data is in SQLite, or in the database of `datastore-endpoint`. etcd-warden can only back up an etcd';
}

function schemeHint(endpoint: string, details: string): string | undefined {
  if (endpoint.startsWith('http:') && details.includes('Failed to connect'))
    return 'if that member requires TLS, write https:// and set tls.caFile (--cacert)';
  if (endpoint.startsWith('https:') && details.includes('disconnected before secure TLS'))
    return 'if that member speaks no TLS, write http://';
  return undefined;
}

/** Strips the text that grpc-js adds around the error. */
function lastError(details: string): string {
  return details
    .replace(/^No connection established\. Last error: /, '')
    .replace(/\.? ?Resolution note: ?.*$/s, '')
    .replace(/^Error(?: \[\w+\])?: /, '')
    .replace(/; if the root CA is installed locally, try running Node\.js with --use-system-ca/, '')
    .replace(/ \(\d{4}-\d\d-\d\dT[\d:.]+Z\)$/, '') // the time, which the log has too
    .replace(/^[0-9A-F]+:error:[0-9A-F]+:SSL routines:\w*:([^:]+):[\s\S]*$/, '$1') // OpenSSL's source file and line
    .trim();
}

function codeOf(error: Error): number | undefined {
  const { code } = error as Partial<ServiceError>;
  return typeof code === 'number' ? code : undefined;
}

function detailsOf(error: Error): string {
  const details = (error as Partial<ServiceError>).details;
  return typeof details === 'string' && details !== '' ? details : error.message.replace(/^\d+ [A-Z_]+: /, '');
}
