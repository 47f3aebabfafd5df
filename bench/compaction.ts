import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { startCluster, type Cluster } from '../test/support/cluster.ts';
import { removeFolder, temporaryFolder } from '../test/support/watchdog.ts';
import { compacted } from './garbage.ts';
import { quiet } from './machine.ts';
import { measure, summarize, table, verdict } from './measure.ts';
import { feel, grantProbeLease, type Felt } from './probes.ts';
import { EXECUTABLE } from './warden.ts';

/** How many seconds longer the slowest write may take than with etcdctl. */
const LIMIT = 0.5;
const KEYS = 10_000;
const VALUE_BYTES = 100;
/** The history that both tools keep, in cluster revisions. Each revision writes a hundred keys. */
const KEEP = 100;
const GIB = 1024 ** 3;
const QUIET_LIMIT_MS = 120_000;
const OURS = 'etcd-warden compact';
const ETCDCTL = 'etcdctl compact --physical';
const NOTHING = 'no compaction';

export interface CompactionBenchOptions {
  readonly rounds: number;
  /** How many million key revisions each compaction removes. */
  readonly millions: number;
}

/** Writes through each of three members while etcd-warden or etcdctl compacts a million key revisions. */
export async function benchCompaction({ rounds, millions }: CompactionBenchOptions): Promise<boolean> {
  const work = temporaryFolder('bench-compaction');
  await using cluster = await startCluster({ minor: '3.6', members: 3, quotaBackendBytes: 16 * GIB });
  const config = writeConfig(work, cluster);
  await grantProbeLease(cluster);
  const contestants: Record<string, () => Promise<unknown>> = {
    [NOTHING]: () => delay(5_000),
    [OURS]: () => measure(EXECUTABLE, ['compact', '--keep', String(KEEP), '--yes', '--config', config, '--json', '--quiet']),
    // etcdctl waits for one member only. Wait for the other members too, as etcd-warden does.
    [ETCDCTL]: async () => {
      const { revision } = await cluster.members[0]!.status();
      await cluster.etcdctl(['--command-timeout=300s', 'compact', '--physical', String(revision - BigInt(KEEP))], { timeoutMs: 300_000 });
      await compacted(cluster);
    },
  };
  const found: Record<string, { felt: Felt; seconds: number }[]> = {};
  let written = 0;
  for (let round = 0; round < rounds; round++) {
    for (const [name, run] of Object.entries(contestants)) {
      const garbage = name === NOTHING ? 0 : Math.round((millions * 1_000_000) / KEYS);
      for (let time = 0; time < garbage; time++) await cluster.fill({ keys: KEYS, valueBytes: VALUE_BYTES, seed: ++written });
      await delay(2_000);
      await quiet(QUIET_LIMIT_MS);
      const { revision } = await cluster.members[0]!.status();
      const started = performance.now();
      const { felt } = await feel(cluster, run);
      (found[name] ??= []).push({ felt, seconds: (performance.now() - started) / 1000 });
      if (garbage > 0) await proveCompacted(cluster, name, revision);
    }
  }
  removeFolder(work);
  return report(found, rounds, millions);
}

/** @throws Error if history before this revision is still readable */
async function proveCompacted(cluster: Cluster, name: string, revision: bigint): Promise<void> {
  const old = String(revision - BigInt(KEEP) - 1n);
  const answer = await cluster.etcdctl(['get', '/fill/00000000', `--rev=${old}`]).catch((error: Error) => error.message);
  if (!answer.includes('has been compacted')) throw new Error(`${name} has not compacted revision ${old}: ${answer}`);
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

function report(found: Readonly<Record<string, readonly { felt: Felt; seconds: number }[]>>, rounds: number, millions: number): boolean {
  const row = (name: string, of: (felt: Felt) => number): string => {
    const { median, min, max } = summarize(found[name]!.map(({ felt }) => of(felt) / 1000));
    return `${median.toFixed(3)} (${min.toFixed(3)} to ${max.toFixed(3)})`;
  };
  console.log(`${millions} million key revisions, three etcd 3.6 members on one host, ${rounds} alternating rounds\n`);
  console.log(
    table(
      ['seconds: median (min to max)', 'slowest write', 'longest write gap', 'longest renewal gap', 'total time, median'],
      Object.keys(found).map((name) => [
        name,
        row(name, ({ slowestWrite }) => slowestWrite),
        row(name, ({ write }) => write),
        row(name, ({ renewal }) => renewal),
        summarize(found[name]!.map(({ seconds }) => seconds)).median.toFixed(1),
      ]),
    ),
  );
  // Compare round by round, so that background load affects both tools alike.
  const more = found[OURS]!.map(({ felt }, round) => (felt.slowestWrite - found[ETCDCTL]![round]!.felt.slowestWrite) / 1000);
  const worst = Math.max(...more);
  console.log(`\nslowest write, etcd-warden minus etcdctl, worst round: ${verdict(worst, LIMIT, ' s')}`);
  return worst <= LIMIT;
}
