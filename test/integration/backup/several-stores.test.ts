// @programs etcd-3.6 versitygw
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ListMultipartUploadsCommand, PutObjectRetentionCommand } from '@aws-sdk/client-s3';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { readCatalog } from '../../../src/catalog/load.ts';
import type { Backup, Catalog } from '../../../src/catalog/types.ts';
import { WardenError } from '../../../src/errors.ts';
import type { CopyLine } from '../../../src/backup/transfer/copy.ts';
import type { PruneResult } from '../../../src/backup/cleanup/prune.ts';
import { runJob } from '../../../src/daemon/jobs/registry.ts';
import { withStores } from '../../../src/store/stores.ts';
import type { VerifyLine } from '../../../src/verify/verify.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { startGateway, type Gateway } from '../../support/stores/s3-gateway.ts';
import { until } from '../../support/processes.ts';
import { product, type Product, type ProductOptions } from '../../support/product.ts';
import { startWarden } from '../../support/run-warden.ts';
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
];
const UNAVAILABLE: FaultAction = { status: 503, code: 'ServiceUnavailable' };

/** A backup of `small` needs one PUT. A backup of `large`, whose values are incompressible, needs a multipart upload. */
let small: Cluster;
let large: Cluster;
let gateway: Gateway;
let proxy: S3FaultProxy;
let directory: string;
let bucket: string;
let buckets = 0;

beforeAll(async () => {
  [small, large, gateway] = await Promise.all([
    startCluster({ minor: '3.6', members: 1 }),
    startCluster({ minor: '3.6', members: 1 }),
    startGateway({ versioning: true }),
  ]);
  await small.fill({ keys: 100, valueBytes: 2000, seed: 1 });
  await large.fill({ keys: 3200, valueBytes: 6000, seed: 2, compressible: false });
  proxy = await startS3FaultProxy(gateway.endpoint);
});
afterAll(async () => {
  await Promise.all([small?.stop(), large?.stop(), proxy?.close()]);
  await gateway?.stop();
});
beforeEach(async () => {
  directory = temporaryDirectory('stores');
  bucket = `stores-${++buckets}`;
  await gateway.createBucket(bucket);
  return () => {
    proxy.clear();
    removeDirectory(directory);
  };
});

function subject(changes: Partial<ProductOptions> = {}): Product {
  const { clusterOptions, s3Options, ...rest } = changes;
  return product({
    directory,
    cluster: small,
    s3: { gateway: { endpoint: proxy.url, region: gateway.region, accessKey: gateway.accessKey, secretKey: gateway.secretKey }, bucket },
    s3Options: { retries: 0, requestTimeout: '5s', ...s3Options },
    clusterOptions: { coordinate: false, ...clusterOptions },
    ...rest,
  });
}

function takeS3Down(): void {
  for (const verb of ALL_S3_OPERATIONS) proxy.fail({ verb, times: Infinity, action: UNAVAILABLE });
}

/** Reads the catalog of all stores. */
function readStores(instance: Product): Promise<Catalog> {
  const { signal, logger } = instance.context();
  return withStores(instance.config, Object.keys(instance.config.stores), logger, (stores) => readCatalog(stores, 'main', { signal }));
}

const copyMissing = (instance: Product): Promise<readonly CopyLine[]> =>
  runJob({ kind: 'copy', request: { cluster: 'main' } }, instance.context()) as Promise<readonly CopyLine[]>;
const prune = (instance: Product): Promise<PruneResult> =>
  runJob({ kind: 'prune', request: { cluster: 'main' } }, instance.context()) as Promise<PruneResult>;
const verify = (instance: Product): Promise<readonly VerifyLine[]> =>
  runJob({ kind: 'verify', request: { cluster: 'main', which: 'all', level: 'content' } }, instance.context()) as Promise<
    readonly VerifyLine[]
  >;

const states = ({ backups }: Catalog): [string, string][] => backups.map(({ id, state }: Backup) => [id, state]);
const onS3 = (name = ''): string => join(gateway.root, bucket, 'main', name);
const onDisk = (name = ''): string => join(directory, 'backups', 'main', name);
const dataOf = (id: string): string => `${id}.db.zst`;
const objects = (path: string): string[] =>
  existsSync(path) ? readdirSync(path).filter((name) => statSync(join(path, name), { throwIfNoEntry: false })?.isFile()) : [];

describe('a backup that finds the disk missing while the bucket hangs', () => {
  test.concurrent.for([
    ['listing', { verb: 'List' }],
    ['upload', { verb: 'PutObject', path: '.db.zst' }],
    ['manifest', { verb: 'PutObject', path: '.json' }],
  ] as const)('goes to the disk once that is back, during the %s', async ([phase, rule], { expect }) => {
    await using ownProxy = await startS3FaultProxy(gateway.endpoint);
    const instance = subject({
      directory: temporaryDirectory('returning'),
      s3Options: { endpoint: ownProxy.url, prefix: phase, requestTimeout: '10m' },
    });
    await instance.backup();
    renameSync(instance.disk, `${instance.disk}-away`);
    // The request for the lifecycle rules precedes the listing.
    if (phase === 'listing') ownProxy.fail({ verb: 'Other', times: Infinity, action: 'stall' });
    const stall = ownProxy.fail({ ...rule, times: Infinity, action: 'stall' });
    const backup = instance.backup({ deadline: new Date().toISOString() });
    await until(() => stall.hits > 0, 'the bucket gets no request');
    renameSync(`${instance.disk}-away`, instance.disk);
    expect((await backup).stores).toMatchObject([
      { store: 'disk', outcome: 'stored' },
      { store: 's3', error: { code: phase === 'listing' ? 'store-unavailable' : 'store-slow' } },
    ]);
  });
});

describe('one of two stores is unavailable', () => {
  test('the backup is partial, exits with code 3, is listed and is readable; copy --missing completes it', async () => {
    const instance = subject();
    takeS3Down();
    const backupRun = await runInProcess(['backup', '--config', instance.configPath, '--json']);
    expect(backupRun.code, backupRun.stderr).toBe(3);
    const { id } = backupRun.json<{ id: string }>();
    expect(backupRun.json()).toMatchObject({
      outcome: 'partial',
      stores: [
        { store: 'disk', outcome: 'stored' },
        { store: 's3', outcome: 'failed', error: { code: 'store-unavailable' } },
      ],
    });
    const listed = await runInProcess(['list', '--config', instance.configPath, '--json']);
    expect(listed.json()).toMatchObject({ backups: [{ id, state: 'partial' }], unreachable: [{ store: 's3' }] });
    expect(await verify(instance)).toMatchObject([{ store: 'disk', level: 'content', outcome: 'ok' }]);
    const verified = await runInProcess(['verify', '--latest', '--config', instance.configPath]);
    expect(verified.code, verified.stdout).toBe(1);
    expect(verified.stdout).toContain('note: nothing was checked on store s3, which could not be listed');

    proxy.clear();
    const copied = await runInProcess(['copy', '--missing', '--config', instance.configPath, '--json']);
    expect(copied.code, copied.stderr).toBe(0);
    expect(copied.json()).toMatchObject({ results: [{ id, from: 'disk', to: 's3', outcome: 'copied' }] });
    expect(states(await readStores(instance))).toEqual([[id, 'complete']]);
    expect(readFileSync(onS3(dataOf(id))).equals(readFileSync(onDisk(dataOf(id))))).toBe(true);
  });

  test('when only the manifest is missing, copy writes the manifest without uploading the data again', async () => {
    const instance = subject();
    proxy.fail({ verb: 'PutObject', path: '.json', times: Infinity, action: UNAVAILABLE });
    const { id, outcome } = await instance.backup();
    expect(outcome).toBe('partial');
    expect(objects(onS3())).toEqual([dataOf(id)]);
    proxy.clear();
    const before = proxy.requests.length;
    expect(await copyMissing(instance)).toMatchObject([{ id, outcome: 'copied' }]);
    expect(proxy.requests.slice(before).filter(({ verb, path }) => verb === 'PutObject' && path.includes('.db.zst'))).toEqual([]);
    expect(states(await readStores(instance))).toEqual([[id, 'complete']]);
  });

  test('corrupt data without a manifest is replaced instead of adopted', async () => {
    const instance = subject();
    const { id } = await instance.backup();
    const [manifest] = objects(onDisk()).filter((name) => name.endsWith('.json'));
    rmSync(onDisk(manifest));
    flipBit(onDisk(dataOf(id)));
    expect(await copyMissing(instance)).toMatchObject([{ id, from: 's3', to: 'disk', outcome: 'copied' }]);
    expect(readFileSync(onDisk(dataOf(id))).equals(readFileSync(onS3(dataOf(id))))).toBe(true);
    expect((await verify(instance)).map(({ outcome }) => outcome)).toEqual(['ok', 'ok']);
  });

  test('an unusable directory does not prevent the backup to the bucket, and later gets its copy from the bucket', async () => {
    const instance = subject();
    writeFileSync(instance.disk, 'a file where a directory should be');
    const result = await instance.backup();
    expect(result).toMatchObject({
      outcome: 'partial',
      stores: [
        { store: 'disk', outcome: 'failed', error: { code: 'store-unavailable' } },
        { store: 's3', outcome: 'stored' },
      ],
    });
    // The spool was in the state directory.
    expect(readdirSync(join(directory, 'state', 'spool'))).toEqual([]);
    rmSync(instance.disk);
    expect(await copyMissing(instance)).toMatchObject([{ from: 's3', to: 'disk', outcome: 'copied' }]);
    expect(states(await readStores(instance))).toEqual([[result.id, 'complete']]);
    expect((await verify(instance)).map(({ outcome }) => outcome)).toEqual(['ok', 'ok']);
  });

  test('when all stores are down, the run fails before the stream starts and leaves nothing behind', async () => {
    const instance = subject();
    writeFileSync(instance.disk, 'a file where a directory should be');
    takeS3Down();
    const before = proxy.requests.length;
    const error = await instance.backup().catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(WardenError);
    expect(error).toMatchObject({
      code: 'store-unavailable',
      message: expect.stringMatching(/no store accepted the backup: disk: .*; s3: /),
    });
    expect(instance.progress.map(({ step }) => step)).not.toContain('stream');
    const besidesRules = proxy.requests.slice(before).filter(({ path }) => !path.includes('?lifecycle'));
    expect(new Set(besidesRules.map(({ verb }) => verb))).toEqual(new Set(['List']));
    expect(readFileSync(instance.disk, 'utf8')).toBe('a file where a directory should be');
    expect(existsSync(join(directory, 'state', 'spool'))).toBe(false);
  });
});

test('a backup that another process takes between the member probe and the listing is not mistaken for a rollback', async () => {
  const instance = subject({ noDisk: true });
  await instance.backup();
  const listings = proxy.count('List');
  proxy.fail({ verb: 'List', action: { delayMs: 2_000 } });
  const slow = instance.backup();
  await until(() => proxy.count('List') > listings, 'the store was not listed');
  await small.etcdctl(['put', 'later', 'x']);
  expect(await instance.backup()).toMatchObject({ outcome: 'complete' });
  expect(await slow).toMatchObject({ outcome: 'complete' });
  expect((await readStores(instance)).generations).toHaveLength(1);
});

describe('retention over several stores', () => {
  test('the last verified backup of each store is kept, and a backup pruned from a store is not copied back to it', async () => {
    const instance = subject({ clusterOptions: { retention: { keepLast: 1 } } });
    const first = await instance.backup();
    takeS3Down();
    const second = await instance.backup();
    expect(second.outcome).toBe('partial');
    // The contents of the unreachable store are unknown, and may include a hold.
    expect(await prune(instance)).toMatchObject({
      skipped: [{ store: 's3' }],
      lines: [{ id: first.id, outcome: 'would-remove' }, { outcome: 'kept' }],
    });

    proxy.clear();
    const pruned = await prune(instance);
    expect(pruned.lines.map(({ store, id, outcome }) => [store, id, outcome])).toEqual([
      ['disk', first.id, 'removed'],
      ['disk', second.id, 'kept'],
      ['s3', first.id, 'kept'],
    ]);
    expect(pruned.lines[2]!.reasons).toContain('the last verified backup');

    // Alternating copy and prune converges immediately.
    expect((await copyMissing(instance)).map(({ id, to, outcome }) => [id, to, outcome])).toEqual([[second.id, 's3', 'copied']]);
    expect((await prune(instance)).lines.filter(({ outcome }) => outcome === 'removed')).toMatchObject([{ id: first.id, store: 's3' }]);
    expect(await copyMissing(instance)).toEqual([]);
    expect((await prune(instance)).lines.filter(({ outcome }) => outcome === 'removed')).toEqual([]);
    expect(states(await readStores(instance))).toEqual([[second.id, 'complete']]);
  });

  test('a backup under object lock is reported with its date on every run without an error, and is not copied back to where it was pruned', async () => {
    bucket = `locked-${buckets}`;
    await gateway.createBucket(bucket, { objectLock: true });
    const instance = subject({ clusterOptions: { retention: { keepLast: 1 } } });
    const first = await instance.backup();
    const date = new Date(Math.ceil(Date.now() / 1000) * 1000 + 3_600_000);
    for (const name of objects(onS3())) {
      await gateway.client.send(
        new PutObjectRetentionCommand({ Bucket: bucket, Key: `main/${name}`, Retention: { Mode: 'GOVERNANCE', RetainUntilDate: date } }),
      );
    }
    const second = await instance.backup();
    for (const outcomeOnDisk of ['removed', undefined]) {
      const { lines } = await prune(instance);
      expect(lines.find(({ id, store }) => id === first.id && store === 'disk')?.outcome).toBe(outcomeOnDisk);
      expect(lines.find(({ id, store }) => id === first.id && store === 's3')).toMatchObject({
        outcome: 'locked',
        detail: expect.stringContaining(date.toISOString()),
      });
      expect(await copyMissing(instance)).toEqual([]);
    }
    const command = await runInProcess(['prune', '--config', instance.configPath]);
    expect(command.code, command.stderr).toBe(0);
    expect(command.stdout).toContain(date.toISOString());
    expect(objects(onS3()).toSorted()).toContain(dataOf(first.id));
    expect(states(await readStores(instance))).toEqual([
      [first.id, 'partial'],
      [second.id, 'complete'],
    ]);
  });
});

describe('a slow upload', () => {
  test('SIGTERM aborts the multipart upload and exits with code 130, and the complete copy is kept', async () => {
    const instance = subject({ cluster: large });
    proxy.fail({ verb: 'UploadPart', times: Infinity, action: 'stall' });
    const aborted = proxy.count('Abort');
    const running = startWarden(['backup', '--config', instance.configPath, '--json']);
    await until(
      async () => objects(onDisk()).length === 2 && (await countUnfinishedUploads()) === 1,
      () => `the local copy was not published, or no upload started: ${running.stderr()}`,
    );
    running.kill('SIGTERM');
    const { code, stderr } = await running.done;
    expect(code, stderr).toBe(130);
    expect(proxy.count('Abort')).toBe(aborted + 1);
    expect(await countUnfinishedUploads()).toBe(0);
    expect(objects(onS3())).toEqual([]);
    expect(readdirSync(join(instance.disk, '.tmp'))).toEqual([]);
    proxy.clear();
    expect((await readStores(instance)).backups).toMatchObject([{ state: 'partial' }]);
  });

  test('kill -9 leaves nothing visible, only an upload that the sweep aborts once it is old enough', async () => {
    const instance = subject({ cluster: large, noDisk: true, options: { daemon: { sweepAge: '1s' } } });
    proxy.fail({ verb: 'UploadPart', nth: 2, times: Infinity, action: 'stall' });
    const running = startWarden(['backup', '--config', instance.configPath]);
    await until(
      async () => (await countUnfinishedUploads()) === 1 && objects(join(directory, 'state', 'spool')).length === 1,
      () => `no upload started: ${running.stderr()}`,
    );
    running.kill('SIGKILL');
    await running.done;
    proxy.clear();
    expect((await readStores(instance)).backups).toEqual([]);
    await runJob({ kind: 'sweep', request: { cluster: 'main' } }, instance.context({ now: () => new Date(Date.now() + 60_000) }));
    expect(await countUnfinishedUploads()).toBe(0);
    expect(objects(join(directory, 'state', 'spool'))).toEqual([]);
  });
});

describe('a store without checksums', () => {
  const none = { s3Options: { checksum: 'none' } };

  test('is read back after the upload', async () => {
    const instance = subject(none);
    const before = proxy.requests.length;
    expect(await instance.backup()).toMatchObject({ outcome: 'complete' });
    expect(proxy.requests.slice(before).some(({ verb, path }) => verb === 'Get' && path.includes('.db.zst'))).toBe(true);
  });

  test('fails the upload when it returns different bytes', async () => {
    const instance = subject(none);
    proxy.fail({ verb: 'Get', path: '.db.zst', times: Infinity, action: 'flip-byte' });
    const result = await instance.backup();
    expect(result).toMatchObject({
      outcome: 'partial',
      stores: [{ outcome: 'stored' }, { outcome: 'failed', error: { code: 'verification-failed' } }],
    });
    proxy.clear();
    expect((await readStores(instance)).backups[0]!.copies.find(({ store }) => store === 's3')?.manifest).not.toBe('present');
  });
});

describe('a copy to a store without checksums', () => {
  test('is also read back, and is removed if the bytes differ', async () => {
    const instance = subject({ s3Options: { checksum: 'none' } });
    takeS3Down();
    const { id } = await instance.backup();
    proxy.clear();
    proxy.fail({ verb: 'Get', path: '.db.zst', times: Infinity, action: 'flip-byte' });
    expect(await copyMissing(instance)).toMatchObject([{ id, outcome: 'failed', error: { code: 'verification-failed' } }]);
    expect(objects(onS3())).toEqual([]);
    proxy.clear();
    expect(await copyMissing(instance)).toMatchObject([{ id, outcome: 'copied' }]);
    expect(states(await readStores(instance))).toEqual([[id, 'complete']]);
  });
});

describe('the object in the bucket differs from what was written', () => {
  test.each([
    ['truncated', (path: string) => truncateSync(path, statSync(path).size - 100)],
    ['bit-flipped', flipBit],
    ['replaced by an older one', (path: string, older: string) => writeFileSync(path, readFileSync(older))],
  ] as const)('%s: verify exits with code 13, list shows the failure, and retention keeps the older backup', async (_, corrupt) => {
    const instance = subject({ clusterOptions: { retention: { keepLast: 1 } } });
    const first = await instance.backup();
    const second = await instance.backup();
    corrupt(onS3(dataOf(second.id)), onS3(dataOf(first.id)));
    const verified = await runInProcess(['verify', second.id, '--config', instance.configPath, '--json']);
    expect(verified.code, verified.stdout).toBe(13);
    expect(verified.json()).toMatchObject({
      results: [
        { store: 'disk', outcome: 'ok' },
        { store: 's3', outcome: 'failed' },
      ],
    });
    const listed = await runInProcess(['list', '--config', instance.configPath]);
    expect(listed.stdout.split('\n').find((line) => line.startsWith(second.id))).toMatch(/FAILED/);

    const { lines } = await prune(instance);
    expect(lines.find(({ store, id }) => store === 'disk' && id === first.id)).toMatchObject({ outcome: 'removed' });
    expect(lines.find(({ store, id }) => store === 's3' && id === first.id)).toMatchObject({
      outcome: 'kept',
      reasons: expect.arrayContaining(['the last verified backup']),
    });
    // The backup is not copied back to the store that pruned it, only to be pruned again.
    expect((await copyMissing(instance)).filter(({ to }) => to === 'disk')).toEqual([]);
  });

  test('missing, with its manifest still present: verify exits with code 13, copy restores the object, and it counts again once verified', async () => {
    const instance = subject();
    const { id } = await instance.backup();
    rmSync(onS3(dataOf(id)));
    const verified = await runInProcess(['verify', id, '--config', instance.configPath, '--json']);
    expect(verified.code, verified.stdout).toBe(13);
    expect(await copyMissing(instance)).toMatchObject([{ id, from: 'disk', to: 's3', outcome: 'copied' }]);
    expect((await verify(instance)).map(({ outcome }) => outcome)).toEqual(['ok', 'ok']);
    expect(states(await readStores(instance))).toEqual([[id, 'complete']]);
  });

  test('a manifest of a different cluster is reported as such, does not count as a backup, and is never removed', async () => {
    const instance = subject({ clusterOptions: { retention: { keepLast: 1 } }, options: { daemon: { sweepAge: '1s' } } });
    const { id } = await instance.backup();
    const [name = ''] = objects(onS3()).filter((each) => each.endsWith('.json'));
    const foreignId = '20200101T000000000Z-aaaaaa';
    const manifest = JSON.parse(readFileSync(onS3(name), 'utf8')) as Record<string, unknown>;
    const body = JSON.stringify({ ...manifest, id: foreignId, cluster: 'other', time: '2020-01-01T00:00:00.000Z' });
    writeFileSync(onS3(name.replace(id, foreignId)), body);
    const catalog = await readStores(instance);
    expect(states(catalog)).toEqual([[id, 'complete']]);
    expect(catalog.anomalies).toMatchObject([{ store: 's3', kind: 'manifest-of-another-cluster' }]);
    await prune(instance);
    await runJob({ kind: 'sweep', request: { cluster: 'main' } }, instance.context({ now: () => new Date(Date.now() + 60_000) }));
    expect(objects(onS3())).toContain(name.replace(id, foreignId));
  });

  test('a damaged source is skipped in favor of another; when all are damaged, the copy exits with code 13 and leaves nothing behind', async () => {
    const instance = subject();
    const { id } = await instance.backup();
    flipBit(onDisk(dataOf(id)));
    const elsewhere = join(directory, 'elsewhere');
    const copied = await runInProcess(['copy', id, '--to', elsewhere, '--config', instance.configPath, '--json']);
    expect(copied.code, copied.stderr + copied.stdout).toBe(0);
    expect(copied.json()).toMatchObject({ results: [{ from: 's3', outcome: 'copied' }] });
    expect(readFileSync(join(elsewhere, 'main', dataOf(id))).equals(readFileSync(onS3(dataOf(id))))).toBe(true);

    flipBit(onS3(dataOf(id)));
    const nowhere = join(directory, 'nowhere');
    const failed = await runInProcess(['copy', id, '--to', nowhere, '--config', instance.configPath, '--json']);
    expect(failed.code, failed.stdout).toBe(13);
    expect(failed.json()).toMatchObject({ results: [{ outcome: 'failed', error: { code: 'verification-failed' } }] });
    expect(objects(join(nowhere, 'main'))).toEqual([]);
    expect(objects(join(nowhere, '.tmp'))).toEqual([]);
  });
});

async function countUnfinishedUploads(): Promise<number> {
  return (await gateway.client.send(new ListMultipartUploadsCommand({ Bucket: bucket }))).Uploads?.length ?? 0;
}

/** Flips one bit in the middle of the file, keeping its length. */
function flipBit(path: string): void {
  const bytes = readFileSync(path);
  bytes[bytes.length >> 1]! ^= 1;
  writeFileSync(path, bytes);
}

test('each store follows its own retention rules, also through an outage and on a host without saved state', async () => {
  const instance = subject({ clusterOptions: { retention: { keepLast: 1 } }, s3Options: { retention: { keepLast: 10 } } });
  const run = (...args: readonly string[]) => runInProcess([...args, '--config', instance.configPath]);
  const stored = (path: string): number => objects(path).filter((name) => name.endsWith('.db.zst')).length;
  const first = await instance.backup();
  takeS3Down();
  const missed = await instance.backup();
  proxy.clear();
  expect((await run('backup', '--prune', '--json')).json()).toMatchObject({
    prune: {
      lines: [{ id: first.id, store: 'disk', outcome: 'removed' }, { id: missed.id, outcome: 'kept', waitsFor: ['s3'] }, {}, {}, {}],
    },
  });
  expect((await run('copy', '--missing', '--json')).json()).toMatchObject({ results: [{ id: missed.id, to: 's3', outcome: 'copied' }] });
  expect((await run('prune', '--dry-run')).stdout).toContain(
    'disk (keepLast 1): 1 of 2 would be removed\ns3 (keepLast 10): 0 of 3 would be removed',
  );
  await prune(instance);

  rmSync(instance.config.stateDir, { recursive: true });
  expect(await copyMissing(instance)).toEqual([]);
  expect((await run('copy', '--missing')).stdout).toContain('nothing is missing');
  expect([stored(onDisk()), stored(onS3())]).toEqual([1, 3]);
  const { stdout } = await run('list');
  expect(stdout).toMatch(new RegExp(`${first.id} .* complete +disk\\(pruned\\) s3 +proved`));
  expect(stdout).toContain('retention on s3: keepLast 10');
  expect((await run('verify', '--all')).code).toBe(0);
  expect((await run('copy', '--missing', '--to', 'disk')).code).toBe(0);
  expect(stored(onDisk())).toBe(3);
});
