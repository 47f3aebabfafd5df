/** Translates failed calls to a member into WardenErrors. */
import { existsSync } from 'node:fs';
import { type ServiceError, status as Code } from '@grpc/grpc-js';
import { asError, type ErrorCode, WardenError } from '../../errors.ts';
import { withoutNodeAdvice } from '../../util/net/tls-faults.ts';
import { command } from '../../util/quote.ts';
import { orAbort } from '../../util/waiting.ts';
import { ConnectionError } from '../error-causes.ts';
import type { TlsMaterial } from '../transport/tls.ts';
import { redactUser } from './etcdctl.ts';

// The translation matches the error text, because the gRPC code is not
// enough: etcd 3.4 and 3.5 return errors of Snapshot, Defragment and HashKV as UNKNOWN with the prefix `auth: `. All
// other calls, and 3.6 and later, use proper codes and `etcdserver: `.

export interface CallContext {
  readonly endpoint: string;
  /** For example `Maintenance/Snapshot`. */
  readonly method: string;
  readonly user: string | undefined;
  readonly signal: AbortSignal | undefined;
  readonly deadlineMs: number | undefined;
  readonly spacedPassword?: boolean;
  readonly tls?: TlsMaterial;
}

interface ErrorRule {
  readonly pattern: RegExp;
  readonly code: ErrorCode;
  /** The text after `METHOD at ENDPOINT: `. Defaults to etcd's error text. */
  readonly short?: string;
  readonly message?: (call: CallContext, details: string) => string;
  readonly hint?: string | ((call: CallContext) => string | undefined);
}

const TOKEN_REJECTED = /(auth|etcdserver): (invalid auth token|user name is empty|revision of auth store is old|revision in header is old)/;

/** The first match wins. */
const ERROR_RULES: readonly ErrorRule[] = [
  {
    pattern: /(auth|etcdserver): permission denied/,
    code: 'permission-denied',
    message: ({ user = 'of the client certificate', method }) => `user ${user} lacks the root role, which ${method.split('/').pop()} needs`,
    hint: ({ user = 'USER' }) => command('etcdctl', 'user', 'grant-role', user, 'root'),
  },
  {
    pattern: TOKEN_REJECTED,
    code: 'login-failed',
    message: ({ endpoint, user }, details) =>
      user === undefined ? `${endpoint} requires a user: ${details}` : `${endpoint} rejected the token of user ${user}: ${details}`,
    hint: ({ user }) =>
      user === undefined
        ? 'set user and password (--user, --password-file), or a client certificate whose common name is a user with the root role'
        : undefined,
  },
  {
    pattern: /authentication failed, invalid user ID or password|authentication is not enabled/,
    code: 'login-failed',
    message: ({ endpoint, user = '(none)' }, details) => `${endpoint} rejected user ${user}: ${details}`,
    hint: ({ spacedPassword }) =>
      spacedPassword === true
        ? 'the configured password starts or ends with a space; remove the space unless the password in etcd has it too'
        : 'check the user name and password',
  },
  {
    // The user can authenticate only with a client certificate. No release maps this error to a gRPC code.
    pattern: /password was given for no password user/,
    code: 'login-failed',
    message: ({ endpoint, user = '(none)' }) => `${endpoint} rejected the password of user ${user}, who has no password in etcd`,
    hint: 'remove user and password from the configuration and use a client certificate whose common name is this user, or configure a user with a password',
  },
  {
    // The common name of the client certificate is not a user, or the user was deleted after authenticating.
    pattern: /(auth|etcdserver): user (name )?not found/,
    code: 'login-failed',
    message: ({ endpoint, user }) =>
      `${endpoint} does not know ${user === undefined ? 'the user named in the client certificate' : `user ${user}`}`,
    hint: ({ user }) =>
      `create the user (\`${user === undefined ? 'etcdctl user add NAME --no-password' : command('etcdctl', 'user', 'add', user)}\`) and grant the root role, or configure a different user`,
  },
  {
    pattern:
      /etcdserver: (no leader|leader changed|not leader|request timed out, possibly due to previous leader failure)|raft proposal dropped/,
    code: 'no-quorum',
  },
  {
    pattern: /etcdserver: request timed out/,
    code: 'request-timed-out',
    hint: '`etcd-warden status` shows whether the cluster has quorum; if it does, this member or its disk is slow, or the member is partitioned from the others',
  },
  { pattern: /etcdserver: server stopped|raft: stopped/, code: 'unreachable', short: 'the member is shutting down' },
  { pattern: /database space exceeded/, code: 'no-space', hint: 'compact, defragment and disarm the NOSPACE alarm' },
  {
    pattern: /etcdserver: corrupt cluster/,
    code: 'corrupt',
    hint: 'replace the member named in the alarm (`etcd-warden member replace`), then disarm CORRUPT',
  },
  { pattern: /required revision has been compacted/, code: 'revision-compacted', short: 'the revision has been compacted' },
  { pattern: /required revision is a future revision/, code: 'revision-future', short: 'the member has not applied the revision yet' },
  {
    pattern: /not supported for learner/,
    code: 'learner',
    short: 'learners do not support this call',
    hint: 'specify a voter with --endpoints, or with `endpoints` in the configuration',
  },
];

/** Whether a new token may help: the token expired, a member lost it in a restart, or users or roles have changed. */
export function isTokenRejected(thrown: unknown): boolean {
  return TOKEN_REJECTED.test(asError(thrown).message);
}

export function authDisabled(thrown: unknown): boolean {
  return asError(thrown).message.includes('authentication is not enabled');
}

export function explainCall(thrown: unknown, context: CallContext): WardenError {
  if (thrown instanceof WardenError) return thrown;
  const call = { ...context, user: redactUser(context.user) };
  const cause = asError(thrown);
  const details = detailsOf(cause);
  const what = `${call.method} at ${call.endpoint}`;
  if (call.signal?.aborted) return interruption(call.signal, what);
  const rule = ERROR_RULES.find(({ pattern }) => pattern.test(details));
  if (rule !== undefined) {
    const { code, message, short = details, hint } = rule;
    // Reads do not need the root role, only a role that covers these keys.
    if (code === 'permission-denied' && /\bKV\/Range$/.test(call.method)) return keysDenied(cause, call.user, 'read');
    return new WardenError(code, message?.(call, details) ?? `${what}: ${short}`, {
      hint: typeof hint === 'function' ? hint(call) : hint,
      cause,
    });
  }
  const rejection = call.method.startsWith('Cluster/') ? explainMembershipRejection(details, what, cause) : undefined;
  if (rejection !== undefined) return rejection;
  const code = codeOf(cause);
  // The member knows the deadline too. If it times out first, it resets the stream or sends its own error text.
  const timedOut = code === Code.DEADLINE_EXCEEDED || code === Code.CANCELLED || /context (deadline exceeded|canceled)/.test(details);
  if (timedOut && call.deadlineMs !== undefined)
    return new WardenError('timeout', `${what} did not respond within ${call.deadlineMs} ms`, { cause });
  if ((code === Code.UNAVAILABLE || code === Code.INTERNAL || code === Code.CANCELLED) && !details.startsWith('etcdserver:'))
    return connectionError(what, call, details, cause);
  return new WardenError('etcd-failed', `${what}: ${details}`, { cause });
}

/**
 * The error for reads and writes of individual keys, which do not need the root role that {@link explainCall} suggests.
 * @param key undefined for several keys
 */
export function keysDenied(cause: Error, user: string | undefined, what: 'read' | 'write', key?: string): WardenError {
  const permission = what === 'read' ? 'read' : 'readwrite';
  const keys = key === undefined ? ['--prefix=true', 'PREFIX'] : [key];
  return new WardenError('permission-denied', `user ${user ?? 'of the client certificate'} may not ${what} ${key ?? 'all of these keys'}`, {
    hint: command('etcdctl', 'role', 'grant-permission', 'ROLE', permission, ...keys),
    cause,
  });
}

export function interruption(signal: AbortSignal, what: string): WardenError {
  const reason: unknown = signal.reason;
  if (reason instanceof WardenError) return reason;
  if (reason instanceof Error && reason.name === 'TimeoutError') return new WardenError('timeout', `${what} timed out`, { cause: reason });
  return new WardenError('interrupted', `${what} was interrupted`, { cause: reason });
}

/** Stops waiting when the signal aborts. The underlying operation continues, because other callers may be waiting for it. */
export async function abortable<T>(pending: Promise<T>, signal: AbortSignal | undefined, what: string): Promise<T> {
  if (signal === undefined) return pending;
  return orAbort(pending, signal).catch((error: unknown) => {
    const isAbort = signal.aborted && error === signal.reason;
    throw isAbort ? interruption(signal, what) : error;
  });
}

interface TlsErrorRule {
  readonly pattern: RegExp;
  readonly message: string;
  readonly hint: string;
  /** The member rejected the client certificate, whose file may show a more exact cause. */
  readonly isRejection?: true;
}

const TLS_ERROR_RULES: readonly TlsErrorRule[] = [
  {
    pattern: /certificate has expired|CERT_HAS_EXPIRED/i,
    message: 'its certificate has expired',
    hint: 'renew the server certificate of that member',
  },
  {
    pattern: /not yet valid|CERT_NOT_YET_VALID/i,
    message: 'its certificate is not valid yet',
    hint: 'compare the clocks of the two hosts',
  },
  {
    pattern: /(unsupported|unsuitable) certificate purpose|INVALID_PURPOSE/i,
    message: 'its certificate lacks the extended key usage serverAuth',
    hint: 'give that member a server certificate with serverAuth',
  },
  {
    pattern: /does not match certificate|ERR_TLS_CERT_ALTNAME/i,
    message: 'its certificate is for a different host name',
    hint: 'use a name that the certificate lists, or set tls.serverName (--tls-server-name) to one of them',
  },
  {
    pattern:
      /self[- ]signed certificate in certificate chain|unable to get (local )?issuer|unable to verify the first certificate|certificate signature failure|UNABLE_TO_/i,
    message: 'its certificate is signed by an untrusted CA',
    hint: 'set tls.caFile (--cacert) to the CA that signed the server certificates; an intermediate CA is enough',
  },
  {
    pattern: /self[- ]signed certificate|DEPTH_ZERO_SELF_SIGNED/i,
    message: 'its certificate is self-signed',
    hint: 'set tls.caFile (--cacert) to that certificate, if it is the one you expect; with --auto-tls, it is DATA_DIR/fixtures/client/cert.pem',
  },
  {
    pattern: /alert certificate required|alert number 116|alert bad certificate|alert number 42/i,
    message: 'it requires a trusted client certificate',
    hint: 'set tls.certFile and tls.keyFile (--cert, --key) to a client certificate signed by the CA that etcd trusts',
    isRejection: true,
  },
  {
    pattern: /alert certificate expired|alert number 45/i,
    message: 'the client certificate has expired',
    hint: 'renew the certificate in tls.certFile and tls.keyFile (--cert, --key)',
    isRejection: true,
  },
  {
    pattern: /alert unknown ca|alert number 48|alert certificate (unknown|revoked)|alert number 4[46]/i,
    message: 'it rejected the client certificate',
    hint: 'set tls.certFile and tls.keyFile (--cert, --key) to a client certificate signed by the CA that etcd trusts',
    isRejection: true,
  },
  {
    pattern: /wrong version number|packet length too long|record layer failure/i,
    message: 'it does not use TLS',
    hint: 'use http:// for this endpoint',
  },
];

function connectionError(what: string, { endpoint, tls }: CallContext, details: string, cause: Error): WardenError {
  const rule = TLS_ERROR_RULES.find(({ pattern }) => pattern.test(details));
  if (rule !== undefined) {
    const ownFault = rule.isRejection ? tls?.findCertificateFault() : undefined;
    const reason = ownFault?.message ?? `${rule.message} (${lastError(details)})`;
    return new WardenError('tls-failed', `TLS connection to ${endpoint} failed: ${reason}`, { hint: (ownFault ?? rule).hint, cause });
  }
  const message = `${what}: ${lastError(details)}`;
  const options = { hint: k3sHint(endpoint, details) ?? schemeHint(endpoint, details), cause };
  if (details.includes('ECONNREFUSED')) return new ConnectionError('refused', message, options);
  if ('dialTimedOut' in cause) return new ConnectionError('dial-timeout', message, options);
  return new WardenError('unreachable', message, options);
}

/** This directory also exists in the container, because the Helm chart mounts the certificates under it. */
const K3S_DIRECTORY = '/var/lib/rancher/k3s/server';

/** k3s generates etcd certificates even if it does not run etcd. */
function k3sHint(endpoint: string, details: string): string | undefined {
  if (!details.includes('ECONNREFUSED') || !/\/\/(127\.|localhost|\[::1\])/.test(endpoint) || !existsSync(K3S_DIRECTORY)) return undefined;
  if (existsSync(`${K3S_DIRECTORY}/db/etcd/member`)) return 'k3s runs the etcd of this host: check `systemctl status k3s`';
  return 'if k3s is running, it has no etcd on this host: without `cluster-init`, it stores its data in SQLite or in the `datastore-endpoint` database. etcd-warden can only back up etcd';
}

function schemeHint(endpoint: string, details: string): string | undefined {
  if (endpoint.startsWith('http:') && details.includes('Failed to connect'))
    return 'if that member requires TLS, use https:// and set tls.caFile (--cacert)';
  if (endpoint.startsWith('https:') && details.includes('disconnected before secure TLS'))
    return 'if that member does not use TLS, use http://';
  return undefined;
}

/** Strips the text that grpc-js adds around the error. */
function lastError(details: string): string {
  return withoutNodeAdvice(details)
    .replace(/^No connection established\. Last error: /, '')
    .replace(/\.? ?Resolution note: ?.*$/s, '')
    .replace(/^Error(?: \[\w+\])?: /, '')
    .replace(/ \(\d{4}-\d\d-\d\dT[\d:.]+Z\)$/, '') // the timestamp, which the log already has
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

// The errors with which etcd rejects membership changes. It returns them before a proposal, or after one that changed
// nothing, so the member list is certainly unchanged. After any other error (a timeout, a lost connection, `request
// timed out`) the change may have happened.
// Sources: mayAddMember, mayRemoveMember and mayPromoteMember in server/etcdserver/server.go,
// ValidateConfigurationChange in api/membership/cluster.go, and the texts in api/v3rpc/rpctypes/error.go. They are the
// same from 3.4 to 3.7.

const REJECTIONS: readonly { readonly text: string; readonly code: ErrorCode; readonly message: string; readonly hint: string }[] = [
  {
    text: 'unhealthy cluster',
    code: 'peers-not-connected',
    message: 'this member has not been connected to enough other members for the last 5 s',
    hint: 'start all members and wait a few seconds. Before 3.5.30, and in 3.6 releases without the same fix, etcd rejects new members while any voter is down (etcd #21640): start that voter, remove it, or upgrade',
  },
  {
    text: 're-configuration failed due to not enough started members',
    code: 'too-few-started',
    message: 'after the change, too few voters would have been started to form a quorum',
    hint: 'start or remove the members that were added earlier; `etcd-warden member list` shows them',
  },
  {
    text: 'can only promote a learner member which is in sync with leader',
    code: 'learner-behind',
    message: "the learner has not yet received 90 % of the leader's raft log",
    hint: 'wait until the learner has caught up. If it makes no progress, it is not running or cannot reach the leader',
  },
  {
    text: 'can only promote a learner member',
    code: 'not-learner',
    message: 'the member is already a voter',
    hint: 'no promotion is needed',
  },
  {
    text: 'too many learner members in cluster',
    code: 'too-many-learners',
    message: 'the cluster already has the maximum number of learners',
    hint: "promote or remove the existing learner; since 3.6, etcd's --max-learners flag allows more than one",
  },
  {
    text: 'Peer URLs already exists',
    code: 'member-exists',
    message: 'another member has that peer URL',
    hint: 'if that member no longer exists, remove it by its ID first; `etcd-warden member list` shows the ID',
  },
  {
    text: 'member ID already exist',
    code: 'member-exists',
    message: 'a member with that ID already exists',
    hint: 'retry after a second: etcd derives the ID from the peer URLs and the current time',
  },
  {
    text: 'member not found',
    code: 'member-missing',
    message: 'the cluster has no such member',
    hint: '`etcd-warden member list` shows the members',
  },
  {
    text: 'given member URLs are invalid',
    code: 'usage',
    message: 'etcd does not accept these peer URLs',
    hint: 'a peer URL has a scheme, a host and a port, and no path: https://10.0.0.1:2380',
  },
];

function explainMembershipRejection(details: string, what: string, cause: Error): WardenError | undefined {
  const rejection = REJECTIONS.find(({ text }) => details.includes(text));
  return rejection === undefined
    ? undefined
    : new WardenError(rejection.code, `${what}: ${rejection.message}`, { hint: rejection.hint, cause });
}

const NO_CHANGE_CODES: ReadonlySet<ErrorCode> = new Set([
  ...REJECTIONS.map(({ code }) => code),
  'permission-denied',
  'login-failed',
  'login-needs-quorum',
  'tls-failed',
  'config-invalid',
  'no-space',
  'corrupt',
  'learner',
  'refused',
]);

/** Whether the failed call certainly changed nothing. Otherwise only the member list shows what happened. */
export function changedNothing(error: unknown): boolean {
  return error instanceof WardenError && NO_CHANGE_CODES.has(error.code);
}
