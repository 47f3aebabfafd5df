import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { clusterStatus } from '../../../test/support/daemon-fakes.ts';
import { memberView, clusterViewOf } from '../../../test/support/etcd/membership.ts';
import { temporaryDirectory } from '../../../test/support/watchdog.ts';
import { loadConfig } from '../../config/load/load.ts';
import { emptyView } from '../../doctor/unreachable-cluster.ts';
import type { DoctorRun, Finding } from '../../doctor/types.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { Advisor, findingsOf } from './findings.ts';

const NOW = Date.parse('2026-11-22T12:00:00Z');
const HOUR = 3_600_000;

function doctorRun(...findings: readonly Finding[]): DoctorRun {
  return {
    cluster: 'prod',
    atMs: NOW,
    memory: { learned: {} },
    checks: [{ check: 'backups', verdict: 'bad', measured: '', findings, gaps: [] }],
  };
}

test('the step for a stopped etcd has the command of its platform, although no member responds', async () => {
  const file = join(temporaryDirectory('advisor'), 'config.yaml');
  writeFileSync(
    file,
    `clusters: {prod: {endpoints: ['http://127.0.0.1:1'], restore: {platform: systemd}}}
stores: {disk: {type: local, path: /var/backups/etcd}}`,
  );
  const { config } = loadConfig({ flags: { config: file }, env: {} });
  const advisor = new Advisor(silentLogger, new AbortController().signal);
  await advisor.load();
  const firstCommand = () => advisor.advise([{ code: 'no-quorum', measured: '' }], clusterStatus(NOW), config)[0]!.steps![0]!.commands[0];
  await expect.poll(firstCommand, { timeout: 30_000 }).toBe('systemctl start --no-block etcd');
});

test('the worst problems come first, including those from the last doctor run', () => {
  const found = doctorRun({ code: 'shared-device', measured: 'x' }, { code: 'certificate-expired', measured: 'y' });
  const status = clusterStatus(NOW - 9 * HOUR, { doctorRun: found });
  expect(findingsOf(status, NOW).map(({ code }) => code)).toEqual(['too-old', 'certificate-expired', 'shared-device']);
});

test('the current observation overrides an earlier doctor run', () => {
  const found = doctorRun({ code: 'no-space', measured: 'm1 has 2 GiB of 2 GiB', remedy: 'compact first' });
  expect(findingsOf(clusterStatus(NOW, { doctorRun: found }), NOW)).toEqual([]);
  const { maintenance } = clusterStatus(NOW);
  const signals = { noSpace: true, corrupt: false, crossed: [], reachable: [], noQuorum: false };
  const full = clusterStatus(NOW, { doctorRun: found, maintenance: { ...maintenance, signals } });
  expect(findingsOf(full, NOW)).toEqual([
    { code: 'no-space', measured: 'the NOSPACE alarm is active: etcd accepts no writes', remedy: 'compact first' },
  ]);
});

test('a member that responds for a different cluster is reported after one probe, before the next doctor run', () => {
  const stray = { endpoint: 'http://10.0.0.2:2379', clusterId: 7n, memberId: 9n, version: '3.6.16', advertisedBy: 'm2', removed: false };
  const view = { ...emptyView('prod'), strays: [stray] };
  const observation = { view, members: [], alarms: [], crossings: [] };
  const [found] = findingsOf(clusterStatus(NOW, { observation }), NOW);
  expect(found).toMatchObject({ code: 'foreign-member', subject: 'm2', measured: expect.stringContaining('which m2 advertises') });
  const earlier = doctorRun({ code: 'foreign-member', subject: 'm2', measured: 'x' });
  expect(findingsOf(clusterStatus(NOW, { doctorRun: earlier, observation: { ...observation, view: emptyView('prod') } }), NOW)).toEqual([]);
});

test('the status page shows a member that is down immediately, but notifications wait until it has lasted', () => {
  const view = clusterViewOf([memberView(1n), memberView(2n), memberView(3n, { is: 'down' })]);
  const status = clusterStatus(NOW, { observation: { view, members: [], alarms: [], crossings: [] } });
  expect(findingsOf(status, NOW, 'immediate')).toMatchObject([{ code: 'no-spare-member', subject: 'm3' }]);
  expect(findingsOf(status, NOW)).toEqual([]);
  const back = { view: clusterViewOf([memberView(1n), memberView(2n), memberView(3n)]), members: [], alarms: [], crossings: [] };
  const earlier = doctorRun({ code: 'no-spare-member', subject: 'm3', measured: 'x' });
  expect(findingsOf(clusterStatus(NOW, { doctorRun: earlier, observation: back }), NOW, 'immediate')).toEqual([]);
});
