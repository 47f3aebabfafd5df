// @programs etcd-3.6
/** Only m1 is configured, and it stops. The tests share one cluster, and run in order. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { type KnownMembers, knownMembersPath, readKnownMembers, writeKnownMembers } from '../../../src/etcd/cluster/known-members-file.ts';
import { rememberMembers } from '../../../src/etcd/cluster/known-members.ts';
import { probeCluster } from '../../../src/etcd/cluster/probe.ts';
import { openMaintenanceClient } from '../../../src/etcd/kv/maintenance-client.ts';
import type { ClusterAccess } from '../../../src/etcd/types.ts';
import { openRecord } from '../../../src/maintenance/record.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const { signal } = new AbortController();

let cluster: Cluster;
let stateDir: string;
let access: ClusterAccess;

beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 3 });
  stateDir = temporaryDirectory('known-members');
  // As on a control plane, no member advertises the configured address.
  const endpoint = cluster.endpoints[0]!.replace(/127\.0\.0\.1/, 'localhost');
  access = cluster.access({ endpoints: [endpoint], discover: true, knownMembers: { stateDir } });
  await observe();
});
afterAll(() => cluster?.stop());

async function observe() {
  const view = await probeCluster(access);
  await rememberMembers(access, view, signal);
  return view;
}

function openClient(changes: Partial<ClusterAccess> = {}) {
  const client = openMaintenanceClient({ ...access, knownMembers: { stateDir, onlyConfirmed: true }, ...changes });
  onTestFinished(() => client.close());
  return client;
}

test('a member that hangs is bypassed', async () => {
  const [configured] = cluster.members;
  configured!.pause();
  onTestFinished(() => configured!.resume());
  const impatient = { requestTimeoutMs: 3_000, dialTimeoutMs: 3_000 };
  expect(await probeCluster({ ...access, ...impatient })).toMatchObject({ fallback: 'confirmed' });
  expect(await openClient(impatient).readKey('/absent')).toBeUndefined();
});

test('the maintenance record is read past a member that hangs, with the default timeouts', async () => {
  const [configured] = cluster.members;
  configured!.pause();
  onTestFinished(() => configured!.resume());
  const logger = { ...silentLogger, warn: vi.fn<typeof silentLogger.warn>() };
  const withDefaults = { ...access, dialTimeoutMs: 5_000, requestTimeoutMs: 10_000 };
  const record = openRecord({ name: 'main', stateDir, keyPrefix: '/etcd-warden', access: withDefaults, logger, now: () => new Date() });
  onTestFinished(() => record.close());
  await record.read(signal);
  expect(logger.warn).not.toHaveBeenCalled();
});

test('probes and open clients continue through the other members, and blame the member instead of the endpoint', async () => {
  const client = openClient();
  await client.writeKey('/key', 'before');
  await cluster.members[0]!.stop();
  await cluster.leader();

  await client.writeKey('/key', 'after');
  expect(await openClient().compact(await revision(), { timeoutMs: 30_000, signal })).toBe('compacted');
  const view = await observe();
  expect(view).toMatchObject({ fallback: 'confirmed', quorum: true, silent: [] });
  expect(view.members.filter(({ reachable }) => !reachable).map(({ name }) => name)).toEqual(['m1']);
});

async function revision(): Promise<bigint> {
  const leader = await cluster.leader();
  return (await leader.status()).revision;
}

test.each<[string, Partial<ClusterAccess>]>([
  ['with a password', { user: 'root', password: () => 'secret' }],
  ['without discovery', { discover: false }],
  ['by a command', { knownMembers: undefined }],
])('remembered members are not used %s', async (_, changes) => {
  await expect(probeCluster({ ...access, ...changes })).rejects.toMatchObject({ code: 'unreachable' });
});

test.each<[string, (known: KnownMembers) => KnownMembers]>([
  ['another cluster', (known) => ({ ...known, clusterId: 'c1' })],
  ['another member', (known) => ({ ...known, members: known.members.map((member) => ({ ...member, id: 'a1' })) })],
  ['an earlier revision', (known) => ({ ...known, members: known.members.map((member) => ({ ...member, revision: '1000' })) })],
])('an address that now has %s is not used', async (_, change) => {
  const path = knownMembersPath(access)!;
  const known = (await readKnownMembers(path, signal))!;
  onTestFinished(() => writeKnownMembers(path, known, signal));
  await writeKnownMembers(path, change(known), signal);
  await expect(probeCluster(access)).rejects.toMatchObject({ code: 'unreachable' });
  await expect(openClient().readKey('/key')).rejects.toMatchObject({ code: 'unreachable' });
});

test('a copy of the state directory does not maintain the cluster of its original', async () => {
  const copy = join(temporaryDirectory('copied-host'), 'state');
  cpSync(stateDir, copy, { recursive: true });
  const client = openClient({ knownMembers: { stateDir: copy, onlyConfirmed: true } });
  await expect(client.readKey('/key')).rejects.toMatchObject({ code: 'refused' });
});

test('members that restart one at a time vouch for each other', async () => {
  for (const member of cluster.members.slice(1)) {
    await member.stop();
    await member.restart();
    expect(await observe()).toMatchObject({ fallback: 'confirmed' });
  }
});

test('members that have all restarted may be a clone, until a configured endpoint responds', async () => {
  const client = openClient();
  await client.readKey('/key');
  const others = cluster.members.slice(1);
  await Promise.all(others.map((member) => member.kill()));
  await Promise.all(others.map((member) => member.restart()));
  expect(await observe()).toMatchObject({ fallback: 'unconfirmed' });
  await expect(client.readKey('/key')).rejects.toMatchObject({ code: 'refused' });

  await cluster.members[0]!.restart();
  expect(await observe()).not.toHaveProperty('fallback');
  expect(await client.readKey('/key')).toBe('after');
});
