import { Agent, createServer, request as httpRequest, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Transform, type Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { reset } from '../network/tcp-reset.ts';

/** A fault-injecting proxy in front of a real S3 server. Requests pass unchanged, including the Host header, because it is signed. */
export interface S3FaultProxy extends AsyncDisposable {
  readonly url: string;
  /** Every request so far, in the order of arrival. */
  readonly requests: readonly S3Request[];
  /** Adds a fault rule. If several rules match, the first one applies. */
  fail(rule: FaultRule): AppliedRule;
  /** Removes all rules and resets stalled requests. */
  clear(): void;
  count(verb: S3Operation): number;
  /** Returns the highest number of concurrent calls of an operation. */
  concurrent(verb: S3Operation): number;
  close(): Promise<void>;
}

export type S3Operation =
  | 'PutObject'
  | 'Copy'
  | 'Create'
  | 'UploadPart'
  | 'Complete'
  | 'Abort'
  | 'ListParts'
  | 'ListUploads'
  | 'Get'
  | 'Head'
  | 'List'
  | 'Delete'
  | 'DeleteMany'
  | 'Other';

export interface S3Request {
  readonly verb: S3Operation;
  readonly method: string;
  /** Bucket, key and query, as sent. */
  readonly path: string;
  readonly headers: IncomingMessage['headers'];
  /** The response status; undefined if there is no response (yet). */
  readonly status: number | undefined;
  /** The fault that was injected. */
  readonly fault: FaultAction | undefined;
}

export interface FaultRule {
  readonly verb: S3Operation;
  /** The first call that fails, counted from now on; 1 by default. */
  readonly nth?: number;
  /** How many consecutive calls fail; 1 by default. */
  readonly times?: number;
  /** Matches only calls whose decoded path contains this. */
  readonly path?: string;
  readonly action: FaultAction;
}

export interface AppliedRule {
  /** How many calls the rule has failed. */
  readonly hits: number;
}

export type FaultAction =
  /** The proxy responds itself. The server sees the request only with `after`. */
  | {
      readonly status: number;
      readonly code: string;
      readonly message?: string;
      readonly headers?: Record<string, string>;
      readonly after?: boolean;
      /** Replaces the error document. */
      readonly body?: string;
    }
  /** Status 200 with an Error document, as S3 sends when a failure occurs after the status was sent. */
  | { readonly errorBody200: string }
  /** Resets the connection before the server sees the request. */
  | 'reset-before'
  /** Resets the connection after the server has responded, so the client does not know the outcome. */
  | 'reset-after'
  /** Never responds, and the server never sees the request. */
  | 'stall'
  /** Never responds, although the server handled the request. */
  | 'stall-after'
  /** Limits both directions to this many bytes per second. */
  | { readonly drip: number }
  /** Replaces headers of the server's response. */
  | { readonly responseHeaders: Record<string, string | undefined> }
  /** Delays the request. */
  | { readonly delayMs: number }
  /** Resets the connection after this many body bytes. */
  | { readonly shortRead: number }
  /** Truncates the body to this many bytes, with a matching Content-Length. */
  | { readonly shortBody: number }
  /** Stalls the body after this many bytes and keeps the connection open. */
  | { readonly stallAt: number }
  /** Flips one bit in the middle of the request body for uploads, or of the response body otherwise. */
  | 'flip-byte'
  /** Returns the previous page again. The first page is returned unchanged. */
  | 'repeat-page'
  /** Reverses the entries of the page. */
  | 'unsorted-page';

/**
 * Simulates a service with fewer features than the real server. It responds instead of the server, or changes the
 * server's state before the request is forwarded.
 */
export type Quirk = (
  request: Pick<S3Request, 'verb' | 'method' | 'path' | 'headers'>,
) => { readonly status: number; readonly code: string; readonly message?: string; readonly body?: string } | Promise<void> | undefined;

type RecordedRequest = { -readonly [Field in keyof S3Request]: S3Request[Field] };

export async function startS3FaultProxy(target: string, quirk?: Quirk): Promise<S3FaultProxy> {
  const upstream = new URL(target);
  const agent = new Agent({ keepAlive: true });
  const requests: RecordedRequest[] = [];
  const rules: (FaultRule & { calls: number; hits: number })[] = [];
  const running = new Map<S3Operation, { now: number; most: number }>();
  const stalled = new Set<IncomingMessage>();
  let lastPage: Buffer | undefined;

  function faultFor(verb: S3Operation, path: string): FaultAction | undefined {
    for (const rule of rules) {
      if (rule.verb !== verb || (rule.path !== undefined && !decodeURIComponent(path).includes(rule.path))) continue;
      rule.calls++;
      const first = rule.nth ?? 1;
      if (rule.calls >= first && rule.calls < first + (rule.times ?? 1)) {
        rule.hits++;
        return rule.action;
      }
    }
    return undefined;
  }

  async function handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    // A client that uses this as its HTTP proxy sends an absolute URL.
    const path = (request.url ?? '/').replace(/^http:\/\/[^/]+/, '');
    const verb = operationOf(request.method ?? 'GET', path, request.headers);
    const fault = faultFor(verb, path);
    const recorded: RecordedRequest = { verb, method: request.method ?? 'GET', path, headers: request.headers, status: undefined, fault };
    requests.push(recorded);
    const load = running.get(verb) ?? { now: 0, most: 0 };
    running.set(verb, { now: load.now + 1, most: Math.max(load.most, load.now + 1) });
    response.once('close', () => {
      const { now, most } = running.get(verb)!;
      running.set(verb, { now: now - 1, most });
    });
    response.once('finish', () => (recorded.status = response.statusCode));

    const quirkResult = quirk?.(recorded);
    await quirkResult;
    if (quirkResult !== undefined && 'status' in quirkResult) {
      await drain(request);
      respond(response, quirkResult.status, quirkResult.body ?? errorDocument(quirkResult.code, quirkResult.message));
    } else if (fault === 'reset-before') {
      reset(request.socket);
    } else if (fault === 'stall') {
      stall(request);
      request.resume();
    } else if (typeof fault === 'object' && 'status' in fault && fault.after !== true) {
      await drain(request);
      respond(response, fault.status, fault.body ?? errorDocument(fault.code, fault.message), fault.headers);
    } else if (typeof fault === 'object' && 'errorBody200' in fault) {
      await drain(request);
      respond(response, 200, errorDocument(fault.errorBody200));
    } else {
      if (typeof fault === 'object' && 'delayMs' in fault) await delay(fault.delayMs);
      await forward(request, response, fault, verb);
    }
  }

  function stall(request: IncomingMessage): void {
    stalled.add(request);
    request.once('close', () => stalled.delete(request));
  }

  async function forward(
    request: IncomingMessage,
    response: ServerResponse,
    fault: FaultAction | undefined,
    verb: S3Operation,
  ): Promise<void> {
    const { expect: _, ...headers } = request.headers;
    const outgoing = httpRequest({
      agent,
      host: upstream.hostname,
      port: upstream.port,
      method: request.method,
      path: (request.url ?? '/').replace(/^http:\/\/[^/]+/, ''),
      headers,
    });
    const responded = new Promise<IncomingMessage>((resolve, reject) => outgoing.once('response', resolve).once('error', reject));
    // Attach a handler immediately, because the error may occur while the body is still being sent.
    responded.catch(() => undefined);
    response.once('close', () => outgoing.destroy());
    const uploading = verb === 'PutObject' || verb === 'UploadPart';
    const transforms = uploading ? faultTransforms(fault, Number(request.headers['content-length'] ?? 0)) : [];
    await pipeline([request, ...transforms, outgoing]).catch(() => undefined);
    const reply = await responded;

    if (fault === 'reset-after' || fault === 'stall-after' || (typeof fault === 'object' && 'status' in fault)) {
      await drain(reply);
      if (fault === 'reset-after') reset(request.socket);
      else if (fault === 'stall-after') stall(request);
      else respond(response, fault.status, errorDocument(fault.code, fault.message), fault.headers);
    } else if (verb === 'List') {
      await forwardPage(reply, response, fault);
    } else {
      const isForResponse = !uploading || (typeof fault === 'object' && 'responseHeaders' in fault);
      await forwardBody(reply, response, isForResponse ? fault : undefined, request);
    }
  }

  async function forwardPage(reply: IncomingMessage, response: ServerResponse, fault: FaultAction | undefined): Promise<void> {
    const page = await drain(reply);
    let shown = page;
    if (fault === 'repeat-page' && lastPage !== undefined) shown = lastPage;
    if (fault === 'unsorted-page') shown = reversed(page);
    lastPage = page;
    respond(response, reply.statusCode ?? 200, shown);
  }

  async function forwardBody(
    reply: IncomingMessage,
    response: ServerResponse,
    fault: FaultAction | undefined,
    request: IncomingMessage,
  ): Promise<void> {
    const headers = { ...reply.headers };
    const replaced = typeof fault === 'object' && 'responseHeaders' in fault ? fault.responseHeaders : {};
    for (const [name, value] of Object.entries(replaced)) {
      if (value === undefined) delete headers[name];
      else headers[name] = value;
    }
    const length = Number(headers['content-length'] ?? 0);
    if (typeof fault === 'object' && 'shortBody' in fault) headers['content-length'] = String(Math.min(length, fault.shortBody));
    response.writeHead(reply.statusCode ?? 200, headers);
    // A stall in the middle of the body ends when the rules are cleared.
    if (typeof fault === 'object' && 'stallAt' in fault) stall(request);
    try {
      await pipeline([reply, ...faultTransforms(fault, length), response]);
    } catch {
      // The stream was cut on purpose, or one side disconnected. The other side must find out.
      reset(request.socket);
    }
  }

  const server = createServer((request, response) => {
    // A failed pipeline detaches the socket from its request, as when the server rejects a body without reading it.
    const { socket } = request;
    handle(request, response).catch(() => reset(socket));
  });
  server.keepAliveTimeout = 60_000;
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));

  function clear(): void {
    rules.length = 0;
    for (const request of stalled) reset(request.socket);
  }
  async function close(): Promise<void> {
    clear();
    agent.destroy();
    server.closeAllConnections();
    await new Promise<void>((resolve) => server.close(() => resolve()));
  }
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    requests,
    fail(rule) {
      const applied = { ...rule, calls: 0, hits: 0 };
      rules.push(applied);
      return applied;
    },
    clear,
    count: (verb) => requests.filter((request) => request.verb === verb).length,
    concurrent: (verb) => running.get(verb)?.most ?? 0,
    close,
    [Symbol.asyncDispose]: close,
  };
}

/**
 * Supports only path-style addressing (/bucket/key).
 * https://docs.aws.amazon.com/AmazonS3/latest/API/API_Operations_Amazon_Simple_Storage_Service.html
 */
function operationOf(method: string, path: string, headers: IncomingMessage['headers']): S3Operation {
  const url = new URL(path, 'http://s3');
  const query = url.searchParams;
  const key = url.pathname.split('/').slice(2).join('/');
  if (key === '') {
    if (query.has('versions')) return 'Other';
    if (method === 'GET' && query.has('uploads')) return 'ListUploads';
    if (method === 'GET' && (query.has('list-type') || query.has('prefix') || query.size === 0) && url.pathname !== '/') return 'List';
    return method === 'POST' && query.has('delete') ? 'DeleteMany' : 'Other';
  }
  if (query.has('uploads') && method === 'POST') return 'Create';
  if (query.has('uploadId')) {
    const operations: Record<string, S3Operation> = { PUT: 'UploadPart', POST: 'Complete', DELETE: 'Abort', GET: 'ListParts' };
    return operations[method] ?? 'Other';
  }
  for (const subresource of ['retention', 'legal-hold', 'tagging', 'acl', 'attributes']) if (query.has(subresource)) return 'Other';
  if (method === 'PUT' && headers['x-amz-copy-source'] !== undefined) return 'Copy';
  const operations: Record<string, S3Operation> = { PUT: 'PutObject', GET: 'Get', HEAD: 'Head', DELETE: 'Delete' };
  return operations[method] ?? 'Other';
}

/** Returns the transforms that inject the fault into a body. */
function faultTransforms(fault: FaultAction | undefined, length: number): Transform[] {
  if (fault === 'flip-byte') return [flip(Math.floor(length / 2))];
  if (typeof fault !== 'object') return [];
  if ('drip' in fault) return [drip(fault.drip)];
  if ('shortRead' in fault) return [cut(fault.shortRead, 'error')];
  if ('stallAt' in fault) return [cut(fault.stallAt, 'silence')];
  if ('shortBody' in fault) return [cut(fault.shortBody, 'end')];
  return [];
}

function flip(at: number): Transform {
  let position = 0;
  return new Transform({
    transform(chunk: Buffer, _encoding, done) {
      const offset = at - position;
      position += chunk.length;
      if (offset < 0 || offset >= chunk.length) {
        done(null, chunk);
        return;
      }
      const corrupted = Buffer.from(chunk);
      corrupted[offset]! ^= 0x10;
      done(null, corrupted);
    },
  });
}

function drip(bytesPerSecond: number): Transform {
  return new Transform({
    async transform(chunk: Buffer, _encoding, done) {
      const step = Math.max(1, Math.floor(bytesPerSecond / 20));
      for (let at = 0; at < chunk.length && !this.destroyed; at += step) {
        this.push(chunk.subarray(at, at + step));
        await delay(50);
      }
      done();
    },
  });
}

/** Forwards this many bytes, and then fails, stalls forever, or discards the rest. */
function cut(bytes: number, after: 'error' | 'silence' | 'end'): Transform {
  let left = bytes;
  return new Transform({
    transform(chunk: Buffer, _encoding, done) {
      const passed = chunk.subarray(0, left);
      left -= passed.length;
      if (passed.length > 0) this.push(passed);
      if (passed.length === chunk.length || after === 'end') done();
      // The bytes before the cut must reach the client first.
      else if (after === 'error') setTimeout(() => done(new Error('cut')), 20);
    },
  });
}

async function drain(stream: Readable): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for await (const chunk of stream) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks);
}

function respond(response: ServerResponse, status: number, body: Buffer | string, headers: Record<string, string> = {}): void {
  response.writeHead(status, { 'content-type': 'application/xml', 'content-length': Buffer.byteLength(body), ...headers });
  // A HEAD response has no body, regardless of Content-Length.
  response.end(response.req.method === 'HEAD' ? undefined : body);
}

function errorDocument(code: string, message = 'injected by the fault proxy'): string {
  return `<?xml version="1.0" encoding="UTF-8"?>\n<Error><Code>${code}</Code><Message>${message}</Message><RequestId>0</RequestId></Error>`;
}

function reversed(page: Buffer): Buffer {
  const text = page.toString();
  const entries = text.match(/<Contents>.*?<\/Contents>/gs) ?? [];
  if (entries.length < 2) return page;
  const start = text.indexOf(entries[0]!);
  const end = text.lastIndexOf('</Contents>') + '</Contents>'.length;
  return Buffer.from(text.slice(0, start) + entries.reverse().join('') + text.slice(end));
}
