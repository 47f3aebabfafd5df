/** Makes one HTTP request to a configured URL. Errors name only the host, because the path often contains a secret. */
import { once } from 'node:events';
import type { Agent, IncomingMessage, request as httpRequest } from 'node:http';
import type { Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { asError, type ErrorCode, WardenError } from '../errors.ts';
import { findFamilyMismatch } from '../util/net/address-family.ts';
import { ALLOW_PARTIAL_CHAIN, expireSystemCas, trustSystemCas } from '../util/net/certificates.ts';
import { canUseProxy, networkEnvironment, PROXY_NEEDS_NEWER_NODE, proxyEnvFor, proxyUrlFor } from '../util/net/proxy.ts';
import { sendRequest } from '../util/net/http-request.ts';
import { parseRetryAfter } from '../util/net/retry-after.ts';
import { certificateFaultOf } from '../util/net/tls-faults.ts';
import { abortAfter, isTimeUp } from '../util/timeouts.ts';

export interface OutgoingRequest {
  readonly url: string;
  /** If undefined, a GET request is sent. */
  readonly body: unknown;
  readonly token?: string;
  /** A longer response is cut off. */
  readonly maxReplyBytes?: number;
}

export interface Reply {
  readonly status: number;
  readonly body: string;
  readonly headers: IncomingMessage['headers'];
}

const TIMEOUT_MS = 10_000;
const MAX_REPLY_BYTES = 64 * 1024;
const MAX_REDIRECTS = 3;
const TRANSIENT_STATUSES: ReadonlySet<number> = new Set([408, 429, 500, 502, 503, 504]);

/** @throws WardenError `failed`, `timeout`, and the signal's reason */
export async function post(message: OutgoingRequest, signal: AbortSignal): Promise<Reply> {
  const limited = abortAfter(TIMEOUT_MS, signal);
  const first = new URL(message.url);
  let at = first;
  for (let redirects = 0; ; redirects++) {
    let reply: Reply;
    try {
      // oxlint-disable-next-line no-await-in-loop
      reply = await requestOnce(at, message, limited);
    } catch (error) {
      signal.throwIfAborted();
      throw await explainFailure(first, error, limited);
    }
    if (reply.status < 300 || reply.status > 399) return reply;
    const { location } = reply.headers;
    const next = location === undefined ? null : URL.parse(location, at.href);
    if (next?.host !== first.host || next.protocol !== first.protocol || redirects >= MAX_REDIRECTS) {
      throw new WardenError('failed', `${first.host} redirects to a different address, and etcd-warden does not follow the redirect`, {
        hint: 'set the option to the final address',
      });
    }
    next.username = first.username;
    next.password = first.password;
    at = next;
  }
}

/**
 * Connects as {@link post} does, but sends no request. For plain HTTP through a proxy, it therefore reaches only the proxy.
 * @throws WardenError `failed`, `timeout`, and the signal's reason
 */
export async function testConnection(address: string, signal: AbortSignal): Promise<void> {
  const limited = abortAfter(TIMEOUT_MS, signal);
  const url = new URL(address);
  const { request, agent } = await openClient(url);
  // Node sends the headers only with the first write. The listener takes the error that `destroy` causes.
  const outgoing = request(url.origin, { agent }).on('error', () => undefined);
  try {
    const [socket] = (await once(outgoing, 'socket', { signal: limited })) as [Socket & { readonly authorized?: boolean }];
    if (socket.authorized === false) await once(socket, 'secureConnect', { signal: limited });
    else if (socket.connecting) await once(socket, 'connect', { signal: limited });
  } catch (error) {
    signal.throwIfAborted();
    throw await explainFailure(url, error, limited);
  } finally {
    outgoing.destroy();
    agent.destroy();
  }
}

/** @throws WardenError `failed` unless the status means success; a {@link TransientFailure} if a retry may help */
export function requireSuccess({ status, headers }: Reply, responder: string): void {
  if (status >= 200 && status <= 299) return;
  const message = `${responder} responded with status ${status}`;
  if (!TRANSIENT_STATUSES.has(status)) throw new WardenError('failed', message);
  throw new TransientFailure('failed', message, { isRateLimit: status === 429, retryAfterMs: parseRetryAfter(headers['retry-after']) });
}

/** After a rejected certificate, it also lets the next attempt use the current CAs. */
async function explainFailure(url: URL, error: unknown, limited: AbortSignal): Promise<WardenError> {
  const { host } = url;
  const route = describeRoute(url);
  if (isTimeUp(limited)) return new TransientFailure('timeout', `${host} did not respond${route} within ${TIMEOUT_MS / 1000} s`);
  const code = (error as NodeJS.ErrnoException).code ?? asError(error).name;
  const fault = certificateFaultOf(code, 'the environment variable NODE_EXTRA_CA_CERTS, or add it to the CAs of this host');
  if (fault === undefined) {
    const mismatch = await findFamilyMismatch(asError(error).message, limited);
    return new TransientFailure('failed', `${host} is unreachable${route}: ${mismatch ?? code}`);
  }
  expireSystemCas();
  return new WardenError('failed', `TLS connection to ${host} failed: ${fault.reason} (${code})`, { hint: fault.hint });
}

function describeRoute(url: URL): string {
  const proxy = URL.parse(proxyUrlFor(url, networkEnvironment()) ?? '')?.origin;
  if (proxy === undefined) return '';
  return canUseProxy() ? ` through the proxy ${proxy}` : ` without the proxy ${proxy} (a proxy ${PROXY_NEEDS_NEWER_NODE})`;
}

/** Avoids `fetch`, because its connection pool would stay in the daemon's memory. */
async function openClient(url: URL): Promise<{ readonly request: typeof httpRequest; readonly agent: Agent }> {
  const secure = url.protocol === 'https:';
  const trust = secure ? trustSystemCas() : {};
  const client = secure ? await import('node:https') : await import('node:http');
  const agent = new client.Agent({ ...ALLOW_PARTIAL_CHAIN, ...trust, proxyEnv: proxyEnvFor(url.href, networkEnvironment()) });
  return { request: client.request, agent };
}

async function requestOnce(
  url: URL,
  { body, token, maxReplyBytes = MAX_REPLY_BYTES }: OutgoingRequest,
  signal: AbortSignal,
): Promise<Reply> {
  const { agent } = await openClient(url);
  const text = body === undefined ? undefined : JSON.stringify(body);
  const method = text === undefined ? 'GET' : 'POST';
  const headers = {
    ...(text === undefined ? {} : { 'Content-Type': 'application/json; charset=utf-8', 'Content-Length': Buffer.byteLength(text) }),
    ...(token === undefined ? {} : { Authorization: `Bearer ${token}` }),
  };
  try {
    const response = await sendRequest(url, { agent, signal, method, headers, body: text, maxBytes: maxReplyBytes });
    return { status: response.status, body: response.body.toString(), headers: response.headers };
  } finally {
    agent.destroy();
  }
}

// Retries a notification within a single run, because the next run may be a day away.

interface Pacing {
  /** How long the receiver asks us to wait. */
  readonly retryAfterMs?: number | undefined;
  readonly isRateLimit?: boolean;
}

/** A failure that may be gone in a moment: a rate limit, a server error, a timeout or a failed connection. */
export class TransientFailure extends WardenError {
  readonly pacing: Pacing;

  constructor(code: ErrorCode, message: string, pacing: Pacing = {}) {
    super(code, message);
    this.pacing = pacing;
  }
}

const RETRY_DELAYS_MS = [1_000, 5_000];
/** Chat bots count per minute, so these add up to more than that. */
const RATE_LIMIT_DELAYS_MS = [2_000, 15_000, 45_000];
/** How long a run retries, for all its clusters together. */
export const RETRY_WINDOW_MS = 90_000;

export function retryAfterOf(error: unknown): number | undefined {
  return error instanceof TransientFailure ? error.pacing.retryAfterMs : undefined;
}

/** @returns the pause after an attempt, counted from 0, or undefined if no attempt follows */
export function pauseAfter(error: unknown, attempt: number): number | undefined {
  if (!(error instanceof TransientFailure)) return undefined;
  const { isRateLimit = false, retryAfterMs } = error.pacing;
  const usualMs = (isRateLimit ? RATE_LIMIT_DELAYS_MS : RETRY_DELAYS_MS)[attempt];
  if (usualMs === undefined) return undefined;
  return retryAfterMs ?? usualMs;
}

/**
 * @param retryUntilMs no attempt but the first starts after this value of `performance.now()`
 * @throws the error of the last attempt
 */
export async function withRetries(deliver: () => Promise<void>, retryUntilMs: number, signal: AbortSignal): Promise<void> {
  for (let attempt = 0; ; attempt++) {
    try {
      // oxlint-disable-next-line no-await-in-loop
      return await deliver();
    } catch (error) {
      const pauseMs = pauseAfter(error, attempt);
      if (pauseMs === undefined || performance.now() + pauseMs > retryUntilMs) throw error;
      // oxlint-disable-next-line no-await-in-loop
      await delay(pauseMs, undefined, { signal }).catch(() => signal.throwIfAborted());
    }
  }
}
