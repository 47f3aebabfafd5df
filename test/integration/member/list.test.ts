// @programs etcd-3.4 etcd-3.6 etcd-3.7
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { program } from '../../../tools/programs.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { DEATHS } from '../../support/etcd/dead-host.ts';
import type { Member } from '../../support/etcd/member.ts';
import { startProcess, until } from '../../support/processes.ts';
import { runWarden } from '../../support/run-warden.ts';
import { probeCluster } from '../../../src/etcd/cluster/probe.ts';
import type { ClusterView } from '../../../src/etcd/types.ts';

const SIGNAL = new AbortController().signal;
const EMPTY = Buffer.alloc(0);

function accessWithShortTimeouts(cluster: Cluster): ReturnType<Cluster['access']> {
  return cluster.access({ requestTimeoutMs: 2_000, dialTimeoutMs: 2_000 });
}

/** Starts a separate cluster at a member's addresses, as if the member had been started as a new cluster or restored alone. */
async function startImpostor(member: Member): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'warden-impostor-'));
  const process = startProcess(program('etcd', '3.6'), [
    `--name=${member.name}`,
    `--data-dir=${join(directory, 'data')}`,
    `--listen-client-urls=${member.direct}`,
    `--advertise-client-urls=${member.endpoint}`,
    `--listen-peer-urls=${member.peer}`,
    `--initial-advertise-peer-urls=${member.peer}`,
    `--initial-cluster=${member.name}=${member.peer}`,
    '--initial-cluster-token=another',
    '--unsafe-no-fsync',
  ]);
  onTestFinished(async () => {
    await process.stop();
    rmSync(directory, { recursive: true, force: true });
  });
  await until(
    () =>
      member.rpc.call('etcdserverpb.Maintenance/Status', EMPTY).then(
        () => true,
        () => false,
      ),
    () => process.output().slice(-2_000),
  );
}

describe.each(['3.4', '3.7'] as const)('etcd %s: a probe of three members', (minor) => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ minor, members: 3 });
  });
  afterAll(() => cluster?.stop());

  test('reports the full state of a healthy cluster from one address', async () => {
    const view = await probeCluster(cluster.access({ endpoints: [cluster.endpoints[0]!] }), { signal: SIGNAL, reads: true });
    const leader = await (await cluster.leader()).status();
    expect(view).toMatchObject({
      quorum: true,
      voters: 3,
      leader: leader.memberId,
      clusterId: leader.clusterId,
      listed: 'quorum',
      strays: [],
      alarms: [],
    });
    expect(view.members.map(({ name }) => name).toSorted()).toEqual(['m1', 'm2', 'm3']);
    for (const member of view.members) {
      expect(member).toMatchObject({ started: true, reachable: true, learner: false, error: undefined, readMs: expect.any(Number) });
      expect(member.lag).toBeLessThan(10n);
    }
  });

  test.each(DEATHS)('reports which member is $death, and without quorum the local member list of the survivor', async ({ kill }) => {
    const [m1, m2, m3] = cluster.members as [Member, Member, Member];
    const hosts = [await kill(m3)];
    // The killed member may have been the leader.
    let two: ClusterView | undefined;
    await until(
      async () => (two = await probeCluster(accessWithShortTimeouts(cluster), { signal: SIGNAL, reads: true })).quorum,
      'the two remaining members elected no leader',
    );
    expect(two).toMatchObject({ quorum: true, voters: 3 });
    expect(two!.members.find(({ name }) => name === 'm3')).toMatchObject({
      started: true,
      reachable: false,
      error: { code: 'unreachable' },
    });
    hosts.push(await kill(m2));
    // The survivor keeps reporting a leader until an election timeout has passed. What counts is that linearizable reads fail.
    const alone = await probeCluster(accessWithShortTimeouts(cluster), { signal: SIGNAL, reads: true });
    expect(alone).toMatchObject({ quorum: false, voters: 3, listed: 'memory' });
    expect(alone.members.find(({ name }) => name === 'm1')).toMatchObject({ reachable: true, readMs: undefined, error: expect.anything() });
    const printed = await runWarden(['member', 'list', '--endpoints', m1.endpoint, '--request-timeout', '2s', '--dial-timeout', '2s']);
    expect(printed).toMatchObject({ code: 0 });
    expect(printed.stdout).toMatch(/NO QUORUM, 0 of 3 voters respond, 2 are needed/);
    expect(printed.stdout).toMatch(/m2 +unreachable/);
    expect(printed.stdout).toContain('the member list may be out of date');
    await Promise.all(hosts.map((host) => host.powerOn()));
    await Promise.all([m2.restart({ wait: false }), m3.restart({ wait: false })]);
    await Promise.all(cluster.members.map((member) => member.waitHealthy()));
  });

  test("reports a member of a different cluster that responds at a member's address", async () => {
    const m3 = cluster.members[2]!;
    const { memberId } = await m3.status();
    await m3.kill();
    // The killed member may have been the leader.
    await cluster.leader();
    await startImpostor(m3);
    for (const endpoints of [cluster.endpoints, cluster.endpoints.slice(0, 1)]) {
      const view = await probeCluster({ ...accessWithShortTimeouts(cluster), endpoints }, { signal: SIGNAL, reads: true });
      expect(view.members).toHaveLength(3);
      expect(view.strays).toMatchObject([{ endpoint: m3.endpoint, advertisedBy: 'm3', removed: false }]);
      expect(view.strays[0]!.clusterId).not.toBe(view.clusterId);
      expect(view.members.find(({ id }) => id === memberId)).toMatchObject({
        reachable: false,
        error: { code: 'unreachable', message: expect.stringContaining('a different member responds') },
      });
    }
    // The output does not show the stray as a leader, and prints the command that brings the member back.
    for (const args of [['status'], ['member', 'list']]) {
      const { code, stdout } = await runWarden([...args, '--endpoints', cluster.endpoints.join(',')]);
      expect(stdout.replaceAll(/\s+/g, ' ')).toContain('etcd-warden member replace m3');
      if (args[0] === 'member') {
        expect(stdout).not.toContain(`at ${m3.endpoint}`);
        continue;
      }
      expect(code).toBe(1);
      expect(stdout).toMatch(/has quorum, leader m[12],/);
      expect(stdout).toMatch(/^m3 .* stray /m);
    }
    // On the broken host, with only its own address, nothing seems wrong. The output tells the operator what to do next.
    const alone = await runWarden(['member', 'replace', 'm3', '--dry-run', '--endpoints', m3.endpoint]);
    expect(alone.code).toBe(14);
    expect(alone.stdout.replaceAll(/\s+/g, ' ')).toMatch(
      /m3 is the only member of its cluster.*point --endpoints at a member of the larger cluster/,
    );
    const viaHealthy = await runWarden(['member', 'replace', 'm3', '--dry-run', '--endpoints', cluster.endpoints[0]!]);
    expect(viaHealthy.code, viaHealthy.stderr).toBe(0);
    expect(viaHealthy.stdout.replaceAll(/\s+/g, ' ')).toContain('it was started as a new cluster');
    // With one endpoint of each cluster there is no majority, and both clusters have quorum.
    await expect(
      probeCluster(
        { ...accessWithShortTimeouts(cluster), endpoints: [m3.endpoint, cluster.endpoints[0]!] },
        { signal: SIGNAL, reads: true },
      ),
    ).rejects.toMatchObject({
      code: 'cluster-ids-disagree',
    });
    // The lock is acquired in the cluster that is changed. No key is written to the other cluster, although its address
    // is listed first.
    const removed = await runInProcess([
      'member',
      'remove',
      memberId.toString(16),
      '--yes',
      '--json',
      '--request-timeout=2s',
      `--endpoints=${[m3.endpoint, ...cluster.endpoints.slice(0, 2)].join(',')}`,
    ]);
    expect(removed.json()).toMatchObject({ outcome: 'done', member: { id: memberId.toString(16) } });
    expect((await m3.status()).revision).toBe(1n);
  });
});
