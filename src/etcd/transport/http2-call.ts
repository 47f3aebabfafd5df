/**
 * A streaming gRPC call on node:http2. It uses a dedicated connection, so changed TLS files take effect and no other
 * call waits behind the stream.
 */
import { type ClientHttp2Session, type ClientHttp2Stream, connect, constants, type IncomingHttpHeaders } from 'node:http2';
import { status as Code } from '@grpc/grpc-js';
import { asError } from '../../errors.ts';
import { orUndefined } from '../../util/values.ts';
import { ContentSocket } from './content-socket.ts';
import { type Endpoint, hostAndPort } from './endpoint.ts';
import type { TlsMaterial } from './tls.ts';

/** The flow control window. Loopback needs 1 MiB; a 10 Gbit/s link with 5 ms latency needs 6 MiB. */
const WINDOW_BYTES = 8 * 1024 * 1024;
/** etcd sends GOAWAY too_many_pings if pings are less than 5 s apart. */
const PING_INTERVAL_MS = 30_000;
const PING_TIMEOUT_MS = 10_000;
/** A hung member does not read the stream reset either. */
const CANCEL_TIMEOUT_MS = 1_000;

export interface StreamLimits {
  readonly token: string | undefined;
  readonly dialTimeoutMs: number;
}

interface StreamOptions extends StreamLimits {
  readonly endpoint: Endpoint;
  readonly tls: TlsMaterial;
  /** For example `Maintenance/Snapshot`. */
  readonly method: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** A parser error fails the call. See `ContentSink` for how long chunks stay valid. */
  readonly parser: { write(chunk: Buffer): void; turnEnds?(): void; readonly atBoundary: boolean };
  /** See `ContentSink`. */
  readonly batchDelayMs?: number;
  /** Called once, unless the call is canceled. The error has gRPC's `code` and `details`, and is undefined on success. */
  readonly ended: (error: Error | undefined) => void;
}

export interface StreamCall {
  /** The caller writes the request to this stream. */
  readonly request: ClientHttp2Stream;
  /** Stops reading until `resume`. */
  readonly pause: () => void;
  readonly resume: () => void;
  /** Also cancels the call on the member. No callback is invoked afterwards. */
  readonly cancel: () => void;
}

export function callStream({
  endpoint,
  tls,
  method,
  headers,
  token,
  dialTimeoutMs,
  parser,
  batchDelayMs,
  ended,
}: StreamOptions): StreamCall {
  let done = false;
  let ending = false;
  let trailers: IncomingHttpHeaders | undefined;
  /** Content that arrived together with the headers, which node:http2 reports slightly later. */
  let early: Buffer[] | undefined = [];
  const socket = new ContentSocket(endpoint, tls, {
    content: (bytes) => parse(() => (early === undefined ? parser.write(bytes) : void early.push(Buffer.from(bytes)))),
    batchDelayMs,
    turnEnds: parser.turnEnds === undefined ? undefined : () => parse(() => parser.turnEnds?.()),
  });
  const session = openSession(endpoint, socket);
  const request = session.request({ ...headersOf(endpoint, method, token), ...headers });

  function finish(error: Error | undefined): void {
    if (done) return;
    done = true;
    stopTimers();
    ended(error);
    session.destroy();
  }

  function parse(step: () => void): void {
    if (done) return;
    try {
      step();
    } catch (error) {
      finish(failure(Code.INTERNAL, asError(error).message));
    }
  }

  const dial = setTimeout(() => finish(dialTimeout(dialTimeoutMs)), dialTimeoutMs);
  const pings = keepAlive(session, socket, () => finish(failure(Code.UNAVAILABLE, `no response to a ping within ${PING_TIMEOUT_MS} ms`)));
  function stopTimers(): void {
    clearTimeout(dial);
    pings.stop();
  }

  // Only the SETTINGS frame proves that the server speaks HTTP/2.
  session.once('remoteSettings', () => {
    clearTimeout(dial);
    if (!session.destroyed) session.setLocalWindowSize(WINDOW_BYTES);
  });
  session.on('error', (error) => finish(failure(Code.UNAVAILABLE, asError(error).message)));
  session.on('close', () => void (ending || finish(failure(Code.UNAVAILABLE, 'the connection was closed'))));

  request.on('response', (received) => {
    // If the call fails before the first message, the status is in the headers and no trailers follow.
    if (received['grpc-status'] !== undefined) trailers = received;
    else if (received[':status'] !== constants.HTTP_STATUS_OK) finish(failure(Code.UNKNOWN, `HTTP status ${received[':status']}`));
    else {
      const chunks = early ?? [];
      early = undefined;
      parse(() => {
        for (const chunk of chunks) parser.write(chunk);
        parser.turnEnds?.();
      });
    }
  });
  request.on('trailers', (received) => {
    trailers = received;
  });
  request.resume(); // the payload bypasses this stream, so it only emits its end
  request.on('end', () => {
    // The connection may close before the parser has received all content.
    ending = true;
    socket.afterTurn(() => finish(outcome(trailers, request, parser.atBoundary)));
  });
  request.on('error', (error) => finish(failure(Code.UNAVAILABLE, asError(error).message)));
  request.on('close', () => void (ending || finish(failure(Code.UNAVAILABLE, 'the stream was closed'))));

  return {
    request,
    pause: () => socket.hold(),
    resume() {
      socket.release();
      pings.extend();
    },
    cancel() {
      if (done) return;
      done = true;
      stopTimers();
      request.on('error', () => {});
      // Destroy the session only after the reset is written. Otherwise the member would have to detect the broken connection.
      if (!socket.connected) {
        session.destroy();
        return;
      }
      request.close(constants.NGHTTP2_CANCEL, () => session.destroy());
      setTimeout(() => session.destroy(), CANCEL_TIMEOUT_MS).unref();
    },
  };
}

function openSession(endpoint: Endpoint, socket: ContentSocket): ClientHttp2Session {
  return connect(endpoint.url, {
    settings: { initialWindowSize: WINDOW_BYTES, enablePush: false },
    createConnection: () => socket,
  });
}

function headersOf(endpoint: Endpoint, method: string, token: string | undefined): Record<string, string> {
  return {
    ':method': 'POST',
    ':path': `/etcdserverpb.${method}`,
    ':authority': hostAndPort(endpoint),
    'content-type': 'application/grpc',
    te: 'trailers',
    'user-agent': 'etcd-warden',
    ...(token === undefined ? {} : { token }),
  };
}

/** @returns undefined if the call succeeded */
function outcome(trailers: IncomingHttpHeaders | undefined, request: ClientHttp2Stream, atBoundary: boolean): Error | undefined {
  const status = trailers?.['grpc-status'];
  if (trailers === undefined || status === undefined) {
    const reset = request.rstCode === constants.NGHTTP2_NO_ERROR ? '' : `, HTTP/2 code ${request.rstCode}`;
    return failure(Code.UNAVAILABLE, `the stream ended without a status${reset}`);
  }
  const code = Number(status);
  if (code !== 0) return failure(code, decode(String(trailers['grpc-message'] ?? `status ${code}`)));
  return atBoundary ? undefined : failure(Code.INTERNAL, 'the stream ended inside a message');
}

function decode(text: string): string {
  return orUndefined(() => decodeURIComponent(text)) ?? text;
}

/** No ping response can arrive while the socket is held, so the timeout is extended. */
function keepAlive(session: ClientHttp2Session, socket: ContentSocket, onTimeout: () => void): { stop(): void; extend(): void } {
  let pingTimer: NodeJS.Timeout | undefined;
  const interval = setInterval(() => {
    if (session.destroyed || session.closed || pingTimer !== undefined) return;
    pingTimer = setTimeout(() => {
      if (socket.isHeld) pingTimer?.refresh();
      else onTimeout();
    }, PING_TIMEOUT_MS);
    session.ping(() => {
      clearTimeout(pingTimer);
      pingTimer = undefined;
    });
  }, PING_INTERVAL_MS);
  return {
    stop() {
      clearInterval(interval);
      clearTimeout(pingTimer);
    },
    extend: () => void pingTimer?.refresh(),
  };
}

export function failure(code: number, details: string): Error {
  return Object.assign(new Error(details), { code, details });
}

/** `explainCall` turns `dialTimedOut` into a `ConnectionError`. */
export function dialTimeout(timeoutMs: number): Error {
  return Object.assign(failure(Code.UNAVAILABLE, `no connection within ${timeoutMs} ms`), { dialTimedOut: true });
}
