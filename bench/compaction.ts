import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { startCluster, type Cluster } from '../test/support/etcd/cluster.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { untilCompacted } from './fragmentation.ts';
import { untilHostIdle } from './host-load.ts';
import { verdict } from './bounds.ts';
import { measure, summarize, table } from './measure.ts';
import { measureImpact, grantProbeLease, type ClientImpact } from './probes.ts';
import { EXECUTABLE } from './warden.ts';

/** How many seconds longer the slowest write may take than with etcdctl. */
const EXTRA_LATENCY_LIMIT_S = 0.5;
const KEYS = 10_000;
const VALUE_BYTES = 100;
/** The history that both tools keep, in cluster revisions. Each revision writes a hundred keys. */
const KEEP = 100;
const GIB = 1024 ** 3;
const IDLE_WAIT_TIMEOUT_MS = 120_000;
const OURS = 'etcd-warden compact';
const ETCDCTL = 'etcdctl compact --physical';
const BASELINE = 'no compaction';

export interface CompactionBenchOptions {
  readonly rounds: number;
  /** How many million key revisions each compaction removes. */
  readonly millions: number;
}

/** Writes through each of three members while etcd-warden or etcdctl compacts a million key revisions. */
export async function benchCompaction({ rounds, millions }: CompactionBenchOptions): Promise<boolean> {
  const work = temporaryDirectory('bench-compaction');
  await using cluster = await startCluster({ minor: '3.6', members: 3, quotaBackendBytes: 16 * GIB });
  const config = writeConfig(work, cluster);
  await grantProbeLease(cluster);
  const candidates: Record<string, () => Promise<unknown>> = {
    [BASELINE]: () => delay(5_000),
    [OURS]: () => measure(EXECUTABLE, ['compact', '--keep', String(KEEP), '--yes', '--config', config, '--json', '--quiet']),
    // etcdctl waits for one member only. Wait for the other members too, as etcd-warden does.
    [ETCDCTL]: async () => {
      const { revision } = await cluster.members[0]!.status();
      await cluster.etcdctl(['--command-timeout=300s', 'compact', '--physical', String(revision - BigInt(KEEP))], { timeoutMs: 300_000 });
      await untilCompacted(cluster);
    },
  };
  const results: Record<string, { felt: ClientImpact; seconds: number }[]> = {};
  let written = 0;
  for (let round = 0; round < rounds; round++) {
    for (const [name, run] of Object.entries(candidates)) {
      const garbage = name === BASELINE ? 0 : Math.round((millions * 1_000_000) / KEYS);
      for (let time = 0; time < garbage; time++) await cluster.fill({ keys: KEYS, valueBytes: VALUE_BYTES, seed: ++written });
      await delay(2_000);
      await untilHostIdle(IDLE_WAIT_TIMEOUT_MS);
      const { revision } = await cluster.members[0]!.status();
      const started = performance.now();
      const { impact } = await measureImpact(cluster, run);
      (results[name] ??= []).push({ felt: impact, seconds: (performance.now() - started) / 1000 });
      if (garbage > 0) await assertCompacted(cluster, name, revision);
    }
  }
  removeDirectory(work);
  return report(results, rounds, millions);
}

/** @throws Error if history before this revision is still readable */
async function assertCompacted(cluster: Cluster, name: string, revision: bigint): Promise<void> {
  const old = String(revision - BigInt(KEEP) - 1n);
  const output = await cluster.etcdctl(['get', '/fill/00000000', `--rev=${old}`]).catch((error: Error) => error.message);
  if (!output.includes('has been compacted')) throw new Error(`${name} has not compacted revision ${old}: ${output}`);
}

function writeConfig(work: string, cluster: Cluster): string {
  mkdirSync(join(work, 'store'), { mode: 0o700 });
  const config = {
    clusters: { bench: { endpoints: cluster.endpoints } },
    stores: { disk: { type: 'local', path: join(work, 'store') } },
    stateDir: join(work, 'state'),
  };
  const path = join(work, 'config.yaml');
  writeFileSync(path, JSON.stringify(config), { mode: 0o600 });
  return path;
}

function report(
  results: Readonly<Record<string, readonly { felt: ClientImpact; seconds: number }[]>>,
  rounds: number,
  millions: number,
): boolean {
  const row = (name: string, of: (impact: ClientImpact) => number): string => {
    const { median, min, max } = summarize(results[name]!.map(({ felt: impact }) => of(impact) / 1000));
    return `${median.toFixed(3)} (${min.toFixed(3)} to ${max.toFixed(3)})`;
  };
  console.log(`${millions} million key revisions, three etcd 3.6 members on one host, ${rounds} alternating rounds\n`);
  console.log(
    table(
      ['seconds: median (min to max)', 'slowest write', 'longest write gap', 'longest renewal gap', 'total time, median'],
      Object.keys(results).map((name) => [
        name,
        row(name, ({ slowestWrite }) => slowestWrite),
        row(name, ({ write }) => write),
        row(name, ({ renewal }) => renewal),
        summarize(results[name]!.map(({ seconds }) => seconds)).median.toFixed(1),
      ]),
    ),
  );
  // Compare round by round, so that background load affects both tools alike.
  const extraLatencies = results[OURS]!.map(
    ({ felt: impact }, round) => (impact.slowestWrite - results[ETCDCTL]![round]!.felt.slowestWrite) / 1000,
  );
  const worst = Math.max(...extraLatencies);
  console.log(`\nslowest write, etcd-warden minus etcdctl, worst round: ${verdict(worst, EXTRA_LATENCY_LIMIT_S, ' s')}`);
  return worst <= EXTRA_LATENCY_LIMIT_S;
}
