// @programs etcd-3.6 versitygw
/**
 * Runs the full lifecycle of backups on S3 services with default settings. A proxy in front of a real server imitates
 * each service's quirks.
 */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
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
  // The database exceeds 8 MiB, so that it is uploaded in parts.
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
