/** Watches keys through one member until the stream ends. It never reconnects, because only the caller knows where to resume. */
import { refused, WardenError } from '../../errors.ts';
import { type CallContext, explainCall, interruption } from './call-errors.ts';
import { credentialsOf } from './credentials.ts';
import { isProxyList, type MemberClient, withMember } from './member-client.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import type { ClusterAccess } from '../types.ts';
import { callWatch, WATCH_METHOD, type WatchCall, type WatchSink } from '../transport/watch-call.ts';
import type { WatchedKeys, WatchResponse } from '../transport/watch-parser.ts';

/** How long the remaining changes may take to arrive after the abort. */
const DRAIN_TIMEOUT_MS = 1_000;

const HIDDEN_PROXY_HINT = 'if this address is an etcd grpc-proxy, give it an --advertise-client-url, or set endpoints to the members';

const PROGRESS = {
  memberId: 0n,
  raftTerm: 0n,
  created: false,
  canceled: false,
  compactRevision: 0n,
  cancelReason: '',
  fragment: false,
  events: [],
} as const;

export interface WatchOptions {
  readonly endpoint: string;
  /** The first revision to send. */
  readonly from: bigint;
  /** Default: all keys. */
  readonly keys?: WatchedKeys;
  /** The changes that the member has at the time of the abort are still delivered. */
  readonly signal: AbortSignal;
  /**
   * The events are valid only until the callback returns. While a returned promise is pending, the stream is paused,
   * but responses that have already arrived are still delivered.
   * @returns `stop` to end the watch
   */
  readonly onResponse: (response: WatchResponse) => void | 'stop' | Promise<void>;
  /** The interval between progress requests, which show that the stream is still alive. */
  readonly progressIntervalMs: number;
  /** False to read old revisions from a member that may have no quorum. */
  readonly needsLeader?: boolean;
}

/** A grpc-proxy rejects the request that is meant for a member. */
type Outcome = 'stopped' | 'rejected-by-proxy';

/**
 * Resolves when `onResponse` returns `stop`.
 * @throws WardenError the reason why the stream ended: `unreachable`, `no-quorum`, `permission-denied`, `interrupted`
 *   and so on
 */
export async function watchMember(access: ClusterAccess, options: WatchOptions): Promise<void> {
  const { endpoint, signal } = options;
  await withMember(access, endpoint, async (client) => {
    // A learner rejects the call, and the watch reports any other failure.
    const { members = [] } = (await client.memberList({ signal }).catch(() => undefined)) ?? {};
    const isProxy = isProxyList(members);
    const isUnlisted = members.length > 0 && !members.some(({ clientUrls }) => clientUrls.includes(client.endpoint));
    if ((isProxy || isUnlisted) && (await client.isNamespaced(signal)))
      throw refused(
        `${client.endpoint} is an etcd grpc-proxy with --namespace, which hides and renames keys`,
        'set endpoints to the members, or to a proxy without --namespace',
      );
    const outcome = await watch(access, options, isProxy ? client : undefined);
    if (outcome === 'rejected-by-proxy') await watch(access, options, client);
  });
}

/** @param proxy the client of the endpoint, if it is known to be a grpc-proxy */
async function watch(access: ClusterAccess, options: WatchOptions, proxy: MemberClient | undefined): Promise<Outcome> {
  const { signal } = options;
  const credentials = credentialsOf(access);
  const address = credentials.parse(options.endpoint);
  const token = await credentials.fetchToken(address, { signal, optional: false });
  if (signal.aborted) throw interruption(signal, 'the watch');
  const { tls } = credentials;
  const request = { from: options.from, viaProxy: proxy !== undefined, needsLeader: options.needsLeader, keys: options.keys };
  const context = { endpoint: address.url, method: WATCH_METHOD, user: access.user, signal, deadlineMs: undefined, tls };
  const open = (sink: WatchSink): WatchCall => callWatch(address, tls, request, { token, dialTimeoutMs: access.dialTimeoutMs }, sink);
  return await new WatchStream(open, context, options, proxy).follow();
}

/** One Watch call: it delivers the responses, checks that the stream is alive, and drains it after an abort. */
class WatchStream {
  readonly #outcome = Promise.withResolvers<Outcome>();
  readonly #context: CallContext;
  readonly #options: WatchOptions;
  readonly #proxy: MemberClient | undefined;
  readonly #call: WatchCall;
  #hasResponded = true;
  #isClosed = false;
  #pendingCallbacks = 0;
  #drainTimer: NodeJS.Timeout | undefined;
  /** Through a proxy: the revision of the last event. */
  #delivered: bigint;

  constructor(open: (sink: WatchSink) => WatchCall, context: CallContext, options: WatchOptions, proxy: MemberClient | undefined) {
    this.#context = context;
    this.#options = options;
    this.#proxy = proxy;
    this.#delivered = options.from - 1n;
    this.#call = open({ onResponse: (response) => this.#receive(response), ended: (error) => this.#failCall(error) });
  }

  async follow(): Promise<Outcome> {
    const { signal, progressIntervalMs } = this.#options;
    const progressTimer = setInterval(() => this.#checkAlive(), progressIntervalMs);
    const drain = (): void => this.#drain();
    signal.addEventListener('abort', drain, { once: true });
    try {
      return await this.#outcome.promise;
    } finally {
      clearInterval(progressTimer);
      clearTimeout(this.#drainTimer);
      signal.removeEventListener('abort', drain);
      this.#close();
    }
  }

  #receive(response: WatchResponse): void {
    if (this.#isClosed) return;
    this.#hasResponded = true;
    if (response.clusterId === 0n) return this.#receiveFromProxy(response);
    const last = this.#proxy && response.events.at(-1);
    if (last !== undefined) this.#delivered = parseKeyValue(last.record).modRevision;
    const result = this.#options.onResponse(response);
    if (result === 'stop') {
      this.#close();
      return this.#outcome.resolve('stopped');
    }
    if (result !== undefined) this.#pauseUntil(result);
    // The response to the final progress request arrives after all earlier changes.
    if (this.#drainTimer !== undefined && response.events.length === 0) this.#interrupt();
  }

  /** A grpc-proxy generates some responses itself, without a cluster ID. That does not indicate a different history. */
  #receiveFromProxy({ canceled, cancelReason }: WatchResponse): void {
    if (this.#proxy === undefined) return this.#outcome.resolve('rejected-by-proxy');
    if (!canceled) return;
    const message = `${this.#context.endpoint} canceled the watch: ${cancelReason || 'no reason given'}`;
    this.#outcome.reject(new WardenError('etcd-failed', message));
  }

  #pauseUntil(callback: Promise<void>): void {
    this.#pendingCallbacks += 1;
    this.#call.pause();
    const resume = (): void => {
      this.#pendingCallbacks -= 1;
      if (this.#pendingCallbacks === 0) this.#call.resume();
    };
    callback.then(resume, (error: unknown) => this.#abandon(error));
  }

  #checkAlive(): void {
    if (this.#pendingCallbacks > 0) return;
    if (this.#hasResponded) {
      this.#hasResponded = false;
      return this.#requestProgress();
    }
    const timeoutMs = 2 * this.#options.progressIntervalMs;
    const message = `${this.#context.endpoint} did not respond to a watch progress request within ${timeoutMs} ms`;
    this.#abandon(new WardenError('unreachable', message, { hint: this.#proxy === undefined ? HIDDEN_PROXY_HINT : undefined }));
  }

  /** A grpc-proxy ignores progress requests. A linearizable read shows instead whether the watch has every revision. */
  #requestProgress(): void {
    if (this.#proxy === undefined) return this.#call.requestProgress();
    this.#proxy
      .page({ key: Buffer.from('health'), countOnly: true })
      .then(({ clusterId, revision }) => {
        if (revision <= this.#delivered) this.#receive({ ...PROGRESS, clusterId, revision: this.#delivered });
      })
      .catch((error: Error) => this.#failCall(error));
  }

  #drain(): void {
    this.#drainTimer = setTimeout(() => this.#interrupt(), DRAIN_TIMEOUT_MS);
    this.#requestProgress();
  }

  #interrupt(): void {
    this.#abandon(interruption(this.#options.signal, 'the watch'));
  }

  #failCall(error: Error): void {
    this.#outcome.reject(explainCall(error, this.#context));
  }

  #abandon(error: unknown): void {
    this.#close();
    this.#outcome.reject(error);
  }

  #close(): void {
    this.#isClosed = true;
    this.#call.close();
  }
}
