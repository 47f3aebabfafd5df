/**
 * Checks whether an address leads to a member of the cluster, without sending a secret. IDs and revisions cannot prove
 * that: etcd reveals them to any client, and a copy of the data has them too. Only a member applies newly committed
 * entries (docs/decisions/etcd-clients.md).
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Codec } from './channel.ts';
import { ALARM, STATUS, TXN } from './codecs.ts';
import type { Endpoint } from './endpoint.ts';
import { pageParser, readPage } from './metrics-page.ts';
import { within } from './time-limit.ts';
import type { TlsMaterial } from './tls.ts';

/** An idle copy may have the right index by chance, but not the next index too. */
const TIMES = 2;
const PAUSE_MS = 50;
/** A lagging member needs time to catch up. */
const PATIENCE_MS = 3_000;

export interface Indexes {
  /** Commits an entry. @returns its index in the raft log, or a higher index */
  readonly commit: () => Promise<bigint>;
  /** Returns the latest index that the unverified etcd has applied. */
  readonly applied: () => Promise<bigint>;
}

export interface Asking {
  /** Makes one call. Only configured endpoints receive a token. */
  readonly ask: <Request, Reply>(at: Endpoint, codec: Codec<Request, Reply>, request: Request, signal: AbortSignal) => Promise<Reply>;
  readonly tls: TlsMaterial;
}

/**
 * @param configured each is tried, because one of them may belong to a different cluster
 * @returns undefined if nothing can be committed now, for example without quorum
 */
export async function sharesLog({ ask, tls }: Asking, found: Endpoint, configured: readonly Endpoint[]): Promise<boolean | undefined> {
  const soon = <T>(work: (signal: AbortSignal) => Promise<T>): Promise<T | undefined> =>
    within(PATIENCE_MS, undefined, work).catch(() => undefined);
  // Every member except a learner serves an empty transaction to any client.
  const theirs = soon(async (signal) => (await ask(found, TXN, {}, signal)).header?.clusterId);
  const tries = configured.map(async (own) => {
    let commits = false;
    const follows = await soon(async (signal) => {
      const commit = async (): Promise<bigint> => {
        await ask(own, ALARM, { action: 0, memberId: 0n, alarm: 0 }, signal); // a read that goes through the raft log
        commits = true;
        return (await ask(own, STATUS, {}, signal)).raftIndex;
      };
      const isForeign = async (): Promise<false> => {
        const [foreign, { header }] = await Promise.all([theirs, ask(own, STATUS, {}, signal)]);
        if (foreign !== undefined && foreign !== header?.clusterId) return false;
        return new Promise(() => {}); // an equal ID proves nothing
      };
      const isOurs = followsLog({ commit, applied: () => appliedIndexAt(found, tls, signal) }, signal);
      // A different cluster ID is conclusive, and avoids the wait.
      return await Promise.race([isOurs, isForeign()]);
    });
    return follows ?? (commits ? false : undefined);
  });
  const results = await Promise.all(tries);
  return results.includes(true) || (results.includes(false) ? false : undefined);
}

/** Waits for entries until the signal aborts. */
export async function followsLog({ commit, applied }: Indexes, signal: AbortSignal): Promise<boolean> {
  let committed = await commit();
  for (let time = 0; time < TIMES; time++) {
    let index = await applied();
    while (index < committed) {
      await sleep(PAUSE_MS, undefined, { signal });
      index = await applied();
    }
    committed = await commit();
    // The applied index was read before this entry existed, so it must be lower.
    if (index >= committed) return false;
  }
  return true;
}

/** etcd exposes this metric to any client, at its client address. */
async function appliedIndexAt(endpoint: Endpoint, tls: TlsMaterial, signal: AbortSignal): Promise<bigint> {
  let index: bigint | undefined;
  const parser = pageParser({
    wanted: /^etcd_server_proposals_applied_total /,
    series: (_name, _labels, value) => void (index = BigInt(Math.trunc(value))),
    end: () => index,
  });
  return (await readPage(new URL(`${endpoint.url}/metrics`), tls, parser, signal)).content;
}
