/** Reads a JSON page from a member's client port. Sends no password and follows no redirects. */
import { sendRequest } from '../../util/net/http-request.ts';
import { abortAfter } from '../../util/timeouts.ts';
import type { ClusterAccess } from '../types.ts';
import { credentialsOf } from './credentials.ts';

const MAX_RESPONSE_BYTES = 4 * 2 ** 20;

export interface JsonResponse {
  readonly status: number | undefined;
  /** Undefined unless the status is 200 and the page is short enough to read. */
  readonly body?: unknown;
}

/**
 * @returns undefined if the member does not respond, or not with JSON
 * @throws only when the signal aborts
 */
export async function fetchJson(
  access: ClusterAccess,
  endpoint: string,
  path: string,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal },
): Promise<JsonResponse | undefined> {
  const address = credentialsOf(access).parse(endpoint);
  try {
    const tls = address.secure ? credentialsOf(access).tls.connectOptions(address) : {};
    const options = { ...tls, signal: abortAfter(timeoutMs, signal), maxBytes: MAX_RESPONSE_BYTES };
    const { status, body, isTooLarge } = await sendRequest(`${address.url}${path}`, options);
    return status !== 200 || isTooLarge ? { status } : { status, body: JSON.parse(body.toString()) };
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}
