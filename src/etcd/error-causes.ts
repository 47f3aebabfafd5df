/** Classifies failed calls by code and cause, so that no caller depends on the wording of our messages. Pure. */
import { asError, type ErrorCode, errorDetails, type ErrorDetails, WardenError } from '../errors.ts';
import type { ConnectionFailure, MemberError } from './types.ts';

type ErrorOptions = ConstructorParameters<typeof WardenError>[2];

/** With these errors, a member says that it has no quorum, or does not serve at all. */
export const NO_QUORUM_CODES: ReadonlySet<string> = new Set([
  'no-quorum',
  'login-needs-quorum',
  'request-timed-out',
  'timeout',
  'unreachable',
]);

/** An `unreachable` error with a known reason. The field is private so that it stays out of logs and JSON. */
export class ConnectionError extends WardenError {
  readonly #failure: ConnectionFailure;

  constructor(failure: ConnectionFailure, message: string, options?: ErrorOptions) {
    super('unreachable', message, options);
    this.#failure = failure;
  }

  get failure(): ConnectionFailure {
    return this.#failure;
  }
}

/** One error for several endpoints. Its code and its cause are those of the most informative failure. */
export class EndpointsError extends WardenError {
  readonly #failures: readonly WardenError[];

  constructor(code: ErrorCode, message: string, failures: readonly WardenError[], options?: ErrorOptions) {
    super(code, message, options);
    this.#failures = failures;
  }

  get failures(): readonly WardenError[] {
    return this.#failures;
  }
}

/** The error and everything that caused it, outermost first. */
export function chainOf(error: unknown): Error[] {
  if (!(error instanceof Error)) return [];
  return [error, ...(error instanceof EndpointsError ? error.failures : [error.cause]).flatMap(chainOf)];
}

/** Whether the call timed out at one or more endpoints. */
export function includesTimeout(error: unknown): boolean {
  return chainOf(error).some((each) => each instanceof WardenError && each.code === 'timeout');
}

/**
 * Tells what a probe that reached no member shows about the cluster. Only `down` says anything about etcd's health.
 * - `down`: nothing listens at the endpoints, or the members do not serve requests.
 * - `cut-off`: no packet of this host arrives.
 * - `rejected`: a certificate, a password, a permission or a setting is wrong.
 */
export function probeFailureOf(error: Error): 'down' | 'cut-off' | 'rejected' {
  if (!NO_QUORUM_CODES.has(errorDetails(error).code)) return 'rejected';
  return isCutOff(error instanceof EndpointsError ? error.failures : [error]) ? 'cut-off' : 'down';
}

export function isRefusedEverywhere(error: Error): boolean {
  const failures = error instanceof EndpointsError ? error.failures : [error];
  return failures.every((one) => one instanceof ConnectionError && one.failure === 'refused');
}

/** Whether no endpoint responded or refused the connection: the names do not resolve, or the packets do not arrive. */
export function isCutOff(failures: readonly Error[]): boolean {
  return failures.every((one) =>
    one instanceof ConnectionError
      ? one.failure === 'dropped'
      : /Name resolution failed|ENOTFOUND|EAI_AGAIN|E(HOST|NET)UNREACH|connect (EPERM|EACCES)/.test(upstreamMessage(one)),
  );
}

/** The etcd, gRPC or Node message behind an error, without our own wording. Empty if the error has no such cause. */
export function upstreamMessage(thrown: unknown): string {
  return chainOf(asError(thrown)).find((each) => !(each instanceof WardenError))?.message ?? '';
}

export function memberErrorOf(thrown: unknown): MemberError {
  return { ...errorDetails(thrown), ...(thrown instanceof ConnectionError ? { connection: thrown.failure } : {}) };
}

export function withoutInternalFields({ code, message, hint }: MemberError): ErrorDetails {
  return { code, message, ...(hint === undefined ? {} : { hint }) };
}

/**
 * etcd rejects requests above --max-request-bytes or --max-txn-ops. If a request exceeds the limit by more than 512
 * KiB, its gRPC server rejects it first, with a different text. So does our own client above gRPC's limit.
 */
const TOO_LARGE = /request is too large|too many operations|received message (after decompression )?larger than max|send message larger/i;

/** Whether the request was too large. Nothing was written, and a smaller transaction may succeed. */
export function isTooLargeError(error: WardenError): boolean {
  return TOO_LARGE.test(upstreamMessage(error));
}
