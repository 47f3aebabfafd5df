// @programs etcd-3.6 helm
/** Maintenance for a cluster without a store: by the command of the chart's CronJob, and by the daemon. */
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import type { ActionResult } from '../../../src/maintenance/types.ts';
import { STABLE_LEADER, startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { podTemplateOf, render } from '../../support/kubernetes/kube-chart.ts';
import {
  clearMaintenanceRecord,
  exhaustByHistory,
  expectHealthy,
  expectSafeDefrags,
  makeGarbage,
  watchDefrags,
  type DefragWatch,
} from '../../support/maintenance/maintenance.ts';
import { until } from '../../support/processes.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { startDaemon } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('without-backups');
const MAINTENANCE = { settle: '0s', freeShare: '40%', minFree: '4MiB', minGain: '256KiB', emergencyKeepRevisions: 5 };

let cluster: Cluster;
let defrags: DefragWatch;
beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 3, quotaBackendBytes: 32 << 20, proxies: true, flags: STABLE_LEADER });
  defrags = watchDefrags(cluster);
});
beforeEach(() => clearMaintenanceRecord(cluster));
afterAll(async () => {
  await cluster?.stop();
  removeDirectory(directory);
});

function configOf(maintenance: object): Record<string, unknown> {
  return {
    clusters: {
      main: {
        endpoints: cluster.endpoints,
        backup: { enabled: false },
        doctor: { schedule: '0 * * * *' },
        maintenance: { ...MAINTENANCE, ...maintenance },
      },
    },
  };
}

/** Renders the CronJob. Each call of the result runs its command as a new pod would, with an empty state directory. */
async function cronJob(maintenance: object) {
  const { manifests } = await render({ config: configOf(maintenance) });
  const config = manifests.find(({ kind }) => kind === 'ConfigMap')!.data!['config.yaml']!;
  const { args = [] } = podTemplateOf(manifests.find(({ kind }) => kind === 'CronJob')!)!.spec.containers[0]!;
  return async () => {
    const pod = mkdtempSync(join(directory, 'pod-'));
    writeFileSync(join(pod, 'config.yaml'), config.replace('/var/lib/etcd-warden', join(pod, 'state')));
    writeFileSync(join(pod, 'termination-log'), '');
    const { code, json } = await runInProcess([...args.map((arg) => arg.replace(/=\/(etc\/etcd-warden|dev)/, `=${pod}`)), '--json']);
    const { actions, plan } = json<{ actions: ActionResult[]; plan: { refusals: { rule: string }[] } }>();
    const message = readFileSync(join(pod, 'termination-log'), 'utf8');
    return { code, actions, steps: actions.map(({ action }) => action), rules: plan.refusals.map(({ rule }) => rule), message };
  };
}

test('a Job compacts by the revision times that an earlier Job left in etcd', async () => {
  // A Job that runs longer than `keep` would compact by its own observation.
  const run = await cronJob({ keep: '8s' });
  const writer = cluster.writer({ perSecond: 5_000 });
  await until(async () => (await cluster.revision()) > 1_100n, 'too few revisions');
  await writer.stop();
  const seen = await cluster.revision();
  expect(await run()).toMatchObject({ code: 0, steps: [], rules: expect.arrayContaining(['no-time-known']) });
  await sleep(8_000);
  expect(await run()).toMatchObject({ code: 0, actions: [{ action: 'compact', revision: String(seen) }] });
});

test('a Job waits for the window, fails with the rule that blocks it, measures pauses, and respects the cooldown of an earlier Job', async () => {
  await makeGarbage(cluster);
  const waiting = await cronJob({ window: '0 0 29 2 *' });
  expect(await waiting()).toMatchObject({ code: 0, steps: [], rules: expect.arrayContaining(['outside-window']), message: '' });
  const blocked = await cronJob({ maxFreeze: '1ms' });
  expect(await blocked()).toMatchObject({ code: 14, steps: [], message: expect.stringMatching(/^freeze-too-long: m\d would be blocked/) });

  // The first member serves requests during a long call, as with a copy in the background. The second one does not.
  const first = defrags.calls.length;
  defrags.before = async (member) => {
    if (defrags.calls.length === first + 1) await sleep(3_000);
    if (defrags.calls.length !== first + 2) return;
    member.pause();
    await sleep(1_000).finally(() => member.resume());
  };
  const run = await cronJob({});
  const { code, steps, actions } = await run().finally(() => (defrags.before = undefined));
  expect({ code, steps }).toEqual({ code: 0, steps: ['defrag', 'defrag', 'move-leader', 'defrag'] });
  expect(actions[0]!.pausedMs).toBeLessThan(actions[0]!.tookMs);
  expect(actions[1]!.pausedMs).toBeGreaterThanOrEqual(900);
  expectSafeDefrags(defrags);

  await makeGarbage(cluster, { seed: 2 });
  expect(await run()).toMatchObject({ code: 0, steps: [], rules: expect.arrayContaining(['cooldown']) });
});

test('a Job clears NOSPACE', async () => {
  const run = await cronJob({});
  await exhaustByHistory(cluster);
  expect(await run()).toMatchObject({ code: 0, steps: expect.arrayContaining(['compact', 'defrag', 'disarm']) });
  await expectHealthy(cluster);
});

test('the daemon maintains and examines the cluster, is ready, and reports nothing about backups but that they are off', async () => {
  await makeGarbage(cluster, { seed: 3 });
  await using daemon = await startDaemon(configOf({ compaction: 'on', keep: 10 }));
  await until(
    async () =>
      (await daemon.metric('etcd_warden_maintenance_actions_total', { action: 'defrag' })) === 3 &&
      (await daemon.metric('etcd_warden_doctor_last_timestamp_seconds')) !== undefined,
    () => daemon.output(),
  );
  expect(await daemon.get('/readyz')).toMatchObject({ status: 200 });
  // Every alert about backups needs one of these series.
  expect((await daemon.get('/metrics')).body).not.toMatch(/^etcd_warden_(backup|store|verif|drill|proof|changes|finding.*backup)/m);
  const page = (await daemon.get('/')).body;
  expect(page).toContain('backups are off');
  expect(page).not.toMatch(/protected|no backup|<h4>Backups/);
  expect(daemon.output()).not.toMatch(/backup|store/);

  const config = join(directory, 'config.yaml');
  writeFileSync(config, JSON.stringify(configOf({})));
  const warden = (...args: string[]) => runInProcess([...args, '--config', config]);
  const status = await warden('status');
  expect([status.code, status.stdout.split('\n').filter((line) => /backup/i.test(line))]).toEqual([
    0,
    ['backups: off (backup.enabled is false)'],
  ]);
  expect(await warden('backup')).toMatchObject({ code: 2, stderr: expect.stringContaining('backup.enabled is false') });
  expect(await warden('backup', '--to', join(directory, 'once'))).toMatchObject({ code: 0 });
  await daemon.stop();
});
