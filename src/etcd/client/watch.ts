/** Watches all keys through one member until the stream ends. It never reconnects, because only the caller knows where to resume. */
import { WardenError } from '../../errors.ts';
import { explainCall, interruption } from './call-errors.ts';
import { credentialsOf } from './credentials.ts';
import type { ClusterAccess } from '../types.ts';
import { callWatch, WATCH_METHOD } from '../transport/watch-call.ts';
import type { WatchResponse } from '../transport/watch-parser.ts';

/** How long the remaining changes may take to arrive after the abort. */
const DRAIN_TIMEOUT_MS = 1_000;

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
  /** The addresses that the members advertise, for error hints. */
  readonly members?: readonly string[];
}

/**
 * Resolves when `onResponse` returns `stop`.
 * @throws WardenError the reason why the stream ended: `unreachable`, `no-quorum`, `permission-denied`, `interrupted`
 *   and so on
 */
export async function watchMember(access: ClusterAccess, options: WatchOptions): Promise<void> {
  const { endpoint, from, signal, onResponse, progressIntervalMs, members = [] } = options;
  const credentials = credentialsOf(access);
  const address = credentials.parse(endpoint);
  const token = await credentials.fetchToken(address, { signal, optional: false });
  if (signal.aborted) throw interruption(signal, 'the watch');
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const fail = (error: Error): void =>
    reject(explainCall(error, { endpoint: address.url, method: WATCH_METHOD, user: access.user, signal, deadlineMs: undefined }));
  let responded = true;
  let drainTimer: NodeJS.Timeout | undefined;
  let waiting = 0;
  const call = callWatch(
    address,
    credentials.tls,
    from,
    { token, dialTimeoutMs: access.dialTimeoutMs },
    {
      onResponse(response) {
        responded = true;
        if (response.clusterId === 0n) {
          call.close();
          reject(grpcProxyError(address.url, members));
          return;
        }
        const result = onResponse(response);
        if (result === 'stop') {
          call.close();
          resolve();
        } else if (result !== undefined) {
          waiting += 1;
          call.pause();
          result.then(
            () => {
              waiting -= 1;
              if (waiting === 0) call.resume();
            },
            (error: unknown) => {
              call.close();
              reject(error);
            },
          );
        }
        // The response to the final progress request arrives after all earlier changes.
        if (drainTimer !== undefined && response.events.length === 0) interrupt();
      },
      ended: fail,
    },
  );
  const progressTimer = setInterval(() => {
    if (waiting > 0) return;
    if (!responded) {
      call.close();
      // The gRPC proxy does not forward progress requests.
      const hint = `if this address is an etcd grpc-proxy, set endpoints to ${addressesOf(members)}`;
      reject(
        new WardenError('unreachable', `${address.url} did not respond to a watch progress request within ${2 * progressIntervalMs} ms`, {
          hint,
        }),
      );
      return;
    }
    responded = false;
    call.requestProgress();
  }, progressIntervalMs);
  function interrupt(): void {
    call.close();
    reject(interruption(signal, 'the watch'));
  }
  const onAbort = (): void => {
    drainTimer = setTimeout(interrupt, DRAIN_TIMEOUT_MS);
    call.requestProgress();
  };
  signal.addEventListener('abort', onAbort, { once: true });
  try {
    await promise;
  } finally {
    clearInterval(progressTimer);
    clearTimeout(drainTimer);
    signal.removeEventListener('abort', onAbort);
    call.close();
  }
}

/** `etcd grpc-proxy` generates some responses itself, without a cluster ID. That does not indicate a different history. */
function grpcProxyError(url: string, members: readonly string[]): WardenError {
  return new WardenError('refused', `${url} is an etcd grpc-proxy, which does not report which cluster its changes come from`, {
    hint: `set endpoints to ${addressesOf(members)}`,
  });
}

function addressesOf(members: readonly string[]): string {
  return members.length === 0 ? 'the member addresses' : members.join(',');
}
