/** A gRPC channel to one endpoint. It never retries, because only the caller knows which calls are safe to retry. */
import { type ChannelOptions, Client, connectivityState, credentials, Metadata } from '@grpc/grpc-js';
import type { SecureContext } from 'node:tls';
import { asError } from '../../errors.ts';
import { grpcTargetOf } from './alias-resolver.ts';
import type { Endpoint } from './endpoint.ts';
import { ConnectionError } from '../error-causes.ts';
import type { TlsMaterial } from './tls.ts';

export const COMMON_OPTIONS: ChannelOptions = {
  'grpc.enable_retries': 0,
  // HTTPS_PROXY is for object stores; etcd's own client dials directly too.
  'grpc.enable_http_proxy': 0,
  // With the default backoff, a member appears unreachable for up to two minutes after it has recovered.
  'grpc.initial_reconnect_backoff_ms': 200,
  'grpc.max_reconnect_backoff_ms': 2_000,
  // etcd sends GOAWAY too_many_pings if pings are less than 5 s apart or arrive without an active call.
  'grpc.keepalive_time_ms': 30_000,
  'grpc.keepalive_timeout_ms': 10_000,
  'grpc.keepalive_permit_without_calls': 0,
  // A shared connection would make status calls wait behind a snapshot.
  'grpc.use_local_subchannel_pool': 1,
  // With HTTP/2's default window, a response takes one round trip for each 64 KiB.
  'grpc-node.flow_control_window': 4 * 2 ** 20,
};

export interface Codec<Request, Reply> {
  readonly path: string;
  encode(request: Request): Buffer;
  decode(bytes: Buffer): Reply;
}

export interface CallLimits {
  readonly token: string | undefined;
  readonly dialTimeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

export interface UnaryLimits extends CallLimits {
  readonly timeoutMs: number | undefined;
}

export class Channel {
  readonly #endpoint: Endpoint;
  readonly #tls: TlsMaterial;
  readonly #options: ChannelOptions;
  #client: Client | undefined;
  #context: SecureContext | undefined;

  constructor(endpoint: Endpoint, tls: TlsMaterial, options: ChannelOptions) {
    this.#endpoint = endpoint;
    this.#tls = tls;
    this.#options = options;
  }

  unary<Request, Reply>(codec: Codec<Request, Reply>, request: Request, limits: UnaryLimits): Promise<Reply> {
    return callUnary(this.#currentClient(), this.#endpoint, codec, request, limits);
  }

  close(): void {
    this.#client?.close();
    this.#client = undefined;
  }

  /** Creates a new client if the TLS files have changed. Calls in flight on the old client continue. */
  #currentClient(): Client {
    if (!this.#endpoint.secure) {
      this.#client ??= new Client(grpcTargetOf(this.#endpoint), credentials.createInsecure(), { ...COMMON_OPTIONS, ...this.#options });
      return this.#client;
    }
    const context = this.#tls.context();
    if (this.#client === undefined || context !== this.#context) {
      this.#client?.close();
      this.#context = context;
      const secured = credentials.createFromSecureContext(context, this.#tls.verification(this.#endpoint));
      this.#client = new Client(grpcTargetOf(this.#endpoint), secured, {
        ...COMMON_OPTIONS,
        ...this.#options,
        ...this.#tls.channelOptions(this.#endpoint),
      });
    }
    return this.#client;
  }
}

/** Sends one request. @throws the gRPC error, or WardenError `unreachable` */
export function callUnary<Request, Reply>(
  client: Client,
  endpoint: Endpoint,
  codec: Codec<Request, Reply>,
  request: Request,
  limits: UnaryLimits,
): Promise<Reply> {
  return new Promise((resolve, reject) => {
    if (limits.signal?.aborted) {
      reject(new Error('aborted before the request was sent'));
      return;
    }
    let removeGuard = (): void => {};
    const call = client.makeUnaryRequest(
      codec.path,
      (value: Request) => codec.encode(value),
      (bytes: Buffer) => codec.decode(bytes),
      request,
      metadata(limits.token),
      limits.timeoutMs === undefined ? {} : { deadline: Date.now() + limits.timeoutMs },
      (error, reply) => {
        removeGuard();
        if (error !== null) reject(error);
        else if (reply === undefined) reject(new Error('empty response'));
        else resolve(reply);
      },
    );
    removeGuard = guardCall(client, endpoint, limits, (error) => {
      reject(error);
      call.cancel();
    });
  });
}

export interface StreamExchange<Reply, Result> {
  /** Returns undefined to wait for the next response. */
  readonly onResponse: (reply: Reply) => Result | undefined;
  /** Whether etcd closes the stream once the client stops sending. A watch stays open until it is canceled. */
  readonly ends: boolean;
}

/** Sends one message on a stream, and closes the stream after the response. `end` is the deadline as a Date.now() value. */
export async function exchangeOnStream<Request, Reply, Result>(
  client: Client,
  codec: Codec<Request, Reply>,
  request: Request,
  { onResponse, ends, token, end }: StreamExchange<Reply, Result> & { readonly token: string | undefined; readonly end: number },
): Promise<Result> {
  const stream = client.makeBidiStreamRequest(
    codec.path,
    (value: Request) => codec.encode(value),
    (bytes: Buffer) => codec.decode(bytes),
    metadata(token),
    { deadline: end },
  );
  try {
    return await new Promise<Result>((resolve, reject) => {
      stream.on('data', (reply: Reply) => {
        try {
          const result = onResponse(reply);
          if (result !== undefined) resolve(result);
        } catch (error) {
          reject(asError(error));
        }
      });
      stream.on('error', reject);
      stream.on('end', () => reject(new Error('the stream ended without a response')));
      stream.write(request);
    });
  } finally {
    stream.on('error', () => {});
    if (ends) stream.end();
    else stream.cancel();
  }
}

/** Enforces the abort signal and the dial timeout. gRPC has no dial timeout of its own. */
function guardCall(client: Client, endpoint: Endpoint, { signal, dialTimeoutMs }: CallLimits, stop: (error: Error) => void): () => void {
  const onAbort = (): void => stop(new Error('stopped', { cause: signal?.reason }));
  signal?.addEventListener('abort', onAbort, { once: true });
  const timer = setTimeout(() => {
    if (client.getChannel().getConnectivityState(false) === connectivityState.READY) return;
    stop(new ConnectionError('dial-timeout', `no connection to ${endpoint.url} within ${dialTimeoutMs} ms`));
  }, dialTimeoutMs);
  return () => {
    clearTimeout(timer);
    signal?.removeEventListener('abort', onAbort);
  };
}

function metadata(token: string | undefined): Metadata {
  const result = new Metadata();
  if (token !== undefined) result.set('token', token);
  return result;
}
