/** The `fleet` benchmark measures the resources that a daemon needs for many clusters whose backups are all due at the same time. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { timeOfId } from '../src/format/ids.ts';
import { parseKey } from '../src/format/object-keys.ts';
import type { Cluster } from '../test/support/etcd/cluster.ts';
import { startDaemon } from '../test/support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { DISTANT_SCHEDULE } from '../test/support/distant-schedule.ts';
import { IDLE_PERIOD_MS, scheduleAt, untilIdle } from './daemon.ts';
import { benchDirectory, startWithDatabase } from './databases.ts';
import { verdict } from './bounds.ts';
import { listChildren, processUsage, readCpuTimes, table } from './measure.ts';
import { measurePeakMemory, readMemory } from './memory.ts';
import { EXECUTABLE } from './warden.ts';

/** The backup interval of the simulated clusters. */
const INTERVAL_S = 15 * 60;
/** Each cluster has 20 MB. */
const GIB = 0.02;
const LIMITS = { memoryMiB: 700, latestSeconds: INTERVAL_S, growth: 1.1 };

export interface FleetBenchOptions {
  readonly sizes: readonly number[];
  /** How many of the clusters also record a change log. */
  readonly recorded: number;
}

interface Round {
  readonly clusters: number;
  readonly peakMiB: number;
  readonly idleMiB: number;
  /** The time from when all backups were due until the last backup started, and until the last job finished. */
  readonly latestSeconds: number;
  readonly roundSeconds: number;
  readonly cpuSeconds: number;
  /** CPU usage between the rounds, in percent of one core. */
  readonly idlePercent: number;
  readonly backups: number;
  readonly warnings: readonly string[];
}

/** @returns whether all limits were met */
export async function benchFleet({ sizes, recorded }: FleetBenchOptions): Promise<boolean> {
  await using cluster = await startWithDatabase(GIB);
  const rounds: Round[] = [];
  for (const clusters of sizes) {
    const round = await measureRound(cluster, clusters, Math.min(recorded, clusters));
    rounds.push(round);
    console.log(
      `${clusters} clusters: ${round.backups} backups, ${round.peakMiB.toFixed(0)} MiB, ${round.cpuSeconds.toFixed(0)} CPU seconds, the last job finished after ${round.roundSeconds.toFixed(0)} s`,
    );
    for (const warning of round.warnings) console.log(`  ${warning}`);
  }
  const first = rounds[0]!;
  const shareOf = ({ cpuSeconds, idlePercent }: Round): number => (cpuSeconds / INTERVAL_S) * 100 + idlePercent;
  const growth = (round: Round): number => shareOf(round) / round.clusters / (shareOf(first) / first.clusters);
  console.log(`\nall backups are due in the same second; ${recorded} clusters also record a change log\n`);
  console.log(
    table(
      ['clusters', 'memory, MiB', 'when idle, MiB', 'latest start, s', 'all work done, s', 'CPU, share of a core', 'per cluster, relative'],
      rounds.map((round) => [
        String(round.clusters),
        verdict(round.peakMiB, LIMITS.memoryMiB),
        round.idleMiB.toFixed(0),
        verdict(round.latestSeconds, LIMITS.latestSeconds),
        verdict(round.roundSeconds, INTERVAL_S),
        `${shareOf(round).toFixed(1)} %`,
        verdict(growth(round), LIMITS.growth),
      ]),
    ),
  );
  return rounds.every(
    (round) =>
      round.backups === round.clusters &&
      round.peakMiB <= LIMITS.memoryMiB &&
      round.roundSeconds <= INTERVAL_S &&
      growth(round) <= LIMITS.growth,
  );
}

async function measureRound(cluster: Cluster, clusters: number, recorded: number): Promise<Round> {
  const work = temporaryDirectory('bench-fleet', benchDirectory());
  const store = join(work, 'store');
  const names = Array.from({ length: clusters }, (_, index) => `c${index + 1}`);
  const config = (schedule: string): Record<string, unknown> => {
    const one = (name: string, index: number): readonly [string, object] => [
      name,
      {
        endpoints: [cluster.endpoints[0]],
        keyPrefix: `/fleet/${name}/`,
        backup: { schedule },
        // The doctor and maintenance are due every few minutes, so both run in the measured round.
        retention: { keepLast: 10 },
        // Verification runs once a day, but the first run would start immediately.
        verify: { schedule: 'off' },
        doctor: { schedule },
        maintenance: { schedule },
        ...(index < recorded && { changes: { keep: '1d' } }),
      },
    ];
    return {
      clusters: Object.fromEntries(names.map(one)),
      stores: { disk: { type: 'local', path: store } },
      stateDir: join(work, 'state'),
      log: { format: 'json' },
    };
  };
  try {
    await using daemon = await startDaemon(config(DISTANT_SCHEDULE), { program: EXECUTABLE, timeoutMs: 2 * INTERVAL_S * 1000 });
    // A cluster without a backup gets its first backup immediately.
    await untilIdle(daemon, () => listBackupStarts(store).length >= clusters);
    const restMiB = readMemory(daemon.pid).totalMiB;
    const idle = readCpuSeconds(daemon.pid);
    await delay(60_000);
    const restPercent = ((readCpuSeconds(daemon.pid) - idle) / 60) * 100;
    const known = new Set(listBackupStarts(store).map(({ id }) => id));
    const due = new Date(Math.ceil((Date.now() + 5_000) / 1000) * 1000);
    const before = readCpuSeconds(daemon.pid);
    daemon.reload(config(scheduleAt(due)));
    const fresh = (): readonly BackupStart[] =>
      listBackupStarts(store).filter(({ id, timeMs }) => !known.has(id) && timeMs >= due.getTime());
    const finished = untilIdle(daemon, () => fresh().length >= clusters);
    const { totalMiB: peakMiB } = await measurePeakMemory(daemon.pid, finished);
    const roundSeconds = (Date.now() - IDLE_PERIOD_MS - due.getTime()) / 1000;
    const cpuSeconds = readCpuSeconds(daemon.pid) - before;
    const warnings = daemon.log().flatMap(({ level, message, error }) => {
      const cause = typeof error === 'object' && error !== null && 'message' in error ? `: ${String(error.message)}` : '';
      return level === 'warn' || level === 'error' ? [`${String(message)}${cause}`] : [];
    });
    await daemon.stop();
    const starts = fresh();
    return {
      clusters,
      peakMiB,
      idleMiB: restMiB,
      latestSeconds: (Math.max(...starts.map(({ timeMs }) => timeMs)) - due.getTime()) / 1000,
      roundSeconds,
      cpuSeconds: cpuSeconds - (restPercent / 100) * roundSeconds,
      idlePercent: restPercent,
      backups: starts.length,
      warnings: [...new Set(warnings)].slice(0, 5),
    };
  } finally {
    removeDirectory(work);
  }
}

interface BackupStart {
  readonly id: string;
  readonly timeMs: number;
}

/** Lists the complete backups in the store. A backup ID begins with its start time. */
function listBackupStarts(store: string): readonly BackupStart[] {
  try {
    return readdirSync(store, { recursive: true, encoding: 'utf8' }).flatMap((key) => {
      const parsed = parseKey(key);
      return parsed?.type === 'manifest' ? [{ id: `${parsed.cluster} ${parsed.id}`, timeMs: timeOfId(parsed.id) ?? 0 }] : [];
    });
  } catch {
    return [];
  }
}

/** Returns the CPU seconds that the daemon and all its jobs have used, including jobs that have exited. */
function readCpuSeconds(pid: number): number {
  return readCpuTimes(pid).reaped + [pid, ...listChildren(pid)].reduce((sum, one) => sum + (processUsage(one)?.cpuSeconds ?? 0), 0);
}
