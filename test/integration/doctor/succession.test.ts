// @programs etcd-3.6
/** A cluster of one member is restored at the address of m1, and recorded as the successor. m2 and m3 are the old cluster. */
import { execFileSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { program } from '../../../tools/programs.ts';
import { backUp } from '../../../src/backup/backup.ts';
import { loadConfig } from '../../../src/config/load/load.ts';
import { probeCluster } from '../../../src/etcd/cluster/probe.ts';
import { hex } from '../../../src/etcd/ids.ts';
import { ownKey } from '../../../src/etcd/kv/own-keys.ts';
import { assessSuccession } from '../../../src/backup/succession/assess.ts';
import { findJoinRefusal } from '../../../src/backup/succession/contest.ts';
import { readSuccession, writeSuccessions } from '../../../src/backup/succession/in-etcd.ts';
import { newSuccession } from '../../../src/backup/succession/in-stores.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import type { Member } from '../../support/etcd/member.ts';
import { startReceiver } from '../../support/network/receiver.ts';
import { startTcpProxy } from '../../support/network/tcp-proxy.ts';
import { until } from '../../support/processes.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { startDaemon } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';
import { DISTANT_SCHEDULE } from '../../support/distant-schedule.ts';

interface Report {
  readonly findings: readonly { readonly code: string; readonly measured: string }[];
  readonly steps: readonly { readonly title: string; readonly commands: readonly string[] }[];
}

const signal = new AbortController().signal;
const { config } = loadConfig({ flags: { endpoints: 'http://127.0.0.1:1' }, env: {}, uses: [] });
const key = { keyPrefix: config.clusters['default']!.keyPrefix, signal };
const context = { config, logger: silentLogger, signal, now: () => new Date() };

/** @param lost the old members that are stopped during the recovery */
async function recoverOnFirst(cluster: Cluster, lost: readonly Member[], clockAheadMs = 0) {
  const [m1] = cluster.members as [Member];
  const directory = temporaryDirectory('succession');
  const [store, file] = [join(directory, 'store'), join(directory, 'snapshot.db')];
  const on = ({ endpoint }: Member, ...args: string[]) => runInProcess([...args, '--endpoints', endpoint, '--json']);
  expect(await on(m1, 'backup', '--to', store)).toMatchObject({ code: 0 });
  // Concurrent tests load the product in this process, which can block it for seconds.
  const old = await probeCluster({ ...cluster.access(), dialTimeoutMs: 10_000 });
  const revision = String(await cluster.revision());
  await cluster.etcdctl(['snapshot', 'save', file], { endpoints: [m1.endpoint] });
  await Promise.all([m1, ...lost].map((member) => member.kill()));
  rmSync(m1.dataDir, { recursive: true });
  const identity = ['--name=m1', `--initial-cluster=m1=${m1.peer}`, `--initial-advertise-peer-urls=${m1.peer}`];
  execFileSync(program('etcdutl', '3.6'), ['snapshot', 'restore', file, `--data-dir=${m1.dataDir}`, ...identity], { stdio: 'pipe' });
  // etcd reports its start time in whole seconds.
  if (lost.length === 0) await sleep(4_000);
  await m1.restart();
  const access = cluster.access({ endpoints: [m1.endpoint] });
  const ids = { predecessor: hex(old.clusterId), successor: hex((await m1.status()).clusterId) };
  const recovery = { cluster: 'default', ...ids, source: { kind: 'survivor', revision }, revision, members: old.members };
  const record = newSuccession({ ...recovery, lost: ['m2', 'm3'] }, new Date(Date.now() + clockAheadMs));
  expect(await writeSuccessions(access, record.successor, [record], key)).toEqual([record]);
  // A recovery learns from this result what the restored data already had.
  expect(await writeSuccessions(access, record.successor, [], key)).toEqual([record]);
  return {
    ...ids,
    record,
    store,
    directory,
    on,
    status: async (member: Member, ...args: string[]) => {
      const result = await on(member, 'status', ...(args.length === 0 ? ['--cluster-only'] : args));
      const { findings, steps } = result.json<Report>();
      return { code: result.code, findings, codes: findings.map(({ code }) => code), commands: steps.flatMap(({ commands }) => commands) };
    },
    latest: async () => (await runInProcess(['show', 'latest', '--from', store, '--json'])).json()['clusterId'],
    joinRefusal: async () => (await findJoinRefusal({ access, ...key, stores: [] }, record, context))?.message,
  };
}

async function bringBack(members: readonly Member[]): Promise<void> {
  await Promise.all(members.map((member) => member.restart({ wait: false })));
  await Promise.all(members.map((member) => member.waitHealthy()));
}

test.concurrent('with a configuration file, the printed command saves the old members to the configured store', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3 });
  const [m1, m2, m3] = cluster.members as [Member, Member, Member];
  const { predecessor, store, directory } = await recoverOnFirst(cluster, [m2, m3]);
  await bringBack([m2, m3]);
  await cluster.etcdctl(['put', 'late', 'write'], { endpoints: [m2.endpoint] });
  const file = join(directory, 'warden.yaml');
  const stores = { disk: { type: 'local', path: store } };
  writeFileSync(file, JSON.stringify({ stateDir: join(directory, 'state'), stores, clusters: { default: { endpoints: [m1.endpoint] } } }));

  const { steps } = (await runInProcess(['status', '--config', file, '--json'])).json<Report>();
  const [, ...args] = steps[0]!.commands[0]!.split(' ');
  const saved = await runInProcess([...args, '--json']);
  expect(saved).toMatchObject({ code: 0 });
  const { id } = saved.json<{ id: string }>();
  expect((await runInProcess(['show', id, '--config', file, '--json'])).json()).toMatchObject({ clusterId: predecessor });
  expect((await runInProcess(['get', id, 'late', '--config', file])).stdout).toContain('write');

  const unnamed = await runInProcess(['backup', '--endpoints', m2.endpoint], { env: { ETCD_WARDEN_CONFIG: file } });
  expect(unnamed).toMatchObject({ code: 2, stderr: expect.stringContaining('no --endpoints with a configuration file') });
});

test.concurrent('old members that return are told to join, on both sides, and their backups do not count', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3 });
  const [m1, m2, m3] = cluster.members as [Member, Member, Member];
  const { predecessor, successor, record, store, directory, on, status, latest, joinRefusal } = await recoverOnFirst(cluster, [m2, m3]);
  expect((await readSuccession(cluster.access(), m1.endpoint, key)).own).toEqual(record);
  expect((await status(m1, '--from', store)).codes.toSorted()).toEqual(['fewer-voters', 'no-backup']);
  expect(await on(m1, 'accept-cluster', '--voters', '2')).toMatchObject({ code: 14 });
  expect(await on(m1, 'accept-cluster', '--voters', '1')).toMatchObject({ code: 0 });
  expect(await status(m1)).toMatchObject({ code: 0, codes: [] });

  await bringBack([m2, m3]);
  const save = expect.stringMatching(`^etcd-warden backup --endpoints ${m2.endpoint},${m3.endpoint} `);
  const commands = [save, `etcd-warden recover --join ${m1.endpoint}`, `etcd-warden recover --join ${m1.endpoint}`];
  expect(await status(m1)).toMatchObject({ code: 1, codes: ['superseded-running'], commands });
  expect(await status(m2)).toMatchObject({ code: 1, codes: ['cluster-superseded'], commands });
  expect(await joinRefusal()).toBeUndefined();
  const doctor = await runInProcess(['doctor', '--endpoints', m2.endpoint, '--from', store]);
  expect(doctor.stdout).toContain(`is superseded by cluster ${successor}`);
  expect(doctor.stdout).not.toMatch(/replace|stop etcd/i);
  for (const args of [['member', 'replace', 'm1', '--yes'], ['accept-cluster']])
    expect(await on(m2, ...args)).toMatchObject({ code: 14, stdout: expect.stringContaining(`is superseded by cluster ${successor}`) });

  // Neither the stores nor the old members have the record yet.
  for (const member of [m2, m1, m2]) expect(await on(member, 'backup', '--to', store)).toMatchObject({ code: 0 });
  expect(await latest()).toBe(successor);
  expect((await runInProcess(['list', '--from', store, '--json'])).json()).toMatchObject({
    backups: [{ clusterId: predecessor }, { supersededBy: successor }, { clusterId: successor }, { supersededBy: successor }],
    generations: [{ accepted: true }, { accepted: true }],
  });

  // The old members are the majority of these endpoints. The result is the successor's, also if their backup fails.
  const endpoints = cluster.endpoints.join(',');
  const shown = async () => (await runInProcess(['show', 'latest', '--from', store, '--json'])).json();
  const both = await runInProcess(['backup', '--endpoints', endpoints, '--to', store, '--prune', '--keep-last', '9', '--json']);
  expect(both).toMatchObject({ code: 0, stdout: expect.stringContaining('took the complete backup') });
  expect(await shown()).toMatchObject({ id: both.json()['id'], clusterId: successor });
  const mixed = loadConfig({ flags: { endpoints, to: [store], stateDir: join(directory, 'state') }, env: {} }).config;
  const failing = (which: number, calls = 0) =>
    backUp(
      { caller: 'daemon', cluster: 'default', acceptCluster: false, onNewGeneration: 'refuse' },
      {
        ...context,
        config: mixed,
        progress({ message }) {
          if (message === 'preparing the snapshot' && ++calls === which) throw new Error(`failure ${which}`);
        },
      },
    );
  const { result } = await failing(1);
  expect(result.warnings.at(-1)?.message).toContain('failed: failure 1');
  expect(await shown()).toMatchObject({ id: result.id, clusterId: successor });
  await expect(failing(2)).rejects.toThrow('failure 2');

  const log = join(directory, 'm2.log');
  writeFileSync(log, m2.output());
  const advice = async (...args: string[]) => (await runInProcess(['doctor', '--log', log, ...args])).stdout;
  expect(await advice()).toMatch(/member replace \w+/);
  for (const text of [await advice('--from', store), await advice('--endpoints', m2.endpoint)]) {
    expect(text).toContain('the recovery on');
    expect(text).not.toContain('member replace');
  }

  // The successor is stopped, so no other cluster responds. First only the store has the record, then only the old cluster.
  await m1.kill();
  const refusal = { code: 14, stdout: expect.stringContaining(`is superseded by cluster ${successor}`) };
  expect(await on(m2, 'member', 'replace', 'm1', '--dry-run', '--from', store)).toMatchObject(refusal);
  await writeSuccessions(cluster.access({ endpoints: [m2.endpoint] }), predecessor, [record], key);
  expect(await on(m2, 'member', 'replace', 'm1', '--dry-run')).toMatchObject(refusal);
  await cluster.etcdctl(['del', ownKey(key.keyPrefix, 'succession')], { endpoints: [m2.endpoint] });

  // One old member is left. It has no quorum, and only the store knows why.
  await m3.kill();
  const alone = await status(m2, '--from', store);
  expect(alone.codes).toContain('cluster-superseded');
  expect(alone.commands.map((line) => line.split(' ').slice(1, 3).join(' '))).toEqual([
    'backup --endpoints',
    'recover --join',
    `recover ${result.id}`,
    'accept-cluster --cluster-id',
  ]);
  const accepted = await on(m2, 'accept-cluster', '--cluster-id', predecessor, '--from', store);
  expect(accepted.json()['loss']).toMatchObject({
    givenUp: expect.arrayContaining([result.id, successor].map((name) => expect.objectContaining({ name }))),
  });
});

test.concurrent('an old cluster that kept its quorum is contested until accept-cluster on one side decides', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3 });
  const [m1, m2] = cluster.members as [Member, Member];
  const { predecessor, successor, store, on, status, latest, joinRefusal } = await recoverOnFirst(cluster, []);
  for (const value of ['1', '2']) await cluster.etcdctl(['put', 'old', value], { endpoints: [m2.endpoint] });
  for (const member of [m1, m2]) {
    const { findings, commands } = await status(member);
    expect(findings).toMatchObject([{ code: 'recovery-contested' }]);
    expect(findings[0]?.measured).toContain(`cluster ${predecessor} (m2, m3) has 2 writes`);
    expect(findings[0]?.measured).toContain(`cluster ${successor} (m1) has 1 write`);
    expect(commands.join('\n')).not.toMatch(/recover|replace/);
  }
  expect(await joinRefusal()).toContain('kept its quorum');
  for (const member of [m1, m2, m1, m2]) expect(await on(member, 'backup', '--to', store)).toMatchObject({ code: 0 });
  const pruned = await runInProcess(['prune', '--from', store, '--keep-last', '1', '--json']);
  expect(pruned.json<{ lines: { outcome: string }[] }>().lines.map(({ outcome }) => outcome)).toEqual(Array(5).fill('kept'));

  expect((await on(m2, 'accept-cluster')).json()).toMatchObject({ clusterId: predecessor, superseded: [successor] });
  expect(await status(m1)).toMatchObject({ codes: ['cluster-superseded'], commands: [expect.anything(), 'etcd-warden recover --undo'] });
  expect(await joinRefusal()).toContain('was overruled');

  expect(await on(m2, 'accept-cluster', '--cluster-id', successor.toUpperCase(), '--from', store)).toMatchObject({ code: 0 });
  expect([(await status(m1)).codes, (await status(m2)).codes]).toEqual([['superseded-running'], ['cluster-superseded']]);
  expect([await joinRefusal(), await latest()]).toEqual([undefined, successor]);
});

test.concurrent('a daemon whose endpoints lead to both clusters notifies at once, and backs up the successor', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3 });
  const [, m2, m3] = cluster.members as [Member, Member, Member];
  const { successor, store, directory, latest } = await recoverOnFirst(cluster, [m2, m3]);
  await bringBack([m2, m3]);
  const receiver = await startReceiver();
  writeFileSync(join(directory, 'webhook'), receiver.url, { mode: 0o600 });
  const off = { schedule: 'off' };
  await using daemon = await startDaemon({
    stateDir: join(directory, 'state'),
    notify: { webhookUrlFile: join(directory, 'webhook') },
    clusters: {
      default: {
        endpoints: cluster.endpoints,
        backup: { schedule: '*/5 * * * * *' },
        verify: off,
        drill: off,
        maintenance: { enabled: false },
      },
    },
    stores: { disk: { type: 'local', path: store } },
  });
  try {
    const output = (): string => daemon.output();
    await until(() => receiver.heard.some(({ body }) => body.includes('cluster-superseded')), output);
    expect(receiver.heard.map(({ body }) => body).join()).toContain('recover --join');
    expect(await daemon.metric('etcd_warden_finding', { code: 'cluster-superseded' })).toBe(1);
    expect(await daemon.metric('etcd_warden_finding', { code: 'foreign-member' })).toBeUndefined();
    await until(async () => (await latest()) === successor, output, { timeoutMs: 60_000 });
    expect((await readSuccession(cluster.access(), m2.endpoint, key)).records).toMatchObject([{ successor }]);
  } finally {
    await receiver.close();
  }
});

test.concurrent("a successor's daemon brings the record to the store and takes a backup at once, also with a wrong clock", async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3 });
  const [m1, m2, m3] = cluster.members as [Member, Member, Member];
  const { successor, store, directory, latest } = await recoverOnFirst(cluster, [m2, m3], 3_600_000);
  await bringBack([m2, m3]);
  const off = { schedule: 'off' };
  await using daemon = await startDaemon({
    stateDir: join(directory, 'state'),
    clusters: {
      default: {
        endpoints: [m1.endpoint],
        backup: { schedule: DISTANT_SCHEDULE },
        verify: off,
        drill: off,
        maintenance: { enabled: false },
      },
    },
    stores: { disk: { type: 'local', path: store } },
  });
  await until(
    async () => (await latest()) === successor,
    () => daemon.output(),
    { timeoutMs: 60_000 },
  );
  expect(await daemon.metric('etcd_warden_finding', { code: 'superseded-running' })).toBe(1);
  const { backups, generations } = (await runInProcess(['list', '--from', store, '--json'])).json();
  expect([backups, generations]).toMatchObject([
    [{}, {}],
    [{ accepted: true }, { accepted: true }],
  ]);
});

test('a slow member of an old cluster with a leader is not taken for lost, so the recovery is contested and the join is refused', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3 });
  const [m1, , m3] = cluster.members as [Member, Member, Member];
  const { record } = await recoverOnFirst(cluster, []);
  await using slow = await startTcpProxy(m3.endpoint);
  const members = record.members.map((member) => (member.name === 'm3' ? { ...member, clientUrls: [slow.endpoint] } : member));
  const reach = { access: cluster.access({ endpoints: [m1.endpoint] }), ...key, stores: [] };
  const view = await probeCluster(reach.access);
  slow.pause();
  const state = assessSuccession(reach.access, view, { ...key, stored: [{ ...record, members }] }, context);
  const refusal = findJoinRefusal(reach, { ...record, members }, context);
  await sleep(3_000);
  slow.resume();
  expect((await state).records).toMatchObject([{ contested: true, members }]);
  expect((await refusal)?.message).toContain('kept its quorum');
});
