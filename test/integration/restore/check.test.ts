// @programs etcd-3.4 etcd-3.5 etcd-3.6 etcd-3.7
/** Tests the restore check against real members. etcdutl builds them, and the record holds the values that the source members reported. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { program, type EtcdMinor } from '../../../tools/programs.ts';
import { MemberClient } from '../../../src/etcd/client/member-client.ts';
import type { ClusterAccess } from '../../../src/etcd/types.ts';
import type { RestoreRecord } from '../../../src/format/types.ts';
import { checkRestored } from '../../../src/restore/check/check.ts';
import { findRestoreRecord } from '../../../src/restore/check/probe.ts';
import { newCluster, parseInitialCluster } from '../../../src/restore/build/identity.ts';
import { writeCertificates } from '../../support/network/certificates.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { retryDuringElections } from '../../support/etcd/election-retry.ts';
import { sampleRestore } from '../../support/backups/manifests.ts';
import { run, until } from '../../support/processes.ts';
import { initialClusterOf, newSites, startRestored, type RestoredCluster, type Site } from '../../support/restore/restored-cluster.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { encode } from '../../support/etcd/protobuf.ts';
import type { RestoredCheck } from '../../../src/restore/check/types.ts';

const { signal } = new AbortController();

let directory: string;
beforeAll(() => {
  directory = temporaryDirectory('restore-check');
  return () => removeDirectory(directory);
});

interface Snapshot {
  readonly path: string;
  readonly minor: EtcdMinor;
  readonly revision: bigint;
  readonly compactRevision: bigint;
  readonly hash: number;
}

/** Takes a snapshot of an idle cluster, together with the hash and revisions that its member reports. */
async function takeSnapshot(source: Cluster, name: string): Promise<Snapshot> {
  const path = join(directory, `${name}.db`);
  const endpoint = source.members[0]!.direct;
  await source.etcdctl(['snapshot', 'save', path], { endpoints: [endpoint] });
  const client = new MemberClient(source.access(), endpoint);
  try {
    const { hash, compactRevision, currentRevision } = await client.hashKv(0n, { timeoutMs: 10_000 });
    return { path, minor: source.minor, revision: currentRevision, compactRevision, hash };
  } finally {
    client.close();
  }
}

const TOKEN = 'after-the-outage';

async function etcdutl({ path, minor }: Snapshot, sites: readonly Site[], site: Site): Promise<void> {
  await run(program(minor === '3.4' ? 'etcdctl' : 'etcdutl', minor), [
    'snapshot',
    'restore',
    path,
    `--data-dir=${site.dataDir}`,
    `--name=${site.name}`,
    `--initial-cluster=${initialClusterOf(sites)}`,
    `--initial-cluster-token=${TOKEN}`,
    `--initial-advertise-peer-urls=${site.peer}`,
  ]);
}

function recordOf(snapshot: Snapshot, sites: readonly Site[], changes: Partial<RestoreRecord> = {}): RestoreRecord {
  const { clusterId, members } = newCluster(parseInitialCluster(initialClusterOf(sites)), TOKEN);
  return sampleRestore({
    token: TOKEN,
    clusterId: clusterId.toString(16),
    members: members.map(({ id, name, peerUrls }) => ({ id: id.toString(16), name, peerUrls })),
    revision: String(snapshot.revision),
    compactRevision: String(snapshot.compactRevision),
    hash: snapshot.hash,
    raisedFrom: undefined,
    builder: 'etcdutl',
    etcd: snapshot.minor,
    ...changes,
  });
}

interface CheckRun {
  readonly result: RestoredCheck;
  readonly messages: readonly string[];
}

async function check(
  record: RestoreRecord,
  cluster: RestoredCluster,
  endpoints?: readonly string[],
  // A final outcome is reported immediately. The check only waits while the outcome can still change.
  timeoutMs = 20_000,
  requestTimeoutMs = 5_000,
): Promise<CheckRun> {
  const messages: string[] = [];
  const access = cluster.access({ requestTimeoutMs, ...(endpoints === undefined ? {} : { endpoints }) });
  const progress = ({ message }: { readonly message?: string }): void => void messages.push(message ?? '');
  return {
    result: await checkRestored({ compareRecord: record, access, keyPrefix: '/etcd-warden', signal, progress, timeoutMs }),
    messages,
  };
}

describe('three members', () => {
  let source: Cluster;
  let snapshot: Snapshot;
  let sites: Site[];
  let cluster: RestoredCluster;
  let record: RestoreRecord;

  beforeAll(async () => {
    source = await startCluster({ minor: '3.6' });
    await source.fill({ keys: 300, valueBytes: 200 });
    await source.etcdctl(['compact', '2']);
    await source.fill({ keys: 50, valueBytes: 200, seed: 2 });
    snapshot = await takeSnapshot(source, 'three');
    sites = await newSites(3, join(directory, 'three'));
    for (const site of sites) await etcdutl(snapshot, sites, site);
    record = recordOf(snapshot, sites);
    cluster = await startRestored({ minor: '3.6', sites, token: TOKEN });
  });
  afterAll(async () => {
    await cluster?.stop();
    await source?.stop();
  });

  test('are restored once each has passed every check; they are hashed one at a time, the leader last', async () => {
    let leader = '';
    let checked: CheckRun | undefined;
    await until(
      async () => {
        leader = await fetchLeader(cluster);
        checked = await check(record, cluster);
        return leader === (await fetchLeader(cluster));
      },
      () => 'the leader keeps changing',
    );
    const { result, messages } = checked!;
    expect(result).toMatchObject({ outcome: 'restored', reasons: [] });
    expect(result.members.map((member) => member.asRecorded)).toEqual([true, true, true]);
    expect(result.members.map(({ name, endpoint }) => [name, endpoint])).toEqual(
      record.members.map(({ name }) => [name, sites.find((site) => site.name === name)!.client]),
    );
    const leading = result.members.find(({ name }) => messages.at(-1)?.startsWith(name));
    expect(leader).toBe(leading?.id);
    expect(messages.filter((line) => line.includes('blocks writes on it for about'))).toHaveLength(3);
  });

  test('are restored even if etcd runs with different member names, and a note reports that', async () => {
    const members = record.members.map((member) => ({ ...member, name: `default-${member.name}` }));
    const { result } = await check({ ...record, members }, cluster);
    expect(result).toMatchObject({ outcome: 'restored', reasons: [] });
    expect(result.notes).toContainEqual(expect.stringContaining('default-m1 is now named m1'));
  });

  test('are discovered from one endpoint through their advertised URLs', async () => {
    expect((await check(record, cluster, [sites[1]!.client])).result.outcome).toBe('restored');
  });

  test('are restored even if clients have written since', async () => {
    await cluster.etcdctl(['put', 'written/since', 'x']);
    expect((await check(record, cluster)).result).toMatchObject({ outcome: 'restored' });
  });

  test('an endpoint of a different cluster is reported, and the outcome is `differs`', async () => {
    const { result } = await check(record, cluster, [...sites.map(({ client }) => client), source.endpoints[0]!]);
    expect(result.outcome).toBe('differs');
    expect(result.reasons).toEqual([
      expect.stringMatching(new RegExp(`^${source.endpoints[0]} belongs to cluster .* not to ${record.clusterId}`)),
    ]);
  });

  test('an etcd that was started on its old data gets advice about its directory, and none about learners', async () => {
    const { result } = await check(record, cluster, [source.endpoints[0]!]);
    expect(result.reasons[0]).toContain('check the --data-dir of that etcd');
    expect(result.notes.join()).not.toContain('learners');
  });

  test('a hash mismatch is reported for every affected member, with both hashes', async () => {
    const { result } = await check({ ...record, hash: (record.hash ^ 1) >>> 0 }, cluster);
    expect(result.outcome).toBe('differs');
    expect(result.reasons).toHaveLength(3);
    expect(result.reasons[0]).toContain(
      `has hash ${record.hash} at revision ${record.revision}, but the restored hash is ${(record.hash ^ 1) >>> 0}`,
    );
    expect(result.members.map((member) => member.asRecorded)).toEqual([false, false, false]);
  });

  test('an alarm is reported with its member', async () => {
    const [member] = record.members;
    await raiseNoSpace(cluster, BigInt(`0x${member!.id}`));
    try {
      expect((await check(record, cluster)).result).toMatchObject({
        outcome: 'differs',
        reasons: [`the NOSPACE alarm is active for member ${member!.name}`],
      });
    } finally {
      await cluster.etcdctl(['alarm', 'disarm']);
    }
  });

  test('the check waits for a late member, and names it', async () => {
    const third = cluster.members[2]!;
    await third.kill();
    // If it was the leader, the other members must elect a new one first.
    await Promise.all(cluster.members.slice(0, 2).map((member) => member.waitHealthy()));
    const early = await check(record, cluster, undefined, 3_000);
    expect(early.result.outcome).toBe('waiting');
    expect(early.result.reasons.join()).toContain(`m3 (${record.members.find(({ name }) => name === 'm3')!.id}) did not respond`);
    expect(early.messages[0]).toMatch(/^2 of 3 members respond; waiting: /);
    const [late] = await Promise.all([check(record, cluster, undefined, 30_000), third.restart()]);
    expect(late.result.outcome).toBe('restored');
  });

  test('without quorum the cluster does not count as restored, although the remaining member responds', async () => {
    const gone = cluster.members.slice(1);
    await Promise.all(gone.map((member) => member.kill()));
    const { result } = await check(record, cluster, undefined, 4_000, 2_000);
    expect(result.outcome).toBe('waiting');
    expect(result.reasons.join()).toMatch(/m[23] \(\w+\), m[23] \(\w+\) did not respond/);
    expect(result.reasons.join()).toMatch(/m1 has no leader|m1: .*(no leader|timed out|did not respond)/);
    await Promise.all(gone.map((member) => member.restart({ wait: false })));
    await Promise.all(cluster.members.map((member) => member.waitHealthy()));
  });

  test('after a compaction exactly at the recorded revision, members return their cached hash, which matches the record', async () => {
    await cluster.etcdctl(['compact', String(snapshot.revision), '--physical']);
    // Each member caches the hash when its own compaction finishes.
    let messages: CheckRun | undefined;
    await until(
      async () => (messages = await check(record, cluster)).result.outcome === 'restored',
      () => JSON.stringify(messages?.result),
      { everyMs: 200 },
    );
    expect(messages?.result.members.map(({ compactRevision }) => compactRevision)).toEqual(['2', '2', '2']);
    // A restart clears the cached hash.
    await cluster.members[1]!.restart();
    expect((await check(record, cluster, undefined, 30_000)).result).toMatchObject({ outcome: 'agreed' });
  });

  test('once clients have compacted past the restored revision, the outcome is only `agreed`', async () => {
    await cluster.etcdctl(['put', 'written/later', 'x']);
    await cluster.etcdctl(['compact', String(snapshot.revision + 1n)]);
    const { result } = await check(record, cluster);
    expect(result.outcome).toBe('agreed');
    expect(result.reasons[0]).toMatch(
      /^clients have written since the restore, so the members were only compared with each other: m\d has compacted the restored revision/,
    );
    expect(result.reasons[1]).toMatch(/^all 3 voters have the same data at revision/);
    expect(result.members.map((member) => member.asRecorded)).toEqual([undefined, undefined, undefined]);
  });

  test('a fourth member that is not in the record is reported', async () => {
    const [more] = await newSites(1, join(directory, 'fourth'));
    await cluster.grow({ ...more!, name: 'm4' });
    const { result } = await check(record, cluster);
    expect(result.outcome).toBe('differs');
    expect(result.reasons.join('\n')).toContain('lists member m4, which is not in the restore record');
  });
});

test('only the member that was built from different data is reported', async () => {
  const sources = await Promise.all([startCluster({ minor: '3.5' }), startCluster({ minor: '3.5' })]);
  try {
    // Both clusters get the same key at the same revision, with different values.
    await sources[0].etcdctl(['put', 'key', 'value']);
    await sources[1].etcdctl(['put', 'key', 'other']);
    const [good, bad] = await Promise.all(sources.map((source, index) => takeSnapshot(source, `data-${index}`)));
    const sites = await newSites(3, join(directory, 'data'));
    for (const [index, site] of sites.entries()) await etcdutl(index === 2 ? bad! : good!, sites, site);
    await using cluster = await startRestored({ minor: '3.5', sites, token: TOKEN });
    const { result } = await check(recordOf(good!, sites), cluster);
    expect(result.outcome).toBe('differs');
    expect(result.reasons).toEqual([`m3 has hash ${bad!.hash} at revision 2, but the restored hash is ${good!.hash}`]);
  } finally {
    await Promise.all(sources.map((source) => source.stop()));
  }
});

test('keys that expire after the restore do not count as client writes, even if etcd no longer hashes the restored revision', async () => {
  const source = await startCluster({ minor: '3.4' });
  let snapshot: Snapshot;
  let lease = '';
  try {
    await source.etcdctl(['put', 'key', 'value']);
    [, lease = ''] = /lease (\w+) granted/.exec(await source.etcdctl(['lease', 'grant', '600']))!;
    for (const key of ['leased/a', 'leased/b']) await source.etcdctl(['put', key, 'x', `--lease=${lease}`]);
    await source.etcdctl(['compact', '4']);
    snapshot = await takeSnapshot(source, 'leased');
  } finally {
    await source.stop();
  }
  expect(snapshot).toMatchObject({ revision: 4n, compactRevision: 4n });
  const sites = await newSites(1, join(directory, 'leased'));
  await etcdutl(snapshot, sites, sites[0]!);
  const record = recordOf(snapshot, sites, { keyCount: 3 });
  await using cluster = await startRestored({ minor: '3.4', sites, token: TOKEN });
  // The daemon returns between the probe and the hash.
  const writeOwnKey = vi.fn<(event: unknown) => void>().mockImplementationOnce(() => {
    execFileSync(program('etcdctl', '3.4'), ['--endpoints', sites[0]!.client, 'put', '/etcd-warden/leader/main', 'daemon']);
  });
  const raced = await checkRestored({
    compareRecord: record,
    access: cluster.access(),
    keyPrefix: '/etcd-warden',
    signal,
    progress: writeOwnKey,
  });
  expect([writeOwnKey.mock.calls[0], raced.outcome]).toEqual([[expect.objectContaining({ step: 'hash' })], 'restored']);
  // etcd revokes a lease in the same way when it expires.
  await cluster.etcdctl(['lease', 'revoke', lease]);
  const { result } = await check(record, cluster);
  expect(result).toMatchObject({
    outcome: 'restored',
    reasons: [
      expect.stringMatching(/^besides the keys of etcd-warden, only 2 keys have changed since the restore, because their leases expired/),
    ],
  });
  expect((await check({ ...record, keyCount: 4 }, cluster)).result.outcome).toBe('differs');
  await cluster.etcdctl(['put', 'written', 'x']);
  expect((await check(record, cluster)).result.reasons[0]).toMatch(/^clients have/);
});

describe('a cluster with authentication', () => {
  let cluster: RestoredCluster;
  let record: RestoreRecord;
  const root = { user: 'root', password: 'root' };
  beforeAll(async () => {
    await using source = await startCluster({ minor: '3.7', auth: true });
    await source.etcdctl(['user', 'add', 'reader:secret']);
    await source.etcdctl(['put', 'key', 'value']);
    const snapshot = await takeSnapshot(source, 'users');
    const sites = await newSites(1, join(directory, 'users'));
    await etcdutl(snapshot, sites, sites[0]!);
    record = recordOf(snapshot, sites);
    cluster = await startRestored({ minor: '3.7', sites, token: TOKEN, auth: root });
  });
  afterAll(() => cluster?.stop());

  test('is checked as root, with the password from the time of the backup', async () => {
    expect((await check(record, cluster)).result.outcome).toBe('restored');
  });

  test.each([
    ['no user', undefined, 'login-failed', /./],
    ['a wrong password', { user: 'root', password: 'new' }, 'login-failed', /./],
    ['a user without the root role', { user: 'reader', password: 'secret' }, 'permission-denied', /grant-role reader root/],
  ] as const)('with %s, the check fails immediately and reports why', async (_who, credentials, code, hint) => {
    const access = cluster.access(
      credentials === undefined ? { user: undefined } : { user: credentials.user, password: () => credentials.password },
    );
    await expect(checkRestored({ compareRecord: record, access, signal, progress: () => {}, timeoutMs: 3_600_000 })).rejects.toMatchObject({
      code,
      hint: expect.stringMatching(hint) as string,
    });
    // The search for the matching record fails just as fast. The Status call needs a user, but no role.
    if (code === 'login-failed')
      await expect(
        findRestoreRecord({ records: [record], access, signal, progress: () => {}, timeoutMs: 3_600_000 }),
      ).rejects.toMatchObject({
        code,
      });
  });
});

test('a cluster that requires client certificates can only be checked with one', async () => {
  const certificates = writeCertificates(directory, { clientCertRequired: true });
  const { caFile, certFile, keyFile, serverCertFile, serverKeyFile } = certificates.tls;
  await using source = await startCluster({ minor: '3.6' });
  await source.etcdctl(['put', 'key', 'value']);
  const snapshot = await takeSnapshot(source, 'tls');
  const sites = (await newSites(1, join(directory, 'tls'))).map((site) => ({ ...site, client: site.client.replace('http:', 'https:') }));
  await etcdutl(snapshot, sites, sites[0]!);
  const flags = [`--cert-file=${serverCertFile}`, `--key-file=${serverKeyFile}`, `--trusted-ca-file=${caFile}`, '--client-cert-auth'];
  await using cluster = await startRestored({ minor: '3.6', sites, token: TOKEN, flags, wait: false });
  await cluster.members[0]!.waitHealthy();
  const record = recordOf(snapshot, sites);
  const checkWith = (tls: ClusterAccess['tls'], timeoutMs: number): Promise<RestoredCheck> =>
    checkRestored({ compareRecord: record, access: cluster.access({ tls }), signal, progress: () => {}, timeoutMs });
  expect(await checkWith({ caFile, certFile, keyFile }, 30_000)).toMatchObject({ outcome: 'restored' });
  // Waiting cannot help, so the check ends long before its timeout.
  const failure = (flag: string) => ({ code: 'tls-failed', hint: expect.stringContaining(flag) as string });
  await expect(checkWith({ caFile }, 3_600_000)).rejects.toMatchObject(failure('--cert'));
  await expect(checkWith({ certFile, keyFile }, 3_600_000)).rejects.toMatchObject(failure('--cacert'));
});

async function fetchLeader(cluster: RestoredCluster): Promise<string> {
  const { leader } = await cluster.members[0]!.status();
  return leader.toString(16);
}

/** Raises a NOSPACE alarm for one member without filling its database. */
async function raiseNoSpace(cluster: RestoredCluster, memberId: bigint): Promise<void> {
  await retryDuringElections(() => cluster.members[0]!.rpc.call('etcdserverpb.Maintenance/Alarm', encode([1, 1], [2, memberId], [3, 1])));
}
