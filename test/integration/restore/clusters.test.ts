// @programs etcd etcd-3.5 etcd-3.6
/**
 * Starts real clusters of every size and minor version on data directories that etcd-warden built. The result is
 * compared with what the source members reported, not only with the restore record.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { minorsUnderTest, type EtcdMinor } from '../../../tools/programs.ts';
import type { MemberHash } from '../../../src/etcd/types.ts';
import type { RestoreRecord } from '../../../src/format/types.ts';
import { checkRestored } from '../../../src/restore/check/check.ts';
import { startCluster, type ClusterOptions } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { hashAt, rebuild } from '../../support/restore/rebuild.ts';
import { newSites, startRestored, type RestoredCluster, type Site } from '../../support/restore/restored-cluster.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const { signal } = new AbortController();

let directory: string;
beforeAll(() => {
  directory = temporaryDirectory('restore-clusters');
  return () => removeDirectory(directory);
});

interface Source {
  readonly file: string;
  readonly revision: bigint;
  /** The hash that the source member reported at the snapshot revision. */
  readonly hash: MemberHash;
}

/** Takes a snapshot with every kind of history that etcd keeps: overwritten and deleted keys, a compaction between them, and leases. */
async function snapshotWithHistory(minor: EtcdMinor, name: string): Promise<Source> {
  await using cluster = await startCluster({ minor });
  const ctl = cluster.etcdctl;
  await cluster.fill({ keys: 400, valueBytes: 300 });
  await ctl(['del', '/fill/000001', '--prefix']);
  await ctl(['put', 'kept', 'first']);
  await ctl(['put', 'kept', 'second']);
  const [, lease] = /lease ([0-9a-f]+) granted/.exec(await ctl(['lease', 'grant', '3600'])) ?? [];
  await ctl(['put', 'leased', 'for an hour', `--lease=${lease}`]);
  await ctl(['del', 'leased']);
  const deletion = (await cluster.members[0]!.status()).revision;
  await ctl(['put', 'leased', 'again', `--lease=${lease}`]);
  // Compact exactly at a deletion, where releases differ in what they keep (etcd #18274).
  await ctl(['compact', String(deletion)]);
  await cluster.fill({ keys: 60, valueBytes: 300, seed: 2 });
  return await takeSnapshot(cluster, name);
}

type SourceCluster = Awaited<ReturnType<typeof startCluster>>;

async function takeSnapshot(
  cluster: SourceCluster,
  name: string,
  credentials?: { readonly user: string; readonly password: string },
): Promise<Source> {
  const file = join(directory, `${name}.db`);
  const endpoint = cluster.members[0]!.direct;
  const hash = await hashAt(endpoint, 0n, credentials);
  await cluster.etcdctl(['snapshot', 'save', file], { endpoints: [endpoint] });
  return { file, revision: hash.currentRevision, hash };
}

/** @returns the outcome with its reasons, so that a failed assertion shows them */
async function runCheck(
  record: RestoreRecord,
  cluster: RestoredCluster,
): Promise<{ readonly outcome: string; readonly reasons: readonly string[] }> {
  const { outcome, reasons } = await checkRestored({
    compareRecord: record,
    access: cluster.access(),
    signal,
    progress: () => {},
    timeoutMs: 30_000,
  });
  return { outcome, reasons };
}

const RESTORED = { outcome: 'restored', reasons: [] };

/** Asserts that all members, including any that joined later, reach the same revision with the same data. */
async function expectSameData(cluster: RestoredCluster): Promise<void> {
  let hashes: MemberHash[] = [];
  await until(
    async () => {
      hashes = [];
      for (const member of cluster.members) hashes.push(await hashAt(member.direct, 0n));
      return new Set(hashes.map(({ currentRevision, compactRevision }) => `${currentRevision}/${compactRevision}`)).size === 1;
    },
    () =>
      `members stay at different revisions: ${hashes.map(({ currentRevision, compactRevision }) => `${currentRevision}/${compactRevision}`).join(', ')}`,
    { everyMs: 100 },
  );
  expect(new Set(hashes.map(({ hash }) => hash)).size, JSON.stringify(hashes.map(({ hash }) => hash))).toBe(1);
}

async function exercise(cluster: RestoredCluster): Promise<void> {
  const ctl = cluster.etcdctl;
  for (let index = 0; index < 20; index++) await ctl(['put', `after/${index}`, 'x'.repeat(500)]);
  await ctl(['del', 'after/1', '--prefix']);
  const status = await cluster.members[0]!.status();
  await ctl(['compact', String(status.revision)]);
  await ctl(['defrag']);
}

async function restartAll(cluster: RestoredCluster): Promise<void> {
  // Simulate a power loss. On a graceful stop, the leader would spend seconds trying to transfer leadership.
  await Promise.all(cluster.members.map((member) => member.kill()));
  await Promise.all(cluster.members.map((member) => member.restart({ wait: false })));
  await Promise.all(cluster.members.map((member) => member.waitHealthy()));
}

async function readValue(cluster: RestoredCluster, key: string): Promise<string> {
  return (await cluster.etcdctl(['get', key, '--print-value-only'])).trimEnd();
}

describe.each(minorsUnderTest())('etcd %s', (minor) => {
  let source: Source;
  beforeAll(async () => {
    source = await snapshotWithHistory(minor, `history-${minor}`);
  });

  test('three members from different builders form one cluster with the source data, which replicates to a fourth member and keeps working', async () => {
    const sites = await newSites(3, join(directory, `three-${minor}`));
    const [first, second, third] = sites as [Site, Site, Site];
    const build = { file: source.file, minor, sites };
    const built = [
      await rebuild({ ...build, make: [first], builder: 'native' }),
      await rebuild({ ...build, make: [second], builder: 'etcdutl' }),
      await rebuild({ ...build, make: [third], builder: 'native', content: { defragmented: true } }),
    ];
    expect(built.map(({ builder }) => builder.name)).toEqual(['native', 'etcdutl', 'native']);
    const { record } = built[0]!;
    for (const other of built) {
      expect(other.record).toMatchObject({
        clusterId: record.clusterId,
        hash: source.hash.hash,
        revision: String(source.revision),
        compactRevision: String(source.hash.compactRevision),
      });
    }
    await using cluster = await startRestored({ minor, sites, token: record.token });
    expect(await runCheck(record, cluster)).toEqual(RESTORED);
    expect((await hashAt(first.client, source.revision)).hash).toBe(source.hash.hash);
    expect(await readValue(cluster, 'kept')).toBe('second');
    expect(await readValue(cluster, 'leased')).toBe('again');

    const [fourth] = await newSites(1, join(directory, `fourth-${minor}`));
    await cluster.grow({ ...fourth!, name: 'm4' });
    await expectSameData(cluster);
    await exercise(cluster);
    await expectSameData(cluster);
    await restartAll(cluster);
    await expectSameData(cluster);
    expect(await readValue(cluster, 'kept')).toBe('second');
  });

  test('after a revision bump, old watches fail with ErrCompacted, the next write gets the next revision, and the check passes', async () => {
    const sites = await newSites(1, join(directory, `raised-${minor}`));
    const { record } = await rebuild({ file: source.file, minor, sites, content: { bump: { by: 1_000_000n } } });
    const target = source.revision + 1_000_000n;
    expect(record).toMatchObject({ revision: String(target), compactRevision: String(target), raisedFrom: String(source.revision) });
    await using cluster = await startRestored({ minor, sites, token: record.token });
    expect(await runCheck(record, cluster)).toEqual(RESTORED);
    await expect(cluster.etcdctl(['watch', 'kept', `--rev=${source.revision}`])).rejects.toThrow(/required revision has been compacted/);
    expect(await readValue(cluster, 'kept')).toBe('second');
    // The bump has added no key.
    expect((await cluster.etcdctl(['get', '', '--from-key', '--keys-only'])).split('\n')[0]).toBe('/fill/00000000');
    await cluster.etcdctl(['put', 'next', 'x']);
    expect((await cluster.members[0]!.status()).revision).toBe(target + 1n);
    // The check must now request the recorded revision by number. It is the compacted revision, which etcd only hashes
    // since 3.4.27 and 3.5.10.
    expect(await runCheck(record, cluster)).toMatchObject(minor === '3.4' ? { outcome: 'inconclusive' } : RESTORED);
    await restartAll(cluster);
    expect((await cluster.members[0]!.status()).revision).toBe(target + 1n);
    if (minor !== '3.7') return;
    // Only one version grows, because waiting for two-member elections would take half the run time of this file.
    const [more] = await newSites(1, join(directory, 'raised-more'));
    await cluster.grow({ ...more!, name: 'm2' });
    await expectSameData(cluster);
  });
});

test('five members can be built in one run', async () => {
  const minor = '3.7';
  const file = join(directory, `history-${minor}.db`);
  // The tests above create this file. If this test runs alone, it takes its own snapshot.
  const source = existsSync(file) ? { file } : await snapshotWithHistory(minor, 'five');
  const sites = await newSites(5, join(directory, `five-${minor}`));
  const { record, targets } = await rebuild({ file: source.file, minor, sites });
  expect(targets.map(({ member }) => member)).toEqual(sites.map(({ name }) => name));
  await using cluster = await startRestored({ minor, sites, token: record.token });
  expect(await runCheck(record, cluster)).toEqual(RESTORED);
  await exercise(cluster);
  await expectSameData(cluster);
  await restartAll(cluster);
  await expectSameData(cluster);
});

test('two attempts on the same addresses never talk to each other', async () => {
  const source = await snapshotWithHistory('3.5', 'attempts');
  const sites = await newSites(3, join(directory, 'attempts'));
  const again = sites.map((site) => ({ ...site, dataDir: `${site.dataDir}-2` }));
  const first = await rebuild({ file: source.file, minor: '3.5', sites });
  const second = await rebuild({ file: source.file, minor: '3.5', sites: again, attempt: 2 });
  expect(second.record.clusterId).not.toBe(first.record.clusterId);
  // The operator forgot to clean the third host, so the other attempt starts there.
  const mixed = [...sites.slice(0, 2), again[2]!];
  await using cluster = await startRestored({ minor: '3.5', sites: mixed, token: first.record.token, wait: false });
  await Promise.all(cluster.members.slice(0, 2).map((member) => member.waitHealthy()));
  const foreignMember = cluster.members[2]!;
  await until(
    () => /cluster ID mismatch/.test(foreignMember.output() + cluster.members[0]!.output()),
    'no member noticed the other cluster',
  );
  await cluster.etcdctl(['put', 'only', 'here'], { endpoints: [sites[0]!.client] });
  // The foreign member has no quorum, so it never serves clients. The other members continue without it, and the check names it.
  expect(foreignMember.output()).not.toContain('ready to serve client requests');
  const early = await checkRestored({
    compareRecord: first.record,
    access: cluster.access(),
    signal,
    progress: () => {},
    timeoutMs: 1_000,
  });
  expect(early.outcome).toBe('waiting');
  expect(early.reasons.join()).toMatch(/m3 \(\w+\) did not respond/);
  // With the correct data directory, the three members form one cluster.
  await foreignMember.kill();
  await using right = await startRestored({ minor: '3.5', sites: [sites[2]!], token: first.record.token, joining: sites });
  const access = cluster.access({ endpoints: [...sites.slice(0, 2).map(({ client }) => client), right.members[0]!.endpoint] });
  expect(await checkRestored({ compareRecord: first.record, access, signal, progress: () => {}, timeoutMs: 30_000 })).toMatchObject(
    RESTORED,
  );
});
describe('a source cluster with special contents', () => {
  const root = { user: 'root', password: 'root' };

  async function restoredFrom(
    options: ClusterOptions,
    prepare: (cluster: SourceCluster) => Promise<void>,
    credentials?: typeof root,
  ): Promise<{ readonly source: Source; readonly cluster: RestoredCluster; readonly record: RestoreRecord }> {
    const name = `special-${++specials}`;
    await using from = await startCluster(options);
    await prepare(from);
    const source = await takeSnapshot(from, name, credentials);
    const sites = await newSites(1, join(directory, name));
    const { record } = await rebuild({ file: source.file, minor: options.minor, sites });
    const cluster = await startRestored({
      minor: options.minor,
      sites,
      token: record.token,
      ...(credentials === undefined ? {} : { auth: credentials }),
    });
    return { source, cluster, record };
  }
  let specials = 0;

  test('no keys at all', async () => {
    const { cluster, record } = await restoredFrom({ minor: '3.6' }, async () => {});
    await using _ = cluster;
    expect(record).toMatchObject({ revision: '1', compactRevision: '-1', keyCount: 0 });
    expect(await runCheck(record, cluster)).toEqual(RESTORED);
    await cluster.etcdctl(['put', 'first', 'x']);
    expect((await cluster.members[0]!.status()).revision).toBe(2n);
  });

  test('users, roles and a learner: the users are kept, and the learner is not a member of the new cluster', async () => {
    const { cluster, record } = await restoredFrom(
      { minor: '3.5', auth: true, learner: true },
      async (from) => {
        await from.etcdctl(['user', 'add', 'reader:secret']);
        await from.etcdctl(['role', 'add', 'reading']);
        await from.etcdctl(['role', 'grant-permission', 'reading', 'read', 'kept']);
        await from.etcdctl(['user', 'grant-role', 'reader', 'reading']);
        await from.etcdctl(['put', 'kept', 'value']);
      },
      root,
    );
    await using _ = cluster;
    expect(await runCheck(record, cluster)).toEqual(RESTORED);
    expect(await cluster.etcdctl(['user', 'list'])).toBe('reader\nroot\n');
    expect((await cluster.etcdctl(['member', 'list'])).trim().split('\n')).toHaveLength(1);
  });

  test('an active NOSPACE alarm is dropped, so the restored cluster accepts writes', async () => {
    const { cluster, record } = await restoredFrom({ minor: '3.7' }, async (from) => {
      await from.etcdctl(['put', 'kept', 'value']);
      await from.raiseAlarm('NOSPACE', from.members[0]!);
    });
    await using _ = cluster;
    expect(await runCheck(record, cluster)).toEqual(RESTORED);
    await cluster.etcdctl(['put', 'taken', 'x']);
    expect(await cluster.etcdctl(['alarm', 'list'])).toBe('');
  });

  test('a key whose lease expired before the restore exists at the restored revision, and is deleted when the lease expires again', async () => {
    const { source, cluster, record } = await restoredFrom({ minor: '3.6' }, async (from) => {
      await from.etcdctl(['put', 'stays', 'x']);
      const granted = async (seconds: string): Promise<string> =>
        /lease ([0-9a-f]+) granted/.exec(await from.etcdctl(['lease', 'grant', seconds]))![1]!;
      await from.etcdctl(['put', 'long', 'x', `--lease=${await granted('3600')}`]);
      await from.etcdctl(['put', 'short', 'x', `--lease=${await granted('6')}`]);
    });
    await using _ = cluster;
    expect(record.keyCount).toBe(3);
    // The recorded revision can still be read, whether or not the lease has expired again by now.
    expect(await runCheck(record, cluster)).toEqual(RESTORED);
    expect((await cluster.etcdctl(['get', 'short', `--rev=${source.revision}`, '--print-value-only'])).trim()).toBe('x');
    await until(async () => (await readValue(cluster, 'short')) === '', 'the lease never expired', { everyMs: 200 });
    expect(await readValue(cluster, 'long')).toBe('x');
    expect(await cluster.etcdctl(['lease', 'list'])).toMatch(/found 1 leases/);
  });
});
