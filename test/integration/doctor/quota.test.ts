// @programs etcd-3.6
/** Tests the quota check on real clusters: one fills up with live data, the other with history. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Command } from '../../../src/step.ts';
import { readTrustedCatalog } from '../../../src/catalog/load.ts';
import { runDoctor } from '../../../src/doctor/run-checks.ts';
import type { CheckReport, Finding, DoctorState } from '../../../src/doctor/types.ts';
import { withStores } from '../../../src/store/stores.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { product, type Product } from '../../support/product.ts';
import { recordChanges } from '../../support/backups/change-log.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const MIB = 1024 * 1024;
const QUOTA = 24 * MIB;

const directory = temporaryDirectory('doctor-quota');
const clusters: Cluster[] = [];

interface Subject {
  readonly cluster: Cluster;
  readonly warden: Product;
}

async function start(name: string): Promise<Subject> {
  const cluster = await startCluster({ minor: '3.6', quotaBackendBytes: QUOTA });
  clusters.push(cluster);
  return {
    cluster,
    warden: product({
      directory: join(directory, name),
      cluster,
      clusterOptions: { maintenance: { minGain: '4MiB' }, changes: { keep: '1h' } },
    }),
  };
}

let live: Subject;
let history: Subject;
beforeAll(async () => {
  [live, history] = await Promise.all([start('live'), start('history')]);
});
afterAll(async () => {
  await Promise.all(clusters.map((cluster) => cluster.stop()));
  removeDirectory(directory);
});

async function runCheck({ warden }: Subject, by: 'operator' | 'schedule' = 'operator', memory?: DoctorState, newestBackup?: string) {
  const { clusters: known } = warden.config;
  const options = { by, checks: ['quota'], sampleIntervalMs: 1, memory, newestBackup } as const;
  const { checks, memory: after } = await runDoctor(known['main']!, options, warden.context());
  return { report: checks[0]!, memory: after };
}

function commandsOf(finding: Finding | undefined): Command[] {
  return finding?.steps?.flatMap(({ commands }) => commands) ?? [];
}

const codes = ({ findings }: CheckReport): string[] => findings.map(({ code }) => code);

test('a cluster with little data has no findings', async () => {
  const { report } = await runCheck(live);
  expect(report).toEqual({
    check: 'quota',
    verdict: 'ok',
    measured: expect.stringMatching(/^m1 uses \d % of its quota of 24.0 MiB$/),
    findings: [],
    gaps: [],
  });
});

test('live data that fills the quota calls for a larger quota', async () => {
  await live.cluster.fill({ keys: 2_000, valueBytes: 10_000, prefix: '/app/orders/' });
  await live.warden.backup();
  const { report } = await runCheck(live);
  expect(codes(report)).toEqual(['full-of-data', 'live-data-grows']);
  expect(report.measured).toMatch(/^m1 uses 8\d % of its quota of 24.0 MiB; the largest prefix is \/app\/orders\/$/);
  const [finding] = report.findings;
  expect(finding!.evidence).toContainEqual(expect.stringMatching(/^largest prefixes in the live data: \/app\/orders\/ \d+.\d MiB/));
  const writer =
    /^since the live keys were created, most data was written to \/app\/orders\/: about 19.\d MiB of 19.\d MiB; `etcd-warden changes --summary --config /;
  expect(finding!.evidence).toContainEqual(expect.stringMatching(writer));
  expect(finding!.remedy).toBe('delete unneeded keys, or raise the quota from 24.0 MiB to 64.0 MiB');
  // No member's host shows how etcd is started, so the steps list only the settings.
  expect(commandsOf(finding)).toContain(`--quota-backend-bytes=${64 * MIB}`);
});

test('history that fills the quota can be compacted', async () => {
  const { cluster, warden } = history;
  const change = (seed: number): Promise<unknown> => cluster.fill({ keys: 100, valueBytes: 10_000, prefix: '/jobs/', seed });
  for (let seed = 0; seed < 20; seed += 1) await change(seed);
  const { id, revision } = await warden.backup();
  // The same amount of live data would be a finding.
  expect(codes((await runCheck(history)).report)).toEqual([]);
  for (let seed = 20; seed < 24; seed += 1) await change(seed);
  // etcd reports the new size after its next commit.
  await until(async () => (await cluster.members[0]!.status()).dbSize > 0.96 * QUOTA, 'the database did not grow');
  const { report, memory } = await runCheck(history);
  expect(codes(report)).toEqual(['quota-near']);
  const [finding] = report.findings;
  expect(finding!.evidence).toContainEqual(expect.stringMatching(/^a compaction can free up to 22.\d MiB of history$/));
  const configArg = `--config ${warden.configPath}`;
  expect(commandsOf(finding)).toEqual([`etcd-warden compact --keep 10 --yes ${configArg}`, `etcd-warden defrag --all --yes ${configArg}`]);
  const { lineage } = await withStores(warden.config, ['disk'], silentLogger, (stores) =>
    readTrustedCatalog(stores, 'main', warden.context()),
  ).then(({ backups }) => backups[0]!.manifest);
  const recorded = await recordChanges(cluster.access(), { cluster: 'main', from: BigInt(revision), lineage });
  mkdirSync(dirname(join(warden.disk, recorded.key)), { recursive: true });
  writeFileSync(join(warden.disk, recorded.key), recorded.body);
  const written =
    /^from [\d.]+m?s ago until [\d.]+m?s ago, most data was written to \/jobs\/: 3.8\d MiB of 3.8\d MiB; `etcd-warden changes --summary --since 1h --config /;
  expect((await runCheck(history)).report.findings[0]!.evidence).toContainEqual(expect.stringMatching(written));
  // The daemon caches what it learned from this backup, and does not list any store again.
  expect(memory.learned.quota).toMatchObject({ backup: id });
  const learned = {
    quota: { backup: id, value: { ...(memory.learned.quota!.value as object), prefixes: [{ prefix: '/kept/', bytes: 1 }] } },
  };
  const again = await runCheck(history, 'schedule', { ...memory, learned }, id);
  expect(again.memory.learned.quota).toEqual(learned.quota);
  expect(again.report.measured).not.toContain('/kept/');
});
