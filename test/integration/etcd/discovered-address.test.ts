// @programs etcd-3.4 etcd-3.6
/** Tests a cluster over http with authentication. One endpoint is configured, and the others are discovered in the member list. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { runCli } from '../../support/run-cli.ts';
import { accessThrough } from '../../../src/etcd/client/access.ts';
import { FailoverClient } from '../../../src/etcd/kv/failover-client.ts';
import { probeCluster } from '../../../src/etcd/cluster/probe.ts';
import { MemberClient } from '../../../src/etcd/client/member-client.ts';
import { watchMember } from '../../../src/etcd/client/watch.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import type { Member } from '../../support/etcd/member.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { drain } from './drain.ts';

const AUTHENTICATE = 'etcdserverpb.Auth/Authenticate';

describe.each(['3.4', '3.6'] as const)('members of etcd %s that were discovered in the member list', (minor) => {
  let directory: string;
  let cluster: Cluster;
  let first: Member;
  let discovered: Member;

  beforeAll(async () => {
    directory = temporaryDirectory('found-address');
    writeFileSync(join(directory, 'password'), 'root', { mode: 0o600 });
    cluster = await startCluster({ minor, members: 3, auth: true, proxies: true });
    [first, discovered] = cluster.members as [Member, Member];
    await cluster.fill({ keys: 10, valueBytes: 100 });
  });
  afterAll(async () => {
    await cluster?.stop();
    removeDirectory(directory);
  });

  /** Kills the discovered member and waits for a leader, because the member list is unavailable during an election. */
  async function killDiscovered(): Promise<void> {
    if (discovered.running()) await discovered.kill();
    await cluster.leader();
  }

  async function warden(...args: readonly string[]): Promise<{ code: number; text: string }> {
    const output = recordedOutput();
    const authArgs = ['--endpoints', first.endpoint, '--user', 'root', '--password-file', join(directory, 'password')];
    const code = await runCli([...args, ...authArgs, '--state-dir', join(directory, 'state'), '--request-timeout', '2s'], {
      env: {},
      output,
    });
    return { code, text: [...output.printed, ...output.errLines].join('\n') };
  }

  test("a member that shares the cluster's raft log gets the token, but never the password", async () => {
    const access = cluster.access({ endpoints: [first.endpoint] });
    const view = await probeCluster(access, { reads: true });
    expect(view.notes).toEqual([]);
    expect(view.members.map(({ readMs }) => typeof readMs)).toEqual(['number', 'number', 'number']);
    const client = new MemberClient(access, discovered.endpoint);
    expect(await drain(client.snapshot())).toMatchObject({ intact: true });
    client.close();
    expect(cluster.proxyOf(discovered).tokens.size).toBe(1);
    expect(cluster.proxyOf(discovered).calls(AUTHENTICATE)).toBe(0);
  });

  test('a member that cannot prove that it shares the raft log gets no token, and the output names its address', async () => {
    const proxy = cluster.proxyOf(cluster.members[2]!);
    const before = proxy.tokens.size;
    proxy.closeMetrics();
    const { text } = await warden('member', 'list');
    proxy.heal();
    expect(text).toContain(`add ${proxy.endpoint} to --endpoints`);
    expect([...proxy.tokens].length).toBe(before);
  });

  test.each([true, false])(
    "a different etcd at a member's address gets neither token nor password (authentication there: %s)",
    async (auth) => {
      await using foreign = await startCluster({ minor, auth });
      const proxy = cluster.proxyOf(discovered);
      const before = [...proxy.tokens];
      await killDiscovered();
      proxy.switchTo(foreign.members[0]!.direct);

      const access = cluster.access({ endpoints: [first.endpoint], requestTimeoutMs: 2_000 });
      const view = await probeCluster(access, { reads: true });
      const { clusterId } = await foreign.members[0]!.status();
      expect(view.strays).toMatchObject([{ endpoint: discovered.endpoint, clusterId, advertisedBy: 'm2' }]);

      const client = new MemberClient(access, discovered.endpoint);
      const through = new FailoverClient(accessThrough(access, [discovered.endpoint, first.endpoint]), { clusterId: view.clusterId });
      const signal = AbortSignal.timeout(5_000);
      try {
        if (auth) await expect(drain(client.snapshot())).rejects.toMatchObject({ code: 'refused' });
        await Promise.allSettled([
          client.linearizableRead(),
          through.run('a read', signal, () => Promise.resolve()),
          watchMember(access, { endpoint: discovered.endpoint, from: 1n, signal, onResponse: () => 'stop', progressIntervalMs: 500 }),
        ]);
      } finally {
        client.close();
        through.close();
      }

      expect([...proxy.tokens]).toEqual(before);
      expect(proxy.calls(AUTHENTICATE)).toBe(0);
    },
  );

  test.runIf(minor === '3.6')('no command sends credentials to a different etcd', async () => {
    await using foreign = await startCluster({ minor, auth: true });
    const proxy = cluster.proxyOf(discovered);
    const before = [...proxy.tokens];
    await killDiscovered();
    proxy.switchTo(foreign.members[0]!.direct);
    const store = join(directory, 'store');
    const printed = [
      await warden('status', '--from', store),
      await warden('member', 'list'),
      await warden('backup', '--to', store),
      await warden('restore', '--check'),
      await warden('member', 'replace', 'm2', '--dry-run'),
      await warden('defrag', '--all', '--dry-run'),
    ];
    expect(printed[1]!.text).toContain(`${discovered.endpoint}, an address of m2, belongs to a different cluster`);
    expect(printed[2]!.code, printed[2]!.text).toBe(0);
    expect([...proxy.tokens]).toEqual(before);
    expect(proxy.calls(AUTHENTICATE)).toBe(0);
  });
});
