// @programs etcd-3.6
/** An application with a third-party etcd client uses the cluster while etcd-warden works on it. */
import { join } from 'node:path';
import { Etcd3 } from 'etcd3';
import { expect, test, vi } from 'vitest';
import { runInProcess } from '../../support/run-in-process.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { fakeSystemd } from '../../support/fake-systemd.ts';
import { BREAKS, expectReplaced, runReplacement } from '../../support/etcd/member-replacement.ts';
import { initialClusterOf, newSites, startRestored } from '../../support/restore/restored-cluster.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const TTL_SECONDS = 20;

test('a lease, a lock, an election and a watch survive a backup, a defragmentation and a member replacement, and a restore has their data', async () => {
  const directory = temporaryDirectory('witness');
  await using cluster = await startCluster({ minor: '3.6', members: 3, changing: true });
  await using systemd = await fakeSystemd(directory);
  vi.stubEnv('PATH', `${systemd.bin}:${process.env['PATH']}`);
  const client = new Etcd3({ hosts: [...cluster.endpoints] });
  try {
    const lost: unknown[] = [];
    const lease = client.lease(TTL_SECONDS);
    lease.on('lost', (error) => lost.push(error));
    await lease.put('/witness/alive').value('yes');
    const lock = client.lock('work').ttl(TTL_SECONDS);
    await lock.acquire();
    const election = client.election('witness', TTL_SECONDS);
    const campaign = election.campaign('first');
    campaign.on('error', (error) => lost.push(error));
    await new Promise((resolve) => campaign.once('elected', resolve));
    const seen: number[] = [];
    const watcher = await client.watch().key('/witness/counter').create();
    watcher.on('put', ({ value }) => seen.push(Number(value.toString())));

    let count = 0;
    const write = async (): Promise<void> => void (await client.put('/witness/counter').value(String(++count)));
    const access = ['--endpoints', cluster.endpoints.join(',')];
    const store = join(directory, 'store');
    await write();
    // The three settle periods together exceed the TTL, so the leases survive only if they are renewed in the meantime.
    expect(await runInProcess(['defrag', '--all', '--yes', '--settle', '7s', ...access])).toMatchObject({ code: 0 });
    await write();
    const member = cluster.members[2]!;
    const gone = (await member.status()).memberId;
    const { unit, environmentFile } = systemd.unit(cluster, member);
    await BREAKS['its disk is gone']!(member, cluster, directory);
    await runReplacement({
      product: product({ directory: join(directory, 'product'), cluster }),
      member: 'm3',
      request: { dataPaths: { dataDir: member.dataDir, walDir: undefined }, managedBy: { unit, environmentFile } },
    });
    await expectReplaced(cluster, gone);
    await write();
    expect(await runInProcess(['backup', '--to', store, ...access])).toMatchObject({ code: 0 });
    await write();

    await until(
      () => seen.at(-1) === count,
      () => `the watch received ${seen.join(', ')}`,
    );
    expect(seen).toEqual([1, 2, 3, 4]);
    expect(lost).toEqual([]);
    expect(await client.get('/witness/alive').string()).toBe('yes');
    expect(await election.leader()).toBe('first');
    // The lock is still held, so a second attempt fails.
    await expect(client.lock('work').ttl(TTL_SECONDS).acquire()).rejects.toThrow('lock');
    await lock.release();

    const sites = await newSites(1, join(directory, 'restored'));
    const targetArgs = ['--data-dir', sites[0]!.dataDir, '--member', 'm1', '--initial-cluster', initialClusterOf(sites)];
    const restore = await runInProcess(['restore', '--latest', '--from', store, ...targetArgs, '--json']);
    await using restored = await startRestored({ minor: '3.6', sites, token: restore.json<{ token: string }>().token });
    const later = new Etcd3({ hosts: restored.members.map(({ endpoint }) => endpoint) });
    try {
      expect(await later.getAll().prefix('/witness/').strings()).toEqual({ '/witness/alive': 'yes', '/witness/counter': '3' });
    } finally {
      later.close();
    }
  } finally {
    vi.unstubAllEnvs();
    client.close();
  }
});
