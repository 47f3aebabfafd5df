// @programs etcd-3.4 etcd-3.6
/** Tests a cluster over http with authentication. One endpoint is configured, and the others are discovered in the member list. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { runCli } from '../../../src/cli/run.ts';
import { accessThrough } from '../../../src/etcd/access.ts';
import { CoordinationClient } from '../../../src/etcd/coordination-client.ts';
import { lookAtCluster } from '../../../src/etcd/look.ts';
import { MemberClient } from '../../../src/etcd/member.ts';
import { watchMember } from '../../../src/etcd/watch.ts';
import { type Cluster, startCluster } from '../../support/cluster.ts';
import type { Member } from '../../support/member.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { removeFolder, temporaryFolder } from '../../support/watchdog.ts';
import { drain } from './drain.ts';

const LOGIN = 'etcdserverpb.Auth/Authenticate';

describe.each(['3.4', '3.6'] as const)('members of etcd %s that were discovered in the member list', (minor) => {
  let folder: string;
  let cluster: Cluster;
  let first: Member;
  let found: Member;

  beforeAll(async () => {
    folder = temporaryFolder('found-address');
    writeFileSync(join(folder, 'password'), 'root', { mode: 0o600 });
    cluster = await startCluster({ minor, members: 3, auth: true, proxies: true });
    [first, found] = cluster.members as [Member, Member];
    await cluster.fill({ keys: 10, valueBytes: 100 });
  });
  afterAll(async () => {
    await cluster?.stop();
    removeFolder(folder);
  });

  /** Kills the discovered member and waits for a leader, because the member list is unavailable during an election. */
  async function endFound(): Promise<void> {
    if (found.running()) await found.kill();
    await cluster.leader();
  }

  async function warden(...words: readonly string[]): Promise<{ code: number; text: string }> {
    const output = recordedOutput();
    const login = ['--endpoints', first.endpoint, '--user', 'root', '--password-file', join(folder, 'password')];
    const code = await runCli([...words, ...login, '--state-dir', join(folder, 'state'), '--request-timeout', '2s'], { env: {}, output });
    return { code, text: [...output.printed, ...output.said].join('\n') };
  }

  test("a member that shares the cluster's raft log gets the token, but never the password", async () => {
    const access = cluster.access({ endpoints: [first.endpoint] });
    const view = await lookAtCluster(access, { reads: true });
    expect(view.notes).toEqual([]);
    expect(view.members.map(({ readMs }) => typeof readMs)).toEqual(['number', 'number', 'number']);
    const client = new MemberClient(access, found.endpoint);
    expect(await drain(client.snapshot())).toMatchObject({ whole: true });
    client.close();
    expect(cluster.proxyOf(found).tokens.size).toBe(1);
    expect(cluster.proxyOf(found).calls(LOGIN)).toBe(0);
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
      await using stranger = await startCluster({ minor, auth });
      const proxy = cluster.proxyOf(found);
      const before = [...proxy.tokens];
      await endFound();
      proxy.switchTo(stranger.members[0]!.direct);

      const access = cluster.access({ endpoints: [first.endpoint], requestTimeoutMs: 2_000 });
      const view = await lookAtCluster(access, { reads: true });
      const { clusterId } = await stranger.members[0]!.status();
      expect(view.strays).toMatchObject([{ endpoint: found.endpoint, clusterId, advertisedBy: 'm2' }]);

      const client = new MemberClient(access, found.endpoint);
      const through = new CoordinationClient(accessThrough(access, [found.endpoint, first.endpoint]), { clusterId: view.clusterId });
      const signal = AbortSignal.timeout(5_000);
      try {
        if (auth) await expect(drain(client.snapshot())).rejects.toMatchObject({ code: 'refused' });
        await Promise.allSettled([
          client.linearizableRead(),
          through.run('a read', signal, () => Promise.resolve()),
          watchMember(access, { endpoint: found.endpoint, from: 1n, signal, onAnswer: () => 'stop', askEveryMs: 500 }),
        ]);
      } finally {
        client.close();
        through.close();
      }

      expect([...proxy.tokens]).toEqual(before);
      expect(proxy.calls(LOGIN)).toBe(0);
    },
  );

  test.runIf(minor === '3.6')('no command sends credentials to a different etcd', async () => {
    await using stranger = await startCluster({ minor, auth: true });
    const proxy = cluster.proxyOf(found);
    const before = [...proxy.tokens];
    await endFound();
    proxy.switchTo(stranger.members[0]!.direct);
    const store = join(folder, 'store');
    const printed = [
      await warden('status', '--from', store),
      await warden('member', 'list'),
      await warden('backup', '--to', store),
      await warden('restore', '--check'),
      await warden('member', 'replace', 'm2', '--dry-run'),
      await warden('defrag', '--all', '--dry-run'),
    ];
    expect(printed[1]!.text).toContain(`${found.endpoint}, an address of m2, belongs to a different cluster`);
    expect(printed[2]!.code, printed[2]!.text).toBe(0);
    expect([...proxy.tokens]).toEqual(before);
    expect(proxy.calls(LOGIN)).toBe(0);
  });
});
