// @programs etcd etcd-3.6
/**
 * Every etcd that is started with its defaults has the same cluster ID and member ID. These tests check that none is
 * mistaken for another.
 */
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { minorsUnderTest, program, type EtcdMinor } from '../../../tools/programs.ts';
import { runInProcess, type CliResult } from '../../support/run-in-process.ts';
import { startPlainEtcd, type PlainEtcd } from '../../support/etcd/plain-etcd.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { run } from '../../support/processes.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

let directory: string;
let running: PlainEtcd[];
beforeEach(() => {
  directory = temporaryDirectory('same-ids');
  running = [];
});
afterEach(async () => {
  await Promise.all(running.map((etcd) => etcd.stop()));
  removeDirectory(directory);
});

/** @param name the name of the data directory */
async function startEtcdWithKeys(minor: EtcdMinor, name: string, keys: number): Promise<PlainEtcd> {
  const etcd = await startPlainEtcd(minor, join(directory, name));
  running.push(etcd);
  await etcd.fill(keys);
  return etcd;
}

const backup = ({ endpoint }: PlainEtcd, ...more: string[]): Promise<CliResult> =>
  runInProcess(['backup', '--endpoints', endpoint, '--to', join(directory, 'store'), '--prune', '--keep-last', '1', ...more]);

async function listBackupIds(): Promise<string[]> {
  const { backups } = (await runInProcess(['list', '--from', join(directory, 'store'), '--json'])).json<{ backups: { id: string }[] }>();
  return backups.map(({ id }) => id);
}

describe.each(minorsUnderTest())('etcd %s', (minor) => {
  test('the only backup of an etcd is kept when its data directory was deleted and a different etcd with the same keys is backed up', async () => {
    const first = await startEtcdWithKeys(minor, 'first', 5);
    expect((await backup(first)).code).toBe(0);
    const kept = await listBackupIds();
    await first.stop();
    const second = await startEtcdWithKeys(minor, 'second', 20);
    const refused = await backup(second);
    expect(refused).toMatchObject({ code: 14, stderr: expect.stringContaining('--accept-cluster') });
    expect(await listBackupIds()).toEqual(kept);
    expect((await backup(second, '--accept-cluster')).code).toBe(0);
    expect((await backup(second)).code).toBe(0);
    expect(await listBackupIds()).toEqual([...kept, expect.any(String)]);
  });
});

test('an etcdutl restore with the same name, URLs and token does not continue the history, with or without bumped revisions', async () => {
  const before = await startEtcdWithKeys('3.6', 'before', 30);
  expect((await backup(before)).code).toBe(0);
  const snapshot = join(directory, 'snapshot.db');
  await before.etcdctl('snapshot', 'save', snapshot);
  await before.etcdctl('put', 'after', 'the snapshot');
  expect((await backup(before)).code).toBe(0);
  const kept = await listBackupIds();
  await before.stop();
  for (const [name, ...flags] of [['plain'], ['raised', '--bump-revision', '1000000000', '--mark-compacted']]) {
    await run(program('etcdutl', '3.6'), ['snapshot', 'restore', snapshot, `--data-dir=${join(directory, name!)}`, ...flags]);
    const etcd = await startEtcdWithKeys('3.6', name!, 40);
    expect(await backup(etcd)).toMatchObject({ code: 14, stderr: expect.stringContaining('does not match its earlier backups') });
    await etcd.stop();
  }
  expect(await listBackupIds()).toEqual(kept);
});

test('keys from one etcd are not written to a different etcd with the same IDs', async () => {
  const dev = await startEtcdWithKeys('3.6', 'dev', 5);
  const production = await startEtcdWithKeys('3.6', 'production', 3);
  expect((await backup(dev)).code).toBe(0);
  const put = (etcd: PlainEtcd, ...more: string[]): Promise<CliResult> =>
    runInProcess(['get', 'latest', 'k5', '--put', '--yes', '--from', join(directory, 'store'), '--endpoints', etcd.endpoint, ...more]);
  expect(await put(production)).toMatchObject({ code: 14, stderr: expect.stringContaining('belong to different etcd clusters') });
  expect(await production.etcdctl('get', 'k5')).toBe('');
  await dev.etcdctl('del', 'k5');
  expect((await put(dev)).code).toBe(0);
  expect(await dev.etcdctl('get', 'k5', '--print-value-only')).toBe('v5\n');
  expect((await put(production, '--accept-cluster')).code).toBe(0);
});

test('two concurrent first backups belong to one generation, and the next backup prunes them', async () => {
  const etcd = await startEtcdWithKeys('3.6', 'etcd', 20);
  const both = await Promise.all([backup(etcd, '--no-coordinate'), backup(etcd, '--no-coordinate')]);
  expect(both.map(({ code }) => code)).toEqual([0, 0]);
  expect((await backup(etcd)).code).toBe(0);
  expect(await listBackupIds()).toHaveLength(1);
});

test('status and doctor do not report a cluster as protected by the backups of a different cluster', async () => {
  const backedUp = await startEtcdWithKeys('3.6', 'backed-up', 3);
  expect((await backup(backedUp)).code).toBe(0);
  await using other = await startCluster({ minor: '3.6', members: 1 });
  const from = ['--endpoints', other.endpoints[0]!, '--from', join(directory, 'store')];
  const status = await runInProcess(['status', ...from]);
  expect(status).toMatchObject({ code: 1, stdout: expect.stringMatching(/do not belong to this cluster: .*the cluster ID is/) });
  expect((await runInProcess(['doctor', ...from])).stdout).toContain('the stored backups do not belong to this cluster');
});
