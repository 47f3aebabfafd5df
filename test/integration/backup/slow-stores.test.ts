// @programs etcd-3.6 versitygw
/** Tests stores that keep a backup waiting. The tests run concurrently, each with its own bucket, proxy and directory. */
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ListMultipartUploadsCommand } from '@aws-sdk/client-s3';
import { afterAll, beforeAll, describe, expect, test, type TestContext } from 'vitest';
import { parse } from 'yaml';
import { readCatalog } from '../../../src/catalog/load.ts';
import type { Catalog } from '../../../src/catalog/types.ts';
import { runJob } from '../../../src/daemon/jobs/registry.ts';
import { timeOfId } from '../../../src/format/ids.ts';
import { parseKey } from '../../../src/format/object-keys.ts';
import { withStores } from '../../../src/store/stores.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { startGateway, type Gateway } from '../../support/stores/s3-gateway.ts';
import { until } from '../../support/processes.ts';
import { product, type Product, type ProductOptions } from '../../support/product.ts';
import { runWarden, startDaemon, startWarden, type WardenConfig } from '../../support/run-warden.ts';
import { startS3FaultProxy, type FaultAction, type S3FaultProxy, type S3Operation } from '../../support/stores/s3-fault-proxy.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const ALL_S3_OPERATIONS: readonly S3Operation[] = [
  'List',
  'PutObject',
  'Create',
  'UploadPart',
  'Complete',
  'Get',
  'Head',
  'Delete',
  'Abort',
  'ListUploads',
  'Other',
];

/** A backup of `small` needs one PUT. A backup of `large`, whose values are incompressible, needs a multipart upload. */
let small: Cluster;
let large: Cluster;
let gateway: Gateway;
let buckets = 0;

beforeAll(async () => {
  [small, large, gateway] = await Promise.all([startCluster({ minor: '3.6' }), startCluster({ minor: '3.6' }), startGateway()]);
  await small.fill({ keys: 100, valueBytes: 2000, seed: 1 });
  await large.fill({ keys: 3200, valueBytes: 6000, seed: 2, compressible: false });
});
afterAll(async () => {
  await Promise.all([small?.stop(), large?.stop()]);
  await gateway?.stop();
});

interface Subject extends Product {
  readonly bucket: string;
  readonly proxy: S3FaultProxy;
  /** Applies this fault to all subsequent requests. */
  failAllRequests(action: FaultAction): void;
  catalog(): Promise<Catalog>;
}

async function subject(
  { onTestFinished }: TestContext,
  { clusterOptions, s3Options, ...changes }: Partial<ProductOptions> = {},
): Promise<Subject> {
  const directory = temporaryDirectory('slow-stores');
  const bucket = `slow-${++buckets}`;
  await gateway.createBucket(bucket);
  const proxy = await startS3FaultProxy(gateway.endpoint);
  onTestFinished(async () => {
    await proxy.close();
    removeDirectory(directory);
  });
  const { region, accessKey, secretKey } = gateway;
  const instance = product({
    directory,
    cluster: small,
    s3: { gateway: { endpoint: proxy.url, region, accessKey, secretKey }, bucket },
    s3Options: { retries: 0, requestTimeout: '5s', ...s3Options },
    clusterOptions: { coordinate: false, retention: { keepLast: 100 }, ...clusterOptions },
    ...changes,
  });
  return {
    ...instance,
    bucket,
    proxy,
    failAllRequests: (action) => {
      for (const verb of ALL_S3_OPERATIONS) proxy.fail({ verb, times: Infinity, action });
    },
    catalog: () => {
      const { signal, logger } = instance.context();
      return withStores(instance.config, Object.keys(instance.config.stores), logger, (stores) => readCatalog(stores, 'main', { signal }));
    },
  };
}

/** Returns the configuration without the listener, which the test support sets for the daemon. */
function readDaemonConfig(instance: Product): Exclude<WardenConfig, string> {
  const { clusters, stores, stateDir } = parse(readFileSync(instance.configPath, 'utf8')) as Record<string, unknown>;
  return { clusters, stores, stateDir };
}

const states = ({ backups }: Catalog): [string, string][] => backups.map(({ id, state }) => [id, state]);

describe.concurrent('while a store is slow', () => {
  test('a bucket that is known to be slow gets an upload only if the disk fails', async (context) => {
    const instance = await subject(context, {});
    const request = { deadline: new Date(Date.now() + 600_000).toISOString(), slowStores: ['s3'] };
    expect((await instance.backup(request)).stores).toMatchObject([{ outcome: 'stored' }, { error: { code: 'store-slow' } }]);
    rmSync(instance.disk, { recursive: true });
    expect((await instance.backup(request)).stores).toMatchObject([{ outcome: 'failed' }, { outcome: 'stored' }]);
  });

  test.for([
    ['does not respond', 'stall'],
    ['fails', { status: 503, code: 'ServiceUnavailable' }],
  ] as const)('a bucket that %s is unavailable, not slow', async ([, action], context) => {
    const instance = await subject(context, { s3Options: { retries: 8, requestTimeout: '1m' } });
    await instance.backup();
    instance.failAllRequests(action);
    const { stores } = await instance.backup({ deadline: new Date(Date.now() + 600_000).toISOString() });
    expect(stores).toMatchObject([{ outcome: 'stored' }, { error: { code: 'store-unavailable' } }]);
  });

  // These run alone: beside the others, the bucket can miss the grace period of the listing, which defers the upload too.
  test.for([
    ['no upload starts if the deadline would cancel it at the maxRate of the bucket', 10, 'partial'],
    ['a maxRate that suffices does not defer the upload', '1MiB', 'complete'],
  ] as const)('%s', { concurrent: false }, async ([, maxRate, outcome], context) => {
    const instance = await subject(context, { s3Options: { maxRate } });
    const request = { deadline: new Date(Date.now() + 600_000).toISOString() };
    // Only the second backup knows how well the database compresses.
    expect([await instance.backup(request), await instance.backup(request)]).toMatchObject([{ outcome }, { outcome }]);
    expect(instance.proxy.requests.some(({ path }) => path.includes('.db.zst'))).toBe(outcome === 'complete');
  });

  test('a directory that becomes usable again gets the backup while the bucket hangs', async (context) => {
    const instance = await subject(context, { s3Options: { retries: 8, requestTimeout: '1m' } });
    writeFileSync(instance.disk, 'a file where a directory should be');
    instance.proxy.fail({ verb: 'PutObject', path: '.db.zst', times: Infinity, action: 'stall' });
    const running = instance.backup({ deadline: new Date().toISOString() });
    await until(
      () => instance.proxy.requests.some(({ verb, path }) => verb === 'PutObject' && path.includes('.db.zst')),
      () => 'no upload started',
    );
    rmSync(instance.disk);
    expect(await running).toMatchObject({
      outcome: 'partial',
      stores: [
        { store: 'disk', outcome: 'stored' },
        { store: 's3', outcome: 'failed', error: { code: 'store-slow' } },
      ],
    });
    instance.proxy.clear();
    const lines = await runJob({ kind: 'verify', request: { cluster: 'main', which: 'all', level: 'content' } }, instance.context());
    expect((lines as { store: string }[]).filter(({ store }) => store === 'disk')).toMatchObject([{ outcome: 'ok' }]);
  });

  test('the daemon completes its copies automatically once the store is back, and takes no second backup for a slot', async (context) => {
    const instance = await subject(context, { clusterOptions: { backup: { schedule: '*/4 * * * * *', retryDelay: '100ms' } } });
    instance.failAllRequests({ status: 503, code: 'ServiceUnavailable' });
    await using daemon = await startDaemon(readDaemonConfig(instance));
    const metric = async (name: string, labels: Record<string, string>): Promise<number> => (await daemon.metric(name, labels)) ?? 0;
    await until(
      async () => (await metric('etcd_warden_backups_total', { outcome: 'partial' })) >= 1,
      () => `no partial backup:\n${daemon.output()}`,
      { everyMs: 200 },
    );
    instance.proxy.clear();
    await until(
      async () =>
        (await metric('etcd_warden_backup_last_success_timestamp_seconds', { store: 's3' })) > 0 &&
        (await metric('etcd_warden_backup_copies_missing', { store: 's3' })) === 0 &&
        (await metric('etcd_warden_backups', { state: 'partial' })) === 0,
      () => `the copies were not completed:\n${daemon.output()}`,
      // The copy waits for several other jobs, and on a busy host each takes ten seconds.
      { everyMs: 200, timeoutMs: 180_000 },
    );
    await daemon.stop();
    const { backups } = await instance.catalog();
    // The daemon shutdown may have interrupted the copy of the newest backup.
    expect(backups.slice(0, -1).map(({ state }) => state)).toEqual(backups.slice(1).map(() => 'complete'));
    // There is at most one backup per four-second slot.
    const slots = backups.map(({ timeMs }) => Math.floor(timeMs / 4000));
    expect(slots).toEqual([...new Set(slots)]);
  });

  test('a store that accepts only a trickle does not slow the stream; the other copy is published, and the upload is aborted cleanly', async (context) => {
    const instance = await subject(context, { cluster: large, clusterOptions: { backup: { timeout: '40s' } } });
    // At that rate, a stream of 19 MB would take five hours.
    instance.proxy.fail({ verb: 'UploadPart', times: Infinity, action: { drip: 1000 } });
    const result = await instance.backup();
    expect(result).toMatchObject({
      outcome: 'partial',
      stores: [
        { store: 'disk', outcome: 'stored' },
        { store: 's3', outcome: 'failed' },
      ],
    });
    const catalog = await instance.catalog();
    expect(states(catalog)).toEqual([[result.id, 'partial']]);
    const { Uploads: unfinished } = await gateway.client.send(new ListMultipartUploadsCommand({ Bucket: instance.bucket }));
    expect(unfinished ?? []).toEqual([]);
    expect(readdirSync(join(instance.disk, '.tmp'))).toEqual([]);
    instance.proxy.clear();
    expect(await runJob({ kind: 'copy', request: { cluster: 'main' } }, instance.context())).toMatchObject([
      { from: 'disk', to: 's3', outcome: 'copied' },
    ]);
    expect(states(await instance.catalog())).toEqual([[result.id, 'complete']]);
  });

  test('an unresponsive bucket delays neither the other copy of a one-shot backup nor a listing; once it responds, the backup completes', async (context) => {
    // Such a bucket is abandoned only after more than 90 s, or more than nine minutes with the defaults.
    const instance = await subject(context, { s3Options: { retries: 8, requestTimeout: '10s' } });
    instance.failAllRequests('stall');
    const running = startWarden(['backup', '--config', instance.configPath, '--json'], { timeoutMs: 280_000 });
    const main = join(instance.disk, 'main');
    await until(
      () => existsSync(main) && readdirSync(main).some((name) => name.endsWith('.json')),
      () => `the local copy was not published: ${running.stderr()}`,
      { timeoutMs: 120_000 },
    );
    const listed = await runWarden(['list', '--config', instance.configPath, '--json']);
    expect(listed.json()).toMatchObject({ backups: [{ state: 'partial' }], unreachable: [{ store: 's3' }] });
    instance.proxy.clear();
    const { code, stderr } = await running.done;
    expect(code, stderr).toBe(0);
    expect((await instance.catalog()).backups).toMatchObject([{ state: 'complete' }]);
  });

  test('a store that responds after its timeout delays no backup to the other stores, and catches up once it is fast again', async (context) => {
    const main = { endpoints: small.endpoints, backup: { schedule: '*/10 * * * * *' }, retention: { keepLast: 100 } };
    const instance = await subject(context, {
      // This is a scaled-down version of 70 s per response with the default timeout of one minute.
      s3Options: { requestTimeout: '6s' },
      // A second cluster uses the same stores, so its backups queue behind those of the first cluster.
      options: { clusters: { main, other: { ...main, keyPrefix: '/other/' } } },
    });
    // A cluster without a history waits 30 s for the history that a slow store may have, as in the previous test.
    for (const cluster of ['main', 'other']) expect(await instance.backup({ cluster })).toMatchObject({ outcome: 'complete' });
    instance.failAllRequests({ delayMs: 7000 });

    const startedMs = Date.now();
    await using daemon = await startDaemon(readDaemonConfig(instance));
    const times = (name: string): number[] => {
      const manifests = readdirSync(join(instance.disk, name)).flatMap((file) => parseKey(`${name}/${file}`) ?? []);
      return manifests.flatMap((key) => (key.type === 'manifest' ? [timeOfId(key.id)!] : [])).filter((timeMs) => timeMs >= startedMs);
    };
    // A backup that waits for its requests needs minutes, so four of them would miss this deadline.
    await until(
      () => ['main', 'other'].every((name) => times(name).length >= 2),
      () =>
        `the local store did not get its backups: ${JSON.stringify({ main: times('main'), other: times('other') })}\n${daemon.output()}`,
      { timeoutMs: 240_000 },
    );
    const partial = daemon.log().find(({ message }) => String(message).startsWith('backup partial'));
    expect(partial).toMatchObject({ missing: [{ store: 's3', code: 'store-unavailable' }] });

    instance.proxy.clear();
    await until(
      async () => (await daemon.metric('etcd_warden_backup_copies_missing', { cluster: 'main', store: 's3' })) === 0,
      () => `the slow store did not catch up:\n${daemon.output()}`,
      { timeoutMs: 240_000, everyMs: 200 },
    );
  });
});
