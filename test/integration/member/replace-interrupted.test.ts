// @programs etcd-3.6
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { REPLACE_CRASH_POINTS } from '../../../src/util/runtime/crash-points.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { startWriter } from '../../support/etcd/load.ts';
import { product, type Product } from '../../support/product.ts';
import { fakeSystemd, type FakeSystemd, type FakeUnit } from '../../support/fake-systemd.ts';
import { BREAKS, expectReplaced, oldData, openReplacement, runReplacement } from '../../support/etcd/member-replacement.ts';
import { runWarden } from '../../support/run-warden.ts';

describe('a replacement', () => {
  let cluster: Cluster;
  let directory: string;
  let subject: Product;
  let systemd: FakeSystemd;
  let unit: FakeUnit;

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'warden-interrupted-'));
    systemd = await fakeSystemd(directory);
    vi.stubEnv('PATH', `${systemd.bin}:${process.env['PATH']}`);
    cluster = await startCluster({ minor: '3.6', members: 3, changing: true });
    unit = systemd.unit(cluster, cluster.members[0]!);
    await cluster.fill({ keys: 100, valueBytes: 100 });
    subject = product({ directory: join(directory, 'product'), cluster, clusterOptions: { dialTimeout: '2s', requestTimeout: '3s' } });
  });
  afterAll(async () => {
    vi.unstubAllEnvs();
    await cluster?.stop();
    await systemd?.[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true, force: true });
  });

  const replaceArgs = (member = 'm1'): string[] => [
    'member',
    'replace',
    member,
    `--config=${subject.configPath}`,
    '--platform=systemd',
    `--unit=${unit.unit}`,
    `--environment-file=${unit.environmentFile}`,
    `--data-dir=${cluster.members[0]!.dataDir}`,
  ];

  test('of a healthy member is refused, and nothing is done in a dry run', async () => {
    const { code, stdout } = await runWarden([...replaceArgs(), '--dry-run'], { env: { PATH: process.env['PATH']! } });
    expect(code, stdout).toBe(14);
    expect(stdout).toMatch(/refused \(not-broken\): nothing is wrong with m1/);
    const dry = await runWarden([...replaceArgs(), '--dry-run', '--healthy', '--json'], { env: { PATH: process.env['PATH']! } });
    expect(dry.code, dry.stderr).toBe(0);
    const { outcome, plan } = dry.json<{ outcome: string; plan: { step: string; by: string }[] }>();
    expect(outcome).toBe('planned');
    const steps = plan.map(({ step }) => step).filter((step) => step !== 'move-leader');
    expect(steps).toEqual(['remove', 'stop', 'move-data', 'add', 'start', 'catch-up', 'promote', 'check']);
    expect(plan.every(({ by }) => by === 'etcd-warden')).toBe(true);
    expect((await cluster.etcdctl(['member', 'list'])).trim().split('\n')).toHaveLength(3);
  });

  test('with the data directory or the unit of another member is refused', async () => {
    const healthy = { member: 'm2', request: { healthy: true } };
    const location = { dataDir: cluster.members[0]!.dataDir, walDir: undefined };
    for (const [request, reason] of [
      [{ ...healthy.request, dataPaths: location }, /contains the data of m1, not of m2/],
      [{ ...healthy.request, dataPaths: location, managedBy: unit }, /runs m1, not m2/],
    ] as const) {
      const task = await openReplacement({ product: subject, member: 'm2', request });
      await task.close();
      const refusal = task.preview.gates.find(({ rule, verdict }) => rule === 'wrong-data' && verdict === 'refused');
      expect(refusal?.message).toMatch(reason);
      await expect(runReplacement({ product: subject, member: 'm2', request })).rejects.toMatchObject({ code: 'refused' });
    }
    expect((await cluster.etcdctl(['member', 'list'])).trim().split('\n')).toHaveLength(3);
    expect(cluster.members[0]!.running()).toBe(true);
  });

  test('that is killed and rerun at every step completes', async () => {
    const member = cluster.members[0]!;
    const gone = (await member.status()).memberId;
    await BREAKS['it was started as a new cluster']!(member, cluster, directory);
    // Do not write through the member that is now a separate cluster.
    const writer = startWriter(
      cluster.members.slice(1).map(({ rpc }) => rpc),
      { perSecond: 50 },
    );
    for (const point of REPLACE_CRASH_POINTS) {
      const killed = await runWarden([...replaceArgs(), '--yes'], {
        env: { PATH: process.env['PATH']!, ETCD_WARDEN_TEST: '1', ETCD_WARDEN_CRASH_AT: point },
      });
      expect(killed.signal, `${point}: ${killed.stderr}${killed.stdout}`).toBe('SIGKILL');
      // No write was ever sent to the other cluster, although its address is among the endpoints.
      if (point === 'after-remove') expect((await member.status()).revision).toBe(1n);
    }
    const last = await runWarden([...replaceArgs(), '--yes', '--json'], { env: { PATH: process.env['PATH']! } });
    expect(last.code, last.stderr).toBe(0);
    // The killed runs completed all other steps.
    expect(last.json<{ steps: { step: string }[] }>().steps.map(({ step }) => step)).toEqual(['check']);
    const { written } = await writer.stop();
    expect(written).toBeGreaterThan(10);
    await expectReplaced(cluster, gone);
    expect(oldData(member)).toHaveLength(1);
    expect(readFileSync(unit.environmentFile, 'utf8')).toMatch(/^ETCD_INITIAL_CLUSTER_STATE="existing"$/m);
    // No state is left that a later run could mistake for its own.
    const after = await runWarden([...replaceArgs(), '--dry-run'], { env: { PATH: process.env['PATH']! } });
    expect(after.code).toBe(14);
    expect(after.stdout).toContain('nothing is wrong with m1');
  });

  test('of one of two broken members is refused, and the output suggests a restore', async () => {
    const [m1, m2] = cluster.members;
    await m1!.kill('SIGKILL');
    await m2!.kill('SIGKILL');
    const { code, stdout } = await runWarden([...replaceArgs(), '--yes'], { env: { PATH: process.env['PATH']! } });
    expect(code, stdout).toBe(14);
    expect(stdout).toMatch(/refused \(no-quorum\)/);
    expect(stdout).toContain('etcd-warden recover --cluster main');
  });
});
