/**
 * The failover client's connection to one endpoint. The member must report its cluster ID before anything else is sent,
 * and again after each disconnect. The address may lead to a foreign member, such as one that was restored alone, and a
 * lock there protects nothing.
 */
import { Client, connectivityState, credentials as grpcCredentials, status as Code } from '@grpc/grpc-js';
import type { SecureContext } from 'node:tls';
import { WardenError } from '../../errors.ts';
import { BYTES, readBytes, readTag } from '../../mvcc/protobuf.ts';
import { abortable, explainCall, interruption } from '../client/call-errors.ts';
import { callUnary, type Codec, COMMON_OPTIONS, exchangeOnStream, type StreamExchange } from '../transport/channel.ts';
import { RANGE_PAGE, STATUS } from '../transport/codecs.ts';
import { type Credentials, credentialsOf } from '../client/credentials.ts';
import type { Endpoint } from '../transport/endpoint.ts';
import { failure } from '../transport/http2-call.ts';
import { hex } from '../ids.ts';
import { type ReportedIdentity, type Identity, OTHER_CLUSTER_HINT } from '../cluster/cluster-selection.ts';
import { identityOf } from '../client/member-client.ts';
import { withTimeout } from '../../util/timeouts.ts';
import type { ClusterAccess } from '../types.ts';
import { parseHeader } from '../transport/watch-parser.ts';
import { grpcTargetOf } from '../transport/alias-resolver.ts';

/** Calls to one member. They all share the deadline of the attempt. */
export interface Attempt {
  readonly clusterId: bigint;
  readonly call: <Request, Reply>(codec: Codec<Request, Reply>, request: Request) => Promise<Reply>;
  /** Sends one message on a stream. */
  readonly exchange: <Request, Reply, Result>(
    codec: Codec<Request, Reply>,
    request: Request,
    conversation: StreamExchange<Reply, Result>,
  ) => Promise<Result>;
}

export interface LinkCall {
  readonly what: string;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  /** Nothing is sent to members of a different cluster. */
  readonly clusterId: bigint;
}

interface AttemptLimits extends Pick<LinkCall, 'clusterId' | 'signal'> {
  /** The deadline, as a Date.now() value. */
  readonly end: number;
  readonly token: string | undefined;
}

interface Connection {
  readonly client: Client;
  readonly context: SecureContext | undefined;
  disconnects: number;
  /** Undefined until the member responds, and after each disconnect. */
  identity: ReportedIdentity | undefined;
  /** Set when a different cluster responded on this connection, which closes the connection. */
  foreign: Identity | undefined;
}

export class EndpointLink {
  readonly endpoint: Endpoint;
  /** The last reported identity and its performance.now() time. The connection may have dropped since. */
  last: { readonly identity: Identity; readonly atMs: number } | undefined;
  readonly #access: ClusterAccess;
  readonly #credentials: Credentials;
  readonly #maxReplyBytes: number;
  readonly #closed = new AbortController();
  #connection: Connection | undefined;
  #pendingIdentity: Promise<ReportedIdentity> | undefined;
  #lastRequestMs = Number.NEGATIVE_INFINITY;

  constructor(access: ClusterAccess, endpoint: Endpoint, maxReplyBytes: number) {
    this.#access = access;
    this.#credentials = credentialsOf(access);
    this.endpoint = endpoint;
    this.#maxReplyBytes = maxReplyBytes;
  }

  get currentIdentity(): ReportedIdentity | undefined {
    return this.#connection?.identity;
  }

  get sinceLastRequestMs(): number {
    return performance.now() - this.#lastRequestMs;
  }

  /** Requests the member's cluster ID and member ID. Concurrent callers share one request. */
  identify(signal: AbortSignal | undefined): Promise<ReportedIdentity> {
    this.#pendingIdentity ??= this.#fetchIdentity()
      .catch((error: unknown) => {
        // Otherwise gRPC would try to connect every two seconds.
        this.drop();
        throw error;
      })
      .finally(() => {
        this.#pendingIdentity = undefined;
      });
    return abortable(this.#pendingIdentity, signal, `identifying the member at ${this.endpoint.url}`);
  }

  /** @throws WardenError `cluster-ids-disagree` if a member of a different cluster responds */
  async call<T>({ what, timeoutMs, signal, clusterId }: LinkCall, operation: (attempt: Attempt) => Promise<T>): Promise<T> {
    const end = Date.now() + timeoutMs;
    const { tls } = this.#credentials;
    const context = { endpoint: this.endpoint.url, method: what, user: this.#access.user, signal, deadlineMs: timeoutMs, tls };
    const attempt = (timeoutSignal: AbortSignal): Promise<T> =>
      this.#credentials.authenticated(this.endpoint, { signal: timeoutSignal, optional: false }, async (token) => {
        const connection = await this.#admit(clusterId, timeoutSignal);
        try {
          if (signal?.aborted) throw interruption(signal, what);
          const result = await abortable(operation(this.#attempt(connection, { clusterId, end, signal, token })), signal, what);
          if (connection.foreign === undefined) return result;
        } catch (error) {
          if (connection.foreign === undefined) throw explainCall(error, context);
        }
        throw strayError(this.#access.name, connection.foreign, clusterId);
      });
    try {
      return await withTimeout(timeoutMs, signal, attempt);
    } catch (error) {
      // TCP may take 15 minutes to detect a dead connection, so do not reuse this one.
      if (error instanceof WardenError && CONNECTION_FAILURE_CODES.has(error.code) && signal?.aborted !== true) this.drop();
      throw error;
    }
  }

  /** Whether the member serves a linearizable read, which proves that it is part of a quorum. */
  async hasQuorum(call: LinkCall): Promise<boolean> {
    try {
      await this.call(call, (attempt) => attempt.call(RANGE_PAGE, { key: Buffer.from('health'), limit: 1n, keysOnly: true }));
      return true;
    } catch (error) {
      return error instanceof WardenError && error.code === 'permission-denied';
    }
  }

  drop(): void {
    const connection = this.#connection;
    this.#connection = undefined;
    connection?.client.close();
  }

  close(): void {
    this.#closed.abort();
    this.drop();
  }

  async #admit(clusterId: bigint, signal: AbortSignal): Promise<Connection> {
    const connection = this.#currentConnection();
    // A different member can respond only after a disconnect.
    const identity = connection.identity ?? (await this.identify(signal));
    if (identity.clusterId !== clusterId) throw strayError(this.#access.name, identity, clusterId);
    return this.#currentConnection();
  }

  async #fetchIdentity(): Promise<ReportedIdentity> {
    const { requestTimeoutMs: timeoutMs, dialTimeoutMs, user } = this.#access;
    const { signal } = this.#closed;
    const { url } = this.endpoint;
    const context = { endpoint: url, method: 'Maintenance/Status', user, signal, deadlineMs: timeoutMs, tls: this.#credentials.tls };
    this.#lastRequestMs = performance.now();
    for (let isRetry = false; ; isRetry = true) {
      const connection = this.#currentConnection();
      const { disconnects } = connection;
      // Older releases respond without authentication, which may be impossible without quorum.
      const reply = await this.#credentials.authenticated(this.endpoint, { signal, optional: true }, (token) =>
        callUnary(connection.client, this.endpoint, STATUS, {}, { token, timeoutMs, dialTimeoutMs, signal }).catch((error: unknown) => {
          throw explainCall(error, context);
        }),
      );
      const identity = identityOf(url, reply);
      this.last = { identity, atMs: performance.now() };
      if (connection.disconnects === disconnects) connection.identity = identity;
      // Otherwise the connection dropped during the call, so identify the member on the new connection.
      if (connection === this.#connection && connection.identity !== undefined) return identity;
      if (isRetry) throw new WardenError('unreachable', `the connection to ${url} keeps dropping`);
    }
  }

  #currentConnection(): Connection {
    if (this.#closed.signal.aborted) throw new WardenError('interrupted', `the connection to ${this.endpoint.url} was closed`);
    const { secure } = this.endpoint;
    const context = secure ? this.#credentials.tls.context() : undefined;
    if (this.#connection !== undefined && this.#connection.context === context) return this.#connection;
    this.drop();
    const { tls } = this.#credentials;
    const secured =
      context === undefined
        ? grpcCredentials.createInsecure()
        : grpcCredentials.createFromSecureContext(context, tls.verification(this.endpoint));
    const client = new Client(grpcTargetOf(this.endpoint), secured, {
      ...COMMON_OPTIONS,
      'grpc.max_receive_message_length': this.#maxReplyBytes,
      ...(secure ? tls.channelOptions(this.endpoint) : {}),
    });
    const connection: Connection = { client, context, disconnects: 0, identity: undefined, foreign: undefined };
    onDisconnect(client, () => {
      connection.disconnects++;
      connection.identity = undefined;
    });
    this.#connection = connection;
    return connection;
  }

  #attempt(connection: Connection, { clusterId, end, signal, token }: AttemptLimits): Attempt {
    const { dialTimeoutMs } = this.#access;
    const refuseStray = (): void => {
      if (connection.foreign !== undefined) throw failure(Code.FAILED_PRECONDITION, 'a different cluster responded');
    };
    const requireMember = (): void => {
      refuseStray();
      // After a disconnect, gRPC would reconnect to whichever member is now behind the address.
      if (connection.identity === undefined) throw failure(Code.UNAVAILABLE, 'the connection was lost');
    };
    const watched = <Request, Reply>(codec: Codec<Request, Reply>): Codec<Request, Reply> => ({
      path: codec.path,
      encode: (request) => codec.encode(request),
      decode: (bytes) => {
        this.#checkResponseHeader(bytes, connection);
        return codec.decode(bytes);
      },
    });
    return {
      clusterId,
      call: async (codec, request) => {
        requireMember();
        const limits = { token, signal, dialTimeoutMs, timeoutMs: end - Date.now() };
        const reply = await callUnary(connection.client, this.endpoint, watched(codec), request, limits);
        refuseStray();
        return reply;
      },
      exchange: async (codec, request, conversation) => {
        requireMember();
        return exchangeOnStream(connection.client, watched(codec), request, { ...conversation, token, end });
      },
    };
  }

  /** A different member may respond after a disconnect, or behind a proxy that forwards individual calls. */
  #checkResponseHeader(reply: Buffer, connection: Connection): void {
    const header = headerOf(reply);
    const { identity } = connection;
    // After a disconnect, compare with the last known identity.
    const expected = identity ?? this.last?.identity;
    if (header === undefined || expected === undefined || header.clusterId === expected.clusterId) return;
    connection.foreign = { endpoint: this.endpoint.url, ...header };
    this.last = { identity: connection.foreign, atMs: performance.now() };
    if (connection === this.#connection) this.drop();
  }
}

export function strayError(name: string, { endpoint, clusterId }: Identity, expected: bigint): WardenError {
  const message = `${endpoint} belongs to cluster ${hex(clusterId)}, but ${name} is cluster ${hex(expected)}`;
  return new WardenError('cluster-ids-disagree', message, {
    hint: `${OTHER_CLUSTER_HINT}. Or rejoin that member with \`etcd-warden member replace\``,
  });
}

const CONNECTION_FAILURE_CODES = new Set<WardenError['code']>(['unreachable', 'timeout', 'tls-failed']);

/** Calls the listener each time an established connection drops. */
function onDisconnect(client: Client, listener: () => void): void {
  const channel = client.getChannel();
  const state = channel.getConnectivityState(false);
  if (state === connectivityState.SHUTDOWN) return;
  channel.watchConnectivityState(state, Number.POSITIVE_INFINITY, () => {
    if (state === connectivityState.READY) listener();
    onDisconnect(client, listener);
  });
}

/** Every etcd response starts with a header. */
function headerOf(reply: Buffer): { readonly clusterId: bigint; readonly memberId: bigint } | undefined {
  const cursor = { bytes: reply, at: 0, what: 'a response' };
  if (reply.length === 0 || readTag(cursor) !== ((1 << 3) | BYTES)) return undefined;
  const { clusterId, memberId } = parseHeader(readBytes(cursor));
  return clusterId === 0n ? undefined : { clusterId, memberId };
}
