/**
 * Checks whether an address leads to a member of the cluster, without sending a secret. IDs and revisions cannot prove
 * that: etcd reveals them to any client, and a copy of the data has them too. Only a member applies newly committed
 * entries (docs/contributing/decisions/etcd-clients.md).
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Codec } from '../transport/channel.ts';
import { ALARM, STATUS, TXN } from '../transport/codecs.ts';
import type { Endpoint } from '../transport/endpoint.ts';
import { createMetricsParser, fetchMetricsPage } from './metrics-page.ts';
import { withTimeout } from '../../util/timeouts.ts';
import type { TlsMaterial } from '../transport/tls.ts';

/** An idle copy may have the right index by chance, but not the next index too. */
const REQUIRED_COMMITS = 2;
const POLL_INTERVAL_MS = 50;
/** A lagging member needs time to catch up. */
const CHECK_TIMEOUT_MS = 3_000;

export interface Indexes {
  /** Commits an entry. @returns its index in the raft log, or a higher index */
  readonly commit: () => Promise<bigint>;
  /** Returns the latest index that the unverified etcd has applied. */
  readonly applied: () => Promise<bigint>;
}

export interface LogCheckClient {
  /** Makes one call. Only configured endpoints receive a token. */
  readonly call: <Request, Reply>(at: Endpoint, codec: Codec<Request, Reply>, request: Request, signal: AbortSignal) => Promise<Reply>;
  readonly tls: TlsMaterial;
}

/**
 * @param configured each is tried, because one of them may belong to a different cluster
 * @returns undefined if nothing can be committed now, for example without quorum
 */
export async function sharesRaftLog(
  { call, tls }: LogCheckClient,
  found: Endpoint,
  configured: readonly Endpoint[],
): Promise<boolean | undefined> {
  const bounded = <T>(work: (signal: AbortSignal) => Promise<T>): Promise<T | undefined> =>
    withTimeout(CHECK_TIMEOUT_MS, undefined, work).catch(() => undefined);
  // Every member except a learner serves an empty transaction to any client.
  const foundClusterId = bounded(async (signal) => (await call(found, TXN, {}, signal)).header?.clusterId);
  const attempts = configured.map(async (own) => {
    let commits = false;
    const follows = await bounded(async (signal) => {
      const commit = async (): Promise<bigint> => {
        await call(own, ALARM, { action: 0, memberId: 0n, alarm: 0 }, signal); // a read that goes through the raft log
        commits = true;
        return (await call(own, STATUS, {}, signal)).raftIndex;
      };
      const isForeign = async (): Promise<false> => {
        const [foreign, { header }] = await Promise.all([foundClusterId, call(own, STATUS, {}, signal)]);
        if (foreign !== undefined && foreign !== header?.clusterId) return false;
        return new Promise(() => {}); // an equal ID proves nothing
      };
      const isOurs = followsRaftLog({ commit, applied: () => fetchAppliedIndex(found, tls, signal) }, signal);
      // A different cluster ID is conclusive, and avoids the wait.
      return await Promise.race([isOurs, isForeign()]);
    });
    return follows ?? (commits ? false : undefined);
  });
  const results = await Promise.all(attempts);
  return results.includes(true) || (results.includes(false) ? false : undefined);
}

/** Waits for entries until the signal aborts. */
export async function followsRaftLog({ commit, applied }: Indexes, signal: AbortSignal): Promise<boolean> {
  let committed = await commit();
  for (let round = 0; round < REQUIRED_COMMITS; round++) {
    let index = await applied();
    while (index < committed) {
      await sleep(POLL_INTERVAL_MS, undefined, { signal });
      index = await applied();
    }
    committed = await commit();
    // The applied index was read before this entry existed, so it must be lower.
    if (index >= committed) return false;
  }
  return true;
}

/** etcd exposes this metric to any client, at its client address. */
async function fetchAppliedIndex(endpoint: Endpoint, tls: TlsMaterial, signal: AbortSignal): Promise<bigint> {
  let index: bigint | undefined;
  const parser = createMetricsParser({
    wanted: /^etcd_server_proposals_applied_total /,
    series: (_name, _labels, value) => void (index = BigInt(Math.trunc(value))),
    end: () => index,
  });
  return (await fetchMetricsPage(new URL(`${endpoint.url}/metrics`), tls, parser, signal)).content;
}
