// @programs age etcd etcd-3.6 versitygw zstd
/**
 * Tests the verification of stored backups: on every minor version, from S3, encrypted, damaged in the store, and on
 * the daemon's schedule.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { runJob, type JobRequest } from '../../../src/daemon/jobs/registry.ts';
import type { VerifyLine } from '../../../src/verify/verify.ts';
import { minorsUnderTest, program } from '../../../tools/programs.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { startGateway, type Gateway } from '../../support/stores/s3-gateway.ts';
import { run, until } from '../../support/processes.ts';
import { product, type Product } from '../../support/product.ts';
import { readManifest } from '../../support/restore/recover.ts';
import { startDaemon } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { DISTANT_SCHEDULE } from '../../support/distant-schedule.ts';

type VerifyRequest = Extract<JobRequest, { kind: 'verify' }>['request'];

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory('verify');
  return () => removeDirectory(directory);
});

async function verify(instance: Product, request: Partial<VerifyRequest> = {}): Promise<readonly VerifyLine[]> {
  return (await runJob(
    { kind: 'verify', request: { cluster: 'main', which: 'all', level: 'proved', ...request } },
    instance.context(),
  )) as VerifyLine[];
}

const dataObject = (disk: string): string =>
  join(
    disk,
    'main',
    readdirSync(join(disk, 'main')).find((name) => /\.db\.zst(\.age)?$/.test(name))!,
  );

/** Writes puts and deletes, compacts, and then writes again. */
async function writeHistory(cluster: Cluster): Promise<void> {
  await cluster.fill({ keys: 50, valueBytes: 3_000, seed: 6 });
  const { header } = JSON.parse(await cluster.etcdctl(['put', 'again', '1', '-w', 'json'])) as { header: { revision: number } };
  await cluster.etcdctl(['del', 'again']);
  await cluster.etcdctl(['compact', String(header.revision)]);
  await cluster.etcdctl(['put', 'again', '2']);
}

test.each(minorsUnderTest())('a backup of etcd %s is proved again without querying a member', async (minor) => {
  const cluster = await startCluster({ minor, members: 1 });
  let instance: Product;
  let keyCount: number;
  try {
    await writeHistory(cluster);
    const counted = JSON.parse(await cluster.etcdctl(['get', '', '--prefix', '--limit=1', '--keys-only', '-w', 'json'])) as {
      count: number;
    };
    keyCount = counted.count;
    // Disable coordination, so that the lock key is not counted.
    instance = product({ directory, cluster, clusterOptions: { coordinate: false } });
    const { id, revision } = await instance.backup();
    expect(readManifest(instance.disk, { id, revision }).proof).toMatchObject({ members: ['m1'] });
  } finally {
    await cluster.stop();
  }
  expect(await verify(instance)).toMatchObject([{ level: 'proved', outcome: 'ok', keyCount }]);
});

describe('with one cluster', () => {
  let cluster: Cluster;
  let gateway: Gateway;
  beforeAll(async () => {
    [cluster, gateway] = await Promise.all([startCluster({ minor: '3.6', members: 1 }), startGateway()]);
    await writeHistory(cluster);
  });
  afterAll(async () => {
    await cluster[Symbol.asyncDispose]();
    await gateway[Symbol.asyncDispose]();
  });

  test('an encrypted backup on disk and in S3 is proved with the identity, and only its stored bytes are checked without it', async () => {
    const keys = await run(program('age-keygen'), []);
    const identityFile = join(directory, 'identity');
    writeFileSync(identityFile, keys, { mode: 0o600 });
    const recipient = /public key: (\S+)/.exec(keys)![1]!;
    await gateway.createBucket('verify');
    const s3 = { gateway, bucket: 'verify' };
    const instance = product({ directory, cluster, s3, clusterOptions: { encryption: { recipients: [recipient], identityFile } } });
    await instance.backup();
    expect(await verify(instance)).toMatchObject([
      { store: 'disk', level: 'proved', outcome: 'ok' },
      { store: 's3', level: 'proved', outcome: 'ok' },
    ]);
    expect(await verify(instance, { store: 's3' })).toHaveLength(1);
    const withoutIdentity = product({ directory, cluster, s3, clusterOptions: { encryption: { recipients: [recipient] } } });
    for (const line of await verify(withoutIdentity))
      expect(line).toMatchObject({ level: 'stored', outcome: 'ok', reason: expect.stringContaining('no identity') });
  });

  test('a flipped bit anywhere in the object is detected at every level', async () => {
    const instance = product({ directory, cluster });
    await instance.backup();
    const path = dataObject(instance.disk);
    const intact = readFileSync(path);
    const regions = { header: 2, frame: Math.floor(intact.length / 2), table: intact.length - 15, footer: intact.length - 1 };
    for (const [region, at] of Object.entries(regions)) {
      const damaged = Buffer.from(intact);
      damaged[at]! ^= 4;
      writeFileSync(path, damaged);
      for (const level of ['stored', 'content', 'proved'] as const)
        expect(await verify(instance, { level }), region).toMatchObject([
          { level, outcome: 'failed', code: expect.any(String), reason: expect.any(String) },
        ]);
    }
    writeFileSync(path, intact);
    expect(await verify(instance)).toMatchObject([{ level: 'proved', outcome: 'ok' }]);
  });

  test('the daemon re-verifies the newest backup on schedule, reports the time in its metrics, and is not ready when the backup is damaged', async () => {
    const configWith = (schedule: string) => ({
      clusters: {
        main: { endpoints: cluster.endpoints, backup: { schedule, stores: ['disk'] }, verify: { schedule: '* * * * * *' } },
      },
      stores: { disk: { type: 'local', path: join(directory, 'backups') } },
    });
    await using daemon = await startDaemon(configWith(DISTANT_SCHEDULE));
    const count = (outcome: string): Promise<number | undefined> =>
      daemon.metric('etcd_warden_verifications_total', { outcome, level: 'proved', store: 'disk' });
    await until(
      async () =>
        ((await count('ok')) ?? 0) >= 2 &&
        (await daemon.metric('etcd_warden_verify_last_success_timestamp_seconds', { level: 'proved' })) !== undefined,
      () => `no second verification:\n${daemon.output()}`,
    );
    expect(await daemon.metric('etcd_warden_verify_failed')).toBe(0);
    expect((await daemon.get('/readyz')).status).toBe(200);
    // With a schedule, the daemon replaces a damaged backup at once, and the failure can clear between two polls.
    daemon.reload(configWith('off'));
    await until(
      async () => (await daemon.metric('etcd_warden_backup_next_timestamp_seconds')) === undefined,
      () => `the schedule is still active:\n${daemon.output()}`,
    );
    const path = dataObject(join(directory, 'backups'));
    const bytes = readFileSync(path);
    bytes[bytes.length - 100]! ^= 1;
    writeFileSync(path, bytes);
    await until(
      async () => (await daemon.metric('etcd_warden_verify_failed')) === 1,
      () => `the damage was not detected:\n${daemon.output()}`,
    );
    const ready = await daemon.get('/readyz');
    expect(ready.status).toBe(503);
    expect(ready.body).toContain('verification-failed');
    expect(await count('failed')).toBeGreaterThan(0);
    expect(daemon.log().find(({ message }) => String(message).includes('do not restore from this copy'))).toBeDefined();
  });
});
