/** All error codes, with the exit code of a command that fails with them. Scripts and alerts match on the codes. */
import { Block, lineOf, type Note } from './step.ts';
export const ERRORS = {
  failed: { exit: 1, meaning: 'unexpected error; the message names the cause' },
  usage: { exit: 2, meaning: 'the command line is invalid' },
  'config-invalid': { exit: 2, meaning: 'the configuration has errors; the message lists all of them' },
  partial: { exit: 3, meaning: 'the backup reached only some of the intended stores, or falls short of its configuration' },
  'nothing-found': { exit: 10, meaning: 'no backup matches' },
  locked: { exit: 11, meaning: 'another process holds the cluster lock' },
  'key-missing': { exit: 12, meaning: 'the object is encrypted, and the private key (identity) is missing or wrong' },
  'verification-failed': { exit: 13, meaning: 'the stored data does not match its checksum' },
  'not-signed': {
    exit: 14,
    meaning: 'the backup or change log is not signed by any key in signing.trusted, so it cannot be used without an explicit override',
  },
  refused: { exit: 14, meaning: 'the action is unsafe, so etcd-warden refused it' },
  sick: { exit: 15, meaning: 'the doctor found a serious problem; with --strict, also a minor problem or an inconclusive check' },
  'maintenance-failed': { exit: 16, meaning: '`run --once`: maintenance failed, or a safety rule blocks work that is due' },
  'reverification-failed': { exit: 17, meaning: '`run --once`: a stored backup is damaged, or could not be verified' },
  'copies-missing': { exit: 18, meaning: '`run --once`: a store still lacks copies of earlier backups, or could not be listed' },
  'retention-failed': { exit: 19, meaning: '`run --once`: expired backups could not be removed' },
  // Installed Jobs retry every exit code above 19, and each retry takes a backup.
  'metrics-unwritten': { exit: 19, meaning: '`run --once`, `backup`: the file of `--metrics-file` could not be written' },
  interrupted: { exit: 130, meaning: 'a signal or the caller stopped the command' },
  timeout: { exit: 1, meaning: 'a timeout expired, or a stream made no progress' },
  unreachable: { exit: 1, meaning: 'an etcd endpoint does not respond' },
  'tls-failed': { exit: 1, meaning: 'the TLS handshake with etcd failed, or a certificate file cannot be used' },
  'login-failed': { exit: 1, meaning: 'etcd rejected the user, the password or the token' },
  'login-needs-quorum': { exit: 1, meaning: 'etcd cannot authenticate with a password while a majority of its members is down' },
  'permission-denied': { exit: 1, meaning: 'the etcd user lacks the role that this request requires' },
  'no-quorum': { exit: 1, meaning: 'the cluster has no leader, or its members cannot reach consensus in time' },
  'request-timed-out': {
    exit: 1,
    meaning: 'a member did not complete the request in time: it is slow or partitioned, or the cluster has no quorum',
  },
  'no-space': { exit: 1, meaning: 'the etcd NOSPACE alarm is active: etcd accepts no writes' },
  corrupt: { exit: 1, meaning: 'the etcd CORRUPT alarm is active: etcd accepts no writes and grants no leases' },
  learner: { exit: 1, meaning: 'the member is a learner, and only voters serve this request' },
  'peers-not-connected': {
    exit: 14,
    meaning: 'etcd accepts a membership change only after all members have been connected for five seconds',
  },
  'too-few-started': { exit: 14, meaning: 'etcd rejects a membership change while too few members have started' },
  'too-many-learners': { exit: 14, meaning: 'the cluster already has as many learners as etcd allows' },
  'learner-behind': { exit: 1, meaning: 'the learner must catch up further before etcd promotes it to a voter' },
  'not-learner': { exit: 14, meaning: 'the member cannot be promoted because it is already a voter' },
  'member-exists': { exit: 14, meaning: 'another member of the cluster has this peer URL, name or ID' },
  'member-missing': { exit: 10, meaning: 'the cluster has no such member' },
  'outcome-unknown': { exit: 1, meaning: 'the response to a change was lost: etcd may or may not have applied the change' },
  'etcd-failed': { exit: 1, meaning: 'etcd reported an unexpected error' },
  'cluster-ids-disagree': {
    exit: 14,
    meaning:
      'the endpoints belong to different clusters without a majority, or the majority now belongs to a different cluster than before',
  },
  'separate-clusters': { exit: 14, meaning: 'the endpoints report the same cluster ID but belong to separate clusters' },
  'snapshot-cut': { exit: 1, meaning: 'the connection was lost before the snapshot was complete' },
  'snapshot-stalled': { exit: 1, meaning: 'the member stopped sending the snapshot but kept the connection open' },
  'snapshot-incomplete': { exit: 1, meaning: 'the member closed the snapshot stream before the last byte' },
  'snapshot-missing-hash': { exit: 1, meaning: 'the snapshot lacks its trailing SHA-256' },
  'snapshot-hash-mismatch': { exit: 1, meaning: 'the snapshot does not match its trailing SHA-256' },
  'snapshot-wrong-length': { exit: 1, meaning: 'the snapshot length is invalid, or differs from the length that the member announced' },
  'disk-full': { exit: 1, meaning: 'a disk or a store is full, or its quota is reached' },
  'disk-failed': { exit: 1, meaning: 'a local file could not be opened, written, read or synced' },
  surprise: { exit: 1, meaning: 'a step had an unexpected result, so the maintenance or the recovery stopped' },
  'changed-meanwhile': { exit: 1, meaning: 'the object or file changed while etcd-warden was reading it' },
  unproved: { exit: 1, meaning: 'the backup has no recorded hash from a member, so its proof cannot be repeated' },
  'not-seekable': { exit: 13, meaning: 'the compressed file has no readable seek table, so random access is not possible' },
  'not-bolt': { exit: 13, meaning: 'the file is not a bbolt database: it has no valid meta page' },
  'not-etcd': { exit: 13, meaning: 'the bbolt database was not written by etcd' },
  'history-broken': { exit: 13, meaning: 'the database has a missing or contradictory revision' },
  'newer-schema': { exit: 14, meaning: 'a newer etcd or etcd-warden wrote the data, and this version cannot read it' },
  'revision-compacted': { exit: 10, meaning: 'the revision was removed by a compaction' },
  'revision-future': { exit: 10, meaning: 'the revision is newer than the latest revision in the backup or on the member' },
  'bolt-damaged': { exit: 13, meaning: 'a page of the database is damaged' },
  'index-invalid': {
    exit: 13,
    meaning: 'the key index of a backup is damaged, incomplete, from a different backup or too new; the backup itself may be intact',
  },
  'changes-damaged': { exit: 13, meaning: 'the change log is damaged or incomplete' },
  'manifest-invalid': {
    exit: 13,
    meaning: 'a backup manifest, or a check, acceptance or restore record, is damaged or has an unknown format',
  },
  'manifest-too-long': { exit: 1, meaning: 'a manifest or restore record would exceed its limit of 8 KiB' },
  'time-zone-missing': { exit: 14, meaning: 'a time has no zone, and selects different data in UTC and in local time' },
  ambiguous: { exit: 2, meaning: 'several backups match; the hint lists them' },
  'object-exists': { exit: 1, meaning: 'the store already contains an object with this key, and etcd-warden never overwrites objects' },
  'object-missing': { exit: 1, meaning: 'the store contains no object with this key' },
  'object-frozen': { exit: 1, meaning: 'the object is archived: restore it from the archive tier before reading it' },
  'store-unavailable': { exit: 1, meaning: 'the store is unreachable, or its directory or bucket does not exist' },
  'store-slow': { exit: 1, meaning: 'the store was much slower than another store; the daemon copies the backup to it later' },
  'store-missing': {
    exit: 1,
    meaning: 'the directory of a local store contained backups and is now empty or missing; its disk may not be mounted',
  },
  'store-denied': { exit: 1, meaning: 'the store rejected the credentials, or they lack a permission' },
  'store-misbehaves': { exit: 1, meaning: 'the store sent a response that violates its protocol' },
  'job-crashed': { exit: 1, meaning: 'a job process exited without a result; the message names its signal or exit code' },
  'job-stalled': { exit: 1, meaning: 'the daemon terminated a job that made no progress for too long' },
  'address-unusable': { exit: 1, meaning: 'the listen address is in use, does not belong to this host, or is not permitted' },
} as const satisfies Record<string, { exit: number; meaning: string }>;

export type ErrorCode = keyof typeof ERRORS;

/** A user-facing error. The message is one lower-case sentence: what happened, and with which value. The hint says what to do next. */
export class WardenError extends Error {
  readonly code: ErrorCode;
  readonly hint: string | undefined;
  /** The hint as a screen shows it, if it contains a long command. */
  readonly hintLines?: readonly string[];

  constructor(code: ErrorCode, message: string, options: { hint?: Note | undefined; cause?: unknown } = {}) {
    super(message, { cause: options.cause });
    this.name = 'WardenError';
    this.code = code;
    this.hint = options.hint && lineOf(options.hint);
    if (options.hint instanceof Block) this.hintLines = options.hint.lines;
  }

  get exitCode(): number {
    return ERRORS[this.code].exit;
  }
}

/** Whether the error shows that the data is damaged, rather than that it could not be accessed. */
export function provesDamage(code: ErrorCode): boolean {
  return ERRORS[code].exit === ERRORS['verification-failed'].exit || code === 'object-missing';
}

/** Creates the error for an invalid command line or configuration. */
export function usageError(message: string, hint?: string): WardenError {
  return new WardenError('usage', message, { hint });
}

/** Creates the error for an operation that a safety check forbids. */
export function refused(message: string, hint?: string): WardenError {
  return new WardenError('refused', message, { hint });
}

/** For a place that shows one text. */
export function messageWithHint(thrown: unknown): string {
  const { message } = asError(thrown);
  return thrown instanceof WardenError && thrown.hint !== undefined ? `${message} (${thrown.hint})` : message;
}

export function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown));
}

/** An error as part of a JSON result. */
export interface ErrorDetails {
  readonly code: ErrorCode;
  readonly message: string;
  readonly hint?: string;
}

export function errorDetails(thrown: unknown): ErrorDetails {
  const error = asError(thrown);
  if (!(error instanceof WardenError)) return { code: 'failed', message: error.message };
  return { code: error.code, message: error.message, ...(error.hint === undefined ? {} : { hint: error.hint }) };
}

/** Joins the message and the hint, for places that have only one line. */
export function explained({ message, hint }: { readonly message: string; readonly hint?: string | undefined }): string {
  return hint === undefined ? message : `${message}; ${hint}`;
}

/** These faults may pass without an operator. */
const PASSING: ReadonlySet<ErrorCode> = new Set([
  'timeout',
  'unreachable',
  'no-quorum',
  'login-needs-quorum',
  'request-timed-out',
  'locked',
  'outcome-unknown',
  'changed-meanwhile',
  'snapshot-cut',
  'snapshot-stalled',
  'store-unavailable',
  'store-slow',
  'job-stalled',
]);

/** Whether waiting for a retry is good advice. An error with a hint has better advice, such as to create the bucket. */
export function mayPass(error: Error | ErrorDetails | undefined): boolean {
  if (error === undefined) return false;
  const { code, hint } = error instanceof Error ? errorDetails(error) : error;
  return PASSING.has(code) && hint === undefined;
}

/** Announces the retry only if it may help, because the announcement tells an operator to wait. */
export function withRetryNote(message: string, note: string, error: Error | ErrorDetails | undefined): string {
  return mayPass(error) ? `${message}; ${note}` : message;
}

/** Starts the line of a hint. */
export const HINT_LABEL = 'hint: ';
