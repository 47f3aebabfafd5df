// @programs etcd
import { spawnSync } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { RESTORE_CRASH_POINTS } from '../../../src/util/runtime/crash-points.ts';
import { decodeRestoreRecord } from '../../../src/format/restore-record.ts';
import { minorsUnderTest, program } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { newSites, startRestored } from '../../support/restore/restored-cluster.ts';
import { COMPILE_CACHE } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { runBuild, type BuildSpec } from './build-child.ts';

const CHILD = join(import.meta.dirname, 'build-child.ts');
type Point = (typeof RESTORE_CRASH_POINTS)[number];
/** These crash points are only reached with a separate WAL directory. */
const WAL_DIR_POINTS: ReadonlySet<Point> = new Set(['restore-wal-blocked', 'restore-old-wal-aside', 'restore-wal-put']);

let common: string;
let snapshot: string;
beforeAll(async () => {
  common = temporaryDirectory('restore-crash');
  snapshot = join(common, 'snapshot.db');
  await using cluster = await startCluster({ minor: '3.4', members: 1 });
  await cluster.etcdctl(['put', 'kept', 'as it was']);
  await cluster.etcdctl(['snapshot', 'save', snapshot]);
  return () => removeDirectory(common);
});

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory('restore-crash');
  return () => removeDirectory(directory);
});

function buildSpec(changes: Partial<BuildSpec> = {}): BuildSpec {
  return {
    snapshot,
    initialCluster: 'm1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380',
    targets: [{ member: 'm1', dataDir: join(directory, 'm1') }],
    scratchDirectory: common,
    replace: true,
    ...changes,
  };
}

function crashAt(point: Point, spec: BuildSpec): boolean {
  const environment = {
    PATH: process.env['PATH'],
    NODE_COMPILE_CACHE: COMPILE_CACHE,
    ETCD_WARDEN_TEST: '1',
    ETCD_WARDEN_CRASH_AT: point,
  };
  const { signal, status, stderr } = spawnSync(process.execPath, [CHILD, JSON.stringify(spec)], { encoding: 'utf8', env: environment });
  if (signal !== 'SIGKILL' && status !== 0) throw new Error(`the child exited with code ${status}: ${stderr}`);
  return signal === 'SIGKILL';
}

/** Creates the files that a previous etcd would have left. */
function fillOld(dataDir: string, walDir?: string): void {
  mkdirSync(join(dataDir, 'member/snap'), { recursive: true });
  writeFileSync(join(dataDir, 'member/snap/db'), 'old');
  const wal = walDir ?? join(dataDir, 'member/wal');
  mkdirSync(wal, { recursive: true });
  for (const name of ['0000000000000001-0000000000000abc.wal', '0000000000000002-0000000000001def.wal'])
    writeFileSync(join(wal, name), `old ${name}`);
}

const namesIn = (path: string): string[] => (existsSync(path) ? readdirSync(path) : []);
/** Lists all files that contain data of the old etcd, wherever they are. */
function oldFiles(): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8', withFileTypes: true })
    .filter((entry) => entry.isFile() && /^db$|\.wal$/.test(entry.name))
    .map((entry) => join(entry.parentPath, entry.name))
    .filter((path) => statSync(path).size < 64 && readFileSync(path, 'utf8').startsWith('old'));
}

function isComplete(dataDir: string, walDir = join(dataDir, 'member/wal')): boolean {
  return (
    namesIn(join(dataDir, 'member/snap')).sort().join() === '0000000000000001-0000000000000002.snap,db' &&
    readFileSync(join(dataDir, 'member/snap/db')).length > 1000 &&
    namesIn(walDir).includes('0000000000000000-0000000000000000.wal')
  );
}

describe('a restore that is killed', () => {
  test.each(RESTORE_CRASH_POINTS.filter((point) => !WAL_DIR_POINTS.has(point)))(
    'at %s leaves a complete directory or none and keeps the old data, and the next run cleans up',
    async (point) => {
      const dataDir = join(directory, 'm1');
      fillOld(dataDir);
      chmodSync(dataDir, 0o750);
      expect(crashAt(point, buildSpec())).toBe(true);
      expect(oldFiles()).toHaveLength(3);
      const isInPlace = ['restore-data-put', 'restore-published'].includes(point);
      expect(isComplete(dataDir)).toBe(isInPlace);
      // No new data is in the data directory until all of it is.
      if (!isInPlace) expect(existsSync(dataDir) ? readFileSync(join(dataDir, 'member/snap/db'), 'utf8') : 'old').toBe('old');
      if (isInPlace) decodeRestoreRecord(readFileSync(`${dataDir}.restore.json`));

      expect(await runBuild(buildSpec())).toMatchObject({ ok: true });
      expect(isComplete(dataDir)).toBe(true);
      // The permissions come from the old directory, even if it had already been moved aside.
      expect(statSync(dataDir).mode & 0o777).toBe(0o750);
      expect(oldFiles()).toHaveLength(3);
      expect(readdirSync(directory).filter((name) => name.startsWith('.'))).toEqual([]);
    },
  );

  test.each(RESTORE_CRASH_POINTS)(
    'at %s with a separate WAL directory leaves a matching database and WAL, or a state that etcd does not start on',
    async (point) => {
      const [dataDir, walDir] = [join(directory, 'm1'), join(directory, 'logs/m1')];
      fillOld(dataDir, walDir);
      const spec = buildSpec({ targets: [{ member: 'm1', dataDir, walDir }] });
      expect(crashAt(point, spec)).toBe(true);
      expect(oldFiles()).toHaveLength(3);
      const complete = isComplete(dataDir, walDir);
      expect(complete).toBe(['restore-wal-put', 'restore-published'].includes(point));
      const logs = namesIn(walDir).filter((name) => /^[0-9a-f]{16}-[0-9a-f]{16}\.wal$/.test(name));
      const old = existsSync(dataDir) && readFileSync(join(dataDir, 'member/snap/db'), 'utf8') === 'old';
      // The database and the WAL are both old or both new. Otherwise there is no WAL, and a marker file prevents etcd from starting.
      if (!complete && !(old && logs.length === 2)) {
        expect(logs).toEqual([]);
        expect(namesIn(walDir)).toContain('unfinished-restore.wal');
      }
      expect(await runBuild(spec)).toMatchObject({ ok: true });
      expect(isComplete(dataDir, walDir)).toBe(true);
      expect(oldFiles()).toHaveLength(3);
      expect(readdirSync(directory).filter((name) => name.startsWith('.'))).toEqual([]);
      expect(readdirSync(join(directory, 'logs')).filter((name) => name.startsWith('.'))).toEqual([]);
      expect(namesIn(walDir)).not.toContain('unfinished-restore.wal');
    },
  );

  test('needs no --replace on the next run if the directories did not exist before', async () => {
    const spec = buildSpec({ replace: false, targets: [{ member: 'm1', dataDir: join(directory, 'm1'), walDir: join(directory, 'wal') }] });
    for (const point of ['restore-wal-blocked', 'restore-data-put'] as const) {
      expect(crashAt(point, spec)).toBe(true);
    }
    expect(await runBuild(spec)).toMatchObject({ ok: true, kept: [] });
    expect(readdirSync(directory).sort()).toEqual(['m1', 'm1.restore.json', 'wal']);
    expect(readdirSync(join(directory, 'wal'))).toEqual(['0000000000000000-0000000000000000.wal']);
  });

  test('has built both members on a host before it moves the first into place', async () => {
    const targets = ['m1', 'm2'].map((member) => ({ member, dataDir: join(directory, member) }));
    expect(crashAt('restore-built', buildSpec({ targets }))).toBe(true);
    expect(targets.map(({ dataDir }) => existsSync(dataDir))).toEqual([false, false]);
    expect(crashAt('restore-data-put', buildSpec({ targets }))).toBe(true);
    // The second member is complete in its staging directory. The next run still rebuilds both.
    expect(targets.map(({ dataDir }) => isComplete(dataDir))).toEqual([true, false]);
    expect(await runBuild(buildSpec({ targets }))).toMatchObject({
      ok: true,
      kept: [expect.stringMatching(/m1\.before-restore-\d{8}T\d{6}Z$/)],
    });
    expect(targets.map(({ dataDir }) => isComplete(dataDir))).toEqual([true, true]);
  });
});

describe.each(minorsUnderTest())('etcd %s', (minor) => {
  test('exits immediately on a half-finished restore, and starts once both database and WAL are in place', async () => {
    const [site] = await newSites(1, directory);
    const walDir = join(directory, 'log');
    const initialCluster = `m1=${site!.peer}`;
    const spec = buildSpec({ initialCluster, minor, replace: false, targets: [{ member: 'm1', dataDir: site!.dataDir, walDir }] });
    const flags = [
      `--name=m1`,
      `--wal-dir=${walDir}`,
      `--initial-cluster=${initialCluster}`,
      `--initial-advertise-peer-urls=${site!.peer}`,
    ];
    const urls = [`--listen-peer-urls=${site!.peer}`, `--listen-client-urls=${site!.client}`, `--advertise-client-urls=${site!.client}`];
    const attempt = (dataDir: string): ReturnType<typeof spawnSync> =>
      spawnSync(program('etcd', minor), [`--data-dir=${dataDir}`, ...flags, ...urls], { encoding: 'utf8', timeout: 60_000 });

    expect(crashAt('restore-wal-blocked', spec)).toBe(true);
    const alone = attempt(join(directory, 'empty'));
    expect(alone.signal).toBeNull();
    expect(alone.status).not.toBe(0);
    expect(String(alone.stdout) + String(alone.stderr)).toContain('unfinished-restore.wal');

    expect(crashAt('restore-data-put', spec)).toBe(true);
    expect(existsSync(join(site!.dataDir, 'member/snap/db'))).toBe(true);
    const half = attempt(site!.dataDir);
    expect(half.signal).toBeNull();
    expect(half.status).not.toBe(0);
    expect(readdirSync(walDir)).toEqual(['unfinished-restore.wal']);

    expect(await runBuild(spec)).toMatchObject({ ok: true, kept: [] });
    // etcd also starts if the marker file is still there, as it is between the last two steps.
    writeFileSync(join(walDir, 'unfinished-restore.wal'), '{}');
    await using restored = await startRestored({ minor, sites: [site!], token: 'token', flags: [`--wal-dir=${walDir}`] });
    expect(await restored.etcdctl(['get', 'kept', '--print-value-only'])).toBe('as it was\n');
  });
});
