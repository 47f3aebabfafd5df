// @programs etcd-3.6 versitygw
import { globSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parse } from 'yaml';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { product, type Product } from '../../support/product.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { type Daemon, startDaemon } from '../../support/run-warden.ts';
import { type Gateway, startGateway } from '../../support/stores/s3-gateway.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('repair');
let cluster: Cluster;
let gateway: Gateway;
beforeAll(async () => {
  [cluster, gateway] = await Promise.all([startCluster({ minor: '3.6', members: 1 }), startGateway()]);
  await gateway.createBucket('backups');
});
afterAll(async () => {
  await Promise.all([cluster.stop(), gateway.stop()]);
  removeDirectory(directory);
});

/** No backup is due during the test. Each verification makes the daemon list the stores. */
function configure(prefix: string, { host = prefix, noDisk = true } = {}): Product {
  const clusterOptions = {
    keyPrefix: `/${prefix}/`,
    backup: { schedule: `0 ${(new Date().getUTCHours() + 12) % 24} * * *`, timeZone: 'UTC' },
    verify: { schedule: '*/4 * * * * *' },
    drill: { schedule: 'off' },
    index: { enabled: false },
    maintenance: { enabled: false },
    changes: { keep: '7d', every: '1s' },
  };
  return product({ directory: join(directory, host), cluster, s3: { gateway, bucket: 'backups', prefix }, noDisk, clusterOptions });
}

async function startReady({ configPath }: Product): Promise<Daemon> {
  const { clusters, stores, stateDir } = parse(readFileSync(configPath, 'utf8')) as Record<string, unknown>;
  const daemon = await startDaemon({ clusters, stores, stateDir });
  await until(async () => (await daemon.get('/readyz')).status === 200, daemon.output);
  return daemon;
}

function run({ configPath }: Product, ...args: string[]): ReturnType<typeof runInProcess> {
  return runInProcess([...args, '--config', configPath]);
}

async function untilRestorable(revision: bigint, of: Product, daemon: Daemon): Promise<void> {
  await until(async () => (await run(of, 'get', 'latest', '/key', '--revision', String(revision))).code === 0, daemon.output);
}

async function writeAndRecord(of: Product, daemon: Daemon): Promise<bigint> {
  await cluster.etcdctl(['put', '/key', 'value']);
  const revision = await cluster.revision();
  await untilRestorable(revision, of, daemon);
  return revision;
}

async function untilLossIsReported(daemon: Daemon): Promise<void> {
  await until(async () => (await daemon.metric('etcd_warden_finding', { code: 'backups-lost' })) === 1, daemon.output);
}

test('after the bucket is emptied, the daemon takes a backup, resumes the change log, and reports the loss', async () => {
  const of = configure('emptied');
  await using daemon = await startReady(of);
  await writeAndRecord(of, daemon);
  await until(() => daemon.output().includes('the backup is intact'), daemon.output);
  rmSync(join(gateway.root, 'backups/emptied/main'), { recursive: true, maxRetries: 5 });

  await untilLossIsReported(daemon);
  await until(async () => (await daemon.get('/readyz')).status === 200, daemon.output);
  await writeAndRecord(of, daemon);
  expect(await daemon.metric('etcd_warden_backup_repairs_total')).toBe(1);
  expect(await run(of, 'status')).toMatchObject({ code: 0, stdout: expect.stringContaining('store s3 has lost backup') });
  await daemon.stop();
});

test('`status` and `doctor` fail after the loss of a segment, until the daemon has taken a backup', async () => {
  const of = configure('segment');
  await using before = await startReady(of);
  await writeAndRecord(of, before);
  await writeAndRecord(of, before);
  const segments = globSync(join(gateway.root, 'backups/segment/main/changes/*/*.zst'));
  const revision = await writeAndRecord(of, before);
  await before.stop();
  rmSync(segments.toSorted().at(-1)!);

  const status = await run(of, 'status');
  expect(status).toMatchObject({ code: 1, stdout: expect.stringContaining('problem: the newest changes cannot be restored') });
  expect(status.stdout).not.toContain('protected since');
  expect((await run(of, 'doctor', '--json')).stdout).toContain('changes-broken');

  await using daemon = await startReady(of);
  await untilRestorable(revision, of, daemon);
  await untilLossIsReported(daemon);
  expect(await daemon.metric('etcd_warden_backup_repairs_total', { reason: 'changes-broken' })).toBe(1);
  await daemon.stop();
});

test('a standby with its own directory is ready, and fills the directory when it takes over', async () => {
  const [first, second] = [configure('shared', { host: 'h1', noDisk: false }), configure('shared', { host: 'h2', noDisk: false })];
  await using active = await startReady(first);
  await using standby = await startReady(second);
  expect(JSON.parse((await standby.get('/readyz')).body)).toMatchObject({
    clusters: { main: { role: 'standby', newestBackup: expect.any(String) } },
  });
  expect((await standby.get('/')).body).toContain('main is protected');

  await active.stop();
  await until(async () => (await standby.metric('etcd_warden_store_backups', { store: 'disk' })) === 1, standby.output);
  expect((await standby.get('/readyz')).status).toBe(200);
  expect(await standby.metric('etcd_warden_backup_repairs_total')).toBeUndefined();
  await standby.stop();
});
