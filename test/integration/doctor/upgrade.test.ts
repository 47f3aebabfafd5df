// @programs etcd-3.4 etcd-3.5 etcd-3.6 etcd-3.7
/** Tests the upgrade check on databases that old etcd tools restored, and on partly upgraded clusters. */
import { chmodSync, mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { backUp } from '../../../src/backup/backup.ts';
import type { ProgressEvent } from '../../../src/context.ts';
import { upgrade } from '../../../src/doctor/checks/upgrade.ts';
import { runDoctor } from '../../../src/doctor/run-checks.ts';
import { storedSource } from '../../../src/doctor/stored-backups.ts';
import type { CheckReport, DoctorState } from '../../../src/doctor/types.ts';
import type { UpgradeReport } from '../../../src/doctor/upgrade/preflight.ts';
import { REMOVED_SETTINGS } from '../../../src/doctor/upgrade/evaluate-settings.ts';
import { asError } from '../../../src/errors.ts';
import { accessOf } from '../../../src/etcd/client/access.ts';
import { probeCluster } from '../../../src/etcd/cluster/probe.ts';
import { lastRunOf } from '../../../src/etcd/log/diagnosis.ts';
import { program, type EtcdMinor } from '../../../tools/programs.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { startPlainEtcd } from '../../support/etcd/plain-etcd.ts';
import { run, until } from '../../support/processes.ts';
import { product, type Product } from '../../support/product.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('doctor-upgrade');
const clusters = new Set<Cluster>();
const dataDir = join(directory, 'restored');

beforeAll(restoreWithOldTool);
afterAll(async () => {
  await Promise.all([...clusters].map((cluster) => cluster.stop()));
  removeDirectory(directory);
});

async function start(options: Parameters<typeof startCluster>[0]): Promise<Cluster> {
  const cluster = await startCluster(options);
  clusters.add(cluster);
  return cluster;
}

/** etcdctl 3.4 leaves the members of the old cluster in the database that it restores. */
async function restoreWithOldTool(): Promise<void> {
  const before = await start({ minor: '3.4' });
  const snapshot = join(directory, 'snapshot.db');
  await before.etcdctl(['put', 'k', 'v']);
  await before.etcdctl(['snapshot', 'save', snapshot]);
  await before.stop();
  const peer = 'http://127.0.0.1:1';
  const memberFlags = ['--name=m1', `--initial-cluster=m1=${peer}`, `--initial-advertise-peer-urls=${peer}`, `--data-dir=${dataDir}`];
  await run(program('etcdctl', '3.4'), ['snapshot', 'restore', snapshot, ...memberFlags], { env: { ETCDCTL_API: '3' } });
}

async function runCheck(cluster: Cluster, upgradeTo: string) {
  const { config, context } = wardenOf(cluster);
  const events: ProgressEvent[] = [];
  const options = { by: 'operator', checks: ['upgrade'], upgradeTo, memory: { figures: {}, learned: {} } } as const;
  const { checks } = await runDoctor(config.clusters['main']!, options, context({ progress: (event) => void events.push(event) }));
  const report = checks[0] as UpgradeReport;
  return { report, events, codes: report.findings.map(({ code }) => code) };
}

function wardenOf(cluster: Cluster): Product {
  return product({ directory, cluster });
}

test('a member that an old restore left in the database is detected before it reappears, and etcd 3.5 removes it', async () => {
  const old = await start({ minor: '3.4', dataDir });
  const { report, events, codes } = await runCheck(old, 'v3.6');
  expect(codes).toContain('member-returns');
  const found = report.findings.find(({ code }) => code === 'member-returns');
  expect(found?.measured).toMatch(/^m1 \([0-9a-f]+\) is not a member, but is still listed in the database of m1$/);
  expect(found?.remedy).toContain('etcd 3.5.37 or later');
  expect(events.find(({ step }) => step === 'announce')?.message).toMatch(/^reading up to .* from m1, for the member list/);
  expect(report.gaps).toEqual([]);

  await expectScheduledCheckUsesBackup(old);
  await old.stop();
  // A raft snapshot leaves the health checks of etcd 3.4 behind, which are v2 requests.
  const repaired = await start({ minor: '3.5', dataDir, flags: ['--snapshot-count=1'] });
  const later = await runCheck(repaired, '3.6');
  expect(later.report).toMatchObject({ verdict: 'ok', findings: [], gaps: [] });
  expect(later.report.measured).toMatch(
    /^the member runs etcd 3\.5\.\d+, and the stored member list is correct; nothing was found that prevents an upgrade to etcd 3\.6$/,
  );
  await repaired.stop();
});

/** Overrides the version that etcd-warden observes, because no binary of a release with this bug is available. */
async function expectScheduledCheckUsesBackup(cluster: Cluster): Promise<void> {
  const { config, context } = wardenOf(cluster);
  const main = config.clusters['main']!;
  const access = accessOf(main);
  const probed = await probeCluster(access, { reads: true });
  const view = { ...probed, members: probed.members.map((member) => ({ ...member, status: { ...member.status!, version: '3.5.20' } })) };
  const { id } = (await backUp({ caller: 'daemon', cluster: 'main', acceptCluster: false, onNewGeneration: 'refuse' }, context())).result;
  async function runScheduled(memory: DoctorState, stored = storedSource(main, context())): Promise<CheckReport> {
    const checkContext = { cluster: main, access, view, samples: new Map(), by: 'schedule', upgradeTo: undefined, probedAtMs: 0 } as const;
    const maintenance = () => Promise.reject(new Error('the check must not need database sizes'));
    const report = await upgrade.run({ ...checkContext, maintenance, newestBackup: id, stored, state: memory, context: context() });
    await stored.close();
    return report;
  }
  // The member may have been removed after the backup.
  expect(await runScheduled({ learned: {} })).toMatchObject({
    verdict: 'unknown',
    findings: [],
    gaps: [expect.stringContaining('the next backup will show which')],
  });
  const live = Object.fromEntries(view.members.map((member) => [member.id.toString(16), false]));
  const memory: DoctorState = { learned: { upgrade: { backup: 'an earlier one', value: { returning: [], demoted: [], live } } } };
  const report = await runScheduled(memory);
  expect(report).toMatchObject({ verdict: 'warn', findings: [{ code: 'stored-members-differ' }], gaps: [] });
  const unread = { read: () => Promise.reject(new Error('the stores were listed again')), close: () => Promise.resolve() };
  expect(await runScheduled(JSON.parse(JSON.stringify(memory)) as DoctorState, unread)).toEqual(report);
}

test('a partial upgrade from 3.4 to 3.5 must be finished before 3.6, and settings that 3.6 lacks must be removed', async () => {
  const etcd = join(directory, 'etcd');
  const [old, fresh] = [program('etcd', '3.4'), program('etcd', '3.5')];
  writeFileSync(etcd, `#!/bin/sh\ncase "$*" in *--name=m3*) exec '${fresh}' "$@" ;; *) exec '${old}' "$@" ;; esac\n`);
  chmodSync(etcd, 0o755);
  const programs = { etcd, etcdctl: program('etcdctl', '3.4') };
  const cluster = await start({ minor: '3.4', members: 3, programs, flags: ['--enable-v2', '--experimental-corrupt-check-time=1h'] });
  const written = await fetch(`${cluster.members[0]!.direct}/v2/keys/old`, { method: 'PUT', body: new URLSearchParams({ value: 'x' }) });
  expect(written.status).toBe(201);

  let leader = await cluster.leader();
  let found = await runCheck(cluster, '3.6');
  // The leader comes last, and an election may change the leader in the meantime.
  while (leader !== (leader = await cluster.leader())) found = await runCheck(cluster, '3.6');
  const { report, codes } = found;
  expect(codes.toSorted()).toEqual(['minor-skipped', 'setting-refused', 'upgrade-unfinished', 'v2-api-used']);
  const locations = report.steps.flatMap(({ where }) => where ?? []);
  expect(locations).toHaveLength(5);
  expect(locations.at(-1)).toContain(leader.name);
  await expect(runCheck(cluster, '3.4')).rejects.toMatchObject({ code: 'usage', message: expect.stringContaining('downgrade') });
  await cluster.stop();
});

test('after a quiet upgrade from 3.5 to 3.6, a release of 3.7 is advised against exactly if it would panic', async () => {
  const quietDir = join(directory, 'quiet');
  const first = await start({ minor: '3.5', dataDir: quietDir });
  await first.etcdctl(['put', 'k', 'v']);
  await first.stop();
  const second = await start({ minor: '3.6', dataDir: quietDir });
  await until(
    async () => (await second.etcdctl(['endpoint', 'status', '-w', 'json'])).includes('"storageVersion":"3.6.0"'),
    'etcd has not migrated its data',
  );
  const [installed] = /3\.7\.\d+/.exec(await run(program('etcd', '3.7'), ['--version']))!;
  const { codes } = await runCheck(second, installed);
  const { report } = await runCheck(second, '3.7');
  expect(report.steps.at(-1)?.title).toContain('3.7.5 or later');
  await second.stop();

  const third = await startPlainEtcd('3.7', quietDir).catch(asError);
  if (!(third instanceof Error)) await third.stop();
  expect(third instanceof Error ? third.message : 'started').toMatch(codes.includes('upgrade-bugs') ? /MustUnmarshal/ : /^started$/);
});

test('each etcd release rejects the settings that it no longer has', async () => {
  const accepted: string[] = [];
  // The pinned pre-release of 3.8 is older than the removals of that release.
  const settings = REMOVED_SETTINGS.filter(({ refusedInFile, minor }) => refusedInFile === undefined && minor < 8);
  for (const { flag, value = '1', minor } of settings) {
    const starting = run(program('etcd', `3.${minor}` as EtcdMinor), [`--${flag}=${value}`, '--version'], { env: {} });
    await starting.then(
      () => accepted.push(flag),
      () => undefined,
    );
  }
  expect(accepted).toEqual([]);
});

test('v2 data is reported after --enable-v2 is gone, for exactly as long as etcd 3.6 would not start on it', async () => {
  const cluster = await start({ minor: '3.5', flags: ['--enable-v2'] });
  const member = cluster.members[0]!;
  const request = (method: string) => fetch(`${member.direct}/v2/keys/old?value=x`, { method });
  async function restartWith(...flags: string[]): Promise<void> {
    await member.stop();
    await member.restart({ flags });
  }
  async function checkAndTry(): Promise<{ found: string | undefined; exit: string | undefined }> {
    await restartWith();
    const { report } = await runCheck(cluster, '3.6');
    await member.stop();
    const copy = join(mkdtempSync(join(directory, 'v2-')), 'data');
    await run('cp', ['-a', '--sparse=always', member.dataDir, copy]);
    const upgraded = await startPlainEtcd('3.6', copy).catch(asError);
    if (!(upgraded instanceof Error)) await upgraded.stop();
    const exit = upgraded instanceof Error ? (lastRunOf(upgraded.message.split('\n')).exit?.cause ?? upgraded.message) : undefined;
    return { found: report.findings.find(({ code }) => code === 'v2-data-left')?.measured, exit };
  }

  // With the v2 API, and in etcd 3.4, a health check is such a read.
  await fetch(`${member.direct}/v2/keys?quorum=true`);
  expect(await checkAndTry()).toEqual({ found: expect.stringContaining('the WAL of m1 has v2 reads'), exit: 'v2-data' });
  await restartWith('--enable-v2');
  await request('PUT');
  expect(await checkAndTry()).toEqual({ found: expect.stringContaining('the WAL of m1 has v2 writes'), exit: 'v2-data' });
  await restartWith('--snapshot-count=1');
  await restartWith('--enable-v2');
  await request('DELETE');
  expect(await checkAndTry()).toEqual({ found: expect.stringContaining('the raft snapshot of m1 has v2 keys'), exit: 'v2-data' });
  await restartWith('--snapshot-count=1');
  expect(await checkAndTry()).toEqual({ found: undefined, exit: undefined });
});
