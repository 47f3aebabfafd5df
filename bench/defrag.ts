import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { startCluster, type Cluster } from '../test/support/etcd/cluster.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { fillLive, fragment } from './fragmentation.ts';
import { measureBackgroundLoad, untilHostIdle } from './host-load.ts';
import { isWithin, verdict } from './bounds.ts';
import { measure, summarize, table } from './measure.ts';
import { measureImpact, grantProbeLease, type ClientImpact } from './probes.ts';
import { EXECUTABLE } from './warden.ts';

/** The limits, in seconds or as fractions. */
const LIMITS = { renewal: 0.25, renewalShare: 0.1, write: 0.25, prediction: { goal: 0.2, limit: 0.35 } };
const GIB = 1024 ** 3;
/** The pause between two candidates, so that neither pays for the previous run, and the longest wait for an idle host. */
const COOLDOWN_MS = 2_000;
const IDLE_WAIT_TIMEOUT_MS = 120_000;
const OURS = 'etcd-warden defrag --all --yes';
const ETCDCTL = 'etcdctl defrag --cluster';
const BASELINE = 'no defragmentation';

export interface DefragBenchOptions {
  readonly rounds: number;
  readonly gib: number;
}

/** One run of a candidate. */
interface Trial {
  readonly impact: ClientImpact;
  readonly seconds: number;
  /** The share of the host's CPU that other processes used during the run, 0 to 1. */
  readonly backgroundShare: number;
  /** The predicted and the actual pause of each member, in order. Only runs of etcd-warden have them. */
  readonly pauses: readonly Pause[];
}

interface Pause {
  readonly round: number;
  readonly member: string;
  readonly predictedMs: number;
  readonly stallMs: number;
}

/** Writes and renews a lease through each of three members while etcd-warden or etcdctl defragments all of them. */
export async function benchDefrag({ rounds, gib }: DefragBenchOptions): Promise<boolean> {
  const work = temporaryDirectory('bench-defrag');
  // A raft log of 10 000 entries of 1 MiB each would not fit in memory next to three databases.
  await using cluster = await startCluster({ minor: '3.6', members: 3, quotaBackendBytes: 16 * GIB, flags: ['--snapshot-count=1000'] });
  const config = writeConfig(work, cluster);
  await fillLive(cluster, gib);
  await grantProbeLease(cluster);
  const trials: Record<string, Trial[]> = {};
  let seed = 1;
  for (let round = 1; round <= rounds; round++) {
    await fragment(cluster, gib, ++seed);
    (trials[BASELINE] ??= []).push(await runTrial(cluster, () => delay(3_000)));
    (trials[OURS] ??= []).push(await runWardenTrial(cluster, config, round));
    await fragment(cluster, gib, ++seed);
    (trials[ETCDCTL] ??= []).push(
      await runTrial(cluster, () => cluster.etcdctl(['--command-timeout=120s', 'defrag', '--cluster'], { timeoutMs: 180_000 })),
    );
  }
  removeDirectory(work);
  return report(trials, rounds, gib);
}

async function runTrial(cluster: Cluster, run: () => Promise<unknown>): Promise<Trial> {
  await delay(COOLDOWN_MS);
  await untilHostIdle(IDLE_WAIT_TIMEOUT_MS);
  const started = performance.now();
  const backgroundShare = measureBackgroundLoad(cluster.members.map(({ pid }) => pid));
  const { impact } = await measureImpact(cluster, run);
  return { impact, seconds: (performance.now() - started) / 1000, backgroundShare: backgroundShare(0), pauses: [] };
}

async function runWardenTrial(cluster: Cluster, config: string, round: number): Promise<Trial> {
  await delay(COOLDOWN_MS);
  await untilHostIdle(IDLE_WAIT_TIMEOUT_MS);
  const backgroundShare = measureBackgroundLoad(cluster.members.map(({ pid }) => pid));
  const { impact, result } = await measureImpact(cluster, () =>
    measure(EXECUTABLE, ['defrag', '--all', '--yes', '--config', config, '--json', '--quiet']),
  );
  const share = backgroundShare(result.cpuSeconds);
  const { outcome, actions } = JSON.parse(result.stdout) as {
    outcome: string;
    actions: readonly { action: string; member?: string; predictedMs?: number }[];
  };
  const pauses = actions.flatMap(({ action, member = '', predictedMs = 0 }) =>
    action === 'defrag' ? [{ round, member, predictedMs, stallMs: impact.endpoints.get(member) ?? 0 }] : [],
  );
  if (outcome !== 'done' || pauses.length !== cluster.members.length)
    throw new Error(`the maintenance round did not defragment every member (outcome ${outcome}):\n${result.stdout}`);
  return { impact, seconds: result.seconds, backgroundShare: share, pauses };
}

/** The state directory is kept between rounds, because predictions are based on each member's earlier defragmentations. */
function writeConfig(work: string, cluster: Cluster): string {
  mkdirSync(join(work, 'store'), { mode: 0o700 });
  const config = {
    clusters: { bench: { endpoints: cluster.endpoints, maintenance: { settle: '1s' } } },
    stores: { disk: { type: 'local', path: join(work, 'store') } },
    stateDir: join(work, 'state'),
  };
  const path = join(work, 'config.yaml');
  writeFileSync(path, JSON.stringify(config), { mode: 0o600 });
  return path;
}

function report(trials: Readonly<Record<string, readonly Trial[]>>, rounds: number, gib: number): boolean {
  const row = (name: string, of: (trial: Trial) => number): string => {
    const { median, min, max } = summarize(trials[name]!.map(of));
    return `${median.toFixed(3)} (${min.toFixed(3)} to ${max.toFixed(3)})`;
  };
  const sum = (name: string, of: (impact: ClientImpact) => number): number =>
    trials[name]!.reduce((total, { impact }) => total + of(impact), 0);
  console.log(`${gib} GiB per member, 40 % of it free, three etcd 3.6 members on one host, ${rounds} alternating rounds\n`);
  console.log(
    table(
      [
        'seconds: median (min to max)',
        'renewal gap',
        'write gap',
        'write gap on one endpoint',
        'slowest write',
        'total time',
        'CPU share of other processes',
      ],
      Object.keys(trials).map((name) => [
        name,
        row(name, ({ impact }) => impact.renewal / 1000),
        row(name, ({ impact }) => impact.write / 1000),
        row(name, ({ impact }) => longestEndpoint(impact) / 1000),
        row(name, ({ impact }) => impact.slowestWrite / 1000),
        row(name, ({ seconds }) => seconds),
        row(name, (one) => one.backgroundShare),
      ]),
    ),
  );
  console.log(
    `\n${table(
      ['clients with all endpoints', 'writes', 'failed attempts', 'errors'],
      Object.keys(trials).map((name) => [
        name,
        String(sum(name, ({ clientWrites }) => clientWrites)),
        String(sum(name, ({ failedAttempts }) => failedAttempts)),
        String(sum(name, ({ clientErrors }) => clientErrors)),
      ]),
    )}`,
  );
  const pauses = trials[OURS]!.flatMap((one) => one.pauses);
  console.log(
    `\n${table(
      ['round', 'member', 'predicted s', 'write gap on its endpoint, s', 'off by'],
      pauses.map((pause) => [
        pause.round === 1 ? '1, no history yet' : String(pause.round),
        pause.member,
        (pause.predictedMs / 1000).toFixed(2),
        (pause.stallMs / 1000).toFixed(2),
        `${(predictionError(pause) * 100).toFixed(0)} %`,
      ]),
    )}`,
  );
  const longest = (name: string, of: (impact: ClientImpact) => number): number =>
    Math.max(...trials[name]!.map(({ impact }) => of(impact))) / 1000;
  const renewal = longest(OURS, (impact) => impact.renewal);
  const share = renewal / longest(ETCDCTL, (impact) => impact.renewal);
  const write = longest(OURS, (impact) => impact.write);
  const errors = sum(OURS, ({ clientErrors }) => clientErrors);
  const learned = pauses.filter(({ round }) => round > 1).map((pause) => Math.abs(predictionError(pause)));
  const off = summarize(learned.length === 0 ? [Infinity] : learned);
  console.log(
    `\n${table(
      ['etcd-warden', ''],
      [
        ['longest renewal gap', verdict(renewal, LIMITS.renewal, ' s')],
        ['its ratio to that of etcdctl', verdict(share, LIMITS.renewalShare)],
        ['longest write gap', verdict(write, LIMITS.write, ' s')],
        ['errors of clients with all endpoints', verdict(errors, 0)],
        ['prediction error, median over members and rounds', verdict(off.median, LIMITS.prediction)],
        ['prediction error, worst', off.max.toFixed(2)],
      ],
    )}`,
  );
  return (
    renewal <= LIMITS.renewal &&
    share <= LIMITS.renewalShare &&
    write <= LIMITS.write &&
    errors === 0 &&
    isWithin(off.median, LIMITS.prediction)
  );
}

function longestEndpoint({ endpoints }: ClientImpact): number {
  return Math.max(...endpoints.values());
}

/** The result is positive if the pause was longer than predicted. */
function predictionError({ predictedMs, stallMs }: Pause): number {
  return stallMs / predictedMs - 1;
}
