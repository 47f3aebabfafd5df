// @programs etcd-3.6
/** In a restart loop, etcd can exit after it was found and before its data is read. */
import { rmSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { diagnoseHost } from '../../../src/doctor/host/diagnose.ts';
import { listRunningInstances } from '../../../src/platform/instances/list.ts';
import { startCluster } from '../../support/etcd/cluster.ts';

async function findAndKill(signal: AbortSignal) {
  const cluster = await startCluster({ minor: '3.6', members: 1 });
  onTestFinished(() => cluster.stop());
  const member = cluster.members[0]!;
  const { dataDir } = member;
  const instance = (await listRunningInstances(signal)).find(({ pid }) => pid === member.pid)!;
  await member.kill();
  const next = { ...instance.effective, readAt: { dataDir, walDir: undefined } };
  return { dataDir, bare: instance, defined: { ...instance, next } };
}

test('an etcd that exits during the diagnosis has not lost its data', async ({ signal }) => {
  const { bare, defined } = await findAndKill(signal);
  for (const instance of [bare, defined]) {
    const { cause } = await diagnoseHost(instance, signal);
    expect(cause).toMatchObject({ code: 'etcd-stopped', gone: { data: false } });
  }
});

test('a real loss is still found, at the path that the next start uses', async ({ signal }) => {
  const { dataDir, defined } = await findAndKill(signal);
  rmSync(dataDir, { recursive: true });
  const { cause } = await diagnoseHost(defined, signal);
  expect(cause).toMatchObject({ code: 'data-missing', message: `the data directory ${dataDir} does not exist` });
});
