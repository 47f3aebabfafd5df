// @programs etcd-3.4 etcd-3.5 etcd-3.6 etcd-3.7
/**
 * Tests rolling upgrades of restored clusters. etcd 3.4 and 3.5 load their members from the v2 store, but 3.6 only from
 * the bucket `members`. Any old member that a restore left in that bucket would reappear years later.
 */
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { checkRestored } from '../../../src/restore/check/check.ts';
import type { Builder } from '../../../src/restore/build/types.ts';
import { type EtcdMinor, variants } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { hashAt, rebuild } from '../../support/restore/rebuild.ts';
import { newSites, startRestored, type RestoredCluster } from '../../support/restore/restored-cluster.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const { signal } = new AbortController();

let directory: string;
beforeAll(() => {
  directory = temporaryDirectory('restore-upgrade');
  return () => removeDirectory(directory);
});

async function listMembers(cluster: RestoredCluster, index: number): Promise<unknown[]> {
  const endpoints = [cluster.members[index]!.direct];
  const { members } = JSON.parse(await cluster.etcdctl(['member', 'list', '--write-out=json'], { endpoints })) as {
    members: { name: string; peerURLs: string[]; isLearner?: boolean }[];
  };
  return members
    .map(({ name, peerURLs, isLearner }) => ({ name, peerURLs, isLearner: isLearner ?? false }))
    .toSorted((a, b) => a.name.localeCompare(b.name));
}

describe.each<[string, Builder, number]>([
  ['etcd-warden', 'native', 3],
  ["etcd's own tool", 'etcdutl', 1],
])('a cluster built by %s', (_who, builder, count) => {
  test('3.4 -> 3.5 -> 3.6 -> 3.7: every member lists exactly the restored members', async () => {
    const file = join(directory, `${builder}.db`);
    {
      // The source has three members with different names and addresses. None of them may remain.
      await using source = await startCluster({ minor: '3.4', members: 3 });
      await source.fill({ keys: 200, valueBytes: 100 });
      await source.etcdctl(['put', 'kept', 'value']);
      await source.etcdctl(['snapshot', 'save', file], { endpoints: [source.members[0]!.direct] });
    }
    const sites = await newSites(count, join(directory, builder));
    const named = sites.map((site, index) => ({ ...site, name: `new-${index}` }));
    const { record } = await rebuild({ file, minor: '3.4', sites: named, builder });
    await using cluster = await startRestored({ minor: '3.4', sites: named, token: record.token, flags: ['--snapshot-count=10'] });
    const expected = named.map(({ name, peer }) => ({ name, peerURLs: [peer], isLearner: false }));
    expect(await checkRestored({ compareRecord: record, access: cluster.access(), signal, progress: () => {} })).toMatchObject({
      outcome: 'restored',
    });
    for (const minor of ['3.5', '3.6', '3.7'] as const) {
      await cluster.upgrade(minor);
      // etcd 3.6 refuses to replay the entries that 3.4 logs for each /health probe. Every cluster, restored or not,
      // needs a Raft snapshot in between. Before 3.7.4, so do the entries of 3.5: doctor/upgrade.test.ts upgrades without one.
      for (let index = 0; index < 15; index++) await cluster.etcdctl(['put', 'turn', `${minor}-${index}`]);
      for (const index of named.keys()) expect(await listMembers(cluster, index), `${minor}, member ${index}`).toEqual(expected);
      // The data at the restored revision is unchanged.
      for (const { client } of named) expect((await hashAt(client, BigInt(record.revision))).hash, minor).toBe(record.hash);
    }
    expect(await checkRestored({ compareRecord: record, access: cluster.access(), signal, progress: () => {} })).toMatchObject({
      outcome: 'restored',
    });
    await cluster.etcdctl(['put', 'after', 'x']);
  });
});

const UPGRADES = variants<[EtcdMinor, EtcdMinor]>([['3.6', '3.7']], [['3.5', '3.6']]);

test.each(UPGRADES)('etcd %s starts on the backup of its first member that runs %s', async (old, next) => {
  const at = (name: string): string => join(directory, `half-${old}-${name}`);
  {
    await using source = await startCluster({ minor: old });
    await source.etcdctl(['snapshot', 'save', at('seed.db')]);
  }
  {
    const sites = await newSites(2, at('members'));
    const { record } = await rebuild({ file: at('seed.db'), minor: old, sites, builder: 'native' });
    await using cluster = await startRestored({ minor: old, sites, token: record.token });
    await cluster.upgrade(next, 1);
    await cluster.etcdctl(['put', 'kept', 'newest']);
    const { client } = sites[0]!;
    expect(await runInProcess(['backup', '--endpoints', client, '--member', client, '--to', at('store')])).toMatchObject({ code: 0 });
  }
  const sites = await newSites(1, at('restored'));
  const { name, peer, client, dataDir } = sites[0]!;
  const target = ['--initial-cluster', `${name}=${peer}`, '--data-dir', dataDir, '--endpoints', client];
  const result = await runInProcess(['restore', '--latest', '--from', at('store'), '--etcd-version', old, '--json', ...target]);
  expect(result.json()).toMatchObject({ etcd: old });
  await using restored = await startRestored({ minor: old, sites, token: result.json<{ token: string }>().token });
  expect(await restored.etcdctl(['get', 'kept', '--print-value-only'])).toBe('newest\n');
});
