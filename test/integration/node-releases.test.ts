// @programs age etcd-3.6 node-newest node-oldest
/** Installs the npm package with the oldest and the newest Node that it supports, and runs the everyday job with each. */
import { mkdirSync, readFileSync, renameSync, symlinkSync } from 'node:fs';
import { basename, delimiter, dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { NODE_RELEASES, nodeBinary, program, type NodeRelease } from '../../tools/programs.ts';
import { DISTANT_SCHEDULE } from '../support/distant-schedule.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { BUILD_TIMEOUT_MS, buildPackages, type Packages } from '../support/packages.ts';
import { run, until } from '../support/processes.ts';
import { initialClusterOf, newSites, startRestored } from '../support/restore/restored-cluster.ts';
import { runWarden, startDaemon } from '../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../support/watchdog.ts';

const ROOT = join(import.meta.dirname, '../..');
/** The values do not compress, so the frames fill several output buffers of each zstd stream. */
const FILL = { keys: 2400, valueBytes: 10_000, compressible: false };
const COUNT_KEYS = ['get', '/fill/', '--prefix', '--count-only', '--write-out=fields'];
const WAIT = { timeoutMs: 180_000 };

const work = temporaryDirectory('node-releases');
const identity = join(work, 'identity');
let recipient: string;
let packages: Packages;
let cluster: Cluster;

beforeAll(async () => {
  [packages, cluster] = await Promise.all([buildPackages(join(work, 'source'), 'npm'), startCluster({ minor: '3.6', members: 1 })]);
  await cluster.fill(FILL);
  await cluster.etcdctl(['put', '/app/settings', 'blue']);
  await run(program('age-keygen'), ['-o', identity]);
  recipient = (await run(program('age-keygen'), ['-y', identity])).trim();
}, BUILD_TIMEOUT_MS);

afterAll(async () => {
  await cluster?.stop();
  removeDirectory(work);
});

const pathWith = (release: NodeRelease) => [dirname(nodeBinary(release)), process.env['PATH']].join(delimiter);

async function npm(release: NodeRelease, ...args: string[]): Promise<void> {
  const script = process.env['npm_execpath'];
  const [command, ...before] = script === undefined ? ['npm'] : [nodeBinary(release), script];
  const env = { ...process.env, PATH: pathWith(release) };
  await run(command, [...before, ...args, '--loglevel=error'], { cwd: work, env, timeoutMs: 290_000 });
}

/** Returns a function that runs an installed command. Only the environment configures its cluster, store and keys. */
function commandOf(executable: string, release: NodeRelease, store: string) {
  const env = {
    PATH: pathWith(release),
    ETCD_WARDEN_ENDPOINTS: cluster.endpoints.join(','),
    ETCD_WARDEN_TO: store,
    ETCD_WARDEN_RECIPIENTS: recipient,
    ETCD_WARDEN_IDENTITY_FILE: identity,
  };
  return async (...args: string[]) => {
    const result = await runWarden(args, { program: executable, env });
    expect(result.code, result.stdout + result.stderr).toBe(0);
    return result;
  };
}

test('the oldest Node under test is the minimum of package.json', async () => {
  const { engines } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  expect(await run(nodeBinary('node-oldest'), ['--version'])).toBe(`${engines.node.replace('>=', 'v')}.0\n`);
});

// These tests run in order: each one depends on the state that the previous one left.
describe.each(NODE_RELEASES)('the npm package on %s', (release) => {
  const directory = join(work, release);
  const executable = join(directory, 'bin/etcd-warden');
  let warden: ReturnType<typeof commandOf>;

  beforeAll(async () => {
    const flags = ['--global', '--prefix', directory, '--engine-strict', '--ignore-scripts', '--offline', '--no-audit', '--no-fund'];
    await npm(release, 'install', ...flags, packages.file('.tgz'));
    warden = commandOf(executable, release, join(directory, 'backups'));
  });

  test('takes a backup of over 20 MiB, which the environment encrypts', async () => {
    const { stderr } = await warden('backup');
    expect(stderr).not.toMatch(/\(node:\d+\)/);
    const { backups } = (await warden('list', '--json')).json<{ backups: { encryption: string; storedBytes: number }[] }>();
    expect(backups).toMatchObject([{ encryption: 'age' }]);
    expect(backups[0]!.storedBytes).toBeGreaterThan(20 * 2 ** 20);
  });

  test('verifies it, and reads a key', async () => {
    expect((await warden('verify', '--json')).json()).toMatchObject({ results: [{ level: 'proved', outcome: 'ok' }] });
    expect((await warden('get', 'latest', '/app/settings', '--raw')).stdout).toBe('blue');
  });

  test('restores it, and etcd serves all keys', async () => {
    const sites = await newSites(1, join(directory, 'restored'));
    const target = ['--data-dir', sites[0]!.dataDir, '--initial-cluster', initialClusterOf(sites), '--initial-cluster-token', release];
    await warden('restore', '--latest', ...target);
    await using restored = await startRestored({ minor: '3.6', sites, token: release });
    expect(await restored.etcdctl(COUNT_KEYS)).toContain(`"Count" : ${FILL.keys}`);
  });

  test('runs the daemon, whose backup and change log yield a later write', async () => {
    const store = join(directory, 'daemon-backups');
    mkdirSync(store, { mode: 0o700 });
    const main = {
      endpoints: cluster.endpoints,
      backup: { schedule: DISTANT_SCHEDULE },
      changes: { keep: '1h', every: '2s' },
      encryption: { recipients: [recipient] },
    };
    await using daemon = await startDaemon(
      { clusters: { main }, stores: { disk: { type: 'local', path: store } } },
      { program: executable, env: { PATH: pathWith(release) } },
    );
    await until(() => daemon.output().includes('"backup complete"'), daemon.output, WAIT);
    const version = (await run(nodeBinary(release), ['--print', 'process.versions.node'])).trim();
    expect(await daemon.metric('etcd_warden_build_info', { node: version })).toBe(1);

    const { revision } = JSON.parse(await cluster.etcdctl(['put', '/app/later', release, '--write-out=json'])).header;
    const writtenAt = Date.now() / 1000;
    const readStoredAt = async () => (await daemon.metric('etcd_warden_changes_stored_timestamp_seconds')) ?? 0;
    await until(async () => (await readStoredAt()) > writtenAt, daemon.output, WAIT);
    expect((await daemon.stop()).code).toBe(0);

    const read = ['get', 'latest', '/app/later', '--revision', String(revision), '--raw', '--cluster', 'main'];
    expect((await commandOf(executable, release, store)(...read)).stdout).toBe(release);
  });
});

test('an installation from git takes an encrypted backup on the oldest Node', async () => {
  const git = ['-c', 'user.name=test', '-c', 'user.email=test@localhost'];
  for (const args of [
    ['init', '--quiet'],
    ['add', 'bin', 'src', 'package.json'],
    [...git, 'commit', '--quiet', '--message=test'],
  ])
    await run('git', args, { cwd: packages.source, env: process.env });
  // This is what `npm install` unpacks for a git URL.
  await npm('node-oldest', 'pack', `git+file://${packages.source}`);
  const modules = join(work, 'from-git/node_modules');
  mkdirSync(modules, { recursive: true });
  await run('tar', ['-xzf', join(work, basename(packages.file('.tgz'))), '-C', modules], { env: process.env });
  renameSync(join(modules, 'package'), join(modules, 'etcd-warden'));
  symlinkSync(join(ROOT, 'node_modules'), join(modules, 'etcd-warden/node_modules'));

  const warden = commandOf(join(modules, 'etcd-warden/bin/etcd-warden'), 'node-oldest', join(work, 'from-git/backups'));
  expect((await warden('backup')).stdout).toContain('stored and confirmed');
  expect((await warden('list', '--json')).json()).toMatchObject({ backups: [{ encryption: 'age' }] });
});
