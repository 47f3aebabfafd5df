/** Lets history fill the quota of a real etcd, and compares three ways to keep it writable. */
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { openMaintenanceClient } from '../src/etcd/kv/maintenance-client.ts';
import { STABLE_LEADER, startCluster, type Cluster } from '../test/support/etcd/cluster.ts';
import { type FillOptions, values } from '../test/support/etcd/load.ts';
import type { Member } from '../test/support/etcd/member.ts';
import { encode, integer, messages } from '../test/support/etcd/protobuf.ts';
import { type Daemon, startDaemon } from '../test/support/run-warden.ts';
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

interface Writes {
  readonly sent: number;
  readonly refused: number;
  /** The longest time from the first attempt of a write until etcd accepted one. A rest counts only after a refusal. */
  readonly longestGapMs: number;
  /** The run ended during the longest gap. */
  readonly isGapOpen: boolean;
}

interface Actions {
  readonly compactions: number;
  readonly defragmentations: number;
}

interface Result {
  readonly writes: Writes;
  /** Infinity if nothing was compacted. */
  readonly leastHistoryMs: number;
  /** Undefined for etcd's auto-compaction. */
  readonly actions: Actions | undefined;
}

const COLUMNS = ['writer', 'kept by', 'refused writes', 'longest gap, s', 'least history, s', 'compactions', 'defragmentations'];

export async function benchQuota({ seconds, only }: { readonly seconds: number; readonly only: string | undefined }): Promise<boolean> {
  let isWithinLimit = true;
  for (const name of only?.split(',') ?? Object.keys(LOADS)) {
    const load = LOADS[name];
    if (load === undefined) throw new Error(`--only: ${name} is not one of ${Object.keys(LOADS).join(', ')}`);
    const results = await measureKeepers(load, seconds);
    const refusedWith = (keeper: Keeper): number => results[KEEPERS.indexOf(keeper)]!.writes.refused;
    if (refusedWith('etcd-warden') > refusedWith('script')) isWithinLimit = false;
    const rows = results.map((result, index) => [name, KEEPERS[index]!, ...cellsOf(result)]);
    console.log(table(COLUMNS, rows));
  }
  return isWithinLimit;
}

function cellsOf({ writes, leastHistoryMs, actions }: Result): string[] {
  const gapSeconds = (writes.longestGapMs / 1000).toFixed(2);
  return [
    `${writes.refused} of ${writes.sent}`,
    writes.isGapOpen ? `over ${gapSeconds}` : gapSeconds,
    Number.isFinite(leastHistoryMs) ? (leastHistoryMs / 1000).toFixed(0) : 'all',
    String(actions?.compactions ?? ''),
    String(actions?.defragmentations ?? ''),
  ];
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
    await using daemon = keeper === 'etcd-warden' ? await startDaemon(config, { program: EXECUTABLE }) : undefined;
    const end = AbortSignal.timeout(seconds * 1000);
    const written: Written[] = [];
    const [writes, leastHistoryMs, scriptActions] = await Promise.all([
      write(leader, load, written, end),
      watchHistory(cluster, written, end),
      keeper === 'script' ? runScript(cluster, leader, quotaBytes, end) : undefined,
    ]);
    return { writes, leastHistoryMs, actions: daemon === undefined ? scriptActions : await actionsOf(daemon) };
  } finally {
    removeDirectory(work);
  }
}

async function actionsOf(daemon: Daemon): Promise<Actions> {
  const count = async (action: string): Promise<number> => (await daemon.metric('etcd_warden_maintenance_actions_total', { action })) ?? 0;
  return { compactions: await count('compact'), defragmentations: await count('defrag') };
}

interface Written {
  readonly revision: bigint;
  readonly atMs: number;
}

async function write(leader: Member, load: Load, written: Written[], end: AbortSignal): Promise<Writes> {
  const { quotaMiB, valueBytes, fillSeconds, restSeconds = 0 } = load;
  const value = values(1, valueBytes, true)();
  const secondsPerWrite = (fillSeconds * valueBytes) / (quotaMiB * 2 ** 20);
  const startedMs = performance.now();
  let sent = 0;
  let longestGapMs = 0;
  // A refusal is fast, so the gap lasts from the first attempt to the next write that is accepted.
  let waitingSinceMs: number | undefined;
  while (!end.aborted) {
    waitingSinceMs ??= performance.now();
    const revision = await put(leader, `/app/${sent % KEYS}`, value);
    sent += 1;
    if (revision !== undefined) {
      const atMs = performance.now();
      written.push({ revision, atMs });
      longestGapMs = Math.max(longestGapMs, atMs - waitingSinceMs);
      waitingSinceMs = undefined;
    }
    const busySeconds = sent * secondsPerWrite;
    const dueMs = startedMs + 1000 * (busySeconds + restSeconds * Math.floor(busySeconds / BURST_SECONDS));
    await sleep(dueMs - performance.now(), end);
  }
  const openGapMs = waitingSinceMs === undefined ? 0 : performance.now() - waitingSinceMs;
  return { sent, refused: sent - written.length, longestGapMs: Math.max(longestGapMs, openGapMs), isGapOpen: openGapMs > longestGapMs };
}

/** @returns the revision of the write, or undefined if it failed for any reason */
async function put(leader: Member, key: string, value: Buffer): Promise<bigint | undefined> {
  try {
    const reply = await leader.rpc.call('etcdserverpb.KV/Put', encode([1, key], [2, value]), { timeoutMs: 60_000 });
    return integer(messages(reply, 1)[0]!, 3);
  } catch {
    return undefined;
  }
}

/** Returns the least history of the run. The history is the age of the oldest write after the compacted revision. */
async function watchHistory(cluster: Cluster, written: readonly Written[], end: AbortSignal): Promise<number> {
  const client = openMaintenanceClient(cluster.access());
  let leastMs = Infinity;
  while (await sleep(500, end)) {
    const compacted = await client.compactRevision();
    if (compacted === undefined || compacted === 0n) continue;
    const oldest = written.find(({ revision }) => revision > compacted);
    leastMs = Math.min(leastMs, oldest === undefined ? 0 : performance.now() - oldest.atMs);
  }
  client.close();
  return leastMs;
}

/** What operators put into cron: at 80 % of the quota, compact everything, defragment and disarm. */
async function runScript(cluster: Cluster, leader: Member, quotaBytes: number, end: AbortSignal): Promise<Actions> {
  const run = (args: readonly string[], { endpoint }: Member): Promise<unknown> =>
    cluster.etcdctl(['--command-timeout=60s', ...args], { endpoints: [endpoint], timeoutMs: 70_000 }).catch(() => undefined);
  const actions = { compactions: 0, defragmentations: 0 };
  while (await sleep(SCRIPT_INTERVAL_MS, end)) {
    const { dbSize, revision } = await leader.status();
    if (dbSize < 0.8 * quotaBytes) continue;
    await run(['compact', '--physical', String(revision)], leader);
    actions.compactions += 1;
    for (const member of await respondingAmong(cluster.members)) {
      await run(['defrag'], member);
      actions.defragmentations += 1;
    }
    await run(['alarm', 'disarm'], leader);
  }
  return actions;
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
