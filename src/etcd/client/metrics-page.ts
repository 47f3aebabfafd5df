/** Fetches a member's /metrics over HTTP and parses it as a stream. Sends no credentials and follows no redirects. */
import type { IncomingMessage } from 'node:http';
import { asError, WardenError } from '../../errors.ts';
import { parseEndpoint } from '../transport/endpoint.ts';
import type { TlsMaterial } from '../transport/tls.ts';
import { maskQuery } from '../../util/net/mask-query.ts';

/** etcd's metrics page is 100 to 200 KiB. */
const MAX_PAGE_BYTES = 8 * 1024 * 1024;

/** etcd's lines are shorter than 300 characters. */
const MAX_LINE_LENGTH = 64 * 1024;

export interface MetricsParser<T> {
  /** @throws RangeError if a line is too long */
  push(text: string): void;
  /** @returns undefined if these are not etcd metrics */
  end(): T | undefined;
}

export interface MetricsRules<T> {
  /** Matches the start of the lines whose series are needed. */
  readonly wanted: RegExp;
  /** @param labels as on the page, such as `{To="8e9e05c52164694d"}`; empty if there are none */
  readonly series: (name: string, labels: string, value: number) => void;
  readonly end: () => T | undefined;
}

/** Ignores values that are not finite. */
export function createMetricsParser<T>({ wanted, series, end }: MetricsRules<T>): MetricsParser<T> {
  let rest = '';

  function line(text: string): void {
    if (!wanted.test(text)) return;
    const [name = ''] = text.split(/[ {]/, 1);
    // Label values can contain spaces and braces.
    const labelsEnd = text.lastIndexOf('}') + 1 || name.length;
    const [value] = text.slice(labelsEnd).trim().split(' ', 1);
    if (Number.isFinite(Number(value))) series(name, text.slice(name.length, labelsEnd), Number(value));
  }

  return {
    push(text) {
      const lines = (rest + text).split('\n');
      rest = lines.pop() ?? '';
      if (rest.length > MAX_LINE_LENGTH) throw new RangeError(`a line of more than ${MAX_LINE_LENGTH} characters`);
      for (const one of lines) line(one);
    },
    end() {
      if (rest !== '') line(rest);
      return end();
    },
  };
}

export interface MetricsPage<T> {
  readonly content: T;
  /** The `Date` header: the member's clock, in whole seconds. */
  readonly date: string | undefined;
  /** When the request was sent, in epoch milliseconds by the local clock. */
  readonly sentMs: number;
  /** The TCP connect time. It measures only the network, because the member's kernel responds. */
  readonly connectMs: number;
  /** The time until the response headers arrived. The member sends them once it has collected its metrics. */
  readonly responseMs: number;
}

export async function fetchMetricsPage<T>(
  url: URL,
  tls: TlsMaterial,
  parser: MetricsParser<T>,
  signal: AbortSignal,
): Promise<MetricsPage<T>> {
  const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
  const options = { agent: false, signal, headers: { accept: 'text/plain; version=0.0.4' } } as const;
  const secure = url.protocol === 'https:';
  // Importing node:http would also load fetch, which takes 70 ms.
  const { request: send } = process.getBuiltinModule(secure ? 'node:https' : 'node:http');
  const sentMs = Date.now();
  const startedMs = performance.now();
  let connectMs = 0;
  const request = send(url, secure ? { ...options, ...tls.connectOptions(parseEndpoint(url.origin, true)) } : options, resolve);
  request.on('socket', (socket) => socket.once('connect', () => (connectMs = performance.now() - startedMs)));
  request.on('error', reject).end();
  try {
    const response = await promise;
    const responseMs = performance.now() - startedMs;
    if (response.statusCode !== 200)
      throw new WardenError(
        'etcd-failed',
        `${maskQuery(url.href)} responded with ${response.statusCode} ${response.statusMessage ?? ''}`.trimEnd(),
      );
    return { content: await parse(url, response, parser), date: response.headers.date, sentMs, connectMs, responseMs };
  } finally {
    request.destroy();
  }
}

async function parse<T>(url: URL, response: IncomingMessage, parser: MetricsParser<T>): Promise<T> {
  let length = 0;
  // Only label values can contain non-ASCII characters, and the parser does not need those.
  for await (const chunk of response.setEncoding('latin1') as AsyncIterable<string>) {
    length += chunk.length;
    if (length > MAX_PAGE_BYTES)
      throw new WardenError('etcd-failed', `${maskQuery(url.href)} responded with more than ${MAX_PAGE_BYTES} bytes`);
    try {
      parser.push(chunk);
    } catch (error) {
      throw new WardenError('etcd-failed', `${maskQuery(url.href)} responded with ${asError(error).message}`, { cause: error });
    }
  }
  const content = parser.end();
  if (content === undefined) throw new WardenError('etcd-failed', `${maskQuery(url.href)} did not respond with etcd metrics`);
  return content;
}
