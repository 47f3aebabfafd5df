// @programs etcd-3.6 versitygw
import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ListMultipartUploadsCommand } from '@aws-sdk/client-s3';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { CRASH_POINTS, type CrashPoint } from '../../../src/util/runtime/crash-points.ts';
import { readCatalog } from '../../../src/catalog/load.ts';
import type { Catalog } from '../../../src/catalog/types.ts';
import { runJob } from '../../../src/daemon/jobs/registry.ts';
import { withStores } from '../../../src/store/stores.ts';
import type { VerifyLine } from '../../../src/verify/verify.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { startGateway, type Gateway } from '../../support/stores/s3-gateway.ts';
import { product, type Product } from '../../support/product.ts';
import { runWarden } from '../../support/run-warden.ts';

/** Crash points that a backup without retention never reaches. */
const PRUNE_CRASH_POINTS: ReadonlySet<CrashPoint> = new Set(['before-retention', 'manifest-gone', 'mid-prune']);

let cluster: Cluster;
let gateway: Gateway;
let directory: string;
let subject: Product;
let bucket = 0;

beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 1 });
  // The values are incompressible, so that the data object is larger than one part of a multipart upload.
  await cluster.fill({ keys: 1600, valueBytes: 6000, seed: 3, compressible: false });
  gateway = await startGateway();
});
afterAll(async () => {
  await cluster?.stop();
  await gateway?.stop();
});
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'warden-crash-'));
  const name = `crash-${++bucket}`;
  await gateway.createBucket(name);
  subject = product({
    directory,
    cluster,
    s3: { gateway, bucket: name },
    // Backups run without the lock. A crashed holder keeps the lock until its lease expires, which is correct but would
    // slow these tests down.
    clusterOptions: { coordinate: false, retention: { keepLast: 1 } },
    options: { daemon: { sweepAge: '1s' } },
  });
  return () => rmSync(directory, { recursive: true, force: true });
});

describe('kill -9', () => {
  // All crashes use the same stores in sequence, so their leftovers accumulate until the end.
  test('at any step of a backup leaves either a complete backup or nothing visible, and the next start sweeps the leftovers', async () => {
    let left = 0;
    for (const point of CRASH_POINTS.filter((each) => !PRUNE_CRASH_POINTS.has(each))) {
      const crashed = await runWarden(['backup', '--config', subject.configPath], {
        env: { ETCD_WARDEN_TEST: '1', ETCD_WARDEN_CRASH_AT: point },
      });
      expect(crashed, `${point}: ${crashed.stderr}${crashed.stdout}`).toMatchObject({ signal: 'SIGKILL' });
      await expectCompleteOrNothing(point);
      left += await countUploads();
    }
    expect(left).toBeGreaterThan(0);

    const next = await subject.backup();
    await sweepUntilClean();
    const listed = await expectCompleteOrNothing('after the sweep');
    expect(listed.backups.at(-1)).toMatchObject({ id: next.id, state: 'complete' });
    expect(listed.anomalies).toEqual([]);
    expect(readdirSync(join(subject.disk, '.tmp'))).toEqual([]);
    expect(await countUploads()).toBe(0);
  });

  test.each([...PRUNE_CRASH_POINTS])('at %s removes a backup completely or not at all', async (point) => {
    await subject.backup();
    const second = await subject.backup();
    const crashed = await runWarden(['prune', '--config', subject.configPath], {
      env: { ETCD_WARDEN_TEST: '1', ETCD_WARDEN_CRASH_AT: point },
    });
    expect(crashed, crashed.stderr + crashed.stdout).toMatchObject({ signal: 'SIGKILL' });
    await expectNothingDamaged();

    await runJob({ kind: 'prune', request: { cluster: 'main' } }, subject.context());
    await sweepUntilClean();
    const listed = await expectNothingDamaged();
    expect(listed.backups.map((backup) => backup.id)).toEqual([second.id]);
    expect(listed.anomalies).toEqual([]);
  });
});

test('a sweep never touches files that etcd-warden did not create, however old they are', async () => {
  const { mkdirSync, utimesSync, writeFileSync } = await import('node:fs');
  await subject.backup();
  const foreign = [
    'main/notes.txt',
    'main/snapshot.db',
    'main/20261122T100000123Z-k3f9qa.db.zst.part',
    'other/20261122T100000123Z-k3f9qa.db.zst',
    '.tmp/upload-1',
  ].map((name) => join(subject.disk, name));
  mkdirSync(join(subject.disk, 'other'));
  for (const path of foreign) {
    writeFileSync(path, 'mine');
    utimesSync(path, new Date(0), new Date(0));
  }
  await sweepUntilClean();
  expect(foreign.filter((path) => !existsSync(path))).toEqual([]);
});

/** Asserts that every backup that a store lists is complete and intact there. */
async function expectCompleteOrNothing(when: string): Promise<Catalog> {
  const catalog = await readStores();
  for (const backup of catalog.backups) {
    for (const copy of backup.copies.filter((each) => each.manifest === 'present')) expect(copy, when).toMatchObject({ data: 'present' });
  }
  const lines = (await runJob(
    { kind: 'verify', request: { cluster: 'main', which: 'all', level: 'content' } },
    subject.context(),
  )) as readonly VerifyLine[];
  for (const line of lines) expect(line, when).toMatchObject({ outcome: 'ok', level: 'content' });
  return catalog;
}

async function expectNothingDamaged(): Promise<Catalog> {
  const catalog = await readStores();
  for (const backup of catalog.backups) expect(backup.state).not.toBe('damaged');
  return catalog;
}

async function readStores(): Promise<Catalog> {
  const { signal, logger } = subject.context();
  return withStores(subject.config, ['disk', 's3'], logger, (stores) => readCatalog(stores, 'main', { signal }));
}

/** Sweeps as the daemon does at startup, with the clock set past the grace period to avoid waiting. */
async function sweepUntilClean(): Promise<void> {
  await runJob({ kind: 'sweep', request: { cluster: 'main' } }, subject.context({ now: () => new Date(Date.now() + 60_000) }));
}

async function countUploads(): Promise<number> {
  const listed = await gateway.client.send(new ListMultipartUploadsCommand({ Bucket: `crash-${bucket}` }));
  return listed.Uploads?.length ?? 0;
}
