// @programs etcd-3.6 strace
import { spawnSync } from 'node:child_process';
import {
  chownSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { readCatalog } from '../../../src/catalog/load.ts';
import { runJob } from '../../../src/daemon/jobs/registry.ts';
import { withStores } from '../../../src/store/stores.ts';
import { temporaryName } from '../../../src/disk/temporary-files.ts';
import { program } from '../../../tools/programs.ts';
import { variants } from '../../../tools/programs.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { startProcess, until } from '../../support/processes.ts';
import { product, type Product } from '../../support/product.ts';
import { type Daemon, runWarden, startDaemon, startWarden, WARDEN, type WardenResult } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { canMount } from '../store/run-child.ts';

let small: Cluster;
/** Holds 19 MB of incompressible data, so a rate-limited stream lasts long enough to inject a fault. */
let large: Cluster;
let directory: string;

beforeAll(async () => {
  [small, large] = await Promise.all([startCluster({ minor: '3.6', members: 1 }), startCluster({ minor: '3.6', members: 1 })]);
  await small.fill({ keys: 100, valueBytes: 2000, seed: 1 });
  await large.fill({ keys: 3200, valueBytes: 6000, seed: 2, compressible: false });
});
afterAll(() => Promise.all([small?.stop(), large?.stop()]));
beforeEach(() => {
  directory = temporaryDirectory('disk');
  return () => removeDirectory(directory);
});

const subject = (cluster: Cluster, backup: Record<string, unknown> = {}): Product =>
  product({ directory, cluster, clusterOptions: { coordinate: false, backup } });

/** At this rate the stream takes four seconds, which leaves time to tamper with the disk. */
const SLOW = { maxRate: '5MiB' };

interface Failure {
  readonly error: { readonly code: string; readonly message: string };
}

const backup = (instance: Product, executable?: string): Promise<WardenResult> =>
  runWarden(['backup', '--config', instance.configPath, '--json'], executable === undefined ? {} : { executable });

async function listCompleteBackups(instance: Product): Promise<string[]> {
  const { signal, logger } = instance.context();
  const { backups } = await withStores(instance.config, ['disk'], logger, (stores) => readCatalog(stores, 'main', { signal }));
  return backups.filter(({ state }) => state === 'complete').map(({ id }) => id);
}

const namesIn = (path: string): string[] => (existsSync(path) ? readdirSync(path, { recursive: true, encoding: 'utf8' }) : []);
const filesIn = (path: string): string[] =>
  namesIn(path).filter((name) => lstatSync(join(path, name), { throwIfNoEntry: false })?.isFile());

/** Waits until the stream is being written to the spool. */
async function waitForSpool(disk: string): Promise<void> {
  const spoolDirectory = join(disk, '.tmp');
  await until(
    () => filesIn(spoolDirectory).some((name) => (statSync(join(spoolDirectory, name), { throwIfNoEntry: false })?.size ?? 0) > 1_000_000),
    'no spool file appeared',
  );
}

/** Creates an executable that runs etcd-warden from a shell script, as the script's `"$@"`. */
function shellWrapper(script: string, ...args: readonly string[]): string {
  const path = join(directory, `within-${namesIn(directory).length}.mjs`);
  const command = ['sh', '-c', script, 'sh', ...args, process.execPath, WARDEN];
  writeFileSync(path, `process.execve('/bin/sh', [...${JSON.stringify(command)}, ...process.argv.slice(2)], process.env);`);
  return path;
}

interface PrivateDisk {
  /** Runs etcd-warden in the namespace where the disk is mounted. */
  readonly executable: string;
  /** The path of the disk as seen from the test process. */
  readonly view: string;
  mount(options: string): void;
  /** Fills the disk until only `leave` bytes are free. */
  fill(leave: number): void;
  free(): void;
}

/** Mounts a private file system at `path`, invisible to other processes. */
async function mountPrivateDisk(path: string, options: string): Promise<PrivateDisk> {
  mkdirSync(path, { recursive: true });
  const script = 'mount -t tmpfs -o "$1" tmpfs "$2" && echo mounted && exec sleep 600';
  const holder = startProcess('unshare', ['-rm', 'sh', '-c', script, 'sh', options, path]);
  onTestFinished(() => holder.stop());
  await until(
    () => holder.output().includes('mounted'),
    () => holder.output(),
  );
  const enter = ['nsenter', '-t', String(holder.pid), '-U', '-m', '--preserve-credentials', '--'];
  const view = `/proc/${holder.pid}/root${path}`;
  const ballast = join(view, 'ballast');
  return {
    executable: shellWrapper('exec "$@"', ...enter),
    view,
    mount(changed) {
      const { status, stderr } = spawnSync(enter[0]!, [...enter.slice(1), 'mount', '-o', `remount,${changed}`, path], { encoding: 'utf8' });
      if (status !== 0) throw new Error(stderr);
    },
    fill(leave) {
      const { bavail, bsize } = statfsSync(view);
      try {
        writeFileSync(ballast, Buffer.alloc(Math.max(0, bavail * bsize - leave)));
      } catch (error) {
        // Another process wrote concurrently, so the disk is full anyway.
        expect(error).toMatchObject({ code: 'ENOSPC' });
      }
    },
    free: () => rmSync(ballast),
  };
}

describe.runIf(canMount)('a dedicated disk', () => {
  test('keeps its reserve while another store cannot be listed, and reports the backups that it gave up', async () => {
    const [path, other] = [join(directory, 'backups'), join(directory, 'other')];
    const stores = { disk: { type: 'local', path, retention: { keepLast: 1 } }, other: { type: 'local', path: other } };
    const instance = product({
      directory,
      cluster: large,
      clusterOptions: { coordinate: false, retention: { keepLast: 9 } },
      options: { stores },
    });
    const { executable, view, fill } = await mountPrivateDisk(path, 'size=256m');
    const run = (...args: readonly string[]): Promise<WardenResult> =>
      runWarden([...args, '--config', instance.configPath, '--json'], { executable });
    const stored = (): string[] => filesIn(view).filter((name) => name.endsWith('.db.zst'));
    writeFileSync(other, 'a file where a directory is needed');
    for (let taken = 0; taken < 2; taken += 1) expect((await run('backup', '--prune')).code).toBe(3);
    const [oldest] = stored().toSorted();
    // The next backup fits, but leaves 20 % of the disk free only if one backup goes.
    fill(66 * 2 ** 20);
    const { warnings } = (await run('backup', '--prune')).json<{ warnings: unknown[] }>();
    expect(warnings).toContainEqual({ code: 'backups-dropped', message: expect.stringContaining('while waiting for other') });
    expect(stored()).toHaveLength(2);
    expect(stored()).not.toContain(oldest);
    expect((await run('status')).stdout).toContain('"backups-dropped"');

    // Now other files have taken so much that no removal restores the reserve.
    fill(36 * 2 ** 20);
    expect((await run('backup', '--prune')).code).toBe(3);
    expect(stored()).toHaveLength(3);
  });

  test('without enough space: the backup is refused before the stream, with the path and the free and needed bytes; with space, the next run succeeds', async () => {
    const instance = subject(large);
    const disk = await mountPrivateDisk(instance.disk, 'size=8m');
    const failed = await backup(instance, disk.executable);
    expect(failed.code, failed.stderr).toBe(1);
    expect(failed.json<Failure>().error).toMatchObject({ code: 'disk-full' });
    expect(failed.json<Failure>().error.message).toMatch(new RegExp(`${instance.disk} is out of space: \\d+ bytes free, \\d+ needed`));
    expect(filesIn(disk.view)).toEqual([]);
    disk.mount('size=64m');
    const next = await backup(instance, disk.executable);
    expect(next.code, next.stderr).toBe(0);
  });

  test('that has room for little more than a plain snapshot accepts the backup', async () => {
    const instance = subject(small);
    const disk = await mountPrivateDisk(instance.disk, 'size=1m');
    const result = await backup(instance, disk.executable);
    expect(result.code, result.stderr).toBe(0);
  });

  test('that reports no size accepts backups', async () => {
    const instance = subject(small);
    const disk = await mountPrivateDisk(instance.disk, 'size=0');
    const result = await backup(instance, disk.executable);
    expect(result.code, result.stderr).toBe(0);
  });

  test('that fills up in the middle of the stream: nothing is left behind, and the next run succeeds', async () => {
    const instance = subject(large, SLOW);
    const disk = await mountPrivateDisk(instance.disk, 'size=64m');
    const running = startWarden(['backup', '--config', instance.configPath, '--json'], { executable: disk.executable });
    await waitForSpool(disk.view);
    disk.fill(1_000_000);
    const failed = await running.done;
    expect(failed.code, failed.stderr).toBe(1);
    expect(failed.json<Failure>().error.code).toBe('disk-full');
    expect(failed.json<Failure>().error.message).toMatch(new RegExp(`${instance.disk}/.*ENOSPC.* \\d+ bytes free, about \\d+ more needed`));
    expect(filesIn(disk.view)).toEqual(['ballast']);
    disk.free();
    const next = await backup(subject(large), disk.executable);
    expect(next.code, next.stderr).toBe(0);
  });

  test('that is full and one of two stores: the other store gets the backup, and the copy follows when there is space', async () => {
    const second = join(directory, 'second');
    const instance = product({
      directory,
      cluster: small,
      clusterOptions: { coordinate: false },
      options: { stores: { disk: { type: 'local', path: join(directory, 'backups') }, second: { type: 'local', path: second } } },
    });
    const disk = await mountPrivateDisk(instance.disk, 'size=16m');
    // The backup has 50 KB. If the other store is slow, a full store is checked again with that size.
    disk.fill(20_000);
    const result = await backup(instance, disk.executable);
    expect(result.code, result.stderr).toBe(3);
    expect(result.json()).toMatchObject({
      outcome: 'partial',
      stores: [
        { store: 'disk', outcome: 'failed', error: { code: 'disk-full' } },
        { store: 'second', outcome: 'stored' },
      ],
    });
    expect(filesIn(disk.view)).toEqual(['ballast']);
    disk.free();
    const copied = await runWarden(['copy', '--missing', '--config', instance.configPath, '--json'], { executable: disk.executable });
    expect(copied.code, copied.stderr).toBe(0);
    const complete = filesIn(join(disk.view, 'main')).toSorted();
    expect(complete).toHaveLength(3); // data, key index, manifest
    expect(
      complete.filter((name) => !readFileSync(join(disk.view, 'main', name)).equals(readFileSync(join(second, 'main', name)))),
    ).toEqual([]);
  });

  test('the daemon reports disk_full 1 while the disk is full, retries, and reports 0 after the first success', async () => {
    const instance = subject(small, { schedule: '*/2 * * * * *', retryDelay: '100ms' });
    const disk = await mountPrivateDisk(instance.disk, 'size=16m');
    disk.fill(20_000);
    await using daemon = await startDaemon(readDaemonConfig(instance), { executable: disk.executable });
    await waitForMetric(daemon, 'etcd_warden_disk_full', 1);
    expect(filesIn(disk.view)).toEqual(['ballast']);
    disk.free();
    await waitForMetric(daemon, 'etcd_warden_disk_full', 0);
    expect(await daemon.metric('etcd_warden_backups_total', { outcome: 'complete' })).toBeGreaterThan(0);
    expect((await daemon.get('/healthz')).status).toBe(200);
  });

  test('that is full of backups: the daemon removes what retention allows until the next backup fits', async () => {
    const disk = await mountPrivateDisk(subject(large).disk, 'size=60m');
    let taken = 0;
    while ((await backup(subject(large), disk.executable)).code === 0) taken += 1;
    expect(taken).toBeGreaterThan(1);
    const clusterOptions = { coordinate: false, backup: { schedule: '*/2 * * * * *', retryDelay: '100ms' }, retention: { keepLast: 1 } };
    const instance = product({ directory, cluster: large, clusterOptions });
    await using daemon = await startDaemon(readDaemonConfig(instance), { executable: disk.executable });
    await until(
      async () => ((await daemon.metric('etcd_warden_backups_total', { outcome: 'complete' })) ?? 0) > 0,
      () => daemon.output(),
    );
  });

  test.each([0, 1])('with %i free inodes: retention makes room, and the same run stores the backup', async (free) => {
    const instance = product({ directory, cluster: small, clusterOptions: { coordinate: false, retention: { keepLast: 1 } } });
    const disk = await mountPrivateDisk(instance.disk, 'size=60m,nr_inodes=100');
    for (let taken = 0; taken < 3; taken += 1) expect((await backup(instance, disk.executable)).code).toBe(0);
    for (let file = 0; statfsSync(disk.view).ffree > free; file += 1) writeFileSync(join(disk.view, `ballast-${file}`), '');
    const result = await runWarden(['backup', '--prune', '--config', instance.configPath], { executable: disk.executable });
    expect(result.code, result.stderr).toBe(0);
  });

  test('a file system that has become read-only is reported, and nothing else is tried', async () => {
    const instance = subject(small);
    const disk = await mountPrivateDisk(instance.disk, 'size=16m');
    expect((await backup(instance, disk.executable)).code).toBe(0);
    disk.mount('ro');
    const failed = await backup(instance, disk.executable);
    expect(failed.code).toBe(1);
    expect(failed.json<Failure>().error).toMatchObject({ code: 'store-unavailable', message: expect.stringContaining('read-only') });
    disk.mount('rw');
    expect((await backup(instance, disk.executable)).code).toBe(0);
  });
});

describe('the file size limit is reached', () => {
  test.each(['first', 'last'] as const)('in the %s kilobyte of the data: nothing is visible, and the next run succeeds', async (which) => {
    const instance = subject(small);
    const complete = await instance.backup();
    // Remove the state directory too, because it would report the backup as missing.
    for (const path of [instance.disk, instance.config.stateDir]) rmSync(path, { recursive: true });
    // The limit is in units of 512 bytes.
    const limit = which === 'first' ? 0 : Math.floor((complete.storedBytes - 1) / 512);
    const failed = await backup(instance, shellWrapper('ulimit -f "$1"; shift; exec "$@"', String(limit)));
    expect(failed.code, failed.stderr).toBe(1);
    expect(failed.json<Failure>().error).toMatchObject({
      code: 'disk-full',
      message: expect.stringMatching(/bytes free, about \d+ more needed/),
    });
    expect(filesIn(instance.disk)).toEqual([]);
    expect((await instance.backup()).outcome).toBe('complete');
  });
});

describe('the device fails', () => {
  test.each(['fdatasync', 'fsync'] as const)('at %s: the run fails, no file is synced a second time, nothing is listed', async (call) => {
    const instance = subject(small);
    const trace = join(directory, 'trace');
    const flags = ['-f', '-y', '-qq', '-e', 'signal=none', '-e', `trace=${call}`, '-e', `inject=${call}:error=EIO`, '-o', trace];
    const failed = await backup(instance, shellWrapper('exec "$@"', program('strace'), ...flags));
    expect(failed.code, failed.stderr).toBe(1);
    expect(failed.json<Failure>().error).toMatchObject({ code: 'disk-failed', message: expect.stringContaining('EIO') });
    const synced = readFileSync(trace, 'utf8')
      .split('\n')
      .flatMap((line) => /\w+\(\d+<([^>]+)>/.exec(line)?.slice(1, 2) ?? []);
    expect(synced.length).toBeGreaterThan(0);
    expect(synced).toEqual([...new Set(synced)]);
    expect(await listCompleteBackups(instance)).toEqual([]);
    expect(filesIn(instance.disk)).toEqual([]);
    expect((await instance.backup()).outcome).toBe('complete');
  });
});

describe('the store directory has changed', () => {
  test('it is replaced by a file: the backup is refused, and the file is left unchanged', async () => {
    const instance = subject(small);
    writeFileSync(instance.disk, 'mine');
    await expect(instance.backup()).rejects.toMatchObject({
      code: 'store-unavailable',
      message: expect.stringContaining(`${instance.disk} is a file`),
    });
    expect(readFileSync(instance.disk, 'utf8')).toBe('mine');
  });

  test('it is a link to /etc: the backup is refused with exit code 14, and nothing is created there', async () => {
    const instance = subject(small);
    symlinkSync('/etc', instance.disk);
    const failed = await backup(instance);
    expect(failed.code, failed.stderr).toBe(14);
    expect(failed.json<Failure>().error).toMatchObject({ code: 'refused', message: expect.stringContaining('resolves to /etc') });
    expect(existsSync('/etc/.tmp')).toBe(false);
    expect(existsSync('/etc/main')).toBe(false);
  });

  test('it is removed during a backup: that run fails without recreating it, and the next run succeeds', async () => {
    const instance = subject(large, SLOW);
    const running = instance.backup();
    running.catch(() => undefined);
    await waitForSpool(instance.disk);
    rmSync(instance.disk, { recursive: true });
    await expect(running).rejects.toMatchObject({ code: 'disk-failed', message: expect.stringContaining(instance.disk) });
    expect(filesIn(instance.disk)).toEqual([]);
    expect((await subject(large).backup()).outcome).toBe('complete');
  });
});

test('temporary files of a different version, a running process or a different user survive the sweep', async () => {
  const instance = subject(small);
  await instance.backup();
  const others = ['warden-4711.partial', 'upload-1.tmp', temporaryName()];
  for (const name of others) writeFileSync(join(instance.disk, '.tmp', name), 'x');
  const dead = spawnSync(process.execPath, ['--input-type=module', '--eval', PRINT_TEMPORARY_NAME], {
    encoding: 'utf8',
    cwd: import.meta.dirname,
  });
  const leftover = dead.stdout.trim();
  expect(leftover).toMatch(/^warden-/);
  writeFileSync(join(instance.disk, '.tmp', leftover), 'x');
  if (process.getuid?.() === 0) {
    const foreign = leftover.replace(/.{4}$/, 'ffff');
    writeFileSync(join(instance.disk, '.tmp', foreign), 'x');
    chownSync(join(instance.disk, '.tmp', foreign), 65_534, 65_534);
    others.push(foreign);
  }
  for (const name of others) utimesSync(join(instance.disk, '.tmp', name), new Date(0), new Date(0));
  await runJob({ kind: 'sweep', request: { cluster: 'main' } }, instance.context({ now: () => new Date(Date.now() + 48 * 3_600_000) }));
  expect(readdirSync(join(instance.disk, '.tmp')).toSorted()).toEqual(others.toSorted());
});

const PRINT_TEMPORARY_NAME = `import { temporaryName } from ${JSON.stringify(join(import.meta.dirname, '../../../src/disk/temporary-files.ts'))}; console.log(temporaryName());`;

test.each(['000', '077'])('with umask %s, all files are 0600 and all directories 0700, including the state directory', async (umask) => {
  const instance = subject(small, { schedule: '*/2 * * * * *' });
  await using daemon = await startDaemon(readDaemonConfig(instance), { executable: shellWrapper(`umask ${umask}; exec "$@"`) });
  await until(
    async () =>
      namesIn(join(directory, 'state', 'schedule')).length > 0 &&
      namesIn(join(directory, 'state', 'cache')).length > 0 &&
      (await listCompleteBackups(instance)).length > 0,
    () => daemon.output(),
  );
  await daemon.stop();
  for (const root of [instance.disk, join(directory, 'state')]) {
    for (const name of ['.', ...namesIn(root)]) {
      const found = lstatSync(join(root, name));
      expect(`${root}/${name} ${(found.mode & 0o777).toString(8)}`).toBe(`${root}/${name} ${found.isDirectory() ? '700' : '600'}`);
    }
  }
});

describe('the state directory can be discarded at any time', () => {
  // daemon/daemon.test.ts covers a missing directory and a file from a newer version.
  const corruptions = variants<readonly [string, () => void]>(
    [
      ['its files are truncated', () => corruptState((content) => content.slice(0, content.length / 2))],
      ['its files are JSON of a different shape', () => corruptState(() => '{"schema":1,"handled":"yes"}')],
    ],
    [
      ['it is missing', () => removeDirectory(join(directory, 'state'))],
      ['its files are empty', () => corruptState(() => '')],
      ['its files contain garbage', () => corruptState(() => Buffer.from([0, 255, 1, 128, 7]))],
      [
        'its files are from a newer version',
        () => corruptState((content) => content.replace(/"schema":1|cache 1/, (text) => text.replace('1', '99'))),
      ],
    ],
  );
  test.each(corruptions)('%s: the daemon starts, finds its backups in the store and takes the next backup', async (_, corrupt) => {
    const instance = subject(small, { schedule: '*/2 * * * * *' });
    // Create the state that a daemon would have left, without running one.
    const first = await instance.backup();
    await runJob({ kind: 'survey', request: { cluster: 'main' } }, instance.context());
    mkdirSync(join(directory, 'state', 'schedule'));
    writeFileSync(
      join(directory, 'state', 'schedule', 'main.json'),
      '{"schema":1,"cluster":"main","handled":[[1700000000000,1700000000000]],"lastDueMs":null}\n',
    );
    corrupt();
    await using daemon = await startDaemon(readDaemonConfig(instance));
    await until(
      async () => ((await daemon.metric('etcd_warden_backups_total', { outcome: 'complete' })) ?? 0) >= 1,
      () => daemon.output(),
    );
    await until(
      async () => (await daemon.get('/readyz')).status === 200,
      () => daemon.output(),
    );
    await daemon.stop();
    const ids = await listCompleteBackups(instance);
    expect(ids[0]).toBe(first.id);
    expect(ids.length).toBeGreaterThan(1);
    expect(JSON.parse(readFileSync(join(directory, 'state', 'schedule', 'main.json'), 'utf8'))).toMatchObject({
      schema: 1,
      cluster: 'main',
    });
  });
});

function corruptState(change: (content: string) => string | Buffer): void {
  const state = join(directory, 'state');
  const files = filesIn(state);
  expect(files.length).toBeGreaterThan(1);
  for (const name of files) writeFileSync(join(state, name), change(readFileSync(join(state, name), 'utf8')));
}

function readDaemonConfig(instance: Product): Record<string, unknown> {
  const { clusters, stores, stateDir } = parse(readFileSync(instance.configPath, 'utf8')) as Record<string, unknown>;
  return { clusters, stores, stateDir };
}

async function waitForMetric(daemon: Daemon, name: string, value: number): Promise<void> {
  await until(
    async () => (await daemon.metric(name)) === value,
    () => `${name} is not ${value}:\n${daemon.output()}`,
  );
}
