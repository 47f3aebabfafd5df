// @programs etcd etcd-3.6
/** Clients notice a restore, because the new cluster starts above their revisions, and above the raft index in their login tokens. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { minorsUnderTest, program } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import type { Member } from '../../support/etcd/member.ts';
import { encode } from '../../support/etcd/protobuf.ts';
import { authenticate, connect } from '../../support/etcd/rpc.ts';
import { until } from '../../support/processes.ts';
import { rebuild } from '../../support/restore/rebuild.ts';
import { initialClusterOf, newSites, type Site, startRestored } from '../../support/restore/restored-cluster.ts';
import { type CliResult, runInProcess } from '../../support/run-in-process.ts';
import { startDaemon } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const BUMP = 1_000_000_000;
const ROOT = { user: 'root', password: 'root' };

interface Result {
  readonly revision: string;
  readonly raisedFrom?: string;
  readonly token: string;
  readonly clusterId: string;
  readonly notes: readonly string[];
  readonly members: readonly { readonly restore: string }[];
  readonly error: { readonly hint: string };
}

function newDirectory(): { readonly directory: string; readonly store: string } {
  const directory = temporaryDirectory('restore-clients');
  onTestFinished(() => removeDirectory(directory));
  return { directory, store: join(directory, 'store') };
}

function restore(
  source: readonly string[],
  sites: readonly Site[],
  { name, dataDir, client }: Site,
  ...flags: string[]
): Promise<CliResult> {
  const member = ['--member', name, '--initial-cluster', initialClusterOf(sites), '--data-dir', dataDir, '--replace'];
  const connection = source.includes('--config') ? [] : ['--endpoints', client];
  return runInProcess(['restore', ...source, ...member, ...connection, '--platform', 'plain', '--json', ...flags]);
}

function builtBy({ code, stdout }: CliResult): Result {
  expect(code, stdout).toBe(0);
  return JSON.parse(stdout) as Result;
}

async function backUp(endpoint: string, store: string, ...flags: string[]): Promise<string> {
  const result = await runInProcess(['backup', '--endpoints', endpoint, '--to', store, '--json', ...flags]);
  expect(result.code, result.stdout).toBe(0);
  return result.json<{ id: string }>().id;
}

test.each(minorsUnderTest())('etcd %s cancels old watches after each restore, and passes the check beside a daemon', async (minor) => {
  const { directory, store } = newDirectory();
  await using old = await startCluster({ minor });
  await old.fill({ keys: 5, valueBytes: 10 });
  const source = [await backUp(old.endpoints[0]!, store), '--from', store];
  await old.stop();

  const sites = await newSites(1, directory);
  const [site] = sites as [Site];
  const first = builtBy(await restore(source, sites, site));
  expect(Number(first.revision)).toBe(Number(first.raisedFrom) + BUMP);
  // Nothing has run yet, so the same command builds the same member.
  expect(builtBy(await restore(source, sites, site))).toMatchObject({ revision: first.revision, clusterId: first.clusterId });

  let seen: bigint;
  {
    await using cluster = await startRestored({ minor, sites, token: first.token });
    await expect(cluster.etcdctl(['watch', '--prefix', '/', `--rev=${Number(first.raisedFrom) + 50}`])).rejects.toThrow('compacted');
    await using daemon = await startDaemon({
      clusters: { default: { endpoints: [site.client], backup: { schedule: '0 0 1 1 *' } } },
      stores: { disk: { type: 'local', path: store } },
    });
    await until(
      async () => (await cluster.members[0]!.status()).revision > BigInt(first.revision),
      () => daemon.output(),
    );
    const check = () => runInProcess(['restore', '--check', site.client, '--record', `${site.dataDir}.restore.json`]);
    const checked = await check();
    expect(checked.code, checked.stdout + checked.stderr).toBe(0);
    await daemon.stop();

    await cluster.etcdctl(['put', '/written', 'x']);
    // etcd 3.4 cannot hash the restored revision, and a client's write leaves nothing else to compare.
    expect((await check()).stdout).toContain(minor === '3.4' ? 'could not be compared' : 'exactly the restored data');
    seen = (await cluster.members[0]!.status()).revision;
  }

  const second = builtBy(await restore(source, sites, site));
  await using again = await startRestored({ minor, sites, token: second.token });
  await expect(again.etcdctl(['watch', '--prefix', '/', `--rev=${seen + 1n}`])).rejects.toThrow('compacted');
  expect((await runInProcess(['backup', '--endpoints', site.client, '--to', store])).stdout).toContain('proved: the hash matches');
});

test('three members need no flag, until they have run; with compaction off, they choose one', async () => {
  const { directory, store } = newDirectory();
  await using old = await startCluster({ minor: '3.6' });
  await old.fill({ keys: 5, valueBytes: 10 });
  const id = await backUp(old.endpoints[0]!, store);
  await old.stop();
  const source = [id, '--from', store];
  const sites = await newSites(3, directory);
  const [m1, m2, m3] = sites as [Site, Site, Site];

  const built = [builtBy(await restore(source, sites, m1)), builtBy(await restore(source, sites, m2))];
  {
    await using running = await startRestored({ minor: '3.6', sites: [m1, m2], joining: sites, token: built[0]!.token });
    await running.etcdctl(['put', '/written', 'x']);
    await backUp(m1.client, store);
    // The third host is late, and must still get the revision of the other two.
    built.push(builtBy(await restore(source, sites, m3)));
  }
  expect(new Set(built.map(({ clusterId, revision }) => `${clusterId} ${revision}`)).size).toBe(1);

  for (const site of sites) {
    const refused = await restore(source, sites, site);
    expect([refused.code, refused.json<Result>().error.hint]).toEqual([14, expect.stringContaining(`--bump-revision ${2 * BUMP}`)]);
  }
  for (const member of builtBy(await restore(source, sites, m1, '--plan')).members)
    expect(member.restore).toContain(`--bump-revision ${2 * BUMP}`);
  const again = builtBy(await restore(source, sites, m1, '--bump-revision', String(2 * BUMP)));
  expect(again.clusterId).not.toBe(built[0]!.clusterId);

  const config = join(directory, 'config.yaml');
  const cluster = { endpoints: [m1.client], maintenance: { compaction: 'off' } };
  const stateDir = join(directory, 'state');
  writeFileSync(config, JSON.stringify({ stateDir, clusters: { default: cluster }, stores: { disk: { type: 'local', path: store } } }));
  const undecided = await restore([id, '--config', config], [m3], m3);
  expect([undecided.code, undecided.json<Result>().error.hint]).toEqual([14, expect.stringMatching(/--bump-revision 3\d{9}.*--no-bump/)]);
  expect(builtBy(await restore([id, '--config', config], [m3], m3, '--no-bump')).raisedFrom ?? null).toBeNull();
});

test('with a given token, the cluster ID follows the data, and a member whose cluster has grown takes the next token', async () => {
  const { directory, store } = newDirectory();
  await using old = await startCluster({ minor: '3.6' });
  const backup = [await backUp(old.endpoints[0]!, store), '--from', store];
  const [exported, later] = [join(directory, 'exported.db'), join(directory, 'later.db')];
  expect((await runInProcess(['export', backup[0]!, exported, '--from', store])).code).toBe(0);
  await old.etcdctl(['put', '/later', 'x']);
  await old.etcdctl(['snapshot', 'save', later]);
  await old.stop();

  const token = ['--initial-cluster-token', 'runbook-1'];
  const sites = await newSites(2, directory);
  const [m1, m2] = sites as [Site, Site];
  for (const flags of [[], token, [...token, '--no-bump']]) {
    const ofBackup = builtBy(await restore(backup, sites, m1, ...flags));
    expect(builtBy(await restore([exported], sites, m2, ...flags)).clusterId).toBe(ofBackup.clusterId);
    expect(builtBy(await restore([later], sites, m2, ...flags)).clusterId).not.toBe(ofBackup.clusterId);
  }

  const [alone, added] = (await newSites(2, join(directory, 'grown'))) as [Site, Site];
  const first = builtBy(await restore([later], [alone], alone, ...token));
  expect(first.token).toBe('runbook-1');
  {
    await using grown = await startRestored({ minor: '3.6', sites: [alone], token: first.token });
    await grown.grow(added);
  }
  const plan = builtBy(await restore([later], [alone], alone, ...token, '--plan'));
  expect(plan.members[0]!.restore).toContain('--initial-cluster-token runbook-2 ');
  const second = builtBy(await restore([later], [alone], alone, ...token));
  expect(second).toMatchObject({ token: 'runbook-2', clusterId: plan.clusterId });
  expect(second.notes).toContainEqual(expect.stringMatching(/the restore uses `.*--initial-cluster-token runbook-2`/));
});

/** Like most libraries, this client logs in again only when etcd rejects its token. */
async function logIn(endpoint: string): Promise<string> {
  const rpc = connect(endpoint);
  return authenticate(rpc, ROOT.user, ROOT.password).finally(() => rpc.close());
}

/** A token above the raft index of the member gets no response. */
async function expectRejected(token: string, { client }: Site): Promise<void> {
  const rpc = connect(client, { token: () => Promise.resolve(token) });
  const put = rpc.call('etcdserverpb.KV/Put', encode([1, 'key']), { timeoutMs: 30_000 }).finally(() => rpc.close());
  await expect(put).rejects.toThrow('invalid auth token');
}

test.each(minorsUnderTest())('etcd %s rejects the login tokens of earlier clusters at once, so their clients go on', async (minor) => {
  const { directory, store } = newDirectory();
  writeFileSync(join(directory, 'password'), ROOT.password, { mode: 0o600 });
  const login = ['--user', ROOT.user, '--password-file', join(directory, 'password')];
  await using old = await startCluster({ minor, auth: true });
  const source = [await backUp(old.endpoints[0]!, store, ...login), '--from', store, '--etcd-version', minor];
  await old.fill({ keys: 100, valueBytes: 10 });
  const oldToken = await logIn(old.endpoints[0]!);
  await old.stop();

  const sites = await newSites(2, directory);
  const [m1, m2] = sites as [Site, Site];
  const first = builtBy(await restore(source, sites, m1));
  // The second host finds the record of the first in the store.
  const restartOf = async (...flags: string[]) => (await restore(source, sites, m2, ...flags)).stdout.includes('logs in with a password');
  expect([await restartOf('--plan'), await restartOf('--plan', '--no-bump'), await restartOf()]).toEqual([false, true, false]);
  let laterToken: string;
  {
    await using _restored = await startRestored({ minor, sites, token: first.token, auth: ROOT, flags: ['--bcrypt-cost=4'] });
    for (const site of sites) await expectRejected(oldToken, site);
    await backUp(m1.client, store, ...login);
    laterToken = await logIn(m1.client);
  }

  // The raft log of such a cluster is applied like any other, and the next one starts above it.
  const [alone, added] = (await newSites(2, join(directory, 'second'))) as [Site, Site];
  const survivor = ['--from-data-dir', m1.dataDir, '--etcd', program('etcd', minor), '--etcd-version', minor];
  const second = builtBy(await restore(survivor, [alone], alone));
  await using again = await startRestored({ minor, sites: [alone], token: second.token, auth: ROOT, flags: ['--bcrypt-cost=4'] });
  await expectRejected(laterToken, alone);
  await again.grow(added);
  await expectRejected(laterToken, added);
});

test.each(minorsUnderTest())('the only member of etcd %s keeps its raft index, also that of logins alone', async (minor) => {
  const { directory } = newDirectory();
  await using old = await startCluster({ minor, auth: true });
  const [member] = old.members as [Member];
  let token = '';
  for (let logins = 0; logins < 20; logins += 1) token = await logIn(member.endpoint);
  const { revision } = await member.status();
  // A token is `RANDOM.INDEX`.
  const raftIndex = BigInt(token.split('.')[1]!);
  await member.kill();

  const sites = await newSites(1, directory);
  const { record, database } = await rebuild({ dataDir: member.dataDir, minor, sites, content: { keepsRaftIndex: true } });
  expect(database.logOffset + 1n).toBeGreaterThanOrEqual(raftIndex);
  expect(database.logOffset).toBeLessThan(raftIndex + 10n);
  expect(database.revision).toBe(revision);
  await using _restored = await startRestored({ minor, sites, token: record.token, auth: ROOT });
  await expectRejected(token, sites[0]!);
});

test('a database that history has filled accepts writes after a bump', async () => {
  const { directory, store } = newDirectory();
  const flags = [`--quota-backend-bytes=${2 ** 20}`];
  await using full = await startCluster({ minor: '3.6', flags });
  await expect(async () => {
    for (;;) await full.etcdctl(['put', 'large', 'x'.repeat(100_000)]);
  }).rejects.toThrow('database space exceeded');
  const source = [await backUp(full.endpoints[0]!, store), '--from', store];

  const sites = await newSites(1, directory);
  const { token } = builtBy(await restore(source, sites, sites[0]!));
  await using restored = await startRestored({ minor: '3.6', sites, token, flags });
  await restored.etcdctl(['put', 'large', 'x'.repeat(100_000)]);
});
