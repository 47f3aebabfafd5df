/** HTTP responses. All are JSON, except `/livez`, the metrics and the status page. */
import type { ServerResponse } from 'node:http';

export interface HttpResponse {
  readonly status: number;
  readonly body: string | Buffer;
  readonly contentType?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

export function json(status: number, value: unknown, headers: HttpResponse['headers'] = {}): HttpResponse {
  return { status, body: `${JSON.stringify(value)}\n`, headers };
}

export function problem(status: number, code: string, message: string, headers: HttpResponse['headers'] = {}): HttpResponse {
  return json(status, { error: { code, message } }, headers);
}

export function send(response: ServerResponse, reply: HttpResponse): void {
  if (response.headersSent || response.destroyed) return;
  response.writeHead(reply.status, { ...headersOf(reply), ...(reply.status < 400 ? {} : { Connection: 'close' }) });
  response.end(reply.body);
}

/** Serializes a response. node:http provides no response object for a malformed request. */
export function rawResponse(reply: HttpResponse, statusText: string): string {
  const headers = Object.entries({ ...headersOf(reply), Connection: 'close' }).map(([name, value]) => `${name}: ${value}\r\n`);
  return `HTTP/1.1 ${reply.status} ${statusText}\r\n${headers.join('')}\r\n${String(reply.body)}`;
}

function headersOf(reply: HttpResponse): Record<string, string | number> {
  return {
    'Content-Type': reply.contentType ?? 'application/json; charset=utf-8',
    'Content-Length': Buffer.byteLength(reply.body),
    'Cache-Control': 'no-store',
    'X-Content-Type-Options': 'nosniff',
    ...reply.headers,
  };
}
