// @programs etcd-3.6
/** In a restart loop, etcd can exit after it was found and before its data is read. */
import { rmSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { diagnoseHost } from '../../../src/doctor/host/diagnose.ts';
import { listRunningInstances } from '../../../src/platform/instances/list.ts';
import { startCluster } from '../../support/etcd/cluster.ts';

/** `diagnose` returns the causes for a bare process, and for one with a definition such as a unit. */
async function findAndKill(signal: AbortSignal) {
  const cluster = await startCluster({ minor: '3.6', members: 1 });
  onTestFinished(() => cluster.stop());
  const member = cluster.members[0]!;
  const bare = (await listRunningInstances(signal)).find(({ pid }) => pid === member.pid)!;
  await member.kill();
  const next = { ...bare.effective, readAt: { dataDir: member.dataDir, walDir: undefined } };
  const diagnose = () => Promise.all([bare, { ...bare, next }].map(async (instance) => (await diagnoseHost(instance, signal)).cause));
  return { member, diagnose };
}

test('an etcd that exits during the diagnosis has not lost its data', async ({ signal }) => {
  const { diagnose } = await findAndKill(signal);
  const stopped = { code: 'etcd-stopped', gone: { data: false } };
  expect(await diagnose()).toMatchObject([stopped, stopped]);
});

test('a real loss is still found', async ({ signal }) => {
  const { member, diagnose } = await findAndKill(signal);
  rmSync(member.dataDir, { recursive: true });
  const lost = { code: 'data-missing', message: `the data directory ${member.dataDir} does not exist` };
  expect(await diagnose()).toMatchObject([lost, lost]);
});

test('its next process is not blamed for locking the data', async ({ signal }) => {
  const { member, diagnose } = await findAndKill(signal);
  await member.restart();
  for (const cause of await diagnose()) expect(cause?.code).not.toBe('data-locked');
});
