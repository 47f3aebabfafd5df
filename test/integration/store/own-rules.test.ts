// @programs etcd-3.6 versitygw
/** Stores that expire, archive, lock or move objects, or deny deletions. */
import { readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { startAzurite } from '../../support/stores/azurite.ts';
import { startS3FaultProxy } from '../../support/stores/s3-fault-proxy.ts';
import { startGateway, type Gateway } from '../../support/stores/s3-gateway.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

let cluster: Cluster;
let gateway: Gateway;
beforeAll(async () => {
  [cluster, gateway] = await Promise.all([startCluster({ minor: '3.6' }), startGateway()]);
  await gateway.createBucket('etcd');
});
afterAll(() => Promise.all([cluster?.stop(), gateway?.stop()]));

function configure(stores: object, retention: object) {
  const directory = temporaryDirectory('own-rules');
  const config = join(directory, 'config.json');
  const clusters = { main: { endpoints: cluster.endpoints, retention } };
  writeFileSync(config, JSON.stringify({ clusters, stores, stateDir: join(directory, 'state') }), { mode: 0o600 });
  return async (command: string) => {
    const { code, stdout, stderr } = await runInProcess([...command.split(' '), '--config', config]);
    return { code, output: `${stdout} ${stderr}`.replaceAll(/\s+/g, ' ') };
  };
}

function bucketAt(endpoint: string, prefix: string): object {
  return { type: 's3', bucket: 'etcd', prefix, endpoint, accessKeyId: gateway.accessKey, secretAccessKey: gateway.secretKey, retries: 1 };
}

const DENIED = { status: 403, code: 'AccessDenied', message: 'not authorized on resource: arn:aws:s3:::etcd-lock/key' };

test('a denied deletion fails retention, unless the store is append-only', async () => {
  await using proxy = await startS3FaultProxy(gateway.endpoint, ({ verb }) => (verb === 'Delete' ? DENIED : undefined));
  const offsite = bucketAt(proxy.url, 'denied');
  const run = configure({ offsite }, { keepLast: 1 });
  await run('backup');
  await run('backup');
  expect(await run('prune')).toEqual({ code: 1, output: expect.stringMatching(/s3:DeleteObject was denied.*appendOnly/) });

  const deletions = proxy.count('Delete');
  const runAppendOnly = configure({ offsite: { ...offsite, appendOnly: true } }, { keepLast: 1 });
  for (const command of ['prune', 'config check --connect'])
    expect(await runAppendOnly(command)).toEqual({ code: 0, output: expect.not.stringContaining('denied:') });
  expect(proxy.count('Delete')).toBe(deletions);
});

test('backups work where a missing object is denied, as by older Ceph under a policy for one prefix', async () => {
  const written = new Set<string>();
  await using proxy = await startS3FaultProxy(gateway.endpoint, ({ verb, path }) => {
    const [key = ''] = path.split('?');
    if (verb === 'PutObject' || verb === 'Complete') written.add(key);
    return (verb === 'Head' || verb === 'Get') && !written.has(key) ? DENIED : undefined;
  });
  const run = configure({ ceph: bucketAt(proxy.url, 'ceph') }, { keepLast: 1 });
  for (const command of ['config check --connect', 'backup', 'verify']) expect(await run(command)).toMatchObject({ code: 0 });

  proxy.fail({ verb: 'Get', path: '.db.zst', times: Infinity, action: DENIED });
  expect((await run('verify')).output).toContain('was denied');
});

test.each(['Create', 'UploadPart', 'Complete'] as const)('config check --connect fails if uploads in parts do: %s', async (denied) => {
  await using proxy = await startS3FaultProxy(gateway.endpoint, ({ verb }) => (verb === denied ? DENIED : undefined));
  const run = configure({ offsite: bucketAt(proxy.url, denied) }, { keepLast: 1 });
  expect(await run('config check --connect')).toEqual({ code: 1, output: expect.stringMatching(/FAILED.*was denied/) });
});

test.each(['FileImmutable', 'ObjectLockedByBucketPolicy'])('409 %s is a lock, and is not retried', async (code) => {
  await using proxy = await startS3FaultProxy(gateway.endpoint);
  const run = configure({ offsite: bucketAt(proxy.url, code) }, { keepLast: 1 });
  await run('backup');
  await run('backup');
  for (const verb of ['Delete', 'PutObject'] as const) proxy.fail({ verb, times: Infinity, action: { status: 409, code } });
  expect(await run('prune')).toEqual({ code: 0, output: expect.stringContaining(' locked ') });
  expect(proxy.count('Delete')).toBe(1);
});

test('the expiry of a bucket comes from its rules, or without that permission from an object', async () => {
  await using proxy = await startS3FaultProxy(gateway.endpoint);
  const run = configure({ offsite: bucketAt(proxy.url, 'expiring') }, { keepMonthly: 12 });
  await run('backup');
  const rule = '<Rule><Status>Enabled</Status><Filter><Prefix>expiring/</Prefix></Filter><Expiration><Days>30</Days></Expiration></Rule>';
  const rules = { verb: 'Other', path: 'lifecycle', times: Infinity } as const;
  proxy.fail({ ...rules, action: { status: 200, code: '', body: `<LifecycleConfiguration>${rule}</LifecycleConfiguration>` } });
  expect((await run('status')).output).toContain('expires backups after 30d');
  const expiry = /every store that has it expires it, the last as early as \d{4}-\d\d-\d\d .*etcd-warden copy \S+ --to STORE/;
  expect(await run('hold latest')).toEqual({ code: 3, output: expect.stringMatching(expiry) });

  proxy.clear();
  proxy.fail({ ...rules, action: DENIED });
  const headers = {
    'last-modified': 'Thu, 15 Jan 2026 10:30:00 GMT',
    'x-amz-expiration': 'expiry-date="Mon, 19 Jan 2026 00:00:00 GMT", rule-id="a"',
  };
  proxy.fail({ verb: 'Head', times: Infinity, action: { status: 200, code: '', headers } });
  expect((await run('prune --dry-run')).output).toContain('expires backups after 3d');
});

test('a backup whose manifest is archived is neither damaged nor copied again', async () => {
  await using azurite = await startAzurite();
  await azurite.createContainer('etcd');
  const offsite = { type: 'azure', container: 'etcd', endpoint: azurite.endpoint, accountKey: azurite.key };
  const run = configure({ disk: { type: 'local', path: temporaryDirectory('disk') }, offsite }, { keepLast: 5 });
  await run('backup');
  await run('verify --all');
  const container = azurite.client.getContainerClient('etcd');
  for await (const { name } of container.listBlobsFlat()) await container.getBlobClient(name).setAccessTier('Archive');
  await run('backup');

  for (const command of ['copy --missing', 'verify --all']) expect(await run(command)).toEqual({ code: 0, output: expect.any(String) });
  const { output } = await run('status --json');
  expect(output).toContain('has archived the manifest of 1 backup');
  expect(output).not.toMatch(/copies-missing|verification-failed/);
});

test('backups continue after a job has moved the files away, but not into an empty mount point', async () => {
  const path = temporaryDirectory('outbox');
  const run = configure({ outbox: { type: 'local', path, expireAfter: '0s' } }, {});
  await run('backup');
  for (const entry of readdirSync(path, { recursive: true, withFileTypes: true }))
    if (entry.isFile()) rmSync(join(entry.parentPath, entry.name));
  expect(await run('backup')).toEqual({ code: 0, output: expect.not.stringContaining('fill up') });
  // A link to another directory stands for the mount point: it is not where the backups were.
  rmSync(path, { recursive: true });
  symlinkSync(temporaryDirectory('mount-point'), path);
  expect((await run('backup')).output).toContain('mount its disk');
});
