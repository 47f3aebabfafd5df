import { setTimeout as delay } from 'node:timers/promises';
import { hex } from '../src/etcd/ids.ts';
import { MemberClient } from '../src/etcd/client/member-client.ts';
import type { MemberStatus } from '../src/etcd/types.ts';
import { requestHashesByPlan } from '../src/verify/proof/verdict.ts';
import { planProof } from '../src/verify/proof/policy.ts';
import { silentLogger } from '../src/telemetry/logger.ts';
import { startCluster, type Cluster } from '../test/support/etcd/cluster.ts';
import { verdict } from './bounds.ts';
import { summarize, table } from './measure.ts';
import { measureImpact, grantProbeLease, type ClientImpact } from './probes.ts';

/** The longest gap in writes or lease renewals that the README promises, in seconds. */
const GAP_LIMIT_S = 0.25;
const VALUE_BYTES = 10 * 1024;
const GIB = 1024 ** 3;

export interface StallBenchOptions {
  readonly rounds: number;
  readonly gib: number;
}

/** Writes and renews a lease through each of three members while etcd-warden or etcdctl calls HashKV. */
export async function benchStall({ rounds, gib }: StallBenchOptions): Promise<boolean> {
  await using cluster = await startCluster({ minor: '3.6', members: 3, quotaBackendBytes: 16 * GIB });
  const keys = Math.round((gib * GIB) / (3 * 4096));
  await cluster.fill({ keys, valueBytes: VALUE_BYTES });
  await grantProbeLease(cluster);
  const { dbSizeInUse } = await cluster.members[0]!.status();
  const candidates: Record<string, () => Promise<unknown>> = {
    'no HashKV': () => delay(1_000),
    'etcd-warden, one follower': () => requestHashes(cluster, keys, 'follower'),
    'etcd-warden, all members in turn': () => requestHashes(cluster, keys, 'all'),
    'etcdctl endpoint hashkv --cluster': () => cluster.etcdctl(['endpoint', 'hashkv', '--cluster']),
  };
  const results: Record<string, Gaps[]> = {};
  for (let round = 0; round < rounds; round++) {
    for (const [name, run] of Object.entries(candidates)) (results[name] ??= []).push(gapsOf((await measureImpact(cluster, run)).impact));
  }
  const longest = (gaps: readonly Gaps[], field: keyof Gaps): number => Math.max(...gaps.map((one) => one[field])) / 1000;
  const seconds = (value: number): string => value.toFixed(3);
  console.log(`${(dbSizeInUse / GIB).toFixed(2)} GiB in use, three etcd 3.6 members on one host, ${rounds} alternating rounds\n`);
  console.log(
    table(
      ['', 'write gap, longest s', 'median s', 'renewal gap, longest s', 'median s', 'write gap on one endpoint, longest s'],
      Object.entries(results).map(([name, gaps]) => [
        name,
        seconds(longest(gaps, 'write')),
        seconds(summarize(gaps.map(({ write }) => write)).median / 1000),
        seconds(longest(gaps, 'renewal')),
        seconds(summarize(gaps.map(({ renewal }) => renewal)).median / 1000),
        seconds(longest(gaps, 'endpoint')),
      ]),
    ),
  );
  const ours = results['etcd-warden, one follower']!;
  const worst = Math.max(longest(ours, 'write'), longest(ours, 'renewal'));
  console.log(`\none follower: ${verdict(worst, GAP_LIMIT_S, ' s')}`);
  return worst <= GAP_LIMIT_S;
}

/** Requests hashes the way a backup does. */
async function requestHashes(cluster: Cluster, keys: number, members: 'follower' | 'all'): Promise<void> {
  const access = cluster.access();
  const statuses = await Promise.all(cluster.members.map(({ endpoint, name }) => fetchStatus(cluster, endpoint, name)));
  const config = { members, allEveryMs: 0, maxStallMs: 60_000 };
  const plan = planProof({
    statuses,
    keyCount: keys,
    history: [],
    sinceMs: undefined,
    disagreeing: [],
    config,
    nowMs: Date.now(),
    inWindow: true,
  });
  if (plan.kind !== 'ask') throw new Error(plan.reason);
  const revision = statuses.reduce((lowest, status) => (status.revision < lowest ? status.revision : lowest), statuses[0]!.revision);
  const context = { signal: new AbortController().signal, logger: silentLogger, progress: () => {} };
  const result = await requestHashesByPlan(plan, revision, { access, timeoutMs: 60_000, context });
  if (result.failures.length > 0) throw new Error(result.failures[0]!.message);
}

async function fetchStatus(cluster: Cluster, endpoint: string, name: string): Promise<MemberStatus> {
  const client = new MemberClient(cluster.access(), endpoint);
  try {
    const status = await client.status();
    return { ...status, name: name || hex(status.memberId) };
  } finally {
    client.close();
  }
}

/** All values are in milliseconds. */
interface Gaps {
  readonly write: number;
  readonly renewal: number;
  /** The longest write gap of any single member. */
  readonly endpoint: number;
}

function gapsOf({ write, renewal, endpoints }: ClientImpact): Gaps {
  return { write, renewal, endpoint: Math.max(...endpoints.values()) };
}
