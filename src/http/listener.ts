/**
 * An HTTP listener that withstands many idle connections and slow, huge or malformed requests. It ignores request bodies.
 * The handler and the certificate can change while the socket stays bound.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Server as TlsServer } from 'node:tls';
import { asError, WardenError } from '../errors.ts';
import type { Logger } from '../telemetry/logger.ts';
import { bind, type Address } from './address.ts';
import { problem, rawResponse, send, type HttpResponse } from './response.ts';
import { Connection } from './connection.ts';
import { OpenConnections } from './open-connections.ts';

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
