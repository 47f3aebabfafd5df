// @programs age etcd-3.4 etcd-3.5 etcd-3.6 etcd-3.7 versitygw zstd
/** Runs `restore` as an operator does, with a real etcd before and after. */
import { createHash, hash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest';
import { runCli } from '../../support/run-cli.ts';
import type { Acceptance, Manifest, RestoreRecord } from '../../../src/format/types.ts';
import { encodeRevision } from '../../../src/mvcc/revision.ts';
import { program } from '../../../tools/programs.ts';
import { boltFile } from '../../support/database/bolt-file.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { startS3FaultProxy } from '../../support/stores/s3-fault-proxy.ts';
import { startGateway } from '../../support/stores/s3-gateway.ts';
import { run } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { initialClusterOf, newSites, startRestored, type Site } from '../../support/restore/restored-cluster.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { runWarden } from '../../support/run-warden.ts';
import { rowsOf, SCREEN_ROWS } from '../../support/screen.ts';
import type { PlanJson } from '../../support/command-forms.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { encode } from '../../support/etcd/protobuf.ts';

const MINOR = '3.6';

let directory: string;
let store: string;
let cluster: Cluster;
beforeAll(async () => {
  directory = temporaryDirectory('cli-restore');
  store = join(directory, 'store');
  cluster = await startCluster({ minor: MINOR });
  await cluster.fill({ keys: 80, valueBytes: 500 });
  await takeBackup();
  await cluster.fill({ keys: 20, valueBytes: 500, seed: 2 });
  await takeBackup();
});
afterAll(async () => {
  await cluster.stop();
  removeDirectory(directory);
});

async function takeBackup(): Promise<void> {
  const result = await warden('backup', '--endpoints', cluster.endpoints[0]!, '--to', store);
  if (result.code !== 0) throw new Error(result.stderr);
}

let testDirectory: string;
let directoryCount = 0;
beforeEach(() => {
  testDirectory = join(directory, `place-${++directoryCount}`);
  mkdirSync(testDirectory);
});

interface CliResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
  json<T = Restored>(): T;
}

interface Restored {
  readonly raisedFrom: string;
  readonly outcome: string;
  readonly clusterId: string;
  readonly token: string;
  readonly revision: string;
  readonly keyCount: number;
  readonly hash: number;
  readonly source: { readonly name: string; readonly store: string | null };
  readonly members: readonly { readonly id: string; readonly name: string }[];
  readonly targets: readonly {
    readonly member: string;
    readonly dataDir: string;
    readonly kept: readonly string[];
    readonly record: string;
  }[];
  readonly steps: readonly { readonly name: string; readonly member?: string }[];
  readonly announced: readonly string[];
  readonly notes: readonly string[];
  readonly warnings: readonly string[];
  readonly refusals: readonly { readonly code: string; readonly message: string }[];
  readonly error: { readonly code: string; readonly message: string; readonly hint?: string };
}

/**
 * Runs the CLI in this process with one store, its own state directory and no configuration file. Nothing listens at
 * the endpoint unless a test specifies one.
 */
async function warden(commandName: string, ...args: string[]): Promise<CliResult> {
  const output = recordedOutput();
  const quiet = args.includes('--endpoints') ? [] : ['--endpoints', 'http://127.0.0.1:1'];
  const code = await runCli([commandName, ...args, ...quiet, '--state-dir', join(directory, 'state')], {
    env: { PATH: process.env['PATH'] },
    output,
  });
  const stdout = output.printed.map((text) => `${text}\n`).join('');
  return { code, stdout, stderr: output.errLines.join('\n'), json: <T>() => JSON.parse(stdout) as T };
}

/**
 * Retries on a port conflict: ports are chosen long before etcd listens on them, so another process may take one. Each
 * attempt gets its own directory.
 */
function onFreePorts(body: (testDirectory: string) => Promise<void>): () => Promise<void> {
  return async () => {
    for (let attempt = 1; ; attempt++) {
      const own = join(testDirectory, `attempt-${attempt}`);
      mkdirSync(own);
      try {
        return await body(own);
      } catch (error) {
        if (attempt === 3 || !(error as Error).message.includes('address already in use')) throw error;
      }
    }
  };
}

function restore(...args: string[]): Promise<CliResult> {
  return warden('restore', ...args, '--from', store, '--json');
}

function manifests(of = store): Manifest[] {
  return readdirSync(join(of, 'default'))
    .filter((name) => name.endsWith('.json'))
    .toSorted()
    .map((name) => JSON.parse(readFileSync(join(of, 'default', name), 'utf8')) as Manifest);
}

/** Copies the backups to a separate store, so that a test can damage them. */
async function copyOfStore(where = testDirectory): Promise<string> {
  const copy = join(where, 'copied');
  await run('cp', ['-a', store, copy]);
  removeDirectory(join(copy, 'default', 'checks', 'generations'));
  return copy;
}

function damage(of: string, { id }: Manifest): void {
  const path = join(
    of,
    'default',
    readdirSync(join(of, 'default')).find((name) => name.startsWith(id) && name.endsWith('.db.zst'))!,
  );
  const bytes = readFileSync(path);
  bytes[Math.floor(bytes.length / 2)]! ^= 1;
  writeFileSync(path, bytes);
}

function memberArgs(site: Site, sites: readonly Site[]): string[] {
  return ['--member', site.name, '--data-dir', site.dataDir, '--initial-cluster', initialClusterOf(sites)];
}

test(
  'three separate invocations create one cluster, the last while the other two members are already serving',
  onFreePorts(async (testDirectory) => {
    const sites = await newSites(3, testDirectory);
    const [newest] = manifests().toReversed();
    const environment = { env: { PATH: process.env['PATH'] ?? '' } };
    const invoke = async (site: Site): Promise<Restored> => {
      const quiet = ['--endpoints', 'http://127.0.0.1:1', '--state-dir', join(directory, 'state')];
      const result = await runWarden(['restore', newest!.id, '--from', store, ...memberArgs(site, sites), '--json', ...quiet], environment);
      expect(result).toMatchObject({ code: 0 });
      return result.json<Restored>();
    };
    const first = await invoke(sites[0]!);
    const second = await invoke(sites[1]!);
    // These two members form a quorum and serve. To them, the third is a member that has been down from the start.
    await using early = await startRestored({ minor: MINOR, sites: sites.slice(0, 2), token: first.token });
    await early.etcdctl(['put', 'written', 'early']);
    const third = await invoke(sites[2]!);
    for (const each of [second, third])
      expect(each).toMatchObject({ clusterId: first.clusterId, token: first.token, members: first.members, hash: first.hash });
    // The steps only concern this member: the steps for the others are printed on their hosts, where their paths are known.
    expect(new Set(third.steps.flatMap(({ member }) => member ?? []))).toEqual(new Set(['m3']));
    await using late = await startRestored({ minor: MINOR, sites: sites.slice(2), token: first.token });
    expect(await late.etcdctl(['get', 'written', '--print-value-only'])).toBe('early\n');
    const counted = await late.etcdctl(['get', '', '--prefix', '--count-only', '--write-out=fields']);
    expect(counted).toContain(`"Count" : ${first.keyCount + 1}`);

    // Once a member has started, its log has more than the backup, so restoring it again is refused while the others run.
    await late.stop();
    removeDirectory(sites[2]!.dataDir);
    const again = await restore(newest!.id, ...memberArgs(sites[2]!, sites));
    expect(again).toMatchObject({ code: 14 });
    expect(again.json().error).toMatchObject({
      message: expect.stringContaining('m3 was already started in cluster') as string,
      hint: expect.stringContaining('etcd-warden member replace m3') as string,
    });

    // A second attempt has a different cluster ID, so it never communicates with the first.
    const other = await restore(newest!.id, '--plan', ...memberArgs(sites[0]!, sites), '--attempt', '2');
    expect(other.json().clusterId).not.toBe(first.clusterId);
    // That attempt is refused while two of the three members respond with a different cluster ID.
    const beside = await restore(
      newest!.id,
      ...memberArgs({ ...sites[0]!, dataDir: join(testDirectory, 'beside') }, sites),
      '--attempt',
      '2',
    );
    expect(beside).toMatchObject({ code: 14 });
    expect(beside.json().error.message).toContain('2 of 3 members are already running');
    expect(beside.json().error.hint).toContain('etcd-warden member replace m1');
    expect(existsSync(join(testDirectory, 'beside'))).toBe(false);
  }),
);

test(
  'several members on one host are restored from one read, and the restore is recorded in the store',
  onFreePorts(async (testDirectory) => {
    const sites = await newSites(3, testDirectory);
    const own = await copyOfStore(testDirectory);
    const result = await warden(
      'restore',
      '--latest',
      '--from',
      own,
      '--member',
      'all',
      '--data-dir',
      join(testDirectory, '{member}'),
      '--initial-cluster',
      initialClusterOf(sites),
      '--json',
    );
    expect(result).toMatchObject({ code: 0 });
    const { targets, announced, token, clusterId } = result.json();
    expect(targets.map(({ member, dataDir }) => [member, dataDir])).toEqual(sites.map(({ name, dataDir }) => [name, dataDir]));
    expect(announced).toEqual(['local']);
    const acceptances = readdirSync(join(own, 'default', 'checks', 'generations'));
    expect(acceptances).toHaveLength(1);
    const acceptance = JSON.parse(readFileSync(join(own, 'default', 'checks', 'generations', acceptances[0]!), 'utf8')) as Acceptance;
    expect(acceptance).toMatchObject({ kind: 'restore', clusterId, restore: { token } });
    const records = targets.map(({ record }) => JSON.parse(readFileSync(record, 'utf8')) as RestoreRecord);
    expect(records[1]).toEqual(records[0]);
    await using restored = await startRestored({ minor: MINOR, sites, token });
    expect(restored.members).toHaveLength(3);
  }),
);

describe('the source of a restore', () => {
  test('without etcdutl flags, the result matches that of etcdutl, but the only member of this host keeps its name', async () => {
    const result = await restore('latest', '--data-dir', join(testDirectory, 'data'));
    expect(result).toMatchObject({ code: 0 });
    expect(result.json()).toMatchObject({
      outcome: 'built',
      members: [{ name: 'm1' }],
      source: { name: manifests().at(-1)!.id, store: 'local' },
      warnings: [expect.stringMatching(/peer URL http:\/\/127.0.0.1:\d+, .*--initial-advertise-peer-urls http:\/\/HOST:2380/)],
    });
    const status = await run(program('etcdutl', MINOR), [
      'snapshot',
      'status',
      join(testDirectory, 'data', 'member', 'snap', 'db'),
      '--write-out=json',
    ]);
    expect(JSON.parse(status)).toMatchObject({ revision: Number(result.json().raisedFrom) });
  });

  test('restores an older revision from a given backup, or from any backup that contains it', async () => {
    const [older, newer] = manifests();
    const revision = String(BigInt(older!.revision) - 1n);
    const named = await restore(older!.id, '--revision', revision, '--data-dir', join(testDirectory, 'named'));
    expect(named).toMatchObject({ code: 0 });
    expect(named.json()).toMatchObject({ raisedFrom: revision, source: { name: older!.id } });
    const found = await restore('--revision', revision, '--data-dir', join(testDirectory, 'found'));
    expect(found.json()).toMatchObject({ raisedFrom: revision, source: { name: newer!.id }, keyCount: named.json().keyCount });
    const none = await restore('--revision', '99999999', '--data-dir', join(testDirectory, 'none'));
    expect(none).toMatchObject({ code: 10 });
    expect(none.json().error).toMatchObject({
      code: 'revision-future',
      hint: `the verified backups contain revisions 1 to ${newer!.revision}`,
    });
  });

  test('a time selects the backup, and the gap is reported', async () => {
    const older = manifests()[0]!;
    const result = await warden('restore', '--at', older.time, '--from', store, '--data-dir', join(testDirectory, 'data'));
    expect(result).toMatchObject({ code: 0 });
    expect(result.stdout).toContain(`restored backup ${older.id} into ${join(testDirectory, 'data')}\n`);
    expect(result.stdout).toMatch(/ago; its checksum and hash match.*^etcd STILL RUNS ON THE OLD DATA in .*Keep\s+clients\s+away/ms);
    expect(rowsOf(result.stdout), result.stdout).toBeLessThanOrEqual(SCREEN_ROWS);
    expect(result.stderr).toContain(`note: ${older.id} was started 0s before ${older.time}`);
    expect((await restore('--at', '2020-01-01', '--data-dir', join(testDirectory, 'none'))).code).toBe(10);
  });

  test('a refusal under --store names the backups in the other stores', async () => {
    const config = join(testDirectory, 'config.yaml');
    const stores = { full: { type: 'local', path: store }, empty: { type: 'local', path: join(testDirectory, 'empty') } };
    mkdirSync(stores.empty.path);
    writeFileSync(config, JSON.stringify({ stores, clusters: { [manifests()[0]!.cluster]: { endpoints: cluster.endpoints } } }));
    const result = await runInProcess([
      'restore',
      '--latest',
      '--store',
      'empty',
      '--config',
      config,
      '--data-dir',
      join(testDirectory, 'data'),
    ]);
    expect(result).toMatchObject({ code: 10, stderr: expect.stringContaining('in store empty, there is no backup') });
    expect(result.stderr).toContain(manifests().at(-1)!.id);
  });

  test('a note names the leader key of Patroni unless --without covers it, and ignores the lock of the backup', async () => {
    const own = await startCluster({ minor: MINOR });
    const ownStore = join(testDirectory, 'store');
    const backUp = () => warden('backup', '--endpoints', own.endpoints[0]!, '--to', ownStore);
    const warns = async (name: string, ...args: string[]): Promise<boolean> => {
      const { code, stdout, stderr } = await warden('restore', ...args, '--from', ownStore, '--data-dir', join(testDirectory, name));
      expect(code, stderr).toBe(0);
      const text = (stdout + stderr).replaceAll(/\s+/g, ' ');
      expect(text).not.toContain('with a lease');
      return text.includes('omitting the leader key /service/pg/leader');
    };
    try {
      await own.fill({ keys: 5, valueBytes: 10 });
      await backUp();
      expect(await warns('none', 'latest', '--plan')).toBe(false);
      expect(await warns('none', 'latest')).toBe(false);
      expect(await warns('older', '--revision', '2')).toBe(false);

      const lease = (await own.etcdctl(['lease', 'grant', '900'])).split(' ')[1]!;
      await own.etcdctl(['put', '/service/pg/initialize', '7301234567890123456']);
      await own.etcdctl(['put', '/service/pg/leader', 'pg1', '--lease', lease]);
      await own.etcdctl(['put', '/service/pg/members/pg1', '{}', '--lease', lease]);
      await backUp();
      expect(await warns('leased', 'latest', '--plan')).toBe(true);
      expect(await warns('leased', 'latest')).toBe(true);
      expect(await warns('leased', 'latest', '--without', '/service/pg/leader', '--replace')).toBe(false);
    } finally {
      await own.stop();
    }
  });

  test('a snapshot file gives the same cluster in every encoding', async () => {
    const plain = join(testDirectory, 'snapshot.db');
    expect((await warden('export', 'latest', plain, '--from', store)).code).toBe(0);
    const bare = join(testDirectory, 'bare.db');
    writeFileSync(bare, readFileSync(plain).subarray(0, -32));
    await run(program('zstd'), ['-q', plain, '-o', join(testDirectory, 'snapshot.db.zst')]);
    const identity = await generateIdentity();
    writeFileSync(join(testDirectory, 'key'), identity);
    await run(program('age'), ['-r', await identityToRecipient(identity), '-o', join(testDirectory, 'snapshot.db.age'), plain]);
    const made = [];
    for (const file of ['snapshot.db', 'bare.db', 'snapshot.db.zst', 'snapshot.db.age']) {
      const result = await warden(
        'restore',
        join(testDirectory, file),
        '--data-dir',
        join(testDirectory, `data-${file}`),
        '--identity-file',
        join(testDirectory, 'key'),
        '--etcd-version',
        MINOR,
        '--json',
      );
      expect(result, file).toMatchObject({ code: 0 });
      made.push(result.json());
    }
    for (const each of made)
      expect(each).toMatchObject({ token: made[0]!.token, clusterId: made[0]!.clusterId, hash: made[0]!.hash, announced: [] });
    expect(made[1]!.notes).toEqual(
      ['has no SHA-256 trailer', 'still running', 'accept-cluster'].map((part) => expect.stringContaining(part)),
    );
    const torn = join(testDirectory, 'torn.db');
    const bytes = readFileSync(plain);
    bytes[bytes.length - 1]! ^= 1;
    writeFileSync(torn, bytes);
    const bad = await warden('restore', torn, '--data-dir', join(testDirectory, 'torn'), '--etcd-version', MINOR, '--json');
    expect(bad.json().error.code).toBe('snapshot-hash-mismatch');
    expect(existsSync(join(testDirectory, 'torn'))).toBe(false);
  });

  test('regression: a restore from an empty store fails', async () => {
    const empty = join(testDirectory, 'empty');
    mkdirSync(empty);
    const result = await warden('restore', '--latest', '--from', empty, '--data-dir', join(testDirectory, 'data'), '--json');
    expect(result.code).toBe(10);
    expect(readdirSync(testDirectory)).toEqual(['empty']);
  });

  test('regression: a corrupt newest backup fails, lists older backups and leaves nothing behind; another store is used as a fallback', async () => {
    const [older, newer] = manifests();
    const bad = await copyOfStore();
    damage(bad, newer!);
    const result = await warden('restore', '--latest', '--from', bad, '--data-dir', join(testDirectory, 'data'), '--json');
    expect(result.code).toBe(13);
    expect(result.json().error).toMatchObject({
      code: 'verification-failed',
      hint: expect.stringContaining(`instead of --latest or this ID: ${older!.id} `) as string,
    });
    // Following a plan for this backup would stop the cluster for nothing.
    expect((await warden('restore', '--latest', '--plan', '--from', bad, '--data-dir', join(testDirectory, 'data'))).code).toBe(13);
    expect(readdirSync(testDirectory)).toEqual(['copied']);
    const both = await warden('restore', '--latest', '--from', bad, '--from', store, '--data-dir', join(testDirectory, 'data'), '--json');
    expect(both).toMatchObject({ code: 0 });
    expect(both.json().source).toMatchObject({ name: newer!.id });
    // In the second run, `latest` is still the newest backup, although a different one is now the newest verified backup.
    for (const run of ['first', 'second']) expect([run, (await warden('verify', 'latest', '--from', bad)).code]).toEqual([run, 13]);
  });
});

describe('restore refuses', () => {
  test('a non-empty directory, the wrong member, and conflicting peer URLs', async () => {
    const data = join(testDirectory, 'data');
    mkdirSync(join(data, 'member'), { recursive: true });
    writeFileSync(join(data, 'member', 'mine'), 'x');
    const full = await restore('latest', '--data-dir', data);
    expect(full).toMatchObject({ code: 14 });
    expect(readdirSync(join(data, 'member'))).toEqual(['mine']);
    const sites = await newSites(2, join(testDirectory, 'sites'));
    const pair = ['--initial-cluster', initialClusterOf(sites), '--data-dir', join(testDirectory, 'other')];
    expect((await restore('latest', ...pair)).json().error.hint).toContain('one of m1, m2');
    expect((await restore('latest', '--member', 'm7', ...pair)).json().error).toMatchObject({
      code: 'usage',
      hint: expect.stringContaining('its members are m1, m2') as string,
    });
    expect((await restore('latest', '--name', 'm1', '--initial-advertise-peer-urls', sites[1]!.peer, ...pair)).code).toBe(2);
    expect(existsSync(join(testDirectory, 'other'))).toBe(false);
    const replaced = await restore('latest', '--data-dir', data, '--replace');
    expect(replaced).toMatchObject({ code: 0 });
    const [kept] = replaced.json().targets[0]!.kept;
    expect(kept).toMatch(/data\.before-restore-/);
    expect(readdirSync(join(kept!, 'member'))).toEqual(['mine']);
  });

  test('the peer URLs and the data directory of a running cluster', async () => {
    const [member] = cluster.members;
    const initial = ['--initial-cluster', `m1=${member!.peer}`];
    const result = await restore('latest', ...initial, '--data-dir', join(testDirectory, 'data'), '--endpoints', member!.endpoint);
    expect(result).toMatchObject({ code: 14 });
    expect(result.json().error.message).toContain('the member is already running');
    const own = await restore('latest', '--data-dir', member!.dataDir, '--replace');
    expect(own).toMatchObject({ code: 14 });
    expect(member!.running()).toBe(true);
    const plan = await restore('latest', ...initial, '--data-dir', join(testDirectory, 'data'), '--plan');
    expect(plan).toMatchObject({ code: 0 });
    expect(plan.json().refusals).toMatchObject([
      { code: 'refused', message: expect.stringContaining('the member is already running') as string },
    ]);
    expect(existsSync(join(testDirectory, 'data'))).toBe(false);
  });

  test('an etcd version that cannot start on the data', async () => {
    for (const [version, code] of [
      ['3.4', 14],
      ['3.5', 14],
      ['3.9', 2],
    ] as const)
      expect((await restore('latest', '--etcd-version', version, '--data-dir', join(testDirectory, 'data'))).code).toBe(code);
    expect((await restore('latest', '--etcd-version', '3.7', '--data-dir', join(testDirectory, 'data'))).code).toBe(0);
  });

  test('a backup taken under a CORRUPT alarm, unless it is accepted, which drops the alarm', async () => {
    const suspicious = join(testDirectory, 'suspicious');
    await using corrupt = await startCluster({ minor: MINOR });
    await corrupt.fill({ keys: 5, valueBytes: 10 });
    await corrupt.raiseAlarm('CORRUPT', corrupt.members[0]!);
    expect((await warden('backup', '--endpoints', corrupt.endpoints[0]!, '--to', suspicious)).code).toBe(13);
    const [{ id }] = manifests(suspicious) as [Manifest];
    const from = ['--from', suspicious, '--data-dir', join(testDirectory, 'data'), '--json'];
    expect((await warden('restore', '--latest', ...from)).json().error.hint).toContain(id);
    const refused = await warden('restore', id, ...from);
    expect(refused).toMatchObject({ code: 14 });
    expect(refused.json().error.hint).toContain('--accept-suspect');
    const accepted = await warden('restore', id, ...from, '--accept-suspect');
    expect(accepted).toMatchObject({ code: 0 });
    expect(accepted.json<{ droppedAlarms: number }>().droppedAlarms).toBe(1);
  });

  test('an encrypted backup without its key, or with the wrong key', async () => {
    const encrypted = join(testDirectory, 'sealed');
    const identity = await generateIdentity();
    writeFileSync(join(testDirectory, 'key'), identity);
    writeFileSync(join(testDirectory, 'other-key'), await generateIdentity());
    const recipients = ['--recipients', await identityToRecipient(identity)];
    expect((await warden('backup', '--endpoints', cluster.endpoints[0]!, '--to', encrypted, ...recipients)).code).toBe(0);
    const from = ['--from', encrypted, '--data-dir', join(testDirectory, 'data'), '--json'];
    for (const key of [[], ['--identity-file', join(testDirectory, 'other-key')]]) {
      const result = await warden('restore', '--latest', ...from, ...key);
      expect(result.code).toBe(12);
      expect(existsSync(join(testDirectory, 'data'))).toBe(false);
    }
    expect((await warden('restore', '--latest', ...from, '--identity-file', join(testDirectory, 'key'))).code).toBe(0);
  });

  test('conflicting flags', async () => {
    const [plain] = manifests();
    for (const memberArgs of [
      ['--mark-compacted'],
      ['--no-bump', '--bump-revision', '5'],
      ['--bump-revision', '0'],
      ['--only', ''],
      ['--attempt', '0'],
      ['--attempt', '2', '--initial-cluster-token', 'mine'],
      ['--builder', 'best'],
      ['--owner', 'nobody-of-that-name'],
      ['--record', 'x.json'],
      ['--latest'],
      ['--store', 'elsewhere'],
    ])
      expect((await restore(plain!.id, ...memberArgs, '--data-dir', join(testDirectory, 'data'))).code, memberArgs.join(' ')).toBe(2);
    expect(readdirSync(testDirectory)).toEqual([]);
  });
});

test('applies prefix filters, a revision bump and an owner', async () => {
  const result = await restore(
    'latest',
    '--only',
    '/fill/0000000',
    '--without',
    '/fill/00000001',
    '--bump-revision',
    '1000',
    '--mark-compacted',
    '--owner',
    '12345:54321',
    '--data-dir',
    join(testDirectory, 'data'),
  );
  expect(result).toMatchObject({ code: 0 });
  const bumped = BigInt(manifests().at(-1)!.revision) + 1000n;
  expect(result.json()).toMatchObject({
    revision: String(bumped),
    compactRevision: String(bumped),
    raisedFrom: manifests().at(-1)!.revision,
    keyCount: 9,
  });
  expect(await run('stat', ['-c', '%u:%g', join(testDirectory, 'data')])).toBe('12345:54321\n');
});

test('warns, with a remedy, if the restore cannot be recorded in a store', async () => {
  const own = await copyOfStore();
  mkdirSync(join(own, 'default', 'checks'), { recursive: true });
  writeFileSync(join(own, 'default', 'checks', 'generations'), 'in the way');
  const result = await warden('restore', 'latest', '--from', own, '--data-dir', join(testDirectory, 'data'), '--json');
  expect(result).toMatchObject({ code: 0 });
  expect(result.json().warnings).toContainEqual(expect.stringContaining('etcd-warden accept-cluster'));
});

test('prompts before it replaces data in an interactive session', async () => {
  const data = join(testDirectory, 'data');
  mkdirSync(join(data, 'member'), { recursive: true });
  writeFileSync(join(data, 'member', 'mine'), 'x');
  const prompts: string[] = [];
  const call = async (confirm: boolean): Promise<number> =>
    runCli(
      [
        'restore',
        'latest',
        '--from',
        store,
        '--data-dir',
        data,
        '--replace',
        '--endpoints',
        'http://127.0.0.1:1',
        '--state-dir',
        join(directory, 'state'),
      ],
      {
        env: { PATH: process.env['PATH'] },
        output: recordedOutput(),
        prompt: (prompt) => {
          prompts.push(prompt);
          return Promise.resolve(confirm);
        },
      },
    );
  expect(await call(false)).toBe(14);
  expect(prompts).toEqual([expect.stringContaining(`replace ${data} with `)]);
  expect(readdirSync(join(data, 'member'))).toEqual(['mine']);
  expect(await call(true)).toBe(0);
});

test(
  'a large backup in S3 is downloaded once, and a refused restore of it exits without a write',
  onFreePorts(async (testDirectory) => {
    await using gateway = await startGateway();
    await gateway.createBucket('backups');
    await using proxy = await startS3FaultProxy(gateway.endpoint);
    await using source = await startCluster({ minor: MINOR });
    await source.fill({ keys: 120, valueBytes: 100_000, prefix: '/data/', compressible: false });
    const s3 = { gateway: { ...gateway, endpoint: proxy.url }, bucket: 'backups' };
    const made = product({ directory: join(testDirectory, 'product'), cluster: source, noDisk: true, s3 });
    const { id } = await made.backup();
    const readData = async (from: Pick<Cluster, 'etcdctl'>) => hash('sha256', await from.etcdctl(['get', '--prefix', '/data/', '--hex']));
    const original = await readData(source);
    await source.stop();

    const sites = await newSites(1, join(testDirectory, 'sites'));
    const args = ['restore', id, '--json', '--config', made.configPath, '--initial-cluster', initialClusterOf(sites), '--data-dir'];
    const occupied = join(testDirectory, 'occupied');
    mkdirSync(join(occupied, 'etcd/member'), { recursive: true });
    const beforeRefusal = proxy.requests.length;
    expect(await runWarden([...args, join(occupied, 'etcd')])).toMatchObject({ code: 14 });
    expect(readdirSync(occupied, { recursive: true })).toEqual(['etcd', 'etcd/member']);
    expect(proxy.requests.slice(beforeRefusal).filter(({ method }) => !['GET', 'HEAD'].includes(method))).toEqual([]);

    const beforeRestore = proxy.requests.length;
    // On a busy host, the time limits of the early download would start a second one.
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    const restored = await runInProcess([...args, sites[0]!.dataDir]).finally(() => vi.useRealTimers());
    expect(restored.code, restored.stdout).toBe(0);
    const reads = proxy.requests.slice(beforeRestore).filter(({ verb, path }) => verb === 'Get' && path.includes(`${id}.db`));
    expect(reads.filter(({ headers }) => headers.range === undefined)).toHaveLength(1);
    const { token } = JSON.parse(restored.stdout) as Restored;
    await using running = await startRestored({ minor: MINOR, sites, token });
    expect(await readData(running)).toBe(original);
  }),
);

test(
  'the commands of a plan work as pasted, with a configuration file, an encrypted backup in S3 and Kubernetes keys',
  onFreePorts(async (testDirectory) => {
    await using gateway = await startGateway();
    await gateway.createBucket('backups');
    const sites = await newSites(2, join(testDirectory, 'sites'));
    const identity = await generateIdentity();
    writeFileSync(join(testDirectory, 'key'), identity, { mode: 0o600 });
    await using source = await startCluster({ minor: MINOR });
    await source.etcdctl(['put', '/registry/pods/default/a', 'x']);
    await source.etcdctl(['put', '/registry/pods/default/a', 'y']);
    const made = product({
      directory: join(testDirectory, 'product'),
      cluster: source,
      noDisk: true,
      s3: { gateway, bucket: 'backups' },
      clusterOptions: {
        encryption: { recipients: [await identityToRecipient(identity)], identityFile: join(testDirectory, 'key') },
        restore: {
          initialCluster: initialClusterOf(sites),
          dataDir: join(testDirectory, 'sites', '{member}'),
          platform: 'plain',
          builder: 'native',
        },
      },
    });
    expect((await made.backup()).outcome).toBe('complete');
    await source.stop();

    const call = async (command: string): Promise<CliResult> => {
      const output = recordedOutput();
      // A real shell splits the command into arguments.
      const [program = '', ...memberArgs] = (await run('sh', ['-c', `printf '%s\\n' ${command}`])).trimEnd().split('\n');
      expect(program).toBe('etcd-warden');
      const code = await runCli([...memberArgs, '--json'], { env: { PATH: process.env['PATH'] }, output });
      const stdout = output.printed.join('\n');
      return { code, stdout, stderr: output.errLines.join('\n'), json: <T>() => JSON.parse(stdout) as T };
    };
    const planned = await call(`etcd-warden restore --latest --plan --config ${made.configPath}`);
    expect(planned).toMatchObject({ code: 0 });
    const { steps, token, members } = planned.json<PlanJson>();
    expect(members.map(({ here }) => here)).toEqual([true, true]);
    // Both members are on this host, so there is one command and the backup is read once.
    const [restoring] = steps.filter(({ name }) => name === 'restore');
    expect(restoring!.commands).toHaveLength(1);
    const restored = await call(restoring!.commands[0]!);
    expect(restored.code, restored.stdout).toBe(0);
    expect(restored.json()).toMatchObject({
      token,
      kubernetes: true,
      source: { store: 's3' },
      announced: ['s3'],
    });

    const { revision, raisedFrom } = restored.json<{ revision: string; raisedFrom: string }>();
    expect(BigInt(revision) - BigInt(raisedFrom)).toBe(1_000_000_000n);

    await using running = await startRestored({ minor: MINOR, sites, token });
    expect(await running.etcdctl(['get', '/registry/pods/default/a', '--print-value-only'])).toBe('y\n');
    // The plan assumes the client URLs, but these members listen elsewhere.
    const assumed = members.flatMap(({ clientUrls }) => clientUrls).join(',');
    const checking = steps.find(({ name }) => name === 'check')!.commands[0]!;
    expect(checking).toContain(assumed);
    const checked = await call(checking.replace(assumed, sites.map(({ client }) => client).join(',')));
    expect(checked).toMatchObject({ code: 0 });
  }),
);

/** Writes a snapshot that takes a while to read, without having to fill an etcd first. */
function heavySnapshot(path: string): void {
  const value = Buffer.alloc(2 ** 20, 'x');
  const key = Array.from({ length: 100 }, (_, index) => {
    const main = BigInt(index + 2);
    const record = encode([1, `/heavy/${index}`], [2, main], [3, main], [4, 1n], [5, value]);
    return [encodeRevision({ main, sub: 0n, tombstone: false }), record] as const;
  });
  const { bytes } = boltFile({ key, meta: [['storageVersion', '3.6.0']], members: [], alarm: [] });
  writeFileSync(path, Buffer.concat([bytes, createHash('sha256').update(bytes).digest()]));
}

test.each(['SIGINT', 'SIGHUP'])('%s during a restore leaves nothing behind, and says that no data was replaced', async (signal) => {
  const file = join(testDirectory, 'heavy.db');
  heavySnapshot(file);
  const targets = join(testDirectory, 'targets');
  mkdirSync(targets);
  const quiet = ['--endpoints', 'http://127.0.0.1:1', '--state-dir', join(directory, 'state'), '--builder', 'native'];
  // The process signals itself, because a signal from outside could arrive too late.
  const preload = join(testDirectory, 'preload.mjs');
  writeFileSync(
    preload,
    `import { readdirSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';
const looking = setInterval(() => {
  if (!isMainThread || readdirSync(${JSON.stringify(targets)}).length === 0) return;
  clearInterval(looking);
  process.kill(process.pid, '${signal}');
}, 1).unref();
`,
  );
  const env = { NODE_OPTIONS: `--import=${preload}` };
  expect(await runWarden(['restore', file, '--data-dir', join(targets, 'data'), ...quiet], { env })).toMatchObject({
    code: 130,
    stderr: expect.stringContaining('NOT replaced'),
  });
  expect(readdirSync(targets)).toEqual([]);
});
