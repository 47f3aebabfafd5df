// @programs etcd-3.6 versitygw
/** Tests backups in an archive storage class, with a real bucket behind a proxy that responds as S3 does for GLACIER. */
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { startCluster } from '../../support/etcd/cluster.ts';
import { startGateway } from '../../support/stores/s3-gateway.ts';
import { product } from '../../support/product.ts';
import { initialClusterOf, newSites } from '../../support/restore/restored-cluster.ts';
import { runWarden } from '../../support/run-warden.ts';
import { startS3FaultProxy } from '../../support/stores/s3-fault-proxy.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('frozen');
afterAll(() => removeDirectory(directory));

test('if the newest backup is archived, `restore --latest` names the newest readable backup, and a drill is inconclusive', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  const gateway = await startGateway();
  try {
    await gateway.createBucket('backups');
    await using proxy = await startS3FaultProxy(gateway.endpoint);
    const clusterOptions = { index: { enabled: false }, coordinate: false, drill: { sharedDisk: true } };
    const s3 = { gateway: { ...gateway, endpoint: proxy.url }, bucket: 'backups' };
    const subject = product({ directory, cluster, clusterOptions, s3, noDisk: true });
    const older = await subject.backup();
    const newest = await subject.backup();
    const message = "The operation is not valid for the object's storage class";
    proxy.fail({ verb: 'Get', path: `${newest.id}.db`, times: Infinity, action: { status: 403, code: 'InvalidObjectState', message } });
    const [site] = await newSites(1, join(directory, 'sites'));
    const from = ['--config', subject.configPath, '--json'];
    const target = ['--data-dir', site!.dataDir, '--initial-cluster', initialClusterOf([site!])];
    const restored = await runWarden(['restore', '--latest', ...from, ...target]);
    expect(restored.json()).toMatchObject({
      error: { code: 'object-frozen', hint: expect.stringContaining(`the newest backup that can be read now is ${older.id}`) },
    });
    const drilled = await runWarden(['drill', ...from]);
    expect(drilled.json()).toMatchObject({ results: [{ id: newest.id, outcome: 'inconclusive', code: 'object-frozen' }] });
  } finally {
    await gateway.stop();
  }
});
