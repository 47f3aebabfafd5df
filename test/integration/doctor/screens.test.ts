// @programs etcd-3.6
/** Takes one cluster through the common situations, and compares `status` and `doctor` with the files in test/screens. */
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { writeSuccessions } from '../../../src/backup/succession/in-etcd.ts';
import { leadership } from '../../../src/doctor/checks/leadership.ts';
import { reportOf } from '../../../src/doctor/report.ts';
import { hex } from '../../../src/etcd/ids.ts';
import { sampleSuccession } from '../../support/backups/successions.ts';
import { DISTANT_SCHEDULE } from '../../support/distant-schedule.ts';
import { type Cluster, STABLE_LEADER, startCluster } from '../../support/etcd/cluster.ts';
import { initialClusterOf } from '../../support/etcd/member-replacement.ts';
import type { Member } from '../../support/etcd/member.ts';
import { freePorts } from '../../support/network/ports.ts';
import { until } from '../../support/processes.ts';
import { startDaemon } from '../../support/run-warden.ts';
import { expectScreen, type Replacement, screenOf } from '../../support/screens.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const LINES = 30;
/** The rejected batch of 1 MB must be a small share of it, or the advice is only to disarm NOSPACE. */
const QUOTA = 32 * 1024 ** 2;
/** The leader, the fullest member and the figures differ from run to run. */
const VOLATILE: readonly Replacement[] = [
  [/\b(leader|matches) m\d\b/g, '$1 m1'],
  [/^(m1 +http\S+ +)follower/gm, '$1leader  '],
  [/^(m[23] +http\S+ +)leader {2}/gm, '$1follower'],
  [/;\s+(?:\S+\s+ago\s+)?the\s+largest\s+prefix\s+\w+\s+\S+/g, ''],
  [/(?<=\d% +)\d+\b/g, '9'],
  [/\b(term|revision)\s+\d+/g, '$1 9'],
  [/\d+(\s?%)/g, '9$1'],
  [/\bm\d(\s+uses)/g, 'm1$1'],
  [/\d+(\s+(?:keys|revisions))\b/g, '9$1'],
];

let cluster: Cluster;
let directory: string;

function settingsOf(clusters: object = {}) {
  const main = {
    endpoints: cluster.members.map(({ endpoint }) => endpoint),
    backup: { schedule: DISTANT_SCHEDULE },
    retention: { keepLast: 24 },
  };
  const stores = Object.fromEntries(['disk', 'nfs'].map((name) => [name, { type: 'local', path: join(directory, name), ephemeral: true }]));
  return { clusters: { main, ...clusters }, stores, stateDir: join(directory, 'state') };
}

function configure(clusters?: object): void {
  writeFileSync(join(directory, 'config.json'), JSON.stringify(settingsOf(clusters)));
}

function warden(...args: string[]) {
  return screenOf([...args, '--quiet'], { ETCD_WARDEN_CONFIG: join(directory, 'config.json') });
}

async function succeed(...args: string[]): Promise<void> {
  const { code, text } = await warden(...args);
  expect(code, text).toBe(0);
}

/** @param exitCodes those of the commands to compare */
async function expectScreens(
  name: string,
  exitCodes: { status: number; doctor?: number },
  replace: readonly Replacement[] = [],
): Promise<void> {
  for (const [command, expected] of Object.entries(exitCodes)) {
    const { code, text } = await warden(command);
    await expectScreen(`${command}-${name}`, text, { lines: LINES, replace: [...replace, ...VOLATILE] });
    expect(code, text).toBe(expected);
  }
}

async function restore(members: readonly Member[], initialCluster: string): Promise<void> {
  for (const { name, dataDir } of members)
    await succeed(
      'restore',
      '--latest',
      '--member',
      name,
      '--initial-cluster',
      initialCluster,
      '--data-dir',
      dataDir,
      '--replace',
      '--yes',
    );
  await Promise.all(members.map((member) => member.restart({ wait: false })));
  await Promise.all(members.map((member) => member.waitHealthy()));
}

beforeAll(async () => {
  // This check measures the load of the host that runs the tests.
  vi.spyOn(leadership, 'run').mockResolvedValue(reportOf('leadership', { measured: 'm1 is the leader', findings: [] }));
  cluster = await startCluster({ minor: '3.6', members: 3, quotaBackendBytes: QUOTA, flags: STABLE_LEADER });
  directory = temporaryDirectory('screens');
  configure();
  await cluster.etcdctl(['put', '/app/key', 'value']);
  await succeed('backup');
});

afterAll(async () => {
  vi.restoreAllMocks();
  await cluster?.stop();
});

test('a healthy cluster', () => expectScreens('healthy', { status: 0, doctor: 0 }));

test('a store that is away', async () => {
  renameSync(join(directory, 'nfs'), join(directory, 'unmounted'));
  await expectScreens('store-away', { status: 0, doctor: 15 });
  renameSync(join(directory, 'unmounted'), join(directory, 'nfs'));
});

test('several clusters, of which one is stopped', async () => {
  const [port] = await freePorts(1);
  configure({ events: { endpoints: [`http://127.0.0.1:${port}`], retention: { keepLast: 24 } } });
  await expectScreens('several-clusters', { status: 1 });
  configure();
});

test('one member down, then two, then all', async () => {
  const [m1, m2, m3] = cluster.members as [Member, Member, Member];
  await m3.stop();
  await m1.waitHealthy();
  await expectScreens('member-down', { status: 1, doctor: 15 });
  await Promise.all([m1.kill(), m2.kill()]);
  await expectScreens('stopped', { status: 1, doctor: 15 });
  const { text } = await warden('status', '--verbose');
  await expectScreen('status-stopped-verbose', text, { lines: 60, replace: VOLATILE });
});

test('after a restore', async () => {
  await restore(cluster.members, initialClusterOf(cluster));
  await expectScreens('restored', { status: 0 });
});

test('just after a recovery, and after the backup that it advises', async () => {
  const [m1] = cluster.members as [Member];
  await succeed('backup');
  const predecessor = hex((await m1.status()).clusterId);
  await Promise.all(cluster.members.map((member) => member.kill()));
  await restore(cluster.members, initialClusterOf(cluster));
  const successor = hex((await m1.status()).clusterId);
  const record = sampleSuccession({ cluster: 'main', predecessor, successor, time: new Date().toISOString(), members: [], lost: [] });
  await writeSuccessions(cluster.access(), successor, [record], { keyPrefix: '/etcd-warden/', signal: new AbortController().signal });
  await expectScreens('recovered', { status: 1, doctor: 15 });
  await succeed('backup');
  expect(await warden('status')).toMatchObject({ code: 0, text: expect.stringMatching(/^protected since/m) });
});

test('with a daemon', async () => {
  await using daemon = await startDaemon(settingsOf());
  let text = '';
  const isIdle = async (): Promise<boolean> => {
    ({ text } = await warden('status'));
    return /^daemon: .* pid \d+/m.test(text) && !text.includes('cluster lock');
  };
  await until(isIdle, () => text, { everyMs: 500 });
  // It resigns then, so the next screens do not depend on its lease.
  await daemon.stop();
  await expectScreen('status-daemon', text, { lines: LINES, replace: VOLATILE });
});

test('Kubernetes after its first backup', async () => {
  for (const key of ['compact_rev_key', '/registry/namespaces/kube-system']) await cluster.etcdctl(['put', key, '1']);
  await succeed('backup');
  await expectScreens('kubernetes', { status: 0, doctor: 0 });
});

test('NOSPACE', async () => {
  await cluster.exhaustQuota('history');
  await expectScreens('nospace', { status: 1, doctor: 15 }, [
    [/(?<=active \(|database of )m\d(?:, m\d)*/g, 'm1'],
    // The live keys are counted only briefly, so a busy host may lack these lines.
    [/^(?:[\d.]+ \w+ are in use|writes:)[^]*?\n(?=\n)/gm, ''],
  ]);
});

test('without a store, status still leads with the problem of etcd', async () => {
  const { text } = await screenOf(['status', '--no-config', '--endpoints', cluster.members[0]!.endpoint, '--quiet'], {});
  expect(text.match(/^problem: .*/gm)).toEqual([expect.stringContaining('NOSPACE'), expect.stringContaining('no store was specified')]);
});
