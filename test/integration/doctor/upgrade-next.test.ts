// @programs etcd
/** Tests the upgrade to the pre-release of etcd 3.8, which only `npm run test:all` builds. */
import { copyFileSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { inspectDataDir } from '../../../src/data-dir/data-dir.ts';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const [STABLE, NEXT] = ['3.7', '3.8'] as const;
const directory = temporaryDirectory('upgrade-next');
afterAll(() => removeDirectory(directory));

test.runIf(minorsUnderTest().includes(NEXT))(
  'doctor prepares the upgrade to 3.8, and backups are proved and restored after it',
  async () => {
    const dataDir = join(directory, 'data');
    {
      await using before = await startCluster({ minor: STABLE, dataDir, flags: ['--max-snapshots=3', '--v2-deprecation=write-only'] });
      await before.etcdctl(['put', 'kept', 'value']);
      const { stdout } = await runInProcess(['doctor', '--upgrade', NEXT, '--endpoints', before.endpoints.join()]);
      for (const flag of ['--max-snapshots', '--v2-deprecation'])
        expect(stdout).toContain(`m1 uses ${flag}, which etcd 3.8 no longer supports`);
      expect(stdout).toContain('3.8.0 or later');
    }
    await using after = await startCluster({ minor: NEXT, dataDir });
    await until(
      async () => (await after.etcdctl(['endpoint', 'status', '-w', 'json'])).includes('"storageVersion":"3.8.0"'),
      'etcd has not migrated its data',
    );
    const { configPath, backup } = product({ directory, cluster: after });
    const warden = (...args: string[]) => runInProcess([...args, '--config', configPath]);
    expect((await warden('doctor', '--upgrade', NEXT)).stdout).toContain('no member needs this upgrade');
    expect((await backup()).proof).toBeDefined();
    const restored = join(directory, 'restored');
    const peer = 'http://127.0.0.1:1';
    const member = ['--name', 'm1', '--initial-cluster', `m1=${peer}`, '--initial-advertise-peer-urls', peer];
    expect(await warden('restore', 'latest', '--data-dir', restored, ...member, '--yes')).toMatchObject({ code: 0 });
    await using started = await startCluster({ minor: NEXT, dataDir: restored });
    expect(await started.etcdctl(['get', 'kept', '--print-value-only'])).toBe('value\n');
  },
);

test('a database that is older than its raft snapshot is detected without .snap files, which etcd 3.8 does not write', async () => {
  await using cluster = await startCluster({ minor: minorsUnderTest().at(-1)!, flags: ['--snapshot-count=10'] });
  const member = cluster.members[0]!;
  const snap = join(member.dataDir, 'member/snap');
  const snapFiles = (): string[] => readdirSync(snap).filter((name) => name.endsWith('.snap'));
  await member.stop();
  copyFileSync(join(snap, 'db'), join(directory, 'older.db'));
  await member.restart();
  for (let put = 0; put < 15; put++) await cluster.etcdctl(['put', 'key', String(put)]);
  await member.stop();
  for (const name of snapFiles()) rmSync(join(snap, name));
  const damage = async () => (await inspectDataDir({ dataDir: member.dataDir, walDir: undefined }, new AbortController().signal)).damage;
  expect(await damage()).toEqual([]);
  copyFileSync(join(directory, 'older.db'), join(snap, 'db'));
  expect(await damage()).toEqual([expect.stringContaining('is older than its raft snapshot')]);
});
