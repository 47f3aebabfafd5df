// @programs etcd-3.4 etcd-3.6
/** Tests members that respond to everything, although they have diverged or drop writes. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { probeCluster } from '../../../src/etcd/cluster/probe.ts';
import { probeHealth } from '../../../src/etcd/cluster/write-probe.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { fallBehind, putDoomedKeys } from '../../support/etcd/divergence.ts';
import { until } from '../../support/processes.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { startDaemon } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

interface Report {
  readonly findings: readonly { readonly code: string }[];
  readonly steps: readonly { readonly commands: readonly string[] }[];
}

interface Taken {
  readonly member: string;
  readonly suspect?: string | null;
  readonly disagreement?: { readonly wrong?: readonly { readonly name: string }[] } | null;
}

function commandsOn(cluster: Cluster) {
  const directory = temporaryDirectory('sick');
  const store = join(directory, 'store');
  const warden = (...args: string[]) => runInProcess([...args, '--endpoints', cluster.endpoints.join(','), '--state-dir', directory]);
  return {
    store,
    warden,
    backup: async (...flags: string[]) => (await warden('backup', '--to', store, '--json', ...flags)).json<Taken>(),
    advice: async () => (await warden('status', '--from', store, '--json')).json<Report>().steps.flatMap(({ commands }) => commands),
    replace: (name: string) => warden('member', 'replace', name, '--dry-run'),
  };
}

async function expectDaemonToReport(cluster: Cluster, code: string): Promise<void> {
  await using daemon = await startDaemon({
    clusters: { main: { endpoints: cluster.endpoints, coordinate: false, backup: { enabled: false } } },
    stateDir: temporaryDirectory('sick-daemon'),
  });
  await until(async () => (await daemon.get('/metrics')).body.includes(`code="${code}",verdict="bad"} 1`), `no metric for ${code}`);
  const { status, body } = await daemon.get('/readyz');
  expect({ status, body: JSON.parse(body) as unknown }).toMatchObject({ status: 503, body: { reasons: [{ code }] } });
}

describe('members that have diverged', () => {
  test('a minority that is behind is reported everywhere, is not backed up, and can be replaced', async () => {
    await using cluster = await startCluster({ minor: '3.6', members: 3 });
    const { warden, backup, advice, replace } = commandsOn(cluster);
    await putDoomedKeys(cluster);
    await fallBehind(cluster, [cluster.members[2]!]);

    const status = await warden('status', '--cluster-only');
    expect(status.code).toBe(1);
    expect(status.stdout).toMatch(/^problem: members have diverged.*\n.* m1, m2 at revision 8 .*; m3 at revision 5 [^]*member replace m3 /);
    expect((await warden('compact', '--keep', '1', '--yes')).stdout).toContain('refused (members-disagree)');
    expect((await replace('m3')).stdout).toContain('broken (different-data)');
    expect((await replace('m1')).code).toBe(14);
    await expectDaemonToReport(cluster, 'members-diverged');

    const taken = await backup('--member', cluster.members[2]!.endpoint);
    expect(taken).toMatchObject({ member: expect.stringMatching(/m[12]/), proof: {}, disagreement: { wrong: [{ name: 'm3' }] } });
    expect(taken.suspect ?? undefined).toBeUndefined();
    expect((await advice()).join('\n')).toContain('member replace m3 ');
  });

  test('the only member that continues the backed-up history is backed up, and is not replaced', async () => {
    await using cluster = await startCluster({ minor: '3.6', members: 3 });
    const { backup, advice, replace } = commandsOn(cluster);
    await putDoomedKeys(cluster);
    await backup();
    await fallBehind(cluster, cluster.members.slice(1));
    // The majority passes the revision of the backup, so only its records give it away.
    await cluster.fill({ keys: 20, valueBytes: 10 });
    expect(await advice()).toEqual([expect.stringContaining(' backup '), expect.stringContaining(' doctor ')]);

    for (const taken of [await backup(), await backup()]) {
      expect(taken).toMatchObject({ member: 'm1', disagreement: { wrong: [{ name: 'm2' }, { name: 'm3' }] } });
      expect(taken.suspect ?? undefined).toBeUndefined();
    }
    expect(await advice()).toEqual([expect.stringContaining('restore --latest --plan')]);
    expect([(await replace('m1')).code, (await replace('m2')).code]).toEqual([14, 14]);
  });

  test('while it is unclear which data is correct, nothing is pruned and no member is replaced', async () => {
    await using cluster = await startCluster({ minor: '3.6', members: 3 });
    const { store, backup, advice, replace } = commandsOn(cluster);
    const pruned = async (): Promise<number> => {
      const { stdout } = await runInProcess(['prune', '--from', store, '--keep-last', '1', '--dry-run', '--json']);
      return stdout.split('would-remove').length - 1;
    };
    await putDoomedKeys(cluster);
    // No other member has confirmed these backups, so they do not overrule a majority.
    for (let count = 0; count < 2; count++) await backup('--no-proof');
    expect(await pruned()).toBe(1);
    await fallBehind(cluster, cluster.members.slice(1));

    expect(await backup('--no-proof')).toMatchObject({ member: 'm1', suspect: expect.stringContaining('unclear') });
    expect(await pruned()).toBe(0);
    expect((await advice()).join('\n')).not.toMatch(/replace|restore/);
    expect((await replace('m1')).stdout).toContain('it is unclear which members have the correct data');

    await cluster.members[0]!.stop();
    await until(async () => (await probeCluster(cluster.access(), { reads: true })).quorum, 'no new leader');
    await backup('--no-proof');
    expect(await pruned()).toBe(0);
  });

  test('a busy cluster whose members restart has neither diverged nor stopped writing', async () => {
    await using cluster = await startCluster({ minor: '3.6', members: 3, flags: ['--snapshot-count=20', '--snapshot-catchup-entries=5'] });
    const writer = cluster.writer({ perSecond: 200 });
    const [follower] = await cluster.followers();
    const { signal } = new AbortController();
    await follower!.stop();
    await cluster.etcdctl(['put', 'missed', 'x'], { endpoints: [(await cluster.leader()).direct] });
    let isBack = false;
    const restarted = follower!.restart().then(() => (isBack = true));
    for (let probes = 0; probes < 20; probes += Number(isBack)) {
      const { divergence, members } = await probeHealth(cluster.access(), { signal });
      expect([divergence, members.flatMap(({ writeFailure }) => writeFailure ?? [])]).toEqual([undefined, []]);
    }
    await Promise.all([restarted, writer.stop()]);
  });
});

// etcd 3.6 and later do not serve at all in this state.
test('a member that drops writes after its WAL was deleted is reported, and its data can be backed up', async () => {
  await using cluster = await startCluster({ minor: '3.4', members: 1 });
  const { warden, store, backup } = commandsOn(cluster);
  const member = cluster.members[0]!;
  // The member skips as many entries as it had applied.
  for (let count = 0; count < 3; count++) await Promise.all(Array.from({ length: 100 }, () => cluster.alarms()));
  await cluster.fill({ keys: 5, valueBytes: 10 });
  await member.stop();
  rmSync(join(member.dataDir, 'member/wal'), { recursive: true });
  await member.restart();
  const revision = await cluster.revision();

  const [doctor, status] = await Promise.all([
    warden('doctor'),
    warden('status', '--cluster-only'),
    expectDaemonToReport(cluster, 'writes-time-out'),
    backup('--request-timeout', '3s').then((taken) => expect(taken, store).toMatchObject({ revision: String(revision) })),
  ]);
  expect(doctor.code).toBe(15);
  expect(doctor.stdout).toMatch(/WAL was deleted[^]*failed proposals[^]*backup --accept-cluster[^]*restore --latest --plan/);
  expect([status.code, status.stdout]).toEqual([1, expect.stringMatching(/^problem: reads work, but writes time out/)]);
  expect(await cluster.revision()).toBe(revision);
});
