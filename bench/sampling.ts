import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { lookAtCluster } from '../src/etcd/look.ts';
import { maintain } from '../src/maintenance/maintain.ts';
import { startCluster, type Cluster } from '../test/support/cluster.ts';
import { product } from '../test/support/product.ts';
import { startDaemon } from '../test/support/run-warden.ts';
import { removeFolder, temporaryFolder } from '../test/support/watchdog.ts';
import { processUsage, summarize, table, verdict } from './measure.ts';
import { EXECUTABLE } from './warden.ts';

/** The CPU that monitoring may cost all members together, in percent of one core. */
const LIMIT_PERCENT = 0.1;
/**
 * Rates per second: the daemon's usual rate, and the rate in this benchmark, which is high enough to stand out from the
 * members' own load.
 */
const OBSERVATIONS = { usual: 1 / 60, here: 5 };
const LOOKS = { usual: 1 / 600, here: 0.5 };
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
  const work = temporaryFolder('bench-sampling');
  await using cluster = await startCluster({ minor: '3.6', members: 3 });
  await cluster.fill({ keys: 20_000, valueBytes: 1_000 });
  const subject = product({ folder: work, cluster });
  const contestants: Record<string, () => Promise<number>> = {
    baseline: () => percentDuring(cluster, () => delay(seconds * 1000)),
    'baseline, repeated': () => percentDuring(cluster, () => delay(seconds * 1000)),
    [`probed ${OBSERVATIONS.here} times per second`]: () =>
      percentDuring(cluster, () => repeat(OBSERVATIONS.here, seconds, () => lookAtCluster(cluster.access()))),
    [`checked by maintenance every ${1 / LOOKS.here} s`]: () =>
      percentDuring(cluster, () =>
        repeat(LOOKS.here, seconds, async () => {
          const { outcome } = await maintain({ cluster: 'main', work: { kind: 'routine' }, elected: false }, subject.context());
          // Any maintenance work beyond the check would distort the measurement.
          if (outcome !== 'nothing') throw new Error(`maintenance unexpectedly had work to do: ${outcome}`);
        }),
      ),
    'with the daemon': () => besideDaemon(cluster, seconds),
  };
  const found: Record<string, number[]> = {};
  for (let round = 0; round < rounds; round++) {
    for (const [name, run] of Object.entries(contestants)) (found[name] ??= []).push(await run());
  }
  removeFolder(work);
  const medians = Object.values(found).map((values) => summarize(values).median) as [number, number, number, number, number];
  const [first, second, observed, looked, daemon] = medians;
  const alone = (first + second) / 2;
  const observation = (observed - alone) / OBSERVATIONS.here;
  const look = (looked - alone) / LOOKS.here;
  const cost = observation * OBSERVATIONS.usual + look * LOOKS.usual;
  const percent = (value: number): string => `${value.toFixed(3)} %`;
  console.log(`${seconds} s each, ${rounds} alternating rounds, three etcd 3.6 members\n`);
  console.log(
    table(
      ['CPU of all members, share of a core', 'median', 'min', 'max'],
      Object.entries(found).map(([name, values]) => {
        const { median, min, max } = summarize(values);
        return [name, percent(median), percent(min), percent(max)];
      }),
    ),
  );
  console.log(
    `\n${table(
      ['', ''],
      [
        ['one probe, CPU ms', (observation * 10).toFixed(1)],
        ['one maintenance check, CPU ms', (look * 10).toFixed(1)],
        ['a probe every minute and a check every ten minutes', verdict(cost, LIMIT_PERCENT, ' %')],
        ['with the daemon, minus baseline', percent(daemon - alone)],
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

async function besideDaemon(cluster: Cluster, seconds: number): Promise<number> {
  const work = temporaryFolder('bench-daemon');
  mkdirSync(join(work, 'store'), { mode: 0o700 });
  await using daemon = await startDaemon(
    {
      // A backup is not part of sampling, so none is scheduled during the measurement.
      clusters: { bench: { endpoints: cluster.endpoints, backup: { schedule: '0 0 1 1 *' } } },
      stores: { disk: { type: 'local', path: join(work, 'store') } },
    },
    { program: EXECUTABLE },
  );
  await delay(WARM_UP_MS);
  const percent = await percentDuring(cluster, () => delay(seconds * 1000));
  await daemon.stop();
  removeFolder(work);
  return percent;
}

/** Returns the CPU usage of all members together, in percent of one core. */
async function percentDuring(cluster: Cluster, run: () => Promise<unknown>): Promise<number> {
  const spent = (): number => cluster.members.reduce((sum, { pid }) => sum + processUsage(pid)!.cpuSeconds, 0);
  const started = performance.now();
  const before = spent();
  await run();
  return ((spent() - before) / ((performance.now() - started) / 1000)) * 100;
}
