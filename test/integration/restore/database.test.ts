// @programs bbolt etcd etcd-3.5 etcd-3.6
/** Builds databases from snapshots of real members, and compares them with what etcd and its tools report, on every minor version. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { openFile } from '../../../src/archive/file-access.ts';
import { openBolt } from '../../../src/boltdb/bolt.ts';
import { check } from '../../../src/boltdb/check.ts';
import { readHead } from '../../../src/mvcc/head.ts';
import { readStoredMembers } from '../../../src/mvcc/members.ts';
import { measureDatabase } from '../../../src/restore/build/database/measure.ts';
import { newCluster, parseInitialCluster } from '../../../src/restore/build/identity.ts';
import type { BuiltDatabase, Content, EtcdMinor } from '../../../src/restore/build/types.ts';
import { minorsUnderTest, program } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { buildDataDir, restoreContext, snapshotSource, FULL_CONTENT } from '../../support/restore/database-source.ts';
import { run } from '../../support/processes.ts';
import { initialClusterOf, newSites, type RestoredCluster, startRestored } from '../../support/restore/restored-cluster.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { encode } from '../../support/etcd/protobuf.ts';

const directory = temporaryDirectory('restore-database');
afterAll(() => removeDirectory(directory));

interface Snapshot {
  readonly path: string;
  readonly revision: bigint;
  readonly compactRevision: bigint;
  /** The revision at which a key was put whose lease was later revoked. */
  readonly whileLeased: bigint;
}

const snapshots = new Map<string, Promise<Snapshot>>();

function loadSnapshot(minor: EtcdMinor, keys: 'plain' | 'kubernetes'): Promise<Snapshot> {
  const name = `${minor} ${keys}`;
  const saved = snapshots.get(name) ?? takeSnapshot(minor, keys);
  snapshots.set(name, saved);
  return saved;
}

/** Takes a snapshot with history, leases, deletions, a compaction, optional Kubernetes keys, and a NOSPACE alarm. */
async function takeSnapshot(minor: EtcdMinor, keys: 'plain' | 'kubernetes'): Promise<Snapshot> {
  await using cluster = await startCluster({ minor });
  const member = cluster.members[0]!;
  const call = (method: string, request: Buffer): Promise<unknown> => member.rpc.call(`etcdserverpb.${method}`, request);
  const put = (key: string, value: string, lease = 0n): Promise<unknown> => call('KV/Put', encode([1, key], [2, value], [3, lease]));
  const prefix = keys === 'kubernetes' ? '/registry/pods/' : '/app/';
  await cluster.fill({ keys: 300, valueBytes: 600, prefix });
  await cluster.fill({ keys: 200, valueBytes: 50, prefix: '/other/' });
  await cluster.fill({ keys: 150, valueBytes: 700, prefix, seed: 2 });
  await call('KV/DeleteRange', encode([1, '/other/00000100'], [2, '/other/00000110']));
  const compactRevision = (await member.status()).revision;
  await call('KV/Compact', encode([1, compactRevision], [2, true]));
  await call('Lease/LeaseGrant', encode([1, 3600n], [2, 77n]));
  await call('Lease/LeaseGrant', encode([1, 3600n], [2, 78n]));
  await put('/leased/kept', 'x', 77n);
  await put('/leased/gone', 'y', 78n);
  const whileLeased = (await member.status()).revision;
  await call('Lease/LeaseRevoke', encode([1, 78n]));
  await cluster.fill({ keys: 120, valueBytes: 80, prefix: '/other/', seed: 3 });
  await put('/big', 'z'.repeat(300_000));
  await call('KV/DeleteRange', encode([1, '/other/00000001']));
  await cluster.raiseAlarm('NOSPACE', member);
  const path = join(directory, `${minor}-${keys}.db`);
  const { revision } = await member.status();
  await run(program('etcdctl', minor), [`--endpoints=${member.direct}`, 'snapshot', 'save', path], {
    env: { ...process.env, ETCDCTL_API: '3' },
  });
  return { path, revision, compactRevision, whileLeased };
}

interface Started extends AsyncDisposable {
  readonly built: BuiltDatabase;
  readonly cluster: RestoredCluster;
  readonly database: string;
}

async function restoreAndStart(
  minor: EtcdMinor,
  snapshot: string,
  content: Content,
  options: { readonly encrypted?: boolean } = {},
): Promise<Started> {
  const sites = await newSites(1, join(directory, `built-${(count += 1)}`));
  const token = `token-${count}`;
  const cluster = newCluster(parseInitialCluster(initialClusterOf(sites)), token);
  const { dataDir } = sites[0]!;
  const source = snapshotSource(readFileSync(snapshot), options);
  const built = await buildDataDir({ source, dataDir, member: 'm1', cluster, minor, content });
  const database = join(dataDir, 'member/snap/db');
  await checkFile(
    database,
    built,
    cluster.members.map(({ id }) => id),
  );
  const started = await startRestored({ minor, sites, token });
  return {
    built,
    cluster: started,
    database,
    async [Symbol.asyncDispose]() {
      await started.stop();
      removeDirectory(dataDir);
    },
  };
}
let count = 0;

/** Checks the database with our strict check, bbolt and etcdutl before etcd has started on it. */
async function checkFile(path: string, built: BuiltDatabase, ids: readonly bigint[]): Promise<void> {
  const file = await openFile(path);
  try {
    expect(file.size).toBe(built.bytes);
    await check(file);
    const membership = await readStoredMembers(await openBolt(file));
    expect(new Set(membership.members.map(({ id }) => id))).toEqual(new Set(ids));
    expect(membership.removed).toEqual([]);
  } finally {
    await file.close();
  }
  expect(await run(program('bbolt'), ['check', path])).toContain('OK');
  // etcdutl expects a snapshot with its trailer, and treats a copy of the database as a snapshot that has lost it.
  const status = JSON.parse(await run(program('etcdutl', '3.6'), ['snapshot', 'status', path, '-w', 'json'])) as { revision: number };
  const lastRecord = built.raisedFrom ?? built.revision;
  expect(BigInt(status.revision)).toBeLessThanOrEqual(lastRecord);
}

async function fetchHash(cluster: RestoredCluster): Promise<{ revision: bigint; compactRevision: bigint; hash: number }> {
  const text = await cluster.etcdctl(['endpoint', 'hashkv', '-w', 'json']);
  const revision = /"revision":(\d+)/.exec(text)![1]!;
  const compacted = /"compact_revision":(-?\d+)/.exec(text)?.[1] ?? '0';
  return { revision: BigInt(revision), compactRevision: BigInt(compacted), hash: Number(/"hash":(\d+)/.exec(text)![1]) };
}

async function keyCount(cluster: RestoredCluster): Promise<number> {
  return Number(/"count":(\d+)/.exec(await cluster.etcdctl(['get', '', '--from-key', '--keys-only', '--limit=1', '-w', 'json']))?.[1] ?? 0);
}

async function put(cluster: RestoredCluster, key: string): Promise<bigint> {
  return BigInt(/"revision":(\d+)/.exec(await cluster.etcdctl(['put', key, 'value', '-w', 'json']))![1]!);
}

/** Asserts that etcd reports the computed revisions, hash and key count, and has no alarm that would block writes. */
async function expectComputedValues({ built, cluster }: Started): Promise<void> {
  const { revision, compactRevision, hash } = built;
  expect(await fetchHash(cluster)).toEqual({ revision, compactRevision, hash });
  expect(await keyCount(cluster)).toBe(built.keyCount);
  expect(await cluster.etcdctl(['alarm', 'list'])).toBe('');
}

/** Also asserts that etcd keeps working after a write, a compaction, a defragmentation and a restart. */
async function expectServes(started: Started): Promise<void> {
  const { built, cluster } = started;
  const { revision } = built;
  await expectComputedValues(started);
  expect(await put(cluster, '/after')).toBe(revision + 1n);
  await cluster.etcdctl(['compact', String(revision + 1n), '--physical']);
  await cluster.etcdctl(['defrag']);
  const before = await fetchHash(cluster);
  await cluster.members[0]!.stop();
  await cluster.members[0]!.restart();
  expect(await fetchHash(cluster)).toEqual(before);
  expect(await keyCount(cluster)).toBe(built.keyCount + 1);
}

describe.each(minorsUnderTest())('etcd %s starts on a built database and reports the computed values', (minor) => {
  let saved: Snapshot;
  let kubernetes: Snapshot;
  beforeAll(async () => {
    [saved, kubernetes] = await Promise.all([loadSnapshot(minor, 'plain'), loadSnapshot(minor, 'kubernetes')]);
  });

  test('a copy contains everything except the alarm', async () => {
    await using started = await restoreAndStart(minor, saved.path, FULL_CONTENT);
    const { built } = started;
    expect(built).toMatchObject({
      revision: saved.revision,
      compactRevision: saved.compactRevision,
      raisedFrom: undefined,
      kubernetes: false,
      droppedAlarms: 1,
      orphanedLeases: 0,
    });
    expect(await started.cluster.etcdctl(['lease', 'timetolive', '4d', '--keys'])).toMatch(/TTL\(3600s\).*\/leased\/kept/);
    await expectServes(started);
  });

  test('revisions are bumped by default, and an earlier watch fails with a compaction error', async () => {
    await using started = await restoreAndStart(minor, kubernetes.path, { ...FULL_CONTENT, bump: 'auto' });
    const { built, cluster } = started;
    const target = kubernetes.revision + 1_000_000_000n;
    expect(built).toMatchObject({ revision: target, compactRevision: target, raisedFrom: kubernetes.revision, kubernetes: true });
    const watch = await cluster.etcdctl(['watch', '/registry/', '--prefix', `--rev=${kubernetes.revision}`]).then(
      () => '',
      (error: Error) => error.message,
    );
    expect(watch).toContain('required revision has been compacted');
    await expect(cluster.etcdctl(['get', '/big', `--rev=${kubernetes.revision}`])).rejects.toThrow('required revision has been compacted');
    await expectServes(started);
  });

  test('a small bump removes superseded revisions', async () => {
    await using started = await restoreAndStart(minor, saved.path, { ...FULL_CONTENT, bump: { by: 7n } });
    expect(started.built).toMatchObject({ revision: saved.revision + 7n, compactRevision: saved.revision + 7n });
    await expectComputedValues(started);
  });

  test('a large bump removes them on request, and the hash is the same as with them', async () => {
    const content = { ...FULL_CONTENT, bump: { by: 1_000_000_000n } };
    await using kept = await restoreAndStart(minor, saved.path, { ...content, defragmented: true });
    await using dropped = await restoreAndStart(minor, saved.path, { ...content, dropsBumpedHistory: true });
    expect(dropped.built).toMatchObject({ revision: kept.built.revision, keyCount: kept.built.keyCount, hash: kept.built.hash });
    expect(dropped.built.bytes).toBeLessThan(kept.built.bytes);
    await expectComputedValues(dropped);
  });

  test('a defragmented database has the same data as a copy', async () => {
    await using started = await restoreAndStart(minor, saved.path, { ...FULL_CONTENT, defragmented: true });
    expect(started.built).toMatchObject({ revision: saved.revision, compactRevision: saved.compactRevision });
    await expectComputedValues(started);
  });

  test('a restore of some keys keeps the revision and drops the history', async () => {
    const content = { ...FULL_CONTENT, only: [Buffer.from('/other/'), Buffer.from('/leased/')], without: [Buffer.from('/other/0000001')] };
    await using started = await restoreAndStart(minor, saved.path, content);
    expect(started.built).toMatchObject({ revision: saved.revision, compactRevision: saved.revision, keyCount: 200 - 1 - 10 + 1 });
    expect(await started.cluster.etcdctl(['get', '/big'])).toBe('');
    expect(await started.cluster.etcdctl(['lease', 'timetolive', '4d', '--keys'])).toContain('/leased/kept');
    await expectServes(started);
  });

  test('a restore of an older revision drops later changes, and a key whose lease has ended since gets a short one', async () => {
    await using started = await restoreAndStart(minor, saved.path, { ...FULL_CONTENT, revision: saved.whileLeased });
    expect(started.built).toMatchObject({ revision: saved.whileLeased, compactRevision: saved.compactRevision, orphanedLeases: 1 });
    expect(await started.cluster.etcdctl(['get', '/leased/gone', '--print-value-only'])).toContain('y');
    const lease = /"Lease" : (\d+)/.exec(await started.cluster.etcdctl(['get', '/leased/gone', '-w', 'fields']))![1]!;
    const timeToLive = await started.cluster.etcdctl(['lease', 'timetolive', BigInt(lease).toString(16), '--keys']);
    expect(timeToLive).toMatch(/granted with TTL\(60s\).*\/leased\/gone/);
    expect(await started.cluster.etcdctl(['lease', 'timetolive', '4d', '--keys'])).toContain('/leased/kept');
    expect(await started.cluster.etcdctl(['get', '/big'])).toBe('');
    await expectComputedValues(started);
  });

  test('an older revision can be bumped', async () => {
    await using started = await restoreAndStart(minor, kubernetes.path, {
      ...FULL_CONTENT,
      revision: kubernetes.whileLeased,
      bump: 'auto',
    });
    expect(started.built).toMatchObject({ revision: kubernetes.whileLeased + 1_000_000_000n, raisedFrom: kubernetes.whileLeased });
    await expectComputedValues(started);
  });
});

test('an encrypted snapshot of 3.5 starts on 3.6', async () => {
  const { path, revision } = await loadSnapshot('3.5', 'plain');
  await using started = await restoreAndStart('3.6', path, FULL_CONTENT, { encrypted: true });
  expect(started.built.revision).toBe(revision);
  await expectServes(started);
});

test('a backup of a cluster with bumped revisions can be proved before its first compaction', async () => {
  const { path } = await loadSnapshot('3.6', 'kubernetes');
  await using started = await restoreAndStart('3.6', path, { ...FULL_CONTENT, bump: 'auto' });
  for (const key of ['/registry/pods/00000001', '/other/00000002', '/new']) await put(started.cluster, key);
  const later = join(directory, 'later.db');
  await started.cluster.etcdctl(['snapshot', 'save', later]);
  const sites = await newSites(1, join(directory, 'later'));
  const cluster = newCluster(parseInitialCluster(initialClusterOf(sites)), 'later');
  const source = snapshotSource(readFileSync(later));
  const built = await buildDataDir({ source, dataDir: sites[0]!.dataDir, member: 'm1', cluster, minor: '3.6', content: FULL_CONTENT });
  const { revision, compactRevision, hash } = built;
  expect({ revision, compactRevision, hash }).toEqual(await fetchHash(started.cluster));
  expect(built.keyCount).toBe(await keyCount(started.cluster));
});

/** Returns a line for each bucket and each entry, but not `confState`: etcdutl leaves the old members in it. */
async function readEntries(path: string): Promise<string[]> {
  const file = await openFile(path);
  const db = await openBolt(file);
  const lines: string[] = [];
  for (const name of await db.bucketNames()) {
    lines.push(name);
    for await (const { key, value } of (await db.bucket(name))!.entries())
      lines.push(`${name} ${key.toString('latin1')} ${value.toString('latin1')}`);
  }
  await file.close();
  return lines.filter((line) => !line.startsWith('meta confState '));
}

test.each(minorsUnderTest())(
  'a database built by the etcd %s tool is measured correctly, has only the members of the new cluster, and equals the native one',
  async (minor) => {
    const { path } = await loadSnapshot(minor, 'plain');
    const dataDir = join(directory, `tool-${minor}`);
    const members = 'm1=http://127.0.0.1:2380,m2=http://127.0.0.1:2480';
    const args = [
      '--name=m1',
      `--initial-cluster=${members}`,
      '--initial-cluster-token=tool',
      '--initial-advertise-peer-urls=http://127.0.0.1:2380',
    ];
    const tool = minor === '3.4' ? program('etcdctl', minor) : program('etcdutl', minor);
    await run(tool, ['snapshot', 'restore', path, `--data-dir=${dataDir}`, ...args], { env: { ...process.env, ETCDCTL_API: '3' } });
    const cluster = newCluster(parseInitialCluster(members), 'tool');
    const database = join(dataDir, 'member/snap/db');
    const measured = await measureDatabase(database, cluster, restoreContext());
    const file = await openFile(database);
    const db = await openBolt(file);
    expect((await readStoredMembers(db)).members.map(({ id, name }) => ({ id, name }))).toEqual(
      cluster.members.map(({ id, name }) => ({ id, name })).toSorted((a, b) => (a.id.toString(16) < b.id.toString(16) ? -1 : 1)),
    );
    expect((await readHead(db)).alarms).toEqual([]);
    await file.close();
    const native = await buildDataDir({
      source: snapshotSource(readFileSync(path)),
      dataDir: `${dataDir}-native`,
      member: 'm1',
      cluster,
      minor,
      content: FULL_CONTENT,
    });
    const { revision, compactRevision, hash, keyCount: keys, kubernetes } = native;
    expect(measured).toMatchObject({ revision, compactRevision, hash, keyCount: keys, kubernetes });
    expect(await run(program('bbolt'), ['check', database])).toContain('OK');
    // `--builder auto` relies on this. The tool of 3.4 leaves the members of the old cluster in the database.
    if (minor !== '3.4') expect(await readEntries(join(`${dataDir}-native`, 'member/snap/db'))).toEqual(await readEntries(database));
  },
);
