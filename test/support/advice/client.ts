/** A client that keeps writing during a disaster and records which writes etcd acknowledged. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Cluster } from '../etcd/cluster.ts';
import { encode, integer, messages } from '../etcd/protobuf.ts';

export const WRITTEN = '/written/';

export interface WritingClient extends AsyncDisposable {
  /** Keys that must never be lost. */
  readonly acknowledged: ReadonlySet<string>;
  /** Resolves when no request is in flight. */
  stop(): Promise<void>;
}

const WRITE_INTERVAL_MS = 100;
const WRITE_TIMEOUT_MS = 1_000;

export async function startClient({ members }: Cluster): Promise<WritingClient> {
  const voters = members.slice(0, 3);
  const { clusterId } = await voters[0]!.status();
  const acknowledged = new Set<string>();
  const stopping = new AbortController();
  async function write(): Promise<void> {
    for (let count = 0; !stopping.signal.aborted; count += 1) {
      const key = `${WRITTEN}${count}`;
      const reply = await voters[count % 3]!.rpc.call('etcdserverpb.KV/Put', encode([1, key], [2, 'x']), { timeoutMs: WRITE_TIMEOUT_MS })
        // Many members are down or full on purpose.
        .catch(() => undefined);
      // A member with foreign data also accepts writes, but they do not belong to this cluster.
      if (reply !== undefined && integer(messages(reply, 1)[0]!, 1) === clusterId) acknowledged.add(key);
      await delay(WRITE_INTERVAL_MS, undefined, { signal: stopping.signal }).catch(() => undefined);
    }
  }
  const writing = write();
  async function stop(): Promise<void> {
    stopping.abort();
    await writing;
  }
  return { acknowledged, stop, [Symbol.asyncDispose]: stop };
}
