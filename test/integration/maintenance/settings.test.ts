// @programs etcd-3.5
/** What the commands say and do with maintenance settings, on an etcd that reports its quota only in its metrics. */
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import { checkQuotas } from '../../../src/restore/check/quota.ts';
import type { RestoredCheck, RestoredMember } from '../../../src/restore/check/types.ts';
import { clusterConfig } from '../../support/daemon-fakes.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { exhaustByHistory } from '../../support/maintenance/maintenance.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const ASSUMED = /the quota of m1 is assumed to be etcd's default of 2\.00 GiB.*set maintenance\.quota \(--quota\)/;

const directory = temporaryDirectory('maintenance-settings');
let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ minor: '3.5', quotaBackendBytes: 16 << 20, proxies: true });
});
afterEach(() => {
  cluster.proxyOf(cluster.members[0]!).heal();
  vi.unstubAllEnvs();
});
afterAll(async () => {
  await cluster?.stop();
  removeDirectory(directory);
});

async function run(...args: readonly string[]): Promise<{ code: number; text: string }> {
  const { code, stdout, stderr } = await runInProcess([...args, '--endpoints', cluster.endpoints.join(',')]);
  return { code, text: `${stdout}\n${stderr}`.replaceAll(/\s+/g, ' ') };
}

test('commands say that the quota is assumed, and still succeed', async () => {
  expect((await run('maintain')).text).not.toContain('assumed');
  cluster.proxyOf(cluster.members[0]!).closeMetrics();
  for (const args of [['maintain'], ['maintain', '--dry-run'], ['defrag'], ['run', '--once', '--no-backups']])
    expect({ args, ...(await run(...args)) }).toEqual({ args, code: 0, text: expect.stringMatching(ASSUMED) });
  expect((await run('doctor')).text).toMatch(/ ok quota: m1 uses 0 % of an assumed quota of 2\.00 GiB; .*?set maintenance\.quota/);
  expect((await run('maintain', '--quota', '16MiB')).text).not.toContain('assumed');
});

test('a metrics URL without a path works, and one that does not work is reported', async () => {
  cluster.proxyOf(cluster.members[0]!).closeMetrics();
  const { metrics } = cluster.members[0]!;
  const found = await run('status', '--verbose', '--metrics-url', metrics);
  expect(found.text).toContain("quota: from the members' metrics");
  expect(found.text).not.toContain('metricsUrl');
  for (const args of [['maintain'], ['defrag'], ['status']])
    expect((await run(...args, '--metrics-url', `${metrics}/missing`)).text).toContain(
      `maintenance.metricsUrl (${metrics}/missing) does not work for m1: ${metrics}/missing responded with 404`,
    );
});

test('a token in the query of the metrics URL is never printed', async () => {
  cluster.proxyOf(cluster.members[0]!).closeMetrics();
  const { metrics } = cluster.members[0]!;
  expect((await run('status', '--verbose', '--metrics-url', `${metrics}/metrics?token=hunter2`)).text).toContain(
    "quota: from the members' metrics",
  );
  for (const args of [['status'], ['doctor'], ['maintain', '--json'], ['config', 'print', '--no-backups']]) {
    const { text } = await run(...args, '--metrics-url', `${metrics}/missing?token=hunter2`);
    expect(text).toContain('/missing?token=********');
    expect(text).not.toContain('hunter2');
  }
});

test('the check of a restore says that it could not read the quota, and keeps its outcome', async () => {
  const members = [{ name: 'm1', endpoint: cluster.endpoints[0] }] as RestoredMember[];
  const compared: RestoredCheck = { outcome: 'restored', members, reasons: [], notes: [] };
  const check = () => checkQuotas(compared, cluster.access(), clusterConfig().maintenance.metrics, new AbortController().signal);
  expect(await check()).toEqual(compared);
  cluster.proxyOf(cluster.members[0]!).closeMetrics();
  expect(await check()).toEqual({
    ...compared,
    notes: [expect.stringMatching(/^the quota of m1 was not checked, because only its metrics report it: \S/)],
  });
});

test("the next opening of the window is printed with its zone, and in the host's time", async () => {
  vi.stubEnv('TZ', 'Asia/Shanghai');
  for (const args of [['maintain'], ['maintain', '--dry-run'], ['status'], ['config', 'check', '--no-backups']])
    expect((await run(...args, '--maintenance-window', '0 10 * * *')).text).toMatch(
      /maintenance window[^:]*: [\d-]+ 10:00 UTC, which is [\d-]+ 18:00 on this host \(UTC\+08:00\)/,
    );
});

test('prune names the zone in which it counts days, and keeps its reasons in JSON', async () => {
  const store = join(directory, 'backups');
  for (let count = 0; count < 2; count++) expect(await run('backup', '--to', store, '--no-index')).toMatchObject({ code: 0 });
  const prune = ['prune', '--from', store, '--dry-run', '--time-zone', 'Europe/Berlin'];
  const { text } = await run(...prune, '--keep-daily', '1');
  expect(text).toMatch(/is newer and verified \(days in Europe\/Berlin\).* daily [\d-]+ \(days in Europe\/Berlin\)/);
  expect((await run(...prune, '--keep-last', '1')).text).not.toContain('Berlin');
  const { lines } = (await runInProcess([...prune, '--keep-daily', '1', '--json'])).json<{ lines: unknown[] }>();
  expect(lines.at(-1)).toMatchObject({ timeZone: 'Europe/Berlin', reasons: [expect.any(String), expect.stringMatching(/^daily [\d-]+$/)] });
});

test('a quotaShare below the live data neither blocks the NOSPACE recovery nor repeats the defragmentation', async () => {
  await cluster.fill({ keys: 500, valueBytes: 10_000, compressible: false, prefix: '/live/' });
  await exhaustByHistory(cluster);
  const maintain = ['maintain', '--quota-share', '30', '--min-gain', '0', '--defrag-cooldown', '0s'];
  expect((await run('status', '--quota-share', '30')).text).toContain('defrag --all --yes --no-coordinate');
  expect(await run(...maintain)).toEqual({ code: 0, text: expect.stringContaining('1 member defragmented') });
  expect(await cluster.alarms()).toEqual([]);
  expect(await run(...maintain)).toEqual({ code: 0, text: expect.stringMatching(/nothing to do.*maintenance\.quotaShare is 30 %/) });
});
