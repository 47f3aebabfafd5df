// @programs etcd-3.6 versitygw
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { copyMissing } from '../../../src/backup/transfer/copy.ts';
import { takeInventory } from '../../../src/backup/inventory/take-inventory.ts';
import { recordChanges } from '../../../src/changes/recorder/record-job.ts';
import { listSegments } from '../../../src/changes/segments/segments.ts';
import { withStores } from '../../../src/store/stores.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { startS3FaultProxy } from '../../support/stores/s3-fault-proxy.ts';
import { startGateway } from '../../support/stores/s3-gateway.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('each-store');
afterAll(() => removeDirectory(directory));

test('a bucket that was down during the base backup gets it later, keeps it, and restores a point in time alone', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  await using gateway = await startGateway();
  await gateway.createBucket('offsite');
  let isDown = true;
  await using proxy = await startS3FaultProxy(gateway.endpoint, () => (isDown ? { status: 503, code: 'ServiceUnavailable' } : undefined));
  const options = {
    directory,
    cluster,
    s3: { gateway: { ...gateway, endpoint: proxy.url }, bucket: 'offsite' },
    s3Options: { retries: 0 },
    clusterOptions: { changes: { keep: '7d', every: '1s' }, retention: { keepLast: 1 } },
  };
  const { backup, context, config, configPath } = product(options);
  const warden = (...args: string[]) => runInProcess([...args, '--config', configPath]);
  const base = await backup();
  expect(base.outcome).toBe('partial');
  isDown = false;

  const stop = new AbortController();
  const recording = recordChanges({ cluster: 'main' }, context({ signal: stop.signal }), () => 0);
  await cluster.etcdctl(['put', 'key', 'wanted']);
  const wanted = await cluster.revision();
  await cluster.etcdctl(['put', 'key', 'later']);
  const later = await cluster.revision();
  await withStores(config, ['s3'], silentLogger, ([bucket]) =>
    until(async () => (await listSegments(bucket!, 'main', context())).some(({ last }) => last >= later), 'nothing is recorded'),
  );
  stop.abort();
  await recording;
  await cluster.etcdctl(['compact', String(later)]);
  expect((await warden('backup', '--prune')).code).toBe(0);

  expect((await warden('list')).stdout).toMatch(new RegExp(`${base.id}.* partial .*s3\\(missing\\)`));
  for (const command of ['status', 'doctor']) expect((await warden(command, '--json')).stdout).toContain('"base-backup-missing"');
  const settings = config.clusters['main']!;
  const { stores } = await withStores(config, ['disk', 's3'], silentLogger, (opened) => takeInventory(opened, settings, context()));
  expect(stores.map(({ missing }) => missing)).toEqual([0, 1]);
  expect(await copyMissing(settings, context())).toMatchObject([{ id: base.id, to: 's3', outcome: 'copied' }]);
  expect((await warden('prune')).code).toBe(0);
  expect((await warden('status', '--json')).stdout).not.toContain('"base-backup-missing"');

  const alone = product({ ...options, directory: join(directory, 'other-host'), noDisk: true });
  const value = await runInProcess(['get', 'latest', 'key', '--revision', String(wanted), '--config', alone.configPath]);
  expect(value.stdout, value.stderr).toContain('wanted');
});
