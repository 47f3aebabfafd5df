import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { probeCluster } from '../src/etcd/cluster/probe.ts';
import { maintain } from '../src/maintenance/maintain.ts';
import { startCluster, type Cluster } from '../test/support/etcd/cluster.ts';
import { product } from '../test/support/product.ts';
import { startDaemon } from '../test/support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { DISTANT_SCHEDULE } from '../test/support/distant-schedule.ts';
import { verdict } from './bounds.ts';
import { processUsage, summarize, table } from './measure.ts';
import { EXECUTABLE } from './warden.ts';

/** The CPU that monitoring may cost all members together, in percent of one core. */
const LIMIT_PERCENT = 0.1;
/**
 * Rates per second: the daemon's usual rate, and the rate in this benchmark, which is high enough to stand out from the
 * members' own load.
 */
const PROBE_RATES = { usual: 1 / 60, here: 5 };
const CHECK_RATES = { usual: 1 / 600, here: 0.5 };
/** The warm-up covers leader election and the first inventory of the stores. */
const WARM_UP_MS = 15_000;

export interface SamplingBenchOptions {
  readonly rounds: number;
  /** The duration of each candidate in each round. */
  readonly seconds: number;
}

/**
 * Measures the CPU time of three members under alternating conditions: alone; probed or checked by maintenance far more
 * often than usual, which yields the cost of one probe or check; and with the real daemon. The daemon's actual cost is
 * too small to distinguish from noise.
 */
export async function benchSampling({ rounds, seconds }: SamplingBenchOptions): Promise<boolean> {
  const work = temporaryDirectory('bench-sampling');
  await using cluster = await startCluster({ minor: '3.6', members: 3 });
  await cluster.fill({ keys: 20_000, valueBytes: 1_000 });
  const subject = product({ directory: work, cluster });
  const candidates: Record<string, () => Promise<number>> = {
    baseline: () => measureCpuPercent(cluster, () => delay(seconds * 1000)),
    'baseline, repeated': () => measureCpuPercent(cluster, () => delay(seconds * 1000)),
    [`probed ${PROBE_RATES.here} times per second`]: () =>
      measureCpuPercent(cluster, () => repeat(PROBE_RATES.here, seconds, () => probeCluster(cluster.access()))),
    [`checked by maintenance every ${1 / CHECK_RATES.here} s`]: () =>
      measureCpuPercent(cluster, () =>
        repeat(CHECK_RATES.here, seconds, async () => {
          const { outcome } = await maintain({ cluster: 'main', work: { kind: 'routine' }, elected: false }, subject.context());
          // Any maintenance work beyond the check would distort the measurement.
          if (outcome !== 'nothing') throw new Error(`maintenance unexpectedly had work to do: ${outcome}`);
        }),
      ),
    'with the daemon': () => measureWithDaemon(cluster, seconds),
  };
  const results: Record<string, number[]> = {};
  for (let round = 0; round < rounds; round++) {
    for (const [name, run] of Object.entries(candidates)) (results[name] ??= []).push(await run());
  }
  removeDirectory(work);
  const medians = Object.values(results).map((values) => summarize(values).median) as [number, number, number, number, number];
  const [first, second, probed, checked, daemon] = medians;
  const baseline = (first + second) / 2;
  const probeCost = (probed - baseline) / PROBE_RATES.here;
  const checkCost = (checked - baseline) / CHECK_RATES.here;
  const cost = probeCost * PROBE_RATES.usual + checkCost * CHECK_RATES.usual;
  const percent = (value: number): string => `${value.toFixed(3)} %`;
  console.log(`${seconds} s each, ${rounds} alternating rounds, three etcd 3.6 members\n`);
  console.log(
    table(
      ['CPU of all members, share of a core', 'median', 'min', 'max'],
      Object.entries(results).map(([name, values]) => {
        const { median, min, max } = summarize(values);
        return [name, percent(median), percent(min), percent(max)];
      }),
    ),
  );
  console.log(
    `\n${table(
      ['', ''],
      [
        ['one probe, CPU ms', (probeCost * 10).toFixed(1)],
        ['one maintenance check, CPU ms', (checkCost * 10).toFixed(1)],
        ['a probe every minute and a check every ten minutes', verdict(cost, LIMIT_PERCENT, ' %')],
        ['with the daemon, minus baseline', percent(daemon - baseline)],
        ['noise: repeated baseline, minus baseline', percent(second - first)],
      ],
    )}`,
  );
  return cost <= LIMIT_PERCENT;
}

/**
 * Calls a function at a fixed rate for the given time.
 * @throws Error if the host cannot keep up, because the cost per call would be wrong
 */
async function repeat(perSecond: number, seconds: number, once: () => Promise<unknown>): Promise<void> {
  const started = performance.now();
  const times = Math.round(perSecond * seconds);
  for (let time = 0; time < times; time++) {
    await delay(Math.max(0, started + (time / perSecond) * 1000 - performance.now()));
    await once();
  }
  const late = (performance.now() - started) / 1000 - seconds;
  if (late > seconds / 10) throw new Error(`${times} calls took ${late.toFixed(1)} s longer than ${seconds} s`);
  await delay(Math.max(0, -late * 1000));
}

async function measureWithDaemon(cluster: Cluster, seconds: number): Promise<number> {
  const work = temporaryDirectory('bench-daemon');
  mkdirSync(join(work, 'store'), { mode: 0o700 });
  await using daemon = await startDaemon(
    {
      // A backup is not part of sampling, so none is scheduled during the measurement.
      clusters: { bench: { endpoints: cluster.endpoints, backup: { schedule: DISTANT_SCHEDULE } } },
      stores: { disk: { type: 'local', path: join(work, 'store') } },
    },
    { program: EXECUTABLE },
  );
  await delay(WARM_UP_MS);
  const percent = await measureCpuPercent(cluster, () => delay(seconds * 1000));
  await daemon.stop();
  removeDirectory(work);
  return percent;
}

/** Returns the CPU usage of all members together, in percent of one core. */
async function measureCpuPercent(cluster: Cluster, run: () => Promise<unknown>): Promise<number> {
  const spent = (): number => cluster.members.reduce((sum, { pid }) => sum + processUsage(pid)!.cpuSeconds, 0);
  const started = performance.now();
  const before = spent();
  await run();
  return ((spent() - before) / ((performance.now() - started) / 1000)) * 100;
}
