/**
 * The recording part of the `changes` benchmark: measures the cost of change log recording under write load, and how
 * soon a write reaches the store.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { parseSegmentKey } from '../src/changes/segments/segments.ts';
import { startCluster, type Cluster } from '../test/support/etcd/cluster.ts';
import { until } from '../test/support/processes.ts';
import { type Daemon, startDaemon } from '../test/support/run-warden.ts';
import { guardProcess, removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { DISTANT_SCHEDULE } from '../test/support/distant-schedule.ts';
import { program } from '../tools/programs.ts';
import { benchDirectory } from './databases.ts';
import { isWithin, verdict } from './bounds.ts';
import { listChildren, processUsage, summarize, table } from './measure.ts';
import { type Load, type Mark, putLoad } from './put-load.ts';
import { EXECUTABLE } from './warden.ts';

const PER_SECOND = 5_000;
/** The default of `changes.every`. */
const EVERY_S = 20;
const LIMITS = { corePercent: 20, lagSeconds: EVERY_S + 5, slowerPercent: { goal: 3, limit: 42 }, growthMiB: 20 };
/** How long each candidate runs without a write rate limit. */
const UNTHROTTLED_SECONDS = 15;
/** This is low enough that etcd waits for its disk rather than for the CPU, which it shares with the daemon here. */
const IN_FLIGHT = 8;
const POLL_INTERVAL_MS = 500;

export interface RecordingBenchOptions {
  readonly rounds: number;
  /** The duration of the steady write load. */
  readonly seconds: number;
}

/** @returns whether all limits were met */
export async function benchRecording({ rounds, seconds }: RecordingBenchOptions): Promise<boolean> {
  const work = temporaryDirectory('bench-recording', benchDirectory());
  mkdirSync(join(work, 'store'));
  try {
    await using cluster = await startCluster({
      minor: '3.6',
      members: 1,
      quotaBackendBytes: 16 * 2 ** 30,
      dataRoot: benchDirectory(),
      fsync: true,
    });
    const steady = await measureSteadyLoad(cluster, work, seconds);
    const throughput = await measureThroughput(cluster, work, rounds);
    const slower = (1 - throughput.recorded.perSecond / throughput.alone.perSecond) * 100;
    console.log(
      `\n${seconds} s at ${PER_SECOND} writes per second, then ${rounds} rounds of ${UNTHROTTLED_SECONDS} s at etcd's maximum write rate\n`,
    );
    console.log(
      table(
        ['recording', 'value'],
        [
          ['writes per second', steady.perSecond.toFixed(0)],
          ['daemon CPU, share of a core', verdict(steady.corePercent, LIMITS.corePercent, ' %')],
          ['daemon memory growth in the second half', verdict(steady.growthMiB, LIMITS.growthMiB, ' MiB')],
          ['daemon memory at the end', `${steady.rssMiB.toFixed(0)} MiB`],
          ['longest time until a write reached the store', verdict(steady.lagSeconds, LIMITS.lagSeconds, ' s')],
          [
            "etcd's writes per second: alone, with recording, with `etcdctl watch`",
            [throughput.alone, throughput.recorded, throughput.watched].map(({ perSecond }) => perSecond.toFixed(0)).join(', '),
          ],
          ['throughput loss with recording', verdict(slower, LIMITS.slowerPercent, ' %')],
          ['extra etcd CPU time per write with recording', percentMore(throughput.recorded.cpu, throughput.alone.cpu)],
          ['extra etcd CPU time per write with `etcdctl watch`', percentMore(throughput.watched.cpu, throughput.alone.cpu)],
        ],
      ),
    );
    return (
      steady.corePercent <= LIMITS.corePercent &&
      steady.growthMiB <= LIMITS.growthMiB &&
      steady.lagSeconds <= LIMITS.lagSeconds &&
      isWithin(slower, LIMITS.slowerPercent)
    );
  } finally {
    removeDirectory(work);
  }
}

interface SteadyLoad {
  readonly perSecond: number;
  readonly corePercent: number;
  readonly rssMiB: number;
  readonly growthMiB: number;
  readonly lagSeconds: number;
}

async function measureSteadyLoad(cluster: Cluster, work: string, seconds: number): Promise<SteadyLoad> {
  await using daemon = await startBenchDaemon(cluster, work, true);
  const before = readUsage(daemon);
  const stored = new Map<number, number>();
  const memory: number[] = [];
  const timer = setInterval(() => {
    for (const first of firstRevisions(work)) if (!stored.has(first)) stored.set(first, Date.now());
    memory.push(readUsage(daemon).rssMiB);
  }, POLL_INTERVAL_MS);
  let load: Load;
  try {
    load = await putLoad({ endpoint: cluster.endpoints[0]!, seconds, perSecond: PER_SECOND });
  } finally {
    clearInterval(timer);
  }
  const spent = readUsage(daemon).cpuSeconds - before.cpuSeconds;
  await daemon.stop();
  const half = memory.slice(0, memory.length >> 1);
  return {
    perSecond: load.writes / load.seconds,
    corePercent: (spent / load.seconds) * 100,
    rssMiB: memory.at(-1)!,
    growthMiB: Math.max(...memory) - Math.max(...half),
    lagSeconds: Math.max(...[...stored].map(([first, atMs]) => (atMs - writtenMs(load.marks, first)) / 1000)),
  };
}

/** The first change in a segment has waited the longest. */
function writtenMs(marks: readonly Mark[], revision: number): number {
  return marks.find((mark) => mark.revision >= revision)?.timeMs ?? Infinity;
}

const CANDIDATES = ['alone', 'recorded', 'watched'] as const;

/** Both values are medians. */
interface Throughput {
  readonly perSecond: number;
  /** etcd's CPU seconds per write. */
  readonly cpu: number;
}

/** With `watched`, etcd streams all changes to `etcdctl`, which shows what any watch costs. */
async function measureThroughput(cluster: Cluster, work: string, rounds: number): Promise<Record<(typeof CANDIDATES)[number], Throughput>> {
  const results = { alone: [] as Throughput[], recorded: [] as Throughput[], watched: [] as Throughput[] };
  const [member] = cluster.members;
  const etcdSeconds = (): number => processUsage(member!.pid)!.cpuSeconds;
  for (let round = 0; round < rounds; round += 1) {
    for (let turn = 0; turn < CANDIDATES.length; turn += 1) {
      const name = CANDIDATES[(round + turn) % CANDIDATES.length]!;
      await using daemon = await startBenchDaemon(cluster, work, name === 'recorded');
      const watch = name === 'watched' ? startWatch(cluster.endpoints[0]!) : undefined;
      const before = etcdSeconds();
      const { writes, seconds } = await putLoad({ endpoint: cluster.endpoints[0]!, seconds: UNTHROTTLED_SECONDS, inFlight: IN_FLIGHT });
      results[name].push({ perSecond: writes / seconds, cpu: (etcdSeconds() - before) / writes });
      watch?.kill();
      await daemon.stop();
      console.log(`round ${round + 1} of ${rounds}, ${name}: ${(writes / seconds).toFixed(0)} writes per second`);
    }
  }
  const median = (runs: readonly Throughput[]): Throughput => ({
    perSecond: summarize(runs.map(({ perSecond }) => perSecond)).median,
    cpu: summarize(runs.map(({ cpu }) => cpu)).median,
  });
  return { alone: median(results.alone), recorded: median(results.recorded), watched: median(results.watched) };
}

function startWatch(endpoint: string): ChildProcess {
  const child = spawn(program('etcdctl', '3.6'), [`--endpoints=${endpoint}`, 'watch', '', '--prefix'], { stdio: 'ignore' });
  guardProcess(child);
  return child;
}

function percentMore(value: number, baseline: number): string {
  return `${((value / baseline - 1) * 100).toFixed(1)} %`;
}

/** Starts a daemon. If it records, resolves once recording has started, after the backup that the change log requires. */
async function startBenchDaemon(cluster: Cluster, work: string, recorded: boolean): Promise<Daemon> {
  const daemon = await startDaemon(
    {
      clusters: {
        bench: {
          endpoints: cluster.endpoints,
          backup: { schedule: DISTANT_SCHEDULE },
          maintenance: { enabled: false },
          ...(recorded && { changes: { keep: '1d', every: `${EVERY_S}s`, folder: join(work, 'changes') } }),
        },
      },
      stores: { disk: { type: 'local', path: join(work, 'store') } },
      stateDir: join(work, 'state'),
    },
    { program: EXECUTABLE },
  );
  try {
    await cluster.etcdctl(['put', 'first', '1']);
    const known = new Set(firstRevisions(work));
    if (recorded)
      await until(
        () => firstRevisions(work).some((first) => !known.has(first)),
        () => `the daemon has not recorded any change:\n${daemon.output()}`,
        { timeoutMs: 120_000 },
      );
    return daemon;
  } catch (error) {
    await daemon[Symbol.asyncDispose]();
    throw error;
  }
}

/** Lists the first revision of each segment in the store. */
function firstRevisions(work: string): number[] {
  return readdirSync(join(work, 'store'), { recursive: true, encoding: 'utf8' }).flatMap((key) => {
    const segment = parseSegmentKey(key);
    return segment === undefined ? [] : [Number(segment.first)];
  });
}

/** Returns the total usage of the daemon and its jobs. */
function readUsage({ pid }: Daemon): { readonly cpuSeconds: number; readonly rssMiB: number } {
  const all = [pid, ...listChildren(pid)].flatMap((one) => processUsage(one) ?? []);
  return {
    cpuSeconds: all.reduce((sum, { cpuSeconds }) => sum + cpuSeconds, 0),
    rssMiB: all.reduce((sum, { rssMiB }) => sum + rssMiB, 0),
  };
}
