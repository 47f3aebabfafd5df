/** Repeatedly creates the same amount of reclaimable space in a cluster's databases, so that every candidate starts from the same state. */
import type { Cluster } from '../test/support/etcd/cluster.ts';
import { until } from '../test/support/processes.ts';

const VALUE_BYTES = 10 * 1024;
/** A 10 KiB value takes three bbolt pages. */
const STORED_BYTES = 3 * 4096;
const GIB = 1024 ** 3;
/** The share of the target size that is live data. The rest is overwritten and compacted. */
const LIVE_SHARE = 0.6;
/**
 * A compaction has finished when the size in use has not dropped for this many consecutive polls. Concurrent writes and
 * transactions change it by less than `STILL_BYTES`.
 */
const STABLE_POLLS = 4;
const STILL_BYTES = 256 * 1024;
const POLL_INTERVAL_MS = 400;

/** Writes about `gib` x 0.6 of keys, without any reclaimable space yet. */
export async function fillLive(cluster: Cluster, gib: number): Promise<void> {
  await cluster.fill({ keys: keysOf(gib * LIVE_SHARE), valueBytes: VALUE_BYTES, seed: 1 });
}

/**
 * Overwrites keys until each database has about `gib`, of which 40 % is free.
 * @param seed must differ for each call
 * @throws Error if less than a third of any database is reclaimable
 */
export async function fragment(cluster: Cluster, gib: number, seed: number): Promise<void> {
  const { revision } = await cluster.fill({ keys: keysOf(gib * (1 - LIVE_SHARE)), valueBytes: VALUE_BYTES, seed });
  await cluster.etcdctl(['compact', '--physical', String(revision)], { timeoutMs: 120_000 });
  await untilCompacted(cluster);
  for (const member of cluster.members) {
    const { dbSize, dbSizeInUse } = await member.status();
    if (dbSize - dbSizeInUse < dbSize / 3)
      throw new Error(`${member.name} has ${dbSizeInUse} of ${dbSize} bytes in use: too little space to reclaim`);
  }
}

/** Waits until all members have compacted. etcd waits only for the member that received the request. */
export async function untilCompacted(cluster: Cluster): Promise<void> {
  let last: readonly number[] = [];
  let stablePolls = 0;
  await until(
    async () => {
      const now = (await Promise.all(cluster.members.map((member) => member.status()))).map(({ dbSizeInUse }) => dbSizeInUse);
      stablePolls = now.every((bytes, index) => bytes > (last[index] ?? Infinity) - STILL_BYTES) ? stablePolls + 1 : 0;
      last = now;
      return stablePolls >= STABLE_POLLS;
    },
    'the compaction did not finish',
    { timeoutMs: 300_000, everyMs: POLL_INTERVAL_MS },
  );
}

function keysOf(gib: number): number {
  return Math.round((gib * GIB) / STORED_BYTES);
}
