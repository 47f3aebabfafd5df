// @programs etcd-3.6
/** One of three members is restored as a cluster of one, and the other two keep their quorum. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../../support/etcd/cluster.ts';
import { product } from '../../support/product.ts';
import { initialClusterOf, newSites, startRestored } from '../../support/restore/restored-cluster.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

test('the check fails while members of the old cluster run, unless they are accepted', async () => {
  const directory = temporaryDirectory('old-members');
  onTestFinished(() => removeDirectory(directory));
  await using old = await startCluster({ minor: '3.6', members: 3 });
  const store = join(directory, 'store');
  const snapshot = join(directory, 'snapshot.db');
  expect(await runInProcess(['backup', '--endpoints', old.endpoints[0]!, '--to', store])).toMatchObject({ code: 0 });
  expect(await runInProcess(['export', 'latest', snapshot, '--from', store])).toMatchObject({ code: 0 });
  await old.members[0]!.stop();

  const sites = [{ ...(await newSites(1, directory))[0]!, client: old.endpoints[0]! }];
  const { name, dataDir, client } = sites[0]!;
  const member = ['--name', name, '--initial-cluster', initialClusterOf(sites), '--data-dir', dataDir, '--endpoints', client];
  const restored = await runInProcess(['restore', snapshot, ...member]);
  // A restore from a file opens no store, so it cannot record itself.
  expect(restored).toMatchObject({ code: 0, stdout: expect.stringContaining('etcd-warden accept-cluster') as string });
  await using _ = await startRestored({ minor: '3.6', sites, token: 'unused' });

  const { configPath } = product({ directory, cluster: old });
  const check = async (...flags: string[]) => {
    const args = ['restore', '--check', client, '--record', `${dataDir}.restore.json`, '--config', configPath, '--json', ...flags];
    const result = await runInProcess(args);
    const { outcome, warnings } = result.json<{ outcome: string; warnings: string[] }>();
    return { code: result.code, outcome, oldMembers: warnings.length };
  };
  expect(await check()).toEqual({ code: 14, outcome: 'old-members', oldMembers: 2 });
  expect(await check('--accept-old-members')).toEqual({ code: 0, outcome: 'restored', oldMembers: 2 });
  await old.stop();
  expect(await check()).toEqual({ code: 0, outcome: 'restored', oldMembers: 0 });
});
