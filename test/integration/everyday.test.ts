// @programs etcd-any versitygw
/** Takes three members and a bucket through the everyday job, with the commands that an operator types. */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { minorOfAnyEtcd } from '../../tools/programs.ts';
import { DISTANT_SCHEDULE } from '../support/distant-schedule.ts';
import { type Cluster, STABLE_LEADER, startCluster } from '../support/etcd/cluster.ts';
import { until } from '../support/processes.ts';
import { initialClusterOf, newSites, startRestored } from '../support/restore/restored-cluster.ts';
import { runWarden, startDaemon } from '../support/run-warden.ts';
import { type Gateway, startGateway } from '../support/stores/s3-gateway.ts';
import { removeDirectory, temporaryDirectory } from '../support/watchdog.ts';

const STORE = 's3://backups/everyday';
const GARBAGE_BYTES = 5_000_000;
const READ_KEPT_KEYS = ['get', '--prefix', '/kept/'];

const minor = minorOfAnyEtcd();
const directory = temporaryDirectory('everyday');
let cluster: Cluster;
let gateway: Gateway;
let env: Record<string, string>;
let keptKeys: string;

beforeAll(async () => {
  [cluster, gateway] = await Promise.all([startCluster({ minor, members: 3, flags: STABLE_LEADER }), startGateway()]);
  await gateway.createBucket('backups');
  await cluster.fill({ keys: 200, valueBytes: 500, prefix: '/kept/' });
  keptKeys = await cluster.etcdctl(READ_KEPT_KEYS);
  env = {
    AWS_ENDPOINT_URL: gateway.endpoint,
    AWS_REGION: gateway.region,
    AWS_ACCESS_KEY_ID: gateway.accessKey,
    AWS_SECRET_ACCESS_KEY: gateway.secretKey,
    AWS_EC2_METADATA_DISABLED: 'true',
  };
});

afterAll(async () => {
  await Promise.all([cluster?.stop(), gateway?.stop()]);
  removeDirectory(directory);
});

/** Runs a command that must succeed, and returns what it prints. */
async function warden(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runWarden([...args, '--state-dir', join(directory, 'state')], { env });
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

const onCluster = (...args: string[]) => warden(...args, '--endpoints', cluster.endpoints.join(','));
const fetchSizes = () => Promise.all(cluster.members.map(async (member) => (await member.status()).dbSize));

async function restoreAndRead(name: string): Promise<string> {
  const [site] = await newSites(1, join(directory, name));
  const target = ['--data-dir', site!.dataDir, '--initial-cluster', initialClusterOf([site!]), '--initial-cluster-token', name];
  await warden('restore', '--latest', '--from', STORE, ...target);
  await using restored = await startRestored({ minor, sites: [site!], token: name });
  return await restored.etcdctl(READ_KEPT_KEYS);
}

// These tests run in order: each one depends on the state that the previous one left.
describe(`the everyday job on etcd ${minor}`, () => {
  test('backup stores a snapshot in the bucket that matches a member, and verify finds it intact', async () => {
    expect(await onCluster('backup', '--to', STORE)).toMatch(/\bproved\b/);
    const verified = JSON.parse(await warden('verify', '--from', STORE, '--json'));
    expect(verified.results).toMatchObject([{ store: 's3', outcome: 'ok', level: 'proved' }]);
  });

  test('compact removes the history of deleted keys', async () => {
    const { revision } = await cluster.fill({ keys: 500, valueBytes: GARBAGE_BYTES / 500, prefix: '/garbage/', compressible: false });
    await cluster.etcdctl(['del', '--prefix', '/garbage/']);
    await cluster.etcdctl(['put', '/later', 'a revision after the deletion']);
    const readGarbage = () => cluster.etcdctl(['get', '/garbage/00000000', '--keys-only', `--rev=${revision}`]);
    expect(await readGarbage()).toContain('/garbage/00000000');
    await onCluster('compact', '--keep', '1', '--yes');
    await expect(readGarbage()).rejects.toThrow('required revision has been compacted');
  });

  test('defrag shrinks the database of every member, and keeps the keys', async () => {
    expect(Math.min(...(await fetchSizes()))).toBeGreaterThan(GARBAGE_BYTES);
    // An older etcd would be refused for ten minutes after its start.
    await onCluster('defrag', '--all', '--settle', '0s', '--restart-quiet', '0s', '--yes');
    expect(Math.max(...(await fetchSizes()))).toBeLessThan(GARBAGE_BYTES / 5);
    expect(await cluster.etcdctl(READ_KEPT_KEYS)).toBe(keptKeys);
  });

  test('restore builds a data directory from the bucket, on which etcd serves the deleted keys', async () => {
    await cluster.etcdctl(['del', '--prefix', '/kept/']);
    expect(await restoreAndRead('first')).toBe(keptKeys);
  });

  test('the daemon becomes ready, backs up on schedule, prunes its earlier backup, and leaves one that restores', async () => {
    await cluster.etcdctl(['put', '/kept/new', 'written for the daemon']);
    const listIds = async (): Promise<string[]> =>
      JSON.parse(await warden('list', '--from', STORE, '--json')).backups.map(({ id }: { id: string }) => id);
    const main = {
      endpoints: cluster.endpoints,
      backup: { schedule: '*/3 * * * * *', jitter: '0s' },
      maintenance: { schedule: DISTANT_SCHEDULE },
      retention: { keepLast: 1 },
    };
    const stores = { bucket: { type: 's3', bucket: 'backups', prefix: 'everyday' } };
    await using daemon = await startDaemon({ clusters: { default: main }, stores }, { env });
    await until(async () => (await daemon.get('/readyz')).status === 200, daemon.output);
    // Retention keeps the manual backup for a day, because the rules and the leader have both changed since then.
    await until(async () => ((await daemon.metric('etcd_warden_backups_total', { outcome: 'complete' })) ?? 0) > 0, daemon.output);
    const scheduled = (await listIds()).toSorted().at(-1)!;
    await until(async () => !(await listIds()).includes(scheduled), daemon.output, { everyMs: 2_000 });
    expect(await daemon.stop()).toMatchObject({ code: 0 });
    expect(await restoreAndRead('second')).toBe('/kept/new\nwritten for the daemon\n');
  });
});
