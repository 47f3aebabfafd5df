/** Watches all keys through one member until the stream ends. It never reconnects, because only the caller knows where to resume. */
import { refused, WardenError } from '../../errors.ts';
import { explainCall, interruption } from './call-errors.ts';
import { credentialsOf } from './credentials.ts';
import { isProxyList, type MemberClient, withMember } from './member-client.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import type { ClusterAccess } from '../types.ts';
import { callWatch, WATCH_METHOD } from '../transport/watch-call.ts';
import type { WatchResponse } from '../transport/watch-parser.ts';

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
    const mayBeProxy =
      isProxyList(members) || (members.length > 0 && !members.some(({ clientUrls }) => clientUrls.includes(client.endpoint)));
    if (mayBeProxy && (await client.isNamespaced(signal)))
      throw refused(
        `${client.endpoint} is an etcd grpc-proxy with --namespace, which hides and renames keys`,
        'set endpoints to the members, or to a proxy without --namespace',
      );
    if (isProxyList(members) || (await watch(access, options, undefined)) === 'proxy') await watch(access, options, client);
  });
}

/**
 * @param proxy the client of the endpoint, if it is known to be a grpc-proxy
 * @returns `proxy` if a grpc-proxy has rejected the request
 */
async function watch(access: ClusterAccess, options: WatchOptions, proxy: MemberClient | undefined): Promise<'proxy' | undefined> {
  const { endpoint, from, signal, onResponse, progressIntervalMs, needsLeader } = options;
  const credentials = credentialsOf(access);
  const address = credentials.parse(endpoint);
  const token = await credentials.fetchToken(address, { signal, optional: false });
  if (signal.aborted) throw interruption(signal, 'the watch');
  const { promise, resolve, reject } = Promise.withResolvers<'proxy' | undefined>();
  const context = { endpoint: address.url, method: WATCH_METHOD, user: access.user, signal, deadlineMs: undefined, tls: credentials.tls };
  const fail = (error: Error): void => reject(explainCall(error, context));
  let responded = true;
  let drainTimer: NodeJS.Timeout | undefined;
  let waiting = 0;
  let isClosed = false;
  /** Through a proxy: the revision of the last event. */
  let delivered = from - 1n;
  function take(response: WatchResponse): void {
    if (isClosed) return;
    responded = true;
    // A grpc-proxy generates some responses itself, without a cluster ID. That does not indicate a different history.
    if (response.clusterId === 0n) {
      if (proxy === undefined) resolve('proxy');
      else if (response.canceled)
        reject(new WardenError('etcd-failed', `${address.url} canceled the watch: ${response.cancelReason || 'no reason given'}`));
      return;
    }
    const last = proxy && response.events.at(-1);
    if (last !== undefined) delivered = parseKeyValue(last.record).modRevision;
    const result = onResponse(response);
    if (result === 'stop') {
      close();
      resolve(undefined);
    } else if (result !== undefined) {
      waiting += 1;
      call.pause();
      result.then(
        () => {
          waiting -= 1;
          if (waiting === 0) call.resume();
        },
        (error: unknown) => {
          close();
          reject(error);
        },
      );
    }
    // The response to the final progress request arrives after all earlier changes.
    if (drainTimer !== undefined && response.events.length === 0) interrupt();
  }
  const limits = { token, dialTimeoutMs: access.dialTimeoutMs };
  const call = callWatch(address, credentials.tls, { from, viaProxy: proxy !== undefined, needsLeader }, limits, {
    onResponse: take,
    ended: fail,
  });
  function close(): void {
    isClosed = true;
    call.close();
  }
  /** A grpc-proxy ignores progress requests. A linearizable read shows instead whether the watch has every revision. */
  function requestProgress(): void {
    if (proxy === undefined) return call.requestProgress();
    proxy
      .page({ key: Buffer.from('health'), countOnly: true })
      .then(({ clusterId, revision }) => {
        if (revision <= delivered) take({ ...PROGRESS, clusterId, revision: delivered });
      })
      .catch(fail);
  }
  const progressTimer = setInterval(() => {
    if (waiting > 0) return;
    if (!responded) {
      close();
      reject(
        new WardenError('unreachable', `${address.url} did not respond to a watch progress request within ${2 * progressIntervalMs} ms`, {
          hint: proxy === undefined ? HIDDEN_PROXY_HINT : undefined,
        }),
      );
      return;
    }
    responded = false;
    requestProgress();
  }, progressIntervalMs);
  function interrupt(): void {
    close();
    reject(interruption(signal, 'the watch'));
  }
  const onAbort = (): void => {
    drainTimer = setTimeout(interrupt, DRAIN_TIMEOUT_MS);
    requestProgress();
  };
  signal.addEventListener('abort', onAbort, { once: true });
  try {
    return await promise;
  } finally {
    clearInterval(progressTimer);
    clearTimeout(drainTimer);
    signal.removeEventListener('abort', onAbort);
    close();
  }
}
