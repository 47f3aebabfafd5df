/** Reads a JSON page from a member's client port. Sends no password and follows no redirects. */
import type { IncomingMessage } from 'node:http';
import { abortAfter } from '../../util/timeouts.ts';
import type { ClusterAccess } from '../types.ts';
import { credentialsOf } from './credentials.ts';

const MAX_RESPONSE_LENGTH = 4 * 2 ** 20;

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
  const options = { agent: false, signal: abortAfter(timeoutMs, signal) } as const;
  // Importing node:http would also load fetch, which takes 70 ms.
  const { request: send } = process.getBuiltinModule(address.secure ? 'node:https' : 'node:http');
  const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
  try {
    const tls = address.secure ? credentialsOf(access).tls.connectOptions(address) : {};
    const request = send(`${address.url}${path}`, { ...options, ...tls }, resolve);
    request.on('error', reject).end();
    try {
      return await readResponse(await promise);
    } finally {
      request.destroy();
    }
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}

async function readResponse(response: IncomingMessage): Promise<JsonResponse> {
  const status = response.statusCode;
  if (status !== 200) return { status };
  let text = '';
  for await (const chunk of response.setEncoding('utf8') as AsyncIterable<string>) {
    text += chunk;
    if (text.length > MAX_RESPONSE_LENGTH) return { status };
  }
  return { status, body: JSON.parse(text) };
}
