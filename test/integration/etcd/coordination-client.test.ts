import { status as Code } from '@grpc/grpc-js';
import { afterEach, expect, test } from 'vitest';
import { type FakeMember, GrpcFailure, startFakeMember } from '../../support/etcd/fake-member.ts';
import { until } from '../../support/processes.ts';
import { startTcpProxy } from '../../support/network/tcp-proxy.ts';
import { FailoverClient } from '../../../src/etcd/kv/failover-client.ts';
import { openCoordination } from '../../../src/etcd/coordination/coordination.ts';
import { readKey } from '../../../src/etcd/kv/single-key.ts';
import { openMaintenanceClient } from '../../../src/etcd/kv/maintenance-client.ts';
import type { ClusterAccess } from '../../../src/etcd/types.ts';

const REAL = 0xaan;
const STRAY = 0xbbn;
const READ = 'etcdserverpb.KV/Range';
const STATUS = 'etcdserverpb.Maintenance/Status';

const open: { close(): unknown }[] = [];
afterEach(async () => {
  for (const one of open.splice(0).toReversed()) await one.close();
});

async function member(clusterId: bigint, memberId: bigint): Promise<FakeMember> {
  // Members of one cluster report the same leader.
  const fake = await startFakeMember({ clusterId, memberId, status: { leader: 1n } });
  open.push(fake);
  return fake;
}

function access(endpoints: readonly (FakeMember | string)[], changes: Partial<ClusterAccess> = {}): ClusterAccess {
  return {
    name: 'prod',
    endpoints: endpoints.map((one) => (typeof one === 'string' ? one : one.endpoint)),
    requestTimeoutMs: 10_000,
    dialTimeoutMs: 10_000,
    streamIdleTimeoutMs: 10_000,
    discover: false,
    ...changes,
  };
}

function clientOf(...of: Parameters<typeof access>): FailoverClient {
  const client = new FailoverClient(access(...of));
  open.push(client);
  return client;
}

function read(client: FailoverClient): Promise<bigint> {
  return client.run('reading a key', undefined, async (attempt) => {
    await readKey(attempt, 'key');
    return attempt.clusterId;
  });
}

/** Asserts that the stray received only Status requests, which identify it. */
function expectOnlyStatusCalls(stray: FakeMember): void {
  expect([...new Set(stray.calls.map(({ method }) => method))]).toEqual([STATUS]);
}

test('a stray that is listed first receives only a Status request', async () => {
  const stray = await member(STRAY, 9n);
  const [a, b] = [await member(REAL, 1n), await member(REAL, 2n)];
  const client = clientOf([stray, a, b]);
  expect(await read(client)).toBe(REAL);
  expect(await read(client)).toBe(REAL);
  expect(a.count(READ) + b.count(READ)).toBe(2);
  expectOnlyStatusCalls(stray);
  expect([stray, a, b].map((one) => one.count(STATUS))).toEqual([1, 1, 1]);
});

test('without a majority each endpoint gets a read, nothing is written, and the error names both', async () => {
  const [stray, a] = [await member(STRAY, 9n), await member(REAL, 1n)];
  await expect(read(clientOf([stray, a]))).rejects.toMatchObject({
    code: 'cluster-ids-disagree',
    message: expect.stringMatching(new RegExp(`${stray.endpoint} belongs to bb, ${a.endpoint} belongs to aa`)) as string,
  });
  for (const one of [stray, a]) expect(one.calls.map(({ method }) => method)).toEqual([STATUS, READ]);
});

test('without a majority the only cluster with quorum is chosen, as in a probe', async () => {
  const [stray, a] = [await member(STRAY, 9n), await member(REAL, 1n)];
  stray.handlers.set(READ, () => Promise.reject(new GrpcFailure(Code.UNAVAILABLE, 'etcdserver: no leader')));
  expect(await read(clientOf([stray, a]))).toBe(REAL);
});

test('a cluster ID from the caller overrides the majority of the endpoints', async () => {
  const [stray, other, a] = [await member(STRAY, 8n), await member(STRAY, 9n), await member(REAL, 1n)];
  const client = new FailoverClient(access([stray, other, a]), { clusterId: REAL });
  open.push(client);
  expect(await read(client)).toBe(REAL);
  expectOnlyStatusCalls(stray);
  await a.close();
  await expect(read(client)).rejects.toMatchObject({ code: 'unreachable' });
  expectOnlyStatusCalls(other);
});

test('an unresponsive member is not awaited when the others form a majority', async () => {
  const [a, b, unresponsive] = [await member(REAL, 1n), await member(REAL, 2n), await member(REAL, 3n)];
  unresponsive.handlers.set(STATUS, () => new Promise<never>(() => {}));
  const client = clientOf([unresponsive, a, b], { requestTimeoutMs: 60_000 });
  expect(await read(client)).toBe(REAL);
  expect(unresponsive.count(READ)).toBe(0);
});

test('members that come back outvote a stray that was chosen while it alone was reachable', async () => {
  const stray = await member(STRAY, 9n);
  const [a, b] = [await startTcpProxy((await member(REAL, 1n)).endpoint), await startTcpProxy((await member(REAL, 2n)).endpoint)];
  open.push(a, b);
  a.refuse();
  b.refuse();
  const client = clientOf([stray, a.endpoint, b.endpoint]);
  expect(await read(client)).toBe(STRAY);
  a.heal();
  b.heal();
  // Identify the endpoints now, as later calls would after a few seconds.
  for (const { endpoint } of [a, b])
    await expect(client.admit(endpoint, undefined)).rejects.toMatchObject({
      code: 'cluster-ids-disagree',
      message: expect.stringMatching(/belongs? to cluster aa/) as string,
    });
  await expect(read(client)).rejects.toMatchObject({
    code: 'cluster-ids-disagree',
    message: 'a majority of the endpoints of prod now belong to cluster aa instead of bb',
  });
  client.chooseAgain();
  expect(await read(client)).toBe(REAL);
});

test('briefly unreachable members still count, so a stray does not become the majority', async () => {
  const stray = await member(STRAY, 9n);
  const [a, b] = [await member(REAL, 1n), await member(REAL, 2n)];
  const client = clientOf([stray, a, b]);
  expect(await read(client)).toBe(REAL);
  await a.close();
  await b.close();
  const noResponse = { code: expect.stringMatching(/unreachable|timeout/) as string };
  await expect(read(client)).rejects.toMatchObject(noResponse);
  client.chooseAgain();
  await expect(read(client)).rejects.toMatchObject(noResponse);
  expectOnlyStatusCalls(stray);
});

test('after a broken connection, an endpoint is identified again before anything else is sent to it', async () => {
  const [a, b, stray] = [await member(REAL, 1n), await member(REAL, 2n), await member(STRAY, 9n)];
  const address = await startTcpProxy(a.endpoint);
  open.push(address);
  const client = clientOf([address.endpoint, b]);
  await Promise.all([client.admit(address.endpoint, undefined), client.admit(b.endpoint, undefined)]);
  expect(await read(client)).toBe(REAL);
  address.switchTo(stray.endpoint);
  await until(async () => {
    await client.admit(address.endpoint, undefined).catch(() => undefined);
    return stray.count(STATUS) > 0;
  }, 'the stray was not queried');
  for (let again = 0; again < 3; again++) expect(await read(client)).toBe(REAL);
  expect(b.count(READ)).toBeGreaterThanOrEqual(3);
  expectOnlyStatusCalls(stray);
});

test('a response from a different cluster, such as through a per-call proxy, is rejected', async () => {
  const a = await member(REAL, 1n);
  const client = clientOf([a]);
  expect(await read(client)).toBe(REAL);
  // The connection stays the same, but the cluster changes.
  a.clusterId = STRAY;
  await expect(read(client)).rejects.toMatchObject({ code: 'cluster-ids-disagree' });
  expect(a.count(READ)).toBe(2);
  await expect(read(client)).rejects.toMatchObject({ code: 'cluster-ids-disagree' });
  expect(a.count(READ)).toBe(2);
});

test('when a majority of the endpoints move to a different cluster, the lock is lost with a warning and is not acquired there', async () => {
  const [a, b] = [await member(REAL, 1n), await member(REAL, 2n)];
  const [toA, toB] = [await startTcpProxy(a.endpoint), await startTcpProxy(b.endpoint)];
  const [one, other] = [await member(STRAY, 8n), await member(STRAY, 9n)];
  open.push(toA, toB);
  const warnings: Record<string, unknown>[] = [];
  const logger = { debug() {}, info() {}, error() {}, warn: (fields: object) => void warnings.push({ ...fields }), child: () => logger };
  const coordination = openCoordination(access([toA.endpoint, toB.endpoint]), { keyPrefix: '/w', lockTtlSeconds: 1, logger });
  open.push(coordination);
  const result = await coordination.lock('a test');
  if (result.outcome !== 'held') throw new Error(JSON.stringify(result));
  expect(result.lock.clusterId).toBe(REAL);
  const reported: unknown[] = [];
  result.lock.onLost((holder) => reported.push(holder));
  toA.switchTo(one.endpoint);
  toB.switchTo(other.endpoint);
  await until(() => reported.length > 0, 'the loss was not reported');
  expect(reported).toEqual([undefined]);
  expect(result.lock.held).toBe(false);
  await expect(result.lock.fetchOtherHolder()).rejects.toMatchObject({ code: 'cluster-ids-disagree' });
  await until(() => warnings.some(({ reason }) => /belong.* to/.test(String(reason))), 'no warning was logged');
  expectOnlyStatusCalls(one);
  expectOnlyStatusCalls(other);
});

test('when the endpoints move to a different cluster, the active daemon reports an unknown role and is then re-elected there', async () => {
  const a = await member(REAL, 1n);
  const address = await startTcpProxy(a.endpoint);
  const restored = await member(0xccn, 7n);
  open.push(address);
  const coordination = openCoordination(access([address.endpoint]), { keyPrefix: '/w', leaderTtlSeconds: 1 });
  open.push(coordination);
  const campaign = coordination.campaign('a test');
  const roles: string[] = [];
  campaign.onChange(({ role }) => roles.push(role));
  await until(() => campaign.leadership.role === 'leader', 'the candidate was not elected');
  address.switchTo(restored.endpoint);
  await until(
    () => roles.length >= 3 && campaign.leadership.role === 'leader',
    () => `roles: ${roles.join(', ')}`,
  );
  expect(roles).toEqual(['leader', 'unknown', 'leader']);
  expect(restored.count('etcdserverpb.KV/Txn')).toBe(1);
});

test('a compaction is never sent to a stray, although the stray has its own quorum', async () => {
  const stray = await member(STRAY, 9n);
  const [a, b] = [await member(REAL, 1n), await member(REAL, 2n)];
  const maintenanceClient = openMaintenanceClient(access([stray, a, b]));
  open.push(maintenanceClient);
  expect(await maintenanceClient.compact(10n, { timeoutMs: 2_000 })).toBe('compacted');
  expect(a.count('etcdserverpb.KV/Compact') + b.count('etcdserverpb.KV/Compact')).toBe(1);
  // The error comes from the members, not from the mismatch of the stray.
  for (const one of [a, b])
    one.handlers.set(READ, () => Promise.reject(new GrpcFailure(Code.UNAVAILABLE, 'etcdserver: request timed out')));
  await expect(maintenanceClient.compact(11n, { timeoutMs: 2_000 })).rejects.toMatchObject({ code: 'request-timed-out' });
  expectOnlyStatusCalls(stray);
});

test('with authentication, an endpoint that rejects the shared token is authenticated separately', async () => {
  const stray = await member(STRAY, 9n);
  const [a, b] = [await member(REAL, 1n), await member(REAL, 2n)];
  for (const one of [stray, a, b]) one.token = `token of ${one.memberId}`;
  const client = clientOf([stray, a, b], { user: 'root', password: () => 'secret' });
  expect(await read(client)).toBe(REAL);
  expect(new Set(stray.calls.map(({ method }) => method))).toEqual(new Set(['etcdserverpb.Auth/Authenticate', STATUS]));
});
