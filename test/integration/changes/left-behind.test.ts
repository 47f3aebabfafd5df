// @programs etcd-3.6
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { recordChanges } from '../../../src/changes/recorder/record-job.ts';
import { listSegments } from '../../../src/changes/segments/segments.ts';
import { withStores } from '../../../src/store/stores.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

test('after a rollback to the time of the last backup, the advised comparison shows a write that only the change log has', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  const member = cluster.members[0]!;
  const directory = temporaryDirectory('left-behind');
  const [saved, file] = [join(directory, 'vm'), join(directory, 'newer.db')];
  const { backup, context, config, configPath } = product({ directory, cluster, clusterOptions: { changes: { keep: '7d', every: '1s' } } });
  const warden = (...args: string[]) => runInProcess([...args, '--config', configPath]);
  await cluster.etcdctl(['put', 'common', 'value']);
  const { id } = await backup();
  await member.stop();
  cpSync(member.dataDir, saved, { recursive: true });
  await member.restart();

  const stop = new AbortController();
  const recording = recordChanges({ cluster: 'main' }, context({ signal: stop.signal }), () => 0);
  await cluster.etcdctl(['put', 'precious', 'value']);
  const revision = await cluster.revision();
  await withStores(config, ['disk'], silentLogger, ([disk]) =>
    until(async () => (await listSegments(disk!, 'main', context())).some(({ last }) => last >= revision), 'nothing is recorded'),
  );
  stop.abort();
  await recording;
  await member.stop();
  rmSync(member.dataDir, { recursive: true });
  cpSync(saved, member.dataDir, { recursive: true });
  await member.restart();

  const { stdout } = await warden('doctor', '--json');
  expect(stdout).toContain(`etcd-warden export ${id} newer.db --revision ${revision}`);
  expect(await warden('export', id, file, '--revision', String(revision))).toMatchObject({ code: 0 });
  expect((await warden('diff', file, 'live')).stdout).toContain('precious');
});
