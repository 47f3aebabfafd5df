/**
 * Sends one HTTP request and reads the response into memory. It avoids `fetch`, which takes 70 ms to load, keeps a
 * connection pool, and uses the proxy of the environment if NODE_USE_ENV_PROXY is set.
 */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import type { RequestOptions } from 'node:https';
import type { TLSSocket } from 'node:tls';
import { aliasLookup } from './host-aliases.ts';

export interface HttpRequest extends RequestOptions {
  readonly signal: AbortSignal;
  /** Reading stops once the body of the response exceeds this size. */
  readonly maxBytes: number;
  readonly body?: string | undefined;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
  /** The body exceeds `maxBytes`, and may lack its end. */
  readonly isTooLarge: boolean;
  /** The SHA-256 fingerprint of the server's certificate. */
  readonly fingerprint: string | undefined;
}

/**
 * Without an `agent`, the request has a connection of its own. Redirects are not followed.
 * @throws the node:http error
 */
export async function sendRequest(address: string | URL, { maxBytes, body, ...options }: HttpRequest): Promise<HttpResponse> {
  const url = new URL(address);
  const isSecure = url.protocol === 'https:';
  // Importing node:http would load `fetch` too.
  const { request: send } = process.getBuiltinModule(isSecure ? 'node:https' : 'node:http');
  const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
  const request = send(url, { agent: false, ...aliasLookup(), ...options }, resolve);
  request.on('error', reject).end(body);
  try {
    const response = await promise;
    const fingerprint = isSecure ? (response.socket as TLSSocket).getPeerCertificate()?.fingerprint256 : undefined;
    const chunks: Buffer[] = [];
    let bytes = 0;
    for await (const chunk of response as AsyncIterable<Buffer>) {
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes > maxBytes) break;
    }
    const { statusCode: status = 0, headers } = response;
    return { status, headers, body: Buffer.concat(chunks), isTooLarge: bytes > maxBytes, fingerprint };
  } finally {
    request.destroy();
  }
}
