// @programs etcd-3.6
/** Compares the estimated size of the live keys with real databases. */
import { expect, test } from 'vitest';
import { QUICK_SCAN_LIMITS } from '../../../src/etcd/kv/live-data.ts';
import { measureLiveData } from '../../../src/maintenance/observe/live-data.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { memberState } from '../../support/maintenance/plans.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const MIB = 1024 * 1024;

function measure(cluster: Cluster, limits: Partial<typeof QUICK_SCAN_LIMITS> = {}): ReturnType<typeof measureLiveData> {
  const members = [memberState('m1', { endpoint: cluster.endpoints[0]! })];
  return measureLiveData(cluster.access(), { members }, new AbortController().signal, { ...QUICK_SCAN_LIMITS, maxMs: 60_000, ...limits });
}

test('the estimate is within 5 % of the defragmented database, for small, large and mixed values', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  for (const sizes of [[20], [1230], [5000], [100, 1230, 2500]]) {
    await cluster.etcdctl(['del', '--prefix', '/']);
    const keys = sizes[0] === 20 ? 20_000 : 200;
    for (let round = 0; round < (sizes[0] === 20 ? 1 : 5); round++)
      for (const valueBytes of sizes) await cluster.fill({ keys, valueBytes, prefix: `/${valueBytes}/${round}/` });
    await cluster.etcdctl(['compact', '--physical', String(await cluster.revision())]);
    await cluster.etcdctl(['defrag']);
    const ratio = (await measure(cluster))!.storedBytes! / (await cluster.members[0]!.status()).dbSize;
    expect(Math.abs(ratio - 1), `${sizes.join()}: ${ratio}`).toBeLessThan(0.05);
  }
});

test('objects that fill the quota with half-empty pages are not taken for history, even if the scan is cut short', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1, quotaBackendBytes: 8 * MIB });
  const fill = (round: number) => cluster.fill({ keys: 100, valueBytes: 1300, prefix: `/reports/${round}/` });
  for (let round = 0; await fill(round).catch(() => undefined);) round++;
  const flags = ['--endpoints', cluster.endpoints[0]!, '--state-dir', temporaryDirectory('live-size')];

  const status = await runInProcess(['status', '--cluster-only', ...flags]);
  expect(status.stdout).toMatch(/next: delete unneeded keys, or raise the quota[^]*\/reports\//);
  const { code, stdout } = await runInProcess(['defrag', '--all', '--yes', '--no-coordinate', ...flags]);
  expect([code, stdout]).toEqual([14, expect.stringMatching(/refused \(live-data\)[^]*delete unneeded keys/)]);
  expect(stdout).not.toContain('defragmented');

  // A busy host reads only a part of the keys in time, and samples only a few prefixes.
  const partial = await measure(cluster, { maxBytes: 2 * MIB, prefixes: 2 });
  expect(partial).toMatchObject({ whole: false });
  expect(partial!.estimatedBytes).toBeGreaterThan(7 * MIB);
});
