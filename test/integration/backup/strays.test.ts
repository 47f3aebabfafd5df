// @programs etcd-3.6
/** In these tests, the first endpoint leads to a separate cluster. A lock acquired there would exclude no other process. */
import { setTimeout as delay } from 'node:timers/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { type Lock, type LockResult, openCoordination } from '../../../src/etcd/coordination/coordination.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { ALL, maintained } from '../../support/maintenance/maintenance.ts';
import { until } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { type Daemon, startDaemon } from '../../support/run-warden.ts';
import { startTcpProxy } from '../../support/network/tcp-proxy.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { DISTANT_SCHEDULE } from '../../support/distant-schedule.ts';

const KEYS = '/etcd-warden';
/** The lease TTL in seconds. It is long enough for renewals to survive a brief stall of the host. */
const TTL = 5;

let cluster: Cluster;
let stray: Cluster;
let directory: string;
/** All endpoints, starting with the stray endpoint. */
let strayFirst: string[];

beforeAll(async () => {
  [cluster, stray] = await Promise.all([
    startCluster({ minor: '3.6', members: 3, flags: ['--election-timeout=3000'] }),
    startCluster({ minor: '3.6' }),
  ]);
  strayFirst = [...stray.endpoints, ...cluster.endpoints];
  await cluster.fill({ keys: 200, valueBytes: 1_000 });
});
afterAll(async () => {
  await cluster?.stop();
  await stray?.stop();
});
beforeEach(() => {
  const own = (directory = temporaryDirectory('strays'));
  return () => removeDirectory(own);
});

/** Asserts that etcd-warden never wrote to the stray cluster, not even a key that has since been deleted. */
async function expectUntouched(): Promise<void> {
  expect((await stray.members[0]!.status()).revision).toBe(1n);
  expect(await stray.etcdctl(['lease', 'list'])).toContain('found 0 leases');
}

function lockOf(result: LockResult): Lock {
  if (result.outcome !== 'held') throw new Error(`not held: ${JSON.stringify(result)}`);
  return result.lock;
}

test('a backup acquires its lock in the real cluster, so it excludes a process that lists the endpoints in a different order', async () => {
  const subject = product({ directory, cluster: { endpoints: strayFirst } });
  const other = openCoordination(cluster.access({ endpoints: [...cluster.endpoints].toReversed() }), { keyPrefix: KEYS });
  const lock = lockOf(await other.lock('somebody else'));
  await expect(subject.backup()).rejects.toMatchObject({ code: 'locked', message: expect.stringContaining('somebody else') as string });
  await lock.release();
  await other.close();
  const slot = new Date().toISOString();
  expect(await subject.backup({ slot })).toMatchObject({ outcome: 'complete' });
  expect(JSON.parse(await cluster.etcdctl(['get', '--print-value-only', `${KEYS}/slots/main`]))).toMatchObject({ slot });
  await expectUntouched();
});

test('maintenance acquires its lock and writes its record in the real cluster', async () => {
  const subject = maintained({ directory, cluster: { endpoints: strayFirst } });
  const other = openCoordination(cluster.access(), { keyPrefix: KEYS });
  const lock = lockOf(await other.lock('somebody else'));
  await expect(subject.maintain(ALL)).rejects.toMatchObject({
    code: 'locked',
    message: expect.stringContaining('somebody else') as string,
  });
  await lock.release();
  await other.close();
  const { outcome, actions } = await subject.maintain(ALL);
  expect(outcome).toBe('done');
  expect(actions.filter(({ action }) => action === 'defrag')).toHaveLength(3);
  expect(await cluster.etcdctl(['get', '--print-value-only', `${KEYS}/maintenance/main`])).toContain('defrag');
  await expectUntouched();
});

test('of two daemons that list the endpoints in different orders, exactly one is active and the other stands by', async () => {
  const orders = [strayFirst, strayFirst.toReversed()];
  const daemons = await Promise.all(
    orders.map((endpoints, index) =>
      startDaemon({
        clusters: { main: { endpoints, backup: { schedule: DISTANT_SCHEDULE } } },
        stores: { disk: { type: 'local', path: join(directory, `backups-${index}`) } },
        daemon: { grace: '5s' },
      }),
    ),
  );
  const leading = async (): Promise<Daemon[]> => {
    const leads = await Promise.all(daemons.map((daemon) => daemon.metric('etcd_warden_leader', { cluster: 'main' })));
    return daemons.filter((_, index) => leads[index] === 1);
  };
  try {
    await until(
      async () => (await leading()).length === 1 && daemons.some((daemon) => daemon.output().includes('standby: another daemon')),
      () => `no daemon became active:\n${daemons.map((daemon) => daemon.output()).join('\n')}`,
    );
    const [leader] = await leading();
    await leader!.stop();
    const left = daemons.filter((daemon) => daemon !== leader);
    await until(
      async () => (await left[0]!.metric('etcd_warden_leader', { cluster: 'main' })) === 1,
      () => left[0]!.output(),
    );
    for (const daemon of daemons) expect(daemon.output()).toContain('ignoring an endpoint that belongs to a different cluster');
  } finally {
    await Promise.all(daemons.map((daemon) => daemon.stop()));
  }
  await expectUntouched();
});

test('lock and leadership survive when the first address moves to a stray cluster, and are lost when all addresses do', async () => {
  await using first = await startTcpProxy(cluster.endpoints[0]!);
  await using second = await startTcpProxy(cluster.endpoints[1]!);
  const endpoints = [first.endpoint, second.endpoint];
  const coordination = openCoordination(cluster.access({ endpoints, discover: false }), {
    keyPrefix: KEYS,
    lockTtlSeconds: TTL,
    leaderTtlSeconds: TTL,
  });
  try {
    const lock = lockOf(await coordination.lock('a test'));
    const lost: unknown[] = [];
    lock.onLost((holder) => lost.push(holder));
    const campaign = coordination.campaign('a test');
    const roles: string[] = [];
    campaign.onChange(({ role }) => roles.push(role));
    await until(() => campaign.leadership.role === 'leader', 'no leader was elected');
    first.switchTo(stray.endpoints[0]!);
    // Without a renewal, the lease would have expired by the end of this delay.
    await delay((TTL + 2) * 1_000);
    expect(lock.held).toBe(true);
    expect({ lost, roles }).toEqual({ lost: [], roles: ['leader'] });
    expect(await cluster.etcdctl(['get', '--print-value-only', `${KEYS}/lock`])).toContain('a test');
    await expectUntouched();

    second.switchTo(stray.endpoints[0]!);
    await until(() => lost.length > 0, 'the loss was not reported');
    expect(lost).toEqual([undefined]);
    expect(lock.held).toBe(false);
    await expect(lock.fetchOtherHolder()).rejects.toMatchObject({ code: 'cluster-ids-disagree' });
    // Leader election follows the majority of the endpoints, as after a restore. A lock never does.
    await until(
      () => roles.length >= 3,
      () => `roles: ${roles.join(', ')}`,
    );
    expect(roles.slice(0, 3)).toEqual(['leader', 'unknown', 'leader']);
    expect(await stray.etcdctl(['get', '--prefix', '--keys-only', KEYS])).toMatch(new RegExp(`^${KEYS}/leader/test\\s*$`));
  } finally {
    await coordination.close();
  }
});
