/**
 * An HTTP listener that withstands many idle connections and slow, huge or malformed requests. It ignores request bodies.
 * The handler and the certificate can change while the socket stays bound.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer, type Server, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { Server as TlsServer } from 'node:tls';
import { asError, WardenError } from '../errors.ts';
import type { Logger } from '../telemetry/logger.ts';
import { type Address, bind } from './address.ts';
import { type HttpResponse, problem, rawResponse, send } from './response.ts';

export interface Request {
  readonly method: string;
  /** The path is not percent-decoded. */
  readonly path: string;
  readonly query?: URLSearchParams;
  readonly headers: IncomingMessage['headers'];
}

export type Handler = (request: Request) => HttpResponse | Promise<HttpResponse>;

export interface Tls {
  readonly cert: string;
  readonly key: string;
}

export interface Service {
  readonly handler: Handler;
  /** Undefined means plain HTTP. */
  readonly tls?: Tls | undefined;
}

export interface ListenerOptions extends Service {
  readonly address: Address;
  /** The name of the option that sets the address, for errors and logs. */
  readonly option: string;
  readonly logger: Logger;
  readonly maxConnections?: number;
  /** The timeout for a TLS handshake, and for the headers of a request. */
  readonly headersTimeoutMs?: number;
}

export interface Listener {
  readonly address: Address;
  /**
   * Switches the handler from the next request on, and the certificate (or none) from the next connection on.
   * @throws WardenError `config-invalid` if the certificate and key cannot be used; the listener is then unchanged
   */
  serve(service: Service): void;
  /** Closes idle connections immediately, and busy connections after a second. */
  close(): Promise<void>;
}

const MAX_CONNECTIONS = 256;
const MAX_HEADER_BYTES = 16 * 1024;
const MAX_BODY_BYTES = 64 * 1024;
const HEADERS_TIMEOUT_MS = 10_000;
const RESPONSE_TIMEOUT_MS = 30_000;

type Rejection = readonly [response: HttpResponse, statusText: string];
const BAD_REQUEST: Rejection = [problem(400, 'bad-request', 'the request is not valid HTTP'), 'Bad Request'];
const REQUEST_TIMEOUT: Rejection = [problem(408, 'request-timeout', 'timed out waiting for the request headers'), 'Request Timeout'];
const BODY_TOO_LONG = problem(413, 'body-too-long', 'the request body is longer than 64 KiB; send no body');
const PARSE_ERROR_REJECTIONS: Readonly<Record<string, Rejection>> = {
  HPE_HEADER_OVERFLOW: [problem(431, 'headers-too-long', 'the request headers are longer than 16 KiB'), 'Request Header Fields Too Large'],
  HPE_CHUNK_EXTENSIONS_OVERFLOW: [BODY_TOO_LONG, 'Payload Too Large'],
};

/** @throws WardenError `address-unusable`, or `config-invalid` if the certificate and key cannot be used */
export async function listen(options: ListenerOptions): Promise<Listener> {
  const { option, logger } = options;
  const requestTimeoutMs = options.headersTimeoutMs ?? HEADERS_TIMEOUT_MS;
  let { handler } = options;
  // An import would read every export of node:http. Some of them load undici (fetch), which would stay in the daemon's memory.
  const http = process.getBuiltinModule('node:http');
  // Only parses requests. Node's documentation allows passing any Duplex to its `connection` event.
  const parser = http.createServer({ maxHeaderSize: MAX_HEADER_BYTES, requireHostHeader: false });
  const server = createServer({ allowHalfOpen: true, noDelay: true });
  const connections = new OpenConnections(server, options.maxConnections ?? MAX_CONNECTIONS);

  const admit = (socket: Socket): void => {
    const connection = new Connection(socket, { requestTimeoutMs, responseTimeoutMs: RESPONSE_TIMEOUT_MS }, (timedOut) =>
      rejectRequest(timedOut, REQUEST_TIMEOUT),
    );
    connections.used(connection);
    parser.emit('connection', connection);
  };
  const createTlsServer = (tls: Tls | undefined): TlsServer | undefined => {
    if (tls === undefined) return undefined;
    try {
      return process
        .getBuiltinModule('node:tls')
        .createServer({ ...tls, handshakeTimeout: requestTimeoutMs, ALPNProtocols: ['http/1.1'] }, admit)
        .on('tlsClientError', (_error, socket) => socket.destroy());
    } catch (error) {
      throw new WardenError('config-invalid', `${option}: the certificate and key cannot be used: ${asError(error).message}`, {
        cause: error,
      });
    }
  };
  let tlsServer = createTlsServer(options.tls);

  const serve = (request: IncomingMessage, response: ServerResponse): void => {
    const connection = request.socket as unknown as Connection;
    if (connection.destroyed) return;
    connection.requestStarted();
    response.once('close', () => {
      connection.requestFinished();
      connections.used(connection);
    });
    void respond(request, response, handler, options);
  };
  parser.on('request', serve);
  parser.on('checkContinue', serve);
  parser.on('checkExpectation', serve);
  parser.on('clientError', (error: NodeJS.ErrnoException, socket) =>
    rejectRequest(socket, PARSE_ERROR_REJECTIONS[error.code ?? ''] ?? BAD_REQUEST),
  );
  parser.on('upgrade', (_request, socket) => socket.destroy());
  parser.on('connect', (_request, socket) => socket.destroy());
  server.on('connection', (socket: Socket) => {
    if (tlsServer === undefined) admit(socket);
    else tlsServer.emit('connection', socket);
  });

  const address = await bind(server, options.address, option);
  server.on('error', (error) => logger.warn({ error, listener: option }, 'listener error'));
  return {
    address,
    serve(service) {
      tlsServer = createTlsServer(service.tls);
      handler = service.handler;
    },
    close: () => connections.close(),
  };
}

function rejectRequest(socket: Duplex, [reply, statusText]: Rejection): void {
  // While another response is being sent, an error response would be interleaved with it.
  if (socket.writable && !(socket instanceof Connection && socket.busy)) socket.end(rawResponse(reply, statusText));
  else socket.destroy();
}

async function respond(request: IncomingMessage, response: ServerResponse, handler: Handler, options: ListenerOptions): Promise<void> {
  try {
    send(response, await handleRequest(request, handler));
  } catch (thrown) {
    options.logger.error({ error: asError(thrown), listener: options.option }, 'failed to handle a request');
    send(response, problem(500, 'failed', 'unexpected error; see the daemon log for the cause'));
  }
}

function handleRequest(request: IncomingMessage, handler: Handler): HttpResponse | Promise<HttpResponse> {
  const { headers, httpVersion, method = 'GET', url = '/' } = request;
  if (headers.host === undefined && httpVersion === '1.1') return problem(400, 'bad-request', 'the Host header is missing');
  if (headers.expect !== undefined && !/^100-continue$/i.test(headers.expect))
    return problem(417, 'expectation-failed', 'the Expect header must be 100-continue');
  if (Number(headers['content-length'] ?? 0) > MAX_BODY_BYTES) return BODY_TOO_LONG;
  drain(request);
  const [path = '/'] = url.split('?', 1);
  return handler({ method, path, query: new URLSearchParams(url.slice(path.length)), headers });
}

/** Discards the request body, and closes the connection if the body is too long. */
function drain(request: IncomingMessage): void {
  let bytes = 0;
  request.on('data', (chunk: Buffer) => {
    bytes += chunk.length;
    if (bytes > MAX_BODY_BYTES) request.destroy();
  });
}

/** The grace period for in-flight requests when the listener closes. */
const CLOSE_GRACE_PERIOD_MS = 1_000;

interface OpenConnection {
  readonly socket: Socket;
  /** Undefined during the TLS handshake. */
  connection?: Connection;
}

class OpenConnections {
  readonly #server: Server;
  readonly #limit: number;
  /** Keyed by client address and port, in least recently used order. */
  readonly #open = new Map<string, OpenConnection>();

  constructor(server: Server, limit: number) {
    this.#server = server;
    this.#limit = limit;
    server.on('connection', (socket: Socket) => this.#add(socket));
  }

  used(connection: Connection): void {
    const entry = this.#open.get(connection.peer);
    if (entry === undefined) return;
    entry.connection = connection;
    this.#open.delete(connection.peer);
    this.#open.set(connection.peer, entry);
  }

  /**
   * When the listener is full, closes the connection that has been idle longest. Node's own limit rejects the newest
   * connection instead, which would let idle clients lock out the probes.
   */
  #add(socket: Socket): void {
    const peer = peerOf(socket);
    this.#open.set(peer, { socket });
    socket.on('error', () => socket.destroy());
    socket.once('close', () => {
      if (this.#open.get(peer)?.socket === socket) this.#open.delete(peer);
    });
    if (this.#open.size <= this.#limit) return;
    const all = [...this.#open];
    const [oldest, entry] = all.find(([, { connection }]) => connection?.busy !== true) ?? all[0]!;
    this.#open.delete(oldest);
    entry.socket.destroy();
  }

  /** Closes idle connections immediately, and busy connections after {@link CLOSE_GRACE_PERIOD_MS}. */
  async close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    for (const { socket, connection } of this.#open.values()) if (connection?.busy !== true) socket.destroy();
    const timer = setTimeout(() => {
      for (const { socket } of this.#open.values()) socket.destroy();
    }, CLOSE_GRACE_PERIOD_MS);
    await closed;
    clearTimeout(timer);
  }
}

// Limits how fast one client's requests reach node:http, and how long the client may take. node:http processes a 64 KiB
// chunk without yielding: up to 1900 requests, which block the event loop for 50 ms. This stream forwards small pieces
// instead, and holds back the next piece until the earlier requests have their responses.

/** Fits seven of the shortest possible requests. */
const PIECE_BYTES = 256;
/**
 * How long the socket stays open after the last response. An immediate reset would prevent a client that is still
 * sending from reading the response.
 */
const LINGER_MS = 1_000;

export interface ConnectionLimits {
  /** The timeout for the client to send the headers of its next request. */
  readonly requestTimeoutMs: number;
  /** The timeout from receiving a request until its response is sent. */
  readonly responseTimeoutMs: number;
}

/** Identifies a connection of a listener. A TLS socket is a different object than the accepted socket, but has the same peer. */
function peerOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`;
}

class Connection extends Duplex {
  readonly peer: string;
  readonly #socket: Socket;
  readonly #limits: ConnectionLimits;
  readonly #onRequestTimeout: (connection: Connection) => void;
  #deadline: NodeJS.Timeout;
  /** Data that has been received but not yet forwarded. */
  #buffered: Buffer = Buffer.alloc(0);
  #ended = false;
  #pendingRequests = 0;
  #hasPartialRequest = false;
  #isClosing = false;

  /** @param onRequestTimeout called if the client started a request and did not finish its headers in time */
  constructor(socket: Socket, limits: ConnectionLimits, onRequestTimeout: (connection: Connection) => void) {
    super();
    this.peer = peerOf(socket);
    this.#socket = socket;
    this.#limits = limits;
    this.#onRequestTimeout = onRequestTimeout;
    this.#deadline = this.#startTimer(limits.requestTimeoutMs);
    socket.on('data', (chunk: Buffer) => this.#receive(chunk));
    socket.on('end', () => {
      this.#ended = true;
      this.#forward();
    });
    socket.on('error', () => this.destroy());
    socket.on('close', () => this.destroy());
  }

  get busy(): boolean {
    return this.#pendingRequests > 0;
  }

  /** Call this when a request starts, and {@link requestFinished} when it finishes, even if the client has disconnected. */
  requestStarted(): void {
    this.#pendingRequests += 1;
    this.#restartTimer(this.#limits.responseTimeoutMs);
  }

  requestFinished(): void {
    this.#pendingRequests -= 1;
    if (this.busy || this.#isClosing || this.destroyed) return;
    this.#hasPartialRequest = this.#buffered.length > 0;
    this.#restartTimer(this.#limits.requestTimeoutMs);
    // Other connections get their turn first.
    setImmediate(() => this.#forward());
  }

  #receive(chunk: Buffer): void {
    if (this.#isClosing) return;
    this.#hasPartialRequest = true;
    this.#buffered = this.#buffered.length === 0 ? chunk : Buffer.concat([this.#buffered, chunk]);
    this.#forward();
  }

  #forward(): void {
    while (this.#buffered.length > 0 && !this.busy && !this.#isClosing && !this.destroyed) {
      const piece = this.#buffered.subarray(0, PIECE_BYTES);
      this.#buffered = this.#buffered.subarray(piece.length);
      this.push(piece);
    }
    if (this.#buffered.length > 0) this.#socket.pause();
    else this.#socket.resume();
    if (this.#ended && this.#buffered.length === 0 && !this.busy && !this.readableEnded) this.push(null);
  }

  #startTimer(ms: number): NodeJS.Timeout {
    return setTimeout(() => this.#expire(), ms).unref();
  }

  #restartTimer(ms: number): void {
    clearTimeout(this.#deadline);
    this.#deadline = this.#startTimer(ms);
  }

  #expire(): void {
    if (this.#hasPartialRequest && !this.busy && !this.#isClosing) this.#onRequestTimeout(this);
    else this.destroy();
  }

  override _read(): void {
    // Data is pushed when it is forwarded, not on demand.
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: (error?: Error | null) => void): void {
    this.#socket.write(chunk, done);
  }

  /** Runs after the last response. Ignores further data until the client closes the connection or LINGER_MS have passed. */
  override _final(done: () => void): void {
    this.#isClosing = true;
    this.#buffered = Buffer.alloc(0);
    this.#restartTimer(LINGER_MS);
    this.#socket.end();
    this.#socket.resume();
    done();
  }

  override _destroy(error: Error | null, done: (error?: Error | null) => void): void {
    clearTimeout(this.#deadline);
    this.#socket.destroy();
    done(error);
  }
}
