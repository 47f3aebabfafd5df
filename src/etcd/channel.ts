/** One gRPC channel to one endpoint. It never retries: only the caller knows which calls may be repeated. */
import { type ChannelOptions, Client, connectivityState, credentials, Metadata } from '@grpc/grpc-js';
import type { SecureContext } from 'node:tls';
import { asError } from '../errors.ts';
import { type Endpoint, hostAndPort } from './endpoint.ts';
import { ConnectionError } from './error-causes.ts';
import type { TlsMaterial } from './tls.ts';

export const COMMON_OPTIONS: ChannelOptions = {
  'grpc.enable_retries': 0,
  // HTTPS_PROXY is for object stores; etcd's own client dials directly too.
  'grpc.enable_http_proxy': 0,
  // By default a member counts as unreachable for up to two minutes after it came back.
  'grpc.initial_reconnect_backoff_ms': 200,
  'grpc.max_reconnect_backoff_ms': 2_000,
  // etcd answers pings that are closer than 5 s, or without a call, with GOAWAY too_many_pings.
  'grpc.keepalive_time_ms': 30_000,
  'grpc.keepalive_timeout_ms': 10_000,
  'grpc.keepalive_permit_without_calls': 0,
  // A shared connection would make status calls wait behind a snapshot.
  'grpc.use_local_subchannel_pool': 1,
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
    return callUnary(this.#connected(), this.#endpoint, codec, request, limits);
  }

  close(): void {
    this.#client?.close();
    this.#client = undefined;
  }

  /** A new client when the TLS files changed. Running calls of the old client continue. */
  #connected(): Client {
    if (!this.#endpoint.secure) {
      this.#client ??= new Client(hostAndPort(this.#endpoint), credentials.createInsecure(), { ...COMMON_OPTIONS, ...this.#options });
      return this.#client;
    }
    const context = this.#tls.context();
    if (this.#client === undefined || context !== this.#context) {
      this.#client?.close();
      this.#context = context;
      const secured = credentials.createFromSecureContext(context, this.#tls.verification(this.#endpoint));
      this.#client = new Client(hostAndPort(this.#endpoint), secured, {
        ...COMMON_OPTIONS,
        ...this.#options,
        ...this.#tls.channelOptions(this.#endpoint),
      });
    }
    return this.#client;
  }
}

/** Sends one request. @throws the error of gRPC, or WardenError `unreachable` */
export function callUnary<Request, Reply>(
  client: Client,
  endpoint: Endpoint,
  codec: Codec<Request, Reply>,
  request: Request,
  limits: UnaryLimits,
): Promise<Reply> {
  return new Promise((resolve, reject) => {
    if (limits.signal?.aborted) {
      reject(new Error('stopped before it was sent'));
      return;
    }
    let unwatch = (): void => {};
    const call = client.makeUnaryRequest(
      codec.path,
      (value: Request) => codec.encode(value),
      (bytes: Buffer) => codec.decode(bytes),
      request,
      metadata(limits.token),
      limits.timeoutMs === undefined ? {} : { deadline: Date.now() + limits.timeoutMs },
      (error, reply) => {
        unwatch();
        if (error !== null) reject(error);
        else if (reply === undefined) reject(new Error('an empty answer'));
        else resolve(reply);
      },
    );
    unwatch = watch(client, endpoint, limits, (error) => {
      reject(error);
      call.cancel();
    });
  });
}

export interface Conversation<Reply, Result> {
  /** Undefined waits for the next answer. */
  readonly answered: (reply: Reply) => Result | undefined;
  /** Whether etcd ends the stream when nothing more is sent. A watch goes on until it is canceled. */
  readonly ends: boolean;
}

/** Sends one message on a stream, and leaves nothing open after the answer. `end` is a time of Date.now(). */
export async function converse<Request, Reply, Result>(
  client: Client,
  codec: Codec<Request, Reply>,
  request: Request,
  { answered, ends, token, end }: Conversation<Reply, Result> & { readonly token: string | undefined; readonly end: number },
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
          const result = answered(reply);
          if (result !== undefined) resolve(result);
        } catch (error) {
          reject(asError(error));
        }
      });
      stream.on('error', reject);
      stream.on('end', () => reject(new Error('the stream ended without an answer')));
      stream.write(request);
    });
  } finally {
    stream.on('error', () => {});
    if (ends) stream.end();
    else stream.cancel();
  }
}

/** gRPC itself has no dial timeout. */
function watch(client: Client, endpoint: Endpoint, { signal, dialTimeoutMs }: CallLimits, stop: (error: Error) => void): () => void {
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
