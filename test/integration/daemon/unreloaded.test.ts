// @programs etcd-3.6
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startPlainEtcd } from '../../support/etcd/plain-etcd.ts';
import { until } from '../../support/processes.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { startDaemon } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const [WEEKLY, DAILY] = ['0 2 * * 1', '0 3 * * *'];

test('status shows the schedule of the running daemon, and warns until an edited default is reloaded', async () => {
  const directory = temporaryDirectory('unreloaded');
  const etcd = await startPlainEtcd('3.6', join(directory, 'etcd'));
  onTestFinished(() => etcd.stop());
  await using daemon = await startDaemon({
    clusterDefaults: { backup: { schedule: WEEKLY } },
    clusters: { main: { endpoints: [etcd.endpoint] } },
    stores: { disk: { type: 'local', path: join(directory, 'store') } },
  });
  const args = ['status', '--cluster-only', '--config', daemon.configFile];
  const status = async () =>
    (await runInProcess([...args, '--json'])).json<{ schedule: { cron: string; source: string }; daemonDiffers?: string; work: unknown }>();
  await until(
    async () => (await status()).schedule.source === 'daemon',
    () => daemon.output(),
  );
  expect(await status()).not.toHaveProperty('daemonDiffers');

  writeFileSync(daemon.configFile, readFileSync(daemon.configFile, 'utf8').replace(WEEKLY, DAILY));
  expect(await status()).toMatchObject({ schedule: { cron: WEEKLY }, daemonDiffers: expect.stringContaining('SIGHUP') });
  const { code, stdout } = await runInProcess(args);
  expect(code).toBe(0);
  expect(stdout).toMatch(/02:00 UTC, by the active daemon\nwarning: the daemon has not loaded the changes/);
  const doctor = await runInProcess(['doctor', '--config', daemon.configFile]);
  expect(doctor.stdout).toMatch(/^warning: the daemon has not loaded the changes/m);

  daemon.kill('SIGHUP');
  await until(
    async () => (await status()).schedule.cron === DAILY,
    () => daemon.output(),
  );
  expect(await status()).not.toHaveProperty('daemonDiffers');
  // The daemon stays active throughout.
  expect(daemon.log().filter(({ message }) => String(message).startsWith('elected'))).toHaveLength(1);
});
