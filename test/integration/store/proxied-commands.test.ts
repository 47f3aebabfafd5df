// @programs etcd-3.6 nginx tinyproxy versitygw
/** Runs the commands through nginx. proxies.test.ts has every fault, for each request of a store. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { product } from '../../support/product.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { type Nginx, startNginx } from '../../support/stores/proxies.ts';
import { startS3FaultProxy } from '../../support/stores/s3-fault-proxy.ts';
import { type Gateway, startGateway } from '../../support/stores/s3-gateway.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const servers = new AsyncDisposableStack();
let directory: string;
let cluster: Cluster;
let gateway: Gateway;
let nginx: Nginx;
let configPath: string;

const warden = (...args: string[]) => runInProcess([...args, '--config', configPath]);
const restore = () => warden('restore', '--latest', '--data-dir', join(directory, 'restored'), '--name', 'restored');
const countBackups = async () => (await warden('list', '--json')).json<{ backups: unknown[] }>().backups.length;

beforeAll(async () => {
  directory = temporaryDirectory('proxied-commands');
  cluster = servers.use(await startCluster({ minor: '3.6', members: 1 }));
  gateway = servers.use(await startGateway());
  await gateway.createBucket('backups');
  nginx = servers.use(await startNginx(gateway.endpoint));
  const s3Options = { endpoint: nginx.url, retries: 1 };
  const clusterOptions = { retention: { keepLast: 1 } };
  const setup = product({ directory, cluster, noDisk: true, s3: { gateway, bucket: 'backups' }, s3Options, clusterOptions });
  ({ configPath } = setup);
  for (const key of ['first', 'second']) {
    await cluster.etcdctl(['put', key, 'value']);
    await setup.backup();
  }
});
afterEach(() => nginx.clear());
afterAll(() => servers.disposeAsync());

test.each([403, 502, 'login', 'cut'] as const)(
  'with %s, backup, restore and prune fail, name the proxy and change nothing',
  async (fault) => {
    const attempts = [
      ['PUT', () => warden('backup')],
      ['GET', restore],
      ['DELETE', () => warden('prune')],
    ] as const;
    for (const [requests, attempt] of attempts) {
      nginx.fail(fault, requests);
      const { code, stdout, stderr } = await attempt();
      nginx.clear();
      expect(code, requests).toBeGreaterThan(0);
      expect(stdout + stderr, requests).toContain('a proxy');
    }
    expect(await countBackups()).toBe(2);
    expect(existsSync(join(directory, 'restored'))).toBe(false);
  },
);

test('without a fault, restore and prune succeed', async () => {
  expect(await restore()).toMatchObject({ code: 0 });
  expect(await warden('prune')).toMatchObject({ code: 0 });
  expect(await countBackups()).toBe(1);
});

test('a backup that waits for a store names the store, not the members', async () => {
  const s3Options = { endpoint: nginx.url, retries: 0 };
  const setup = product({ directory: temporaryDirectory('waiting'), cluster, noDisk: true, s3: { gateway, bucket: 'backups' }, s3Options });
  nginx.fail(504, 'all');
  await expect(setup.backup()).rejects.toThrow('504');
  expect(setup.progress.at(-1)?.message).toBe('listing the store s3');
});

test('a size limit is a warning of config check, until a backup in another store exceeds it', async () => {
  await gateway.createBucket('limited');
  const s3Options = { endpoint: nginx.limitedUrl, retries: 0 };
  const setup = product({ directory: temporaryDirectory('limited'), cluster, s3: { gateway, bucket: 'limited' }, s3Options });
  const check = () => runInProcess(['config', 'check', '--connect', '--config', setup.configPath]);
  expect(await check()).toMatchObject({ code: 0, stdout: expect.stringMatching(/warning: .*no stored backup.*client_max_body_size/) });
  await setup.backup();
  expect(await check()).toMatchObject({ code: 0, stdout: expect.stringMatching(/warning: .*and fits/) });
  await cluster.fill({ keys: 20, valueBytes: 100_000, prefix: '/data/', compressible: false });
  await setup.backup();
  expect(await check()).toMatchObject({ code: 1, stdout: expect.stringMatching(/FAILED.*413/) });
});

test('a large request without a response is only a warning of config check', async () => {
  await using proxy = await startS3FaultProxy(gateway.endpoint);
  proxy.fail({ verb: 'UploadPart', times: Infinity, action: 'stall' });
  const s3Options = { endpoint: proxy.url, requestTimeout: '2s' };
  const setup = product({ directory: temporaryDirectory('stalled'), cluster, s3: { gateway, bucket: 'backups' }, s3Options });
  const result = await runInProcess(['config', 'check', '--connect', '--config', setup.configPath]);
  expect(result).toMatchObject({ code: 0, stdout: expect.stringMatching(/warning: uploads may stall.*MTU/) });
});

test('a backup warns of a stalled upload on standard error, and finishes', async () => {
  await gateway.createBucket('stalling');
  await using proxy = await startS3FaultProxy(gateway.endpoint);
  proxy.fail({ verb: 'PutObject', path: '.db.zst', action: 'stall' });
  const s3Options = { endpoint: proxy.url, requestTimeout: '2s' };
  const setup = product({
    directory: temporaryDirectory('stalling'),
    cluster,
    noDisk: true,
    s3: { gateway, bucket: 'stalling' },
    s3Options,
  });
  const result = await runInProcess(['backup', '--config', setup.configPath]);
  expect(result).toMatchObject({ code: 0, stderr: expect.stringMatching(/warning: .*PUT of .* no response .*sending it again/) });
});
