// @programs etcd-3.6
/** A restore drops exactly the keys that it names: the leader keys of Patroni, and those of the operator's prefixes. It changes only Patroni's `status`. */
import { createHash } from 'node:crypto';
import { cpSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { afterAll, expect, test } from 'vitest';
import { openBolt } from '../../../src/boltdb/bolt.ts';
import { displayKey } from '../../../src/inspect/display/text.ts';
import { encodeKeyValue } from '../../../src/mvcc/key-value.ts';
import { readLeaseIds } from '../../../src/mvcc/leases.ts';
import { encodeRevision } from '../../../src/mvcc/revision.ts';
import { program } from '../../../tools/programs.ts';
import { boltFile, inMemory } from '../../support/database/bolt-file.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { encode } from '../../support/etcd/protobuf.ts';
import { follow, type PrintedPlan, shellWith } from '../../support/restore/follow-plan.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('leader-keys');
afterAll(() => removeDirectory(directory));

interface Key {
  /** Each character is one byte. */
  readonly name: string;
  readonly isLeased?: boolean;
  readonly value?: string;
}

const LEASE = 7n;
const SCOPES = ['/app', '/app/leader', '/a', '/a\0', '/a\xff', '/a\xef\xbf\xbd', "/it's $HOME", '-x', '/two\nlines'];
const NAMES = ['/leader', '/sync', '/failover', '/initialize', '/initialize', '/leaderboard/1', '/leader/', '/optime/leader', '/failsafe'];
const SYSTEM_ID = '7301234567890123456';
const KEYS = fc.uniqueArray(
  fc.record({
    name: fc.tuple(fc.constantFrom(...SCOPES), fc.constantFrom(...NAMES)).map((parts) => parts.join('')),
    isLeased: fc.boolean(),
    value: fc.constantFrom(SYSTEM_ID, SYSTEM_ID, SYSTEM_ID, '', 'done', '1\n'),
  }),
  { selector: ({ name }) => name, minLength: 8, maxLength: 30, size: 'max' },
);
const scope = (prefix: string, ...names: string[]): Key[] => ['initialize', ...names].map((name) => ({ name: `${prefix}/${name}` }));

function writeSnapshot(keys: readonly Key[]): string {
  const records = keys.map(({ name, isLeased = false, value: text = SYSTEM_ID }, index) => {
    const main = BigInt(index + 2);
    const key = Buffer.from(name, 'latin1');
    const lease = isLeased ? LEASE : 0n;
    const value = encodeKeyValue({
      key,
      createRevision: main,
      modRevision: main,
      version: 1n,
      value: Buffer.from(text),
      lease,
      unknown: [],
    });
    return [encodeRevision({ main, sub: 0n, tombstone: false }), value] as const;
  });
  const leaseKey = Buffer.alloc(8);
  leaseKey.writeBigInt64BE(LEASE);
  const { bytes } = boltFile({
    key: records,
    meta: [['consistent_index', Buffer.alloc(8, 1)]],
    lease: [[leaseKey, encode([1, LEASE], [2, 600n])]],
  });
  const file = join(mkdtempSync(join(directory, 'case-')), 'snapshot.db');
  writeFileSync(file, Buffer.concat([bytes, createHash('sha256').update(bytes).digest()]));
  return file;
}

interface Result {
  readonly warnings: readonly string[];
  readonly notes: readonly string[];
  readonly token: string;
  readonly omittedLeaderKeys: readonly string[];
  readonly waitingKeys: readonly string[];
  readonly keyCount: number;
  readonly leftOutKeys: number;
}

async function restore(source: string, ...flags: string[]): Promise<Result> {
  const unused = ['--endpoints', 'http://127.0.0.1:1', '--member', 'm1', '--initial-cluster', 'm1=http://127.0.0.1:2'];
  const target = ['--platform', 'plain', '--etcd-version', '3.6', '--data-dir', mkdtempSync(join(directory, 'data-'))];
  const { code, stdout } = await runInProcess(['restore', source, ...unused, ...target, ...flags, '--json']);
  expect(code, stdout).toBe(0);
  return JSON.parse(stdout) as Result;
}

test('property: a restore omits exactly the leader keys in scopes of Patroni, marks each scope, names those keys, and then has another token', async () => {
  let omissions = 0;
  await fc.assert(
    fc.asyncProperty(KEYS, async (keys) => {
      const file = writeSnapshot(keys);
      const identifiers = keys.filter(({ value }) => value === SYSTEM_ID).map(({ name }) => name);
      const leaders = keys.filter(({ name }) => {
        const sibling = name.replace(/\/(leader|sync|failover)$/, '/initialize');
        return sibling !== name && identifiers.includes(sibling);
      });
      omissions += leaders.length;
      const names = leaders.map(({ name }) => displayKey(Buffer.from(name, 'latin1')));
      const waiting = identifiers.flatMap((name) => (name.endsWith('/initialize') ? name.replace(/initialize$/, 'status') : []));
      const waitingKeys = waiting.toSorted().map((name) => displayKey(Buffer.from(name, 'latin1')));
      const [omitted, kept] = [await restore(file), await restore(file, '--keep-leader-keys')];

      expect(omitted).toMatchObject({
        keyCount: keys.length - leaders.length + waiting.length,
        leftOutKeys: 0,
        omittedLeaderKeys: names,
        waitingKeys,
      });
      for (const name of [...names, ...waitingKeys]) expect(omitted.notes.join()).toContain(name);
      expect(kept).toMatchObject({ keyCount: keys.length, omittedLeaderKeys: [], waitingKeys: [] });
      expect(omitted.token === kept.token).toBe(waiting.length === 0);
    }),
    { numRuns: 20, seed: 20_261_122 },
  );
  expect(omissions).toBeGreaterThan(20);
});

test('an older revision loses the leader keys of the scopes that it had', async () => {
  const file = writeSnapshot([{ name: '/b/leader' }, ...scope('/a', 'leader'), ...scope('/b')]);
  expect(await restore(file, '--revision', '4')).toMatchObject({
    keyCount: 3,
    omittedLeaderKeys: ['/a/leader'],
    waitingKeys: ['/a/status'],
  });
  const replaced = writeSnapshot([...scope('/a', 'leader'), { name: '/b/leader' }, { name: '/b/initialize', value: '' }]);
  expect(await restore(replaced)).toMatchObject({ omittedLeaderKeys: ['/a/leader'] });
});

test('a scope is found without any lease, beside Kubernetes, and if a prefix leaves out its identifier', async () => {
  const file = writeSnapshot([{ name: '/registry/pods/default/a', isLeased: true }, ...scope('/service/pg', 'failover', 'sync')]);
  const omittedLeaderKeys = ['/service/pg/failover', '/service/pg/sync'];
  const restored = await restore(file);
  expect(restored).toMatchObject({ kubernetes: true, omittedLeaderKeys });
  expect(restored.warnings.join()).not.toContain('with a lease');
  expect(await restore(file, '--without', '/service/pg/initialize')).toMatchObject({ keyCount: 2, leftOutKeys: 1, omittedLeaderKeys });
  expect(await restore(file, '--without', '/service/')).toMatchObject({ keyCount: 1, waitingKeys: [] });
});

test('a prefix that the operator gives is counted and named in a plan and a preview, and counted by the restore', async () => {
  const file = writeSnapshot(['/app/config', '/app/leader', '/app/leaderboard/1'].map((name) => ({ name, isLeased: false })));
  const note = 'the prefixes leave out 2 keys: /app/leader, /app/leaderboard/1';
  expect((await restore(file, '--without', '/app/leader', '--plan')).warnings).toContain(note);
  const preview = await runInProcess(['restore', file, '--without', '/app/leader', '--preview', '--endpoints', 'http://127.0.0.1:1']);
  expect(preview.stderr).toContain(note);
  expect(await restore(file, '--without', '/app/leader')).toMatchObject({ keyCount: 1, leftOutKeys: 2 });
});

test('a real etcd lacks the leader keys of a backup, but the data of a member and an export keep them', async () => {
  const home = mkdtempSync(join(directory, 'host-'));
  const shell = shellWith('3.6', home);
  symlinkSync(program('etcdctl', '3.6'), join(home, 'bin/etcdctl'));
  const cluster = await startCluster({ minor: '3.6' });
  try {
    const lease = (await cluster.etcdctl(['lease', 'grant', '900'])).split(' ')[1]!;
    for (const key of ['/app/leader', '-x/leader']) {
      await cluster.etcdctl(['put', '--lease', lease, '--', key, 'n1']);
      await cluster.etcdctl(['put', '--', `${key}board`, 'kept']);
      await cluster.etcdctl(['put', '--', key.replace('leader', 'initialize'), SYSTEM_ID]);
    }
    await cluster.etcdctl(['put', '--lease', lease, '/jobs/leader', 'n1']);
    await cluster.etcdctl(['put', '/app/status', '{"optime":7,"slots":{"cdc":5}}']);
    const endpoints = `--endpoints ${cluster.endpoints[0]}`;
    await shell.paste(`etcd-warden backup ${endpoints} --to ${shell.store}`);
    const flags = `--plan --json --platform plain --from ${shell.store} ${endpoints} --data-dir ${home}/restored`;
    const plan = JSON.parse(await shell.paste(`etcd-warden restore latest ${flags}`)) as PrintedPlan;

    async function stop(): Promise<void> {
      await cluster.members[0]!.stop();
      cpSync(cluster.members[0]!.dataDir, join(home, 'member-copy'), { recursive: true });
    }
    await using _restored = await follow(plan, shell, { stop });
    const keys = await shell.paste(`etcdctl get '' --from-key --keys-only ${endpoints}`);
    expect(keys.split('\n').filter((key) => key.includes('leader'))).toEqual(['-x/leaderboard', '/app/leaderboard', '/jobs/leader']);

    expect(await shell.paste(`etcdctl get /app/status --print-value-only ${endpoints}`)).toContain(
      '{"optime":9007199254740991,"slots":{"cdc":5}}',
    );
    const deletions = plan.steps.find(({ name }) => name === 'elect-patroni')!.commands;
    expect(deletions).toEqual([expect.stringMatching(/ del -- -x\/status$/), expect.stringMatching(/ del \/app\/status$/)]);
    const report = async (...args: string[]) => (await runInProcess([...args, '--endpoints', cluster.endpoints[0]!])).stdout;
    for (const args of [['status', '--cluster-only'], ['doctor']]) {
      const screen = await report(...args);
      for (const deletion of deletions) expect(screen).toContain(deletion);
    }
    await shell.paste(deletions[0]!);
    // This is what a primary writes.
    await shell.paste(`etcdctl put /app/status '{"optime":8}' ${endpoints}`);
    expect(await report('status', '--cluster-only')).not.toContain('Patroni');

    await shell.paste(`etcd-warden export latest ${home}/exported.db --from ${shell.store}`);
    expect(await shell.paste(`etcd-warden get ${home}/exported.db /app/leader --raw`)).toContain('n1');
    const elsewhere = `--json --platform plain --endpoints http://127.0.0.1:1 --member m1 --initial-cluster m1=http://127.0.0.1:2`;
    const fromMember = `etcd-warden restore --from-data-dir ${home}/member-copy --data-dir ${home}/survivor ${elsewhere}`;
    const survivor = JSON.parse(await shell.paste(fromMember)) as Result;
    expect(survivor.omittedLeaderKeys).toEqual([]);
    expect(survivor.notes.join()).toContain('keeping the leader keys -x/leader, /app/leader');
    // The plan restores an exported file, which looks like a backup.
    expect((JSON.parse(await shell.paste(`${fromMember} --plan`)) as PrintedPlan).members[0]!.restore).toContain('--keep-leader-keys');
  } finally {
    await cluster.stop();
  }
});

test('a backup without leases still loses its leader keys, and its older revision warns of the lock that it had', async () => {
  await using cluster = await startCluster({ minor: '3.6' });
  const store = mkdtempSync(join(directory, 'unleased-'));
  const lease = (await cluster.etcdctl(['lease', 'grant', '900'])).split(' ')[1]!;
  await cluster.etcdctl(['put', '--lease', lease, '/lock', 'held']);
  const revision = String(await cluster.revision());
  await cluster.etcdctl(['lease', 'revoke', lease]);
  async function backUpAndRestore(...flags: string[]): Promise<Result> {
    expect(await runInProcess(['backup', '--endpoints', cluster.endpoints[0]!, '--to', store])).toMatchObject({ code: 0 });
    return restore('latest', '--from', store, ...flags);
  }

  const older = await backUpAndRestore('--revision', revision);
  expect(older.warnings.join()).toContain('1 key with a lease: /lock');
  for (const { name } of scope('/app', 'sync')) await cluster.etcdctl(['put', name, SYSTEM_ID]);
  const newest = await backUpAndRestore();
  expect(newest.omittedLeaderKeys).toEqual(['/app/sync']);
  expect(newest.warnings.join()).not.toContain('with a lease');
});

test('an export of an older revision has a short lease for a lock that was released since', async () => {
  await using cluster = await startCluster({ minor: '3.6' });
  const home = mkdtempSync(join(directory, 'lock-'));
  const lease = (await cluster.etcdctl(['lease', 'grant', '900'])).split(' ')[1]!;
  await cluster.etcdctl(['put', '--lease', lease, '/lock', 'held']);
  const revision = String(await cluster.revision());
  await cluster.etcdctl(['lease', 'revoke', lease]);
  expect(await runInProcess(['backup', '--endpoints', cluster.endpoints[0]!, '--to', `${home}/store`])).toMatchObject({ code: 0 });
  const exported = await runInProcess(['export', 'latest', `${home}/old.db`, '--revision', revision, '--from', `${home}/store`]);
  expect(exported.code, exported.stderr).toBe(0);
  const { signal } = new AbortController();
  const db = await openBolt(inMemory(readFileSync(`${home}/old.db`).subarray(0, -32)), signal);
  expect(await Array.fromAsync(readLeaseIds(db, signal))).toContain(BigInt(`0x${lease}`));
});
