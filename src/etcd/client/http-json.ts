/** Reads JSON pages from a member's client port. Sends no password and follows no redirects. */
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

// Checks whether an etcd 3.4 or 3.5 member serves the v2 API. Without `--enable-v2`, it responds with 404.

const V2_PROBE_TIMEOUT_MS = 5_000;

export interface V2Api {
  /** The number of top-level keys and directories. Undefined if the API does not show them. */
  readonly entries: number | undefined;
}

/** @returns undefined if the API is disabled, or the member does not respond */
export async function probeV2Api(access: ClusterAccess, endpoint: string, signal: AbortSignal): Promise<V2Api | undefined> {
  const response = await fetchJson(access, endpoint, '/v2/keys', { timeoutMs: V2_PROBE_TIMEOUT_MS, signal });
  // With authentication enabled, the v2 API responds with 401.
  if (response?.status === 401) return { entries: undefined };
  if (response?.status !== 200) return undefined;
  // The response lists the top-level keys with their values, so it can be too long to read.
  if (response.body === undefined) return { entries: undefined };
  const entries = childrenOf(rootOf(response.body));
  return entries && { entries: entries.length };
}

/** Whether the v2 store has nothing but directories, which outlast their keys. This makes the member list the whole store. */
export async function hasOnlyV2Directories(access: ClusterAccess, endpoint: string, signal: AbortSignal): Promise<boolean> {
  const response = await fetchJson(access, endpoint, '/v2/keys?recursive=true', { timeoutMs: V2_PROBE_TIMEOUT_MS, signal });
  const isEmpty = (node: unknown): boolean => childrenOf(node)?.every(isEmpty) === true;
  return isEmpty(rootOf(response?.body));
}

function rootOf(body: unknown): unknown {
  return (Object(body) as { readonly node?: unknown }).node;
}

function childrenOf(node: unknown): readonly unknown[] | undefined {
  const { dir, nodes } = Object(node) as { readonly dir?: unknown; readonly nodes?: unknown };
  if (dir !== true) return undefined;
  return Array.isArray(nodes) ? nodes : [];
}
