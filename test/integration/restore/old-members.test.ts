// @programs etcd-3.6
/** Members of an earlier cluster, or of an earlier run of the same restore, must not mix with the restored ones. */
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../../support/etcd/cluster.ts';
import { writeCertificates } from '../../support/network/certificates.ts';
import { product } from '../../support/product.ts';
import { initialClusterOf, newSites, type Site, startRestored } from '../../support/restore/restored-cluster.ts';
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

test('three hosts neither become three clusters, nor one cluster with two sets of data', async () => {
  const directory = temporaryDirectory('old-members');
  onTestFinished(() => removeDirectory(directory));
  const store = join(directory, 'store');
  {
    await using old = await startCluster({ minor: '3.6', members: 1 });
    expect(await runInProcess(['backup', '--endpoints', old.endpoints[0]!, '--to', store])).toMatchObject({ code: 0 });
  }
  const [mistyped, ...sites] = await newSites(4, directory);
  const first = sites[0]!;
  const restore = (site: Site, ...flags: string[]) =>
    runInProcess([
      'restore',
      '--latest',
      '--from',
      store,
      '--endpoints',
      mistyped!.client,
      '--data-dir',
      site.dataDir,
      '--replace',
      ...flags,
    ]);
  const member = ({ name }: Site, listed = sites): string[] => ['--member', name, '--initial-cluster', initialClusterOf(listed)];
  const commandsIn = ({ stderr }: { stderr: string }): string[][] =>
    Array.from(stderr.matchAll(/`etcd-warden (.*?)`/g), ([, line]) => line!.split(' '));

  // A typo costs nothing while no member has started.
  expect(await restore(first, ...member(first, sites.with(2, mistyped!)))).toMatchObject({ code: 0 });
  expect(await restore(first, ...member(first))).toMatchObject({ code: 0 });

  const split = await restore(first);
  expect(split).toMatchObject({ code: 14, stderr: expect.stringContaining('a cluster of 3 members') });
  expect(commandsIn(split)).toEqual([expect.arrayContaining(member(first)), expect.arrayContaining(member(first, [first]))]);

  const flags = ['--bump-revision', '2000000000'];
  for (const site of sites.slice(0, 2)) {
    expect(await restore(site, ...member(site), ...flags)).toMatchObject({ code: 0 });
    cpSync(site.dataDir, `${site.dataDir}-unstarted`, { recursive: true });
  }
  const write = async (value: string, started: readonly Site[]) => {
    const cluster = await startRestored({ minor: '3.6', sites: started, joining: sites, token: 'unused' });
    for (let index = 0; index < 5; index++) await cluster.etcdctl(['put', `k${index}`, value]);
    return cluster;
  };
  const check = async () => {
    const result = await runInProcess(['restore', '--check', first.client, '--record', `${first.dataDir}.restore.json`, '--json']);
    return [result.code, result.json<{ outcome: string }>().outcome];
  };
  {
    await using _ = await write('first', sites.slice(0, 2));
    // A late member joins, although this host shows that its peers have run.
    expect(await restore(sites[2]!, ...member(sites[2]!), ...flags)).toMatchObject({ code: 0 });
    await using _late = await startRestored({ minor: '3.6', sites: sites.slice(2), joining: sites, token: 'unused' });
    expect(await check()).toEqual([0, 'restored']);
  }
  const repeated = await restore(first, ...member(first), ...flags);
  expect(repeated).toMatchObject({ code: 14, stderr: expect.stringContaining('`--bump-revision 3000000000 --attempt 2`') });

  // Another tool can still repeat the restore on two hosts. The third then returns with other writes.
  for (const { dataDir } of sites.slice(0, 2)) {
    cpSync(dataDir, `${dataDir}.rolled-back-20270101T000000Z`, { recursive: true });
    rmSync(dataDir, { recursive: true });
    cpSync(`${dataDir}-unstarted`, dataDir, { recursive: true });
  }
  expect(await restore(first, ...member(first), ...flags)).toMatchObject({ code: 14 });
  {
    await using two = await write('second', sites.slice(0, 2));
    for (let index = 0; index < 20; index++) await two.etcdctl(['put', 'later', 'second']);
    await using _ = await startRestored({ minor: '3.6', sites: sites.slice(2), joining: sites, token: 'unused' });
    expect(await check()).toEqual([13, 'differs']);
  }
  expect(await runInProcess(commandsIn(repeated)[0]!)).toMatchObject({ code: 0 });
});

test("on the backup's host, a sole voter keeps its name, its URLs and TLS, also while it still runs", async () => {
  const directory = temporaryDirectory('old-members');
  onTestFinished(() => removeDirectory(directory));
  const { tls } = writeCertificates(directory);
  await using old = await startCluster({ minor: '3.6', members: 1, tls });
  const { name, peer, endpoint } = old.members[0]!;
  const access = ['--endpoints', endpoint, '--cacert', tls.caFile];
  const store = join(directory, 'store');
  expect(await runInProcess(['backup', ...access, '--to', store])).toMatchObject({ code: 0 });
  const restored = await runInProcess(['restore', '--latest', '--data-dir', join(directory, 'new'), '--from', store, ...access, '--json']);
  expect(restored.code, restored.stdout).toBe(0);
  const { members, steps, notes } = restored.json<{ members: unknown; steps: unknown; notes: string[] }>();
  expect(members).toMatchObject([{ name, peerUrls: [peer] }]);
  expect(JSON.stringify(steps)).toContain(`advertise-client-urls=${endpoint}`);
  expect(JSON.stringify(steps)).not.toContain('http://localhost');
  expect(notes).toContainEqual(expect.stringContaining('still running'));
});

test('the clone of a member that advertises 0.0.0.0 listens only on localhost', async () => {
  const directory = temporaryDirectory('old-members');
  onTestFinished(() => removeDirectory(directory));
  await using old = await startCluster({ minor: '3.6', members: 1, flags: ['--advertise-client-urls=http://0.0.0.0:2379'] });
  const snapshot = join(directory, 'snapshot.db');
  await old.etcdctl(['snapshot', 'save', snapshot]);
  const { endpoint } = old.members[0]!;
  await old.stop();
  const restored = await runInProcess(['restore', snapshot, '--data-dir', join(directory, 'clone'), '--endpoints', endpoint, '--json']);
  expect(restored.code, restored.stdout).toBe(0);
  expect(restored.json()).toMatchObject({ members: [{ name: 'default', peerUrls: ['http://localhost:2380'] }] });
  expect(JSON.stringify(restored.json<{ steps: unknown }>().steps)).not.toContain('0.0.0.0');
});
