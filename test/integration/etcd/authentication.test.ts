// @programs etcd etcd-3.6
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { probeCluster } from '../../../src/etcd/cluster/probe.ts';
import { MemberClient } from '../../../src/etcd/client/member-client.ts';
import type { ClusterAccess } from '../../../src/etcd/types.ts';
import { minorsUnderTest, program } from '../../../tools/programs.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { run } from '../../support/processes.ts';
import { startTcpProxy } from '../../support/network/tcp-proxy.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { drain } from './drain.ts';
import { outlastsTimer } from '../../support/manual-clock.ts';

/** The lifetime of an unused token, in seconds. */
const TOKEN_TTL = 2;

describe.each(minorsUnderTest())('authentication on etcd %s', (minor) => {
  let cluster: Cluster;

  beforeAll(async () => {
    cluster = await startCluster({ minor, auth: true, flags: [`--auth-token-ttl=${TOKEN_TTL}`] });
    await cluster.fill({ keys: 100, valueBytes: 10_000 });
    await cluster.etcdctl(['user', 'add', 'reader:secret']);
    await cluster.etcdctl(['role', 'add', 'read-all']);
    await cluster.etcdctl(['role', 'grant-permission', 'read-all', 'read', '', '--prefix']);
    await cluster.etcdctl(['user', 'grant-role', 'reader', 'read-all']);
  });
  afterAll(() => cluster?.stop());

  test('a user with the root role takes a snapshot', async () => {
    await withClient(cluster.access(), async (client) => {
      expect(await drain(client.snapshot())).toMatchObject({ intact: true });
    });
  });

  test('the error for a user without the root role names the missing role', async () => {
    const access = cluster.access({ user: 'reader', password: () => 'secret' });
    await withClient(access, async (client) => {
      await expect(drain(client.snapshot())).rejects.toMatchObject({
        code: 'permission-denied',
        message: 'user reader lacks the root role, which Snapshot needs',
        hint: 'etcdctl user grant-role reader root',
      });
    });
  });

  test('a wrong password is rejected, and the error does not contain it', async () => {
    const access = cluster.access({ password: () => 'hunter2' });
    const error: unknown = await probeCluster(access).then(
      () => undefined,
      (thrown: unknown) => thrown,
    );
    // etcd 3.4 and early 3.5 serve Status without authentication, so only the snapshot fails there.
    const rejection = error ?? (await withClient(access, (client) => drain(client.snapshot())).catch((thrown: unknown) => thrown));
    expect(rejection).toMatchObject({ code: 'login-failed', message: expect.stringContaining('rejected user root') as string });
    expect(JSON.stringify(rejection, Object.getOwnPropertyNames(rejection))).not.toContain('hunter2');
  });

  test('a trailing space is sent as part of the password, and the hint mentions it on rejection', async () => {
    await cluster.etcdctl(['user', 'add', 'spacious:secret ']);
    await cluster.etcdctl(['user', 'grant-role', 'spacious', 'root']);
    const snapshotAs = (user: string, password: string): Promise<unknown> =>
      withClient(cluster.access({ user, password: () => password }), (client) => drain(client.snapshot()));
    expect(await snapshotAs('spacious', 'secret ')).toMatchObject({ intact: true });
    await expect(snapshotAs('root', 'root ')).rejects.toMatchObject({
      code: 'login-failed',
      hint: expect.stringContaining('ends with a space') as string,
    });
    await expect(snapshotAs('root', 'other')).rejects.toMatchObject({ hint: 'check the user name and password' });
  });

  test('a user without a password in etcd is distinguished from a wrong password', async () => {
    await cluster.etcdctl(['user', 'add', 'certified', '--no-password']);
    await withClient(cluster.access({ user: 'certified', password: () => 'secret' }), async (client) => {
      await expect(drain(client.snapshot())).rejects.toMatchObject({
        code: 'login-failed',
        message: expect.stringContaining('rejected the password of user certified') as string,
        hint: expect.stringContaining('client certificate') as string,
      });
    });
  });

  test('a missing user has its own error when etcd requires one', async () => {
    const access = cluster.access({ user: undefined, password: undefined });
    await withClient(access, async (client) => {
      await expect(drain(client.snapshot())).rejects.toMatchObject({
        code: 'login-failed',
        message: expect.stringContaining('requires a user') as string,
      });
    });
  });

  // Both tests wait for a token to expire.
  test.concurrent('an expired token is replaced with a single authentication, for calls and for streams', async () => {
    let logins = 0;
    const access = cluster.access({
      password: () => {
        logins++;
        return 'root';
      },
    });
    await withClient(access, async (client) => {
      await client.linearizableRead();
      await delay(TOKEN_TTL * 1000 + 1500);
      await client.linearizableRead();
      expect(logins).toBe(2);
      await delay(TOKEN_TTL * 1000 + 1500);
      expect(await drain(client.snapshot())).toMatchObject({ intact: true });
      expect(logins).toBe(3);
    });
  });

  test.concurrent('a token that expires during a stream does not interrupt it', async () => {
    await withClient(cluster.access(), async (client) => {
      const size = (await client.status()).dbSize;
      const stream = async () => expect(await drain(client.snapshot({ maxRate: size / (TOKEN_TTL + 2) }))).toMatchObject({ intact: true });
      expect(await outlastsTimer(TOKEN_TTL * 1000 + 500, stream)).toBe(true);
    });
  });

  test('a token from before a restart of the member is replaced', async () => {
    await withClient(cluster.access(), async (client) => {
      await client.linearizableRead();
      await cluster.members[0]!.restart();
      expect(await drain(client.snapshot())).toMatchObject({ intact: true });
    });
  });

  test('a token that a change of users invalidated is replaced', async () => {
    await withClient(cluster.access(), async (client) => {
      await client.linearizableRead();
      await cluster.etcdctl(['user', 'add', `other-${createHash('sha1').update(minor).digest('hex').slice(0, 6)}:secret`]);
      expect(await client.linearizableRead()).toBeGreaterThan(0);
      expect(await drain(client.snapshot())).toMatchObject({ intact: true });
    });
  });
});

test('password authentication without quorum has its own error, and a valid token still gets a snapshot', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3, auth: true });
  const access = cluster.access({ requestTimeoutMs: 2_000 });
  const survivor = cluster.members[0]!;
  const client = new MemberClient(access, survivor.endpoint);
  try {
    await client.linearizableRead();
    await cluster.members[1]!.kill();
    await cluster.members[2]!.kill();
    expect(await drain(client.snapshot())).toMatchObject({ intact: true });
    await withClient(cluster.access({ requestTimeoutMs: 2_000, endpoints: [survivor.endpoint] }), async (other) => {
      await expect(drain(other.snapshot())).rejects.toMatchObject({
        code: 'login-needs-quorum',
        hint: expect.stringContaining('client certificate') as string,
      });
    });
  } finally {
    client.close();
  }
});

test('a token from before a restore, to which etcd never responds, is replaced after the first timeout', async () => {
  const directory = temporaryDirectory('restored-login');
  const [snapshot, dataDir] = [join(directory, 'snapshot.db'), join(directory, 'data')];
  await using cluster = await startCluster({ minor: '3.6', auth: true });
  await using proxy = await startTcpProxy(cluster.endpoints[0]!);
  await withClient(cluster.access({ endpoints: [proxy.endpoint], requestTimeoutMs: 2_000 }), async (client) => {
    await cluster.etcdctl(['snapshot', 'save', snapshot]);
    // The restored cluster starts at a lower raft index than that of the token.
    for (let write = 0; write < 50; write++) await cluster.etcdctl(['put', '/a', String(write)]);
    await client.linearizableRead();
    await run(program('etcdutl', '3.6'), ['snapshot', 'restore', snapshot, '--data-dir', dataDir]);
    await using restored = await startCluster({ minor: '3.6', dataDir });
    proxy.switchTo(restored.endpoints[0]!);
    const outcomes: string[] = [];
    for (let call = 0; call < 3; call++) {
      outcomes.push(
        await client.linearizableRead().then(
          () => 'read',
          ({ code }: { code: string }) => code,
        ),
      );
      await delay(500);
    }
    // The first call only detects that the connection was closed.
    expect(outcomes, outcomes.join()).toEqual(['unreachable', expect.stringMatching(/^(timeout|read)$/), 'read']);
  });
  removeDirectory(directory);
});

test('a configured user is harmless while authentication is disabled', async () => {
  await using cluster = await startCluster({ minor: '3.6' });
  await withClient(cluster.access({ user: 'root', password: () => 'root' }), async (client) => {
    expect(await drain(client.snapshot())).toMatchObject({ intact: true });
  });
});

test.each([false, true])(
  'an endpoint of a different cluster does not break authentication, even if it is listed first (authentication there: %s)',
  async (auth) => {
    await using cluster = await startCluster({ minor: '3.6', auth: true });
    await using other = await startCluster({ minor: '3.6', auth });
    // A member blocks on a token with a raft index above its own, and a new cluster is behind.
    await cluster.fill({ keys: 100, valueBytes: 10 });
    const endpoints = [other.endpoints[0]!, cluster.endpoints[0]!];
    const access = cluster.access({ endpoints });
    const [theirs, ours] = endpoints.map((endpoint) => new MemberClient(access, endpoint)) as [MemberClient, MemberClient];
    try {
      for (let turn = 0; turn < 2; turn++) {
        await Promise.all([theirs.linearizableRead(), ours.linearizableRead(), ours.memberList(), theirs.status()]);
        expect(await drain(ours.snapshot())).toMatchObject({ intact: true });
      }
      // The same holds when no endpoint has been queried before.
      await withClient(cluster.access({ endpoints: endpoints.toReversed() }), async (client) => {
        expect(client.endpoint).toBe(cluster.endpoints[0]);
        expect(await drain(client.snapshot())).toMatchObject({ intact: true });
      });
      const fresh = new MemberClient(cluster.access({ endpoints }), cluster.endpoints[0]!);
      expect(await drain(fresh.snapshot())).toMatchObject({ intact: true });
      fresh.close();
    } finally {
      theirs.close();
      ours.close();
    }
  },
);

test('an endpoint of a different cluster that does not know the user does not prevent authentication', async () => {
  await using cluster = await startCluster({ minor: '3.6', auth: true });
  await using other = await startCluster({ minor: '3.6', auth: true });
  await cluster.etcdctl(['user', 'add', 'operator:secret']);
  await cluster.etcdctl(['user', 'grant-role', 'operator', 'root']);
  const endpoints = [other.endpoints[0]!, cluster.endpoints[0]!];
  const named = { endpoints, user: 'operator', password: () => 'secret' };
  const client = new MemberClient(cluster.access(named), endpoints[1]!);
  const wrong = new MemberClient(cluster.access({ ...named, password: () => 'another' }), endpoints[1]!);
  try {
    expect(await client.linearizableRead()).toBeGreaterThan(0);
    expect(await drain(client.snapshot())).toMatchObject({ intact: true });
    await expect(wrong.linearizableRead()).rejects.toMatchObject({ code: 'login-failed' });
  } finally {
    client.close();
    wrong.close();
  }
});

async function withClient<T>(access: ClusterAccess, use: (client: MemberClient) => Promise<T>): Promise<T> {
  const client = new MemberClient(access, access.endpoints[0]!);
  try {
    return await use(client);
  } finally {
    client.close();
  }
}
