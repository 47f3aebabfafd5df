// @programs etcd-3.6 garage minio versitygw
/** The commands against real S3 servers. */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { CreateBucketCommand, PutObjectLockConfigurationCommand } from '@aws-sdk/client-s3';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { BackupResult } from '../../src/backup/backup.ts';
import type { PruneResult } from '../../src/backup/cleanup/prune.ts';
import { program } from '../../tools/programs.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { until } from '../support/processes.ts';
import { product } from '../support/product.ts';
import { runInProcess } from '../support/run-in-process.ts';
import { startGarage } from '../support/stores/garage.ts';
import { setQuota, startMinio } from '../support/stores/minio.ts';
import type { S3Server } from '../support/stores/s3-server.ts';
import { removeDirectory, temporaryDirectory } from '../support/watchdog.ts';

let directory: string;
let cluster: Cluster;
let minio: S3Server;
let garage: S3Server;

beforeAll(async () => {
  directory = temporaryDirectory('real-stores');
  [cluster, minio, garage] = await Promise.all([startCluster({ minor: '3.6', members: 1 }), startMinio(), startGarage()]);
  // Random data does not compress, so each backup is a multipart upload.
  for (let index = 0; index < 12; index += 1) {
    const body = JSON.stringify({ key: btoa(`/filler/${index}`), value: randomBytes(2 ** 20).toString('base64') });
    const response = await fetch(`${cluster.endpoints[0]}/v3/kv/put`, { method: 'POST', body });
    if (!response.ok) throw new Error(await response.text());
  }
});

afterAll(async () => {
  await Promise.all([cluster?.stop(), minio?.[Symbol.asyncDispose](), garage?.[Symbol.asyncDispose]()]);
  removeDirectory(directory);
});

function wardenOn(gateway: S3Server, bucket: string, keepLast: number) {
  const clusterOptions = { retention: { keepLast } };
  const { configPath } = product({ directory: join(directory, bucket), cluster, s3: { gateway, bucket }, noDisk: true, clusterOptions });
  const warden = (...args: string[]) => runInProcess([...args, '--config', configPath]);
  return {
    warden,
    async succeed(...args: string[]) {
      const result = await warden(...args);
      expect(result.code, result.stdout + result.stderr).toBe(0);
      return result;
    },
    listIds: async () => (await warden('list', '--json')).json<{ backups: { id: string }[] }>().backups.map(({ id }) => id),
  };
}

test.each([
  ['MinIO', () => minio],
  ['Garage', () => garage],
])('%s: backups are taken, pruned and verified, and etcd serves the restored data', async (name, server) => {
  const bucket = `${name.toLowerCase()}-backups`;
  await server().client.send(new CreateBucketCommand({ Bucket: bucket }));
  const { succeed, listIds } = wardenOn(server(), bucket, 1);
  await succeed('config', 'check', '--connect');
  await succeed('backup');
  await cluster.etcdctl(['put', '/store', name]);
  const { id } = (await succeed('backup', '--prune', '--json')).json<BackupResult>();
  expect(await listIds()).toEqual([id]);
  await succeed('verify', 'latest');
  expect((await succeed('get', 'latest', '/store')).stdout).toContain(name);
  await succeed('drill', '--shared-disk', '--etcd', program('etcd', '3.6'));
  const shown = (await succeed('status', '--json')).json<{ protection: { drills: unknown[] } }>();
  expect(shown.protection.drills).toMatchObject([{ last: { id, level: 'started', outcome: 'ok' } }]);
});

test('MinIO: Object Lock keeps a backup that retention would remove, and the backup stays readable', async () => {
  await minio.client.send(new CreateBucketCommand({ Bucket: 'locked', ObjectLockEnabledForBucket: true }));
  const Rule = { DefaultRetention: { Mode: 'COMPLIANCE', Days: 1 } } as const;
  await minio.client.send(
    new PutObjectLockConfigurationCommand({ Bucket: 'locked', ObjectLockConfiguration: { ObjectLockEnabled: 'Enabled', Rule } }),
  );
  const { succeed, listIds } = wardenOn(minio, 'locked', 1);
  const { id } = (await succeed('backup', '--json')).json<BackupResult>();
  const { prune } = (await succeed('backup', '--prune', '--json')).json<{ prune: PruneResult }>();
  expect(prune.lines).toMatchObject([{ id, outcome: 'locked' }, { outcome: 'kept' }]);
  expect(await listIds()).toHaveLength(2);
  await succeed('verify', id);
});

test('MinIO: a full quota is reported as such, and retention makes room', async () => {
  await minio.client.send(new CreateBucketCommand({ Bucket: 'quota' }));
  const all = wardenOn(minio, 'quota', 100);
  await all.succeed('backup');
  await all.succeed('backup');
  const { storedBytes } = (await all.succeed('backup', '--json')).json<BackupResult>();
  await setQuota(minio, 'quota', Math.round(3.2 * storedBytes));
  // MinIO enforces a quota only after a scan has counted the objects.
  let refused = await all.warden('backup', '--json');
  await until(async () => refused.code !== 0 || (refused = await all.warden('backup', '--json')).code !== 0, 'the quota has no effect', {
    everyMs: 5_000,
  });
  expect(refused.json()).toMatchObject({ error: { code: 'disk-full' } });
  const before = await all.listIds();
  expect(before.length).toBeGreaterThanOrEqual(3);

  const one = wardenOn(minio, 'quota', 1);
  await until(async () => (await one.warden('backup', '--prune')).code === 0, 'no backup fits', { everyMs: 2_000 });
  const after = await one.listIds();
  expect(after).toHaveLength(1);
  expect(before).not.toContain(after[0]);
});
