// @programs etcd-3.6 versitygw
/**
 * Runs the full lifecycle of backups on S3 services with default settings. A proxy in front of a real server imitates
 * each service's quirks.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest';
import { runInProcess } from '../../support/run-in-process.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { startGateway, type Gateway } from '../../support/stores/s3-gateway.ts';
import { startS3FaultProxy } from '../../support/stores/s3-fault-proxy.ts';
import { DOMAIN, keepVersions, SERVICES } from '../../support/stores/s3-services.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const KEEP_ONE = { keepLast: 1, keepHourly: 0, keepDaily: 0, keepWeekly: 0, keepMonthly: 0, keepYearly: 0 };

let directory: string;
let cluster: Cluster;
let gateway: Gateway;
beforeAll(async () => {
  directory = temporaryDirectory('services');
  [cluster, gateway] = await Promise.all([startCluster({ minor: '3.6' }), startGateway({ versioning: true, virtualDomain: DOMAIN })]);
  // The database exceeds 5 MiB, so that it is uploaded in parts.
  await cluster.fill({ keys: 900, valueBytes: 10_000, prefix: '/data/', compressible: false });
  await cluster.etcdctl(['put', '/app/settings', 'as it was']);
});
afterAll(async () => {
  await Promise.all([cluster?.stop(), gateway?.stop()]);
  removeDirectory(directory);
});

describe.each(SERVICES)('$name', ({ name, quirk, versioned }) => {
  test('takes a backup in parts; it is listed, verified, read, pruned and restored', async () => {
    const bucket = name.toLowerCase().replaceAll(/\W+/g, '-');
    await gateway.createBucket(bucket);
    if (versioned === true) await keepVersions(gateway, bucket);
    await using service = await startS3FaultProxy(gateway.endpoint, quirk(gateway, bucket));
    const config = join(directory, `${bucket}.json`);
    const keys = { accessKeyId: gateway.accessKey, secretAccessKey: gateway.secretKey, region: gateway.region };
    // This service requires the bucket in the host name, and that name does not resolve here.
    const address = name === 'Alibaba OSS' ? { endpoint: `http://${DOMAIN}`, proxy: service.url } : { endpoint: service.url };
    const store = { type: 's3', bucket, prefix: 'etcd', ...address, ...keys };
    writeFileSync(
      config,
      JSON.stringify({
        clusters: { main: { endpoints: cluster.endpoints, retention: KEEP_ONE } },
        stores: { bucket: store },
        stateDir: join(directory, bucket),
      }),
      { mode: 0o600 },
    );
    const run = async (...args: readonly string[]): Promise<string> => {
      const { code, stdout, stderr } = await runInProcess([...args, '--config', config]);
      expect(code, `${args.join(' ')}: ${stdout}\n${stderr}`).toBe(0);
      return stdout;
    };
    await run('backup');
    await run('backup');
    expect(service.count('UploadPart')).toBeGreaterThanOrEqual(4);
    expect(await run('list')).toContain('bucket');
    await run('verify', '--all');
    expect(await run('get', 'latest', '/app/settings')).toContain('as it was');
    const pruned = await run('prune');
    expect(pruned).toContain('1 of 2 removed');
    if (versioned === true) expect(pruned.replaceAll(/\s+/g, ' ')).toMatch(/keeps old versions.*NoncurrentVersionExpiration/);
    await run('restore', 'latest', '--data-dir', join(directory, `${bucket}.etcd`));
    expect(existsSync(join(directory, `${bucket}.etcd`, 'member/snap/db'))).toBe(true);
  });
});

describe('the requests to a bucket, each of which is a round trip if it is far away', () => {
  const snapshot = (): string => join(directory, 'snapshot.db');
  const source = (): string => join(directory, 'source');

  beforeAll(async () => {
    await gateway.createBucket('far');
    await cluster.etcdctl(['snapshot', 'save', snapshot()]);
    await runInProcess(['backup', '--endpoints', cluster.endpoints[0]!, '--to', source()]);
  });

  // The SDK reads the environment of the process.
  beforeEach(() => {
    vi.stubEnv('AWS_ACCESS_KEY_ID', gateway.accessKey);
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', gateway.secretKey);
    vi.stubEnv('AWS_REGION', gateway.region);
    vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true');
    return () => void vi.unstubAllEnvs();
  });

  async function requestsOf(prefix: string, args: readonly string[]) {
    await using proxy = await startS3FaultProxy(gateway.endpoint);
    const result = await runInProcess([...args, '--to', `s3://far/${prefix}`, '--s3-endpoint', proxy.url]);
    return { ...result, verbs: proxy.requests.map(({ verb }) => verb), paths: proxy.requests.map(({ path }) => path) };
  }

  test.each(['backup', 'import', 'copy'] as const)('%s does not probe a listed bucket, nor look twice for a small object', async (name) => {
    const args = { backup: ['--endpoints', cluster.endpoints[0]!], import: [snapshot()], copy: ['latest', '--from', source()] }[name];
    const { code, stderr, verbs, paths } = await requestsOf(name, [name, ...args]);
    expect(code, stderr).toBe(0);
    expect(paths.filter((path) => /max-keys=1(&|$)/.test(path))).toEqual([]);
    const afterParts = verbs.slice(verbs.indexOf('Complete')).filter((verb) => verb !== 'List');
    // The proxy's listings have no request ID, so the store does not trust If-None-Match, and looks once before a PUT.
    const smallWrite = ['Head', 'PutObject', 'Head'];
    const findIndex = name === 'copy' ? ['Head'] : [];
    const recordRun = name === 'import' ? [] : smallWrite;
    const untilManifest = ['Complete', 'Head', ...smallWrite];
    expect(afterParts.splice(0, untilManifest.length)).toEqual(untilManifest);
    // A backup writes its key index and its record concurrently.
    expect(afterParts.toSorted()).toEqual([...findIndex, ...smallWrite, ...recordRun].toSorted());
  });

  test('import uploads nothing of a file that the bucket has', async () => {
    await requestsOf('twice', ['import', snapshot()]);
    const { code, verbs } = await requestsOf('twice', ['import', snapshot()]);
    expect(code).toBe(0);
    expect(verbs).not.toContain('Create');
  });

  test('import uploads only one of two equal files', async () => {
    const copy = join(directory, 'equal.db');
    writeFileSync(copy, readFileSync(snapshot()));
    const { code, verbs } = await requestsOf('equal', ['import', snapshot(), copy]);
    expect(code).toBe(0);
    expect(verbs.filter((verb) => verb === 'Create')).toHaveLength(1);
  });

  test('import of a file whose end is damaged completes no upload, and aborts what it has started', async () => {
    const bytes = readFileSync(snapshot());
    bytes[bytes.length - 1]! ^= 1;
    writeFileSync(join(directory, 'damaged.db'), bytes);
    const { stdout, stderr, verbs } = await requestsOf('damaged', ['import', join(directory, 'damaged.db')]);
    expect(stdout + stderr).toContain('its trailer records');
    expect(stderr).not.toContain('failed to upload');
    expect(verbs.filter((verb) => verb === 'Complete' || verb === 'PutObject')).toEqual([]);
    expect(verbs.includes('Abort') || !verbs.includes('UploadPart')).toBe(true);
  });

  test('if the bucket refuses connections, a command that only reads gives up, and one that writes uses its retries', async () => {
    const closed = await startS3FaultProxy(gateway.endpoint);
    await closed.close();
    const bucket = ['s3://far/away', '--s3-endpoint', closed.url, '--s3-retries', '3'];
    const list = await runInProcess(['list', '--from', ...bucket]);
    expect(list.stderr).toContain('failed 3 times, last with ECONNREFUSED');
    const imported = await runInProcess(['import', snapshot(), '--to', ...bucket]);
    expect(imported.stdout + imported.stderr).toContain('failed 4 times, last with ECONNREFUSED');
  });
});
