/** HTTP responses. All are JSON, except the metrics and the status page. */
import type { ServerResponse } from 'node:http';

export interface Answer {
  readonly status: number;
  readonly body: string | Buffer;
  readonly contentType?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

export function json(status: number, value: unknown, headers: Answer['headers'] = {}): Answer {
  return { status, body: `${JSON.stringify(value)}\n`, headers };
}

export function problem(status: number, code: string, message: string, headers: Answer['headers'] = {}): Answer {
  return json(status, { error: { code, message } }, headers);
}

export function send(response: ServerResponse, answer: Answer): void {
  if (response.headersSent || response.destroyed) return;
  response.writeHead(answer.status, { ...headersOf(answer), ...(answer.status < 400 ? {} : { Connection: 'close' }) });
  response.end(answer.body);
}

/** Serializes a response. node:http provides no response object for a malformed request. */
export function rawAnswer(answer: Answer, statusText: string): string {
  const headers = Object.entries({ ...headersOf(answer), Connection: 'close' }).map(([name, value]) => `${name}: ${value}\r\n`);
  return `HTTP/1.1 ${answer.status} ${statusText}\r\n${headers.join('')}\r\n${String(answer.body)}`;
}

function headersOf(answer: Answer): Record<string, string | number> {
  return {
    'Content-Type': answer.contentType ?? 'application/json; charset=utf-8',
    'Content-Length': Buffer.byteLength(answer.body),
    'Cache-Control': 'no-store',
    'X-Content-Type-Options': 'nosniff',
    ...answer.headers,
  };
}
