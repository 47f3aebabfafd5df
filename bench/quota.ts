/** Lets history fill the quota of a real etcd, and compares three ways to keep it writable. */
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { openMaintenanceClient } from '../src/etcd/kv/maintenance-client.ts';
import { STABLE_LEADER, startCluster, type Cluster } from '../test/support/etcd/cluster.ts';
import { type FillOptions, values } from '../test/support/etcd/load.ts';
import type { Member } from '../test/support/etcd/member.ts';
import { encode, integer, messages } from '../test/support/etcd/protobuf.ts';
import { startDaemon } from '../test/support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { benchDirectory } from './databases.ts';
import { table } from './measure.ts';
import { EXECUTABLE } from './warden.ts';

interface Load {
  readonly quotaMiB: number;
  readonly valueBytes: number;
  /** The time in which the writer would fill a whole quota without its rests. */
  readonly fillSeconds: number;
  /** The writer rests for this long after each `BURST_SECONDS`. */
  readonly restSeconds?: number;
  /** The live keys that the database holds before the writer starts. */
  readonly live?: readonly Pick<FillOptions, 'prefix' | 'keys' | 'valueBytes'>[];
  /** The cluster has three members, and this happens to a follower. Otherwise it has one. */
  readonly trouble?: (cluster: Cluster, follower: Member) => Promise<void> | void;
}

const SMALL = { quotaMiB: 64, valueBytes: 20_000 };
/** The numbers and sizes of objects in a cluster of some 300 nodes. */
const KUBERNETES_OBJECTS = [
  { prefix: '/registry/pods/shop/', keys: 9_000, valueBytes: 6_000 },
  { prefix: '/registry/events/shop/', keys: 40_000, valueBytes: 700 },
  { prefix: '/registry/replicasets/shop/', keys: 6_000, valueBytes: 3_500 },
  { prefix: '/registry/secrets/shop/', keys: 1_500, valueBytes: 25_000 },
  { prefix: '/registry/minions/', keys: 300, valueBytes: 9_000 },
];
const LOADS: Readonly<Record<string, Load>> = {
  steady: { ...SMALL, fillSeconds: 120 },
  bursty: { ...SMALL, fillSeconds: 120, restSeconds: 20 },
  fast: { ...SMALL, fillSeconds: 75 },
  fastest: { ...SMALL, fillSeconds: 30 },
  'many-keys': { ...SMALL, quotaMiB: 320, fillSeconds: 240, live: [{ prefix: '/meta/', keys: 1_000_000, valueBytes: 60 }] },
  kubernetes: { ...SMALL, quotaMiB: 384, fillSeconds: 180, live: KUBERNETES_OBJECTS },
  partitioned: { ...SMALL, fillSeconds: 120, trouble: (cluster, follower) => cluster.isolate(follower) },
  frozen: { ...SMALL, fillSeconds: 120, trouble: (_, follower) => follower.pause() },
  '2GiB': { quotaMiB: 2048, valueBytes: 200_000, fillSeconds: 120 },
};
const BURST_SECONDS = 40;
const SATURATING_QUOTA_MIB = 1024;
const KEYS = 20;
const SCRIPT_INTERVAL_MS = 60_000;

const KEEPERS = ['etcd-warden', 'auto-compaction', 'script'] as const;
type Keeper = (typeof KEEPERS)[number];

interface Result {
  writes: number;
  refused: number;
  slowestMs: number;
  /** Infinity if nothing was compacted. */
  leastHistoryMs: number;
}

export async function benchQuota({ seconds, only }: { readonly seconds: number; readonly only: string | undefined }): Promise<boolean> {
  let isWithinLimit = true;
  for (const name of only?.split(',') ?? Object.keys(LOADS)) {
    const load = LOADS[name];
    if (load === undefined) throw new Error(`--only: ${name} is not one of ${Object.keys(LOADS).join(', ')}`);
    const results = await measureKeepers(load, seconds);
    const rows: string[][] = [];
    for (const [index, { writes, refused, slowestMs, leastHistoryMs }] of results.entries()) {
      const history = Number.isFinite(leastHistoryMs) ? (leastHistoryMs / 1000).toFixed(0) : 'all';
      rows.push([name, KEEPERS[index]!, `${refused} of ${writes}`, (slowestMs / 1000).toFixed(2), history]);
    }
    if (results[KEEPERS.indexOf('etcd-warden')]!.refused > results[KEEPERS.indexOf('script')]!.refused) isWithinLimit = false;
    console.log(table(['writer', 'kept by', 'refused writes', 'longest pause, s', 'least history, s'], rows));
  }
  return isWithinLimit;
}

/** Clusters run side by side, under the same background load. The largest take turns, because they would saturate the disk. */
async function measureKeepers(load: Load, seconds: number): Promise<Result[]> {
  if (load.quotaMiB < SATURATING_QUOTA_MIB) return Promise.all(KEEPERS.map((keeper) => measureKeeper(keeper, load, seconds)));
  const results: Result[] = [];
  for (const keeper of KEEPERS) results.push(await measureKeeper(keeper, load, seconds));
  return results;
}

async function measureKeeper(keeper: Keeper, load: Load, seconds: number): Promise<Result> {
  const work = temporaryDirectory('bench-quota', benchDirectory());
  const quotaBytes = load.quotaMiB * 2 ** 20;
  const flags = [...(keeper === 'auto-compaction' ? ['--auto-compaction-retention=5m'] : []), ...(load.trouble ? STABLE_LEADER : [])];
  const size = load.trouble === undefined ? {} : ({ members: 3, wires: true } as const);
  try {
    await using cluster = await startCluster({ minor: '3.6', quotaBackendBytes: quotaBytes, flags, dataRoot: work, ...size });
    for (const keys of load.live ?? []) await cluster.fill(keys);
    if (load.live === KUBERNETES_OBJECTS) await cluster.etcdctl(['put', 'compact_rev_key', '0']);
    const leader = await cluster.leader();
    await load.trouble?.(cluster, (await cluster.followers())[0]!);
    const config = {
      clusters: { bench: { endpoints: cluster.endpoints } },
      stores: { disk: { type: 'local', path: join(work, 'store') } },
    };
    await using _daemon = keeper === 'etcd-warden' ? await startDaemon(config, { program: EXECUTABLE }) : undefined;
    const end = AbortSignal.timeout(seconds * 1000);
    const result = { writes: 0, refused: 0, slowestMs: 0, leastHistoryMs: Infinity };
    const written: Written[] = [];
    await Promise.all([
      write(leader, load, written, result, end),
      watchHistory(cluster, written, result, end),
      keeper === 'script' ? runScript(cluster, leader, quotaBytes, end) : undefined,
    ]);
    return result;
  } finally {
    removeDirectory(work);
  }
}

interface Written {
  readonly revision: bigint;
  readonly atMs: number;
}

async function write(leader: Member, load: Load, written: Written[], result: Result, end: AbortSignal): Promise<void> {
  const { quotaMiB, valueBytes, fillSeconds, restSeconds = 0 } = load;
  const value = values(1, valueBytes, true)();
  const secondsPerWrite = (fillSeconds * valueBytes) / (quotaMiB * 2 ** 20);
  const startedMs = performance.now();
  while (!end.aborted) {
    const sentMs = performance.now();
    try {
      const put = encode([1, `/app/${result.writes % KEYS}`], [2, value]);
      const reply = await leader.rpc.call('etcdserverpb.KV/Put', put, { timeoutMs: 60_000 });
      written.push({ revision: integer(messages(reply, 1)[0]!, 3), atMs: performance.now() });
    } catch {
      result.refused += 1;
    }
    result.writes += 1;
    result.slowestMs = Math.max(result.slowestMs, performance.now() - sentMs);
    const busySeconds = result.writes * secondsPerWrite;
    const dueMs = startedMs + 1000 * (busySeconds + restSeconds * Math.floor(busySeconds / BURST_SECONDS));
    await sleep(dueMs - performance.now(), end);
  }
}

/** The history is the age of the oldest write after the compacted revision. */
async function watchHistory(cluster: Cluster, written: readonly Written[], result: Result, end: AbortSignal): Promise<void> {
  const client = openMaintenanceClient(cluster.access());
  while (await sleep(500, end)) {
    const compacted = await client.compactRevision();
    if (compacted === undefined || compacted === 0n) continue;
    const oldest = written.find(({ revision }) => revision > compacted);
    result.leastHistoryMs = Math.min(result.leastHistoryMs, oldest === undefined ? 0 : performance.now() - oldest.atMs);
  }
  client.close();
}

/** What operators put into cron: at 80 % of the quota, compact everything, defragment and disarm. */
async function runScript(cluster: Cluster, leader: Member, quotaBytes: number, end: AbortSignal): Promise<void> {
  while (await sleep(SCRIPT_INTERVAL_MS, end)) {
    const { dbSize, revision } = await leader.status();
    if (dbSize < 0.8 * quotaBytes) continue;
    const run = (args: readonly string[], { endpoint }: Member): Promise<unknown> =>
      cluster.etcdctl(['--command-timeout=60s', ...args], { endpoints: [endpoint], timeoutMs: 70_000 }).catch(() => undefined);
    await run(['compact', '--physical', String(revision)], leader);
    for (const member of await respondingAmong(cluster.members)) await run(['defrag'], member);
    await run(['alarm', 'disarm'], leader);
  }
}

async function respondingAmong(members: readonly Member[]): Promise<Member[]> {
  const statuses = await Promise.allSettled(members.map((member) => member.status(2_000)));
  return members.filter((_, index) => statuses[index]!.status === 'fulfilled');
}

/** @returns whether the run goes on */
async function sleep(ms: number, end: AbortSignal): Promise<boolean> {
  if (ms > 0) await delay(ms, undefined, { signal: end }).catch(() => undefined);
  return !end.aborted;
}
