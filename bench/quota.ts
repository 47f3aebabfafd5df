/** Lets history fill the quota of a real etcd, and compares three ways to keep it writable. */
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { openMaintenanceClient } from '../src/etcd/kv/maintenance-client.ts';
import { startCluster, type Cluster } from '../test/support/etcd/cluster.ts';
import { values } from '../test/support/etcd/load.ts';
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
}

const SMALL = { quotaMiB: 64, valueBytes: 20_000 };
const LOADS: Readonly<Record<string, Load>> = {
  steady: { ...SMALL, fillSeconds: 120 },
  bursty: { ...SMALL, fillSeconds: 120, restSeconds: 20 },
  fast: { ...SMALL, fillSeconds: 75 },
  fastest: { ...SMALL, fillSeconds: 45 },
  '2GiB': { quotaMiB: 2048, valueBytes: 200_000, fillSeconds: 120 },
};
const BURST_SECONDS = 40;
/** A refused write is a regression if the quota takes at least this long to fill. */
const PROMISED_FILL_SECONDS = 120;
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
    if (load.fillSeconds >= PROMISED_FILL_SECONDS && results[0]!.refused > 0) isWithinLimit = false;
    console.log(table(['writer', 'kept by', 'refused writes', 'longest pause, s', 'least history, s'], rows));
  }
  return isWithinLimit;
}

/** Small clusters run side by side, under the same background load. Large ones take turns, because they would saturate the disk. */
async function measureKeepers(load: Load, seconds: number): Promise<Result[]> {
  if (load.quotaMiB === SMALL.quotaMiB) return Promise.all(KEEPERS.map((keeper) => measureKeeper(keeper, load, seconds)));
  const results: Result[] = [];
  for (const keeper of KEEPERS) results.push(await measureKeeper(keeper, load, seconds));
  return results;
}

async function measureKeeper(keeper: Keeper, load: Load, seconds: number): Promise<Result> {
  const work = temporaryDirectory('bench-quota', benchDirectory());
  const quotaBytes = load.quotaMiB * 2 ** 20;
  const flags = keeper === 'auto-compaction' ? ['--auto-compaction-retention=5m'] : [];
  try {
    await using cluster = await startCluster({ minor: '3.6', quotaBackendBytes: quotaBytes, flags, dataRoot: work });
    const config = {
      clusters: { bench: { endpoints: cluster.endpoints } },
      stores: { disk: { type: 'local', path: join(work, 'store') } },
    };
    await using _daemon = keeper === 'etcd-warden' ? await startDaemon(config, { program: EXECUTABLE }) : undefined;
    const end = AbortSignal.timeout(seconds * 1000);
    const result = { writes: 0, refused: 0, slowestMs: 0, leastHistoryMs: Infinity };
    const written: Written[] = [];
    await Promise.all([
      write(cluster, load, written, result, end),
      watchHistory(cluster, written, result, end),
      keeper === 'script' ? runScript(cluster, quotaBytes, end) : undefined,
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

async function write(cluster: Cluster, load: Load, written: Written[], result: Result, end: AbortSignal): Promise<void> {
  const { quotaMiB, valueBytes, fillSeconds, restSeconds = 0 } = load;
  const value = values(1, valueBytes, true)();
  const secondsPerWrite = (fillSeconds * valueBytes) / (quotaMiB * 2 ** 20);
  const startedMs = performance.now();
  while (!end.aborted) {
    const sentMs = performance.now();
    try {
      const put = encode([1, `/app/${result.writes % KEYS}`], [2, value]);
      const reply = await cluster.members[0]!.rpc.call('etcdserverpb.KV/Put', put, { timeoutMs: 60_000 });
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
async function runScript(cluster: Cluster, quotaBytes: number, end: AbortSignal): Promise<void> {
  while (await sleep(SCRIPT_INTERVAL_MS, end)) {
    const { dbSize, revision } = await cluster.members[0]!.status();
    if (dbSize < 0.8 * quotaBytes) continue;
    for (const args of [['compact', '--physical', String(revision)], ['defrag'], ['alarm', 'disarm']])
      await cluster.etcdctl(['--command-timeout=5m', ...args], { timeoutMs: 300_000 });
  }
}

/** @returns whether the run goes on */
async function sleep(ms: number, end: AbortSignal): Promise<boolean> {
  if (ms > 0) await delay(ms, undefined, { signal: end }).catch(() => undefined);
  return !end.aborted;
}
