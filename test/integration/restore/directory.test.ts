// @programs etcd-3.6
import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { decodeRestoreRecord } from '../../../src/format/restore-record.ts';
import { buildMembers } from '../../../src/restore/build/build.ts';
import { findProcessUsing } from '../../../src/data-dir/in-use.ts';
import { program } from '../../../tools/programs.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { restoreContext, snapshotSource } from '../../support/restore/database-source.ts';
import { WARDEN } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { canMount } from '../store/run-child.ts';
import { runBuild, requestOf, type BuildSpec, type BuildReport } from './build-child.ts';

const CHILD = join(import.meta.dirname, 'build-child.ts');
const WAL = '0000000000000000-0000000000000000.wal';
const isRoot = process.getuid?.() === 0;

let common: string;
let snapshot: string;
let cluster: Cluster;
beforeAll(async () => {
  common = temporaryDirectory('restore-directory');
  chmodSync(common, 0o755); // One test runs as a different user.
  snapshot = join(common, 'snapshot.db');
  cluster = await startCluster({ minor: '3.6', members: 1 });
  await cluster.fill({ keys: 300, valueBytes: 1000, seed: 1 });
  await cluster.etcdctl(['snapshot', 'save', snapshot]);
  chmodSync(snapshot, 0o644);
  return async () => {
    await cluster.stop();
    removeDirectory(common);
  };
});

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory('restore-directory');
  return () => removeDirectory(directory);
});

const at = (...names: string[]): string => join(directory, ...names);

function buildSpec(changes: Partial<BuildSpec> = {}): BuildSpec {
  return {
    snapshot,
    initialCluster: 'm1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380,m3=http://127.0.0.3:2380',
    targets: [{ member: 'm1', dataDir: at('m1') }],
    scratchDirectory: common,
    ...changes,
  };
}

/** Runs the build in a child process that is started through `command`. */
function runBuildVia(command: readonly string[], spec: BuildSpec, options: { readonly uid?: number } = {}): BuildReport {
  const [program, ...args] = [...command, process.execPath, CHILD, JSON.stringify(spec)];
  const { stdout, stderr, status } = spawnSync(program, args, { encoding: 'utf8', timeout: 60_000, ...options });
  const report = stdout.split('\n').find((line) => line.startsWith('{'));
  if (report === undefined) throw new Error(`the child exited with code ${status}: ${stderr}`);
  return JSON.parse(report) as BuildReport;
}

function fillOld(dataDir: string): void {
  mkdirSync(join(dataDir, 'member/wal'), { recursive: true });
  writeFileSync(join(dataDir, 'member/wal', WAL), 'old');
}

describe('the data directory of a running etcd', () => {
  test('is refused as in use, even with --replace, and the error names the process', async () => {
    const { dataDir, pid } = cluster.members[0]!;
    for (const replace of [false, true]) {
      expect(await runBuild(buildSpec({ replace, targets: [{ member: 'm1', dataDir }] }))).toMatchObject({
        ok: false,
        code: 'refused',
        message: expect.stringMatching(new RegExp(`^${dataDir} is in use: process ${pid} \\(etcd\\) has .* open$`)),
        hint: 'stop etcd on m1 first',
      });
    }
    expect(readdirSync(dirname(dataDir)).filter((name) => name.includes('restore'))).toEqual([]);
  });

  test('is traced to its process even if only the WAL is checked, whose locks name no process', async () => {
    const { dataDir, pid } = cluster.members[0]!;
    const found = await findProcessUsing([join(dataDir, 'member/wal')], AbortSignal.timeout(30_000));
    expect(found).toMatch(new RegExp(`^process ${pid} \\(etcd\\) has ${dataDir}/member/wal/.* open$`));
  });

  test.runIf(canMount)('is detected as in use even if the etcd process is not visible', () => {
    const { dataDir } = cluster.members[0]!;
    const elsewhere = ['unshare', '-rpf', '--mount-proc'];
    expect(runBuildVia(elsewhere, buildSpec({ replace: true, targets: [{ member: 'm1', dataDir }] }))).toMatchObject({
      code: 'refused',
      message: expect.stringMatching(/is in use: a process (that is not visible in \/proc )?holds (a|the) lock on .*/),
    });
  });

  test('is not built for an unknown member, for the same member twice, or for no member', async () => {
    const [one, two] = [at('a'), at('b')];
    expect(await runBuild(buildSpec({ targets: [{ member: 'm4', dataDir: one }] }))).toMatchObject({
      code: 'usage',
      message: 'the initial cluster has no member "m4"',
      hint: 'its members are m1, m3, m2',
    });
    const twice = [one, two].map((dataDir) => ({ member: 'm1', dataDir }));
    expect(await runBuild(buildSpec({ targets: twice }))).toMatchObject({ code: 'usage', message: 'member m1 was specified twice' });
    expect(await runBuild(buildSpec({ targets: [] }))).toMatchObject({ code: 'usage' });
    expect(readdirSync(directory)).toEqual([]);
  });
});

describe('members that are built', () => {
  test('a data directory that holds only lost+found is empty', async () => {
    mkdirSync(at('m1/lost+found'), { recursive: true });
    expect(await runBuild(buildSpec())).toMatchObject({ ok: true });
    expect(readdirSync(at('m1')).sort()).toEqual(['lost+found', 'member']);
  });

  test('on one host share one read of the source, differ only in their WALs, and each have a restore record', async () => {
    let reads = 0;
    const request = requestOf(buildSpec({ targets: ['m1', 'm2', 'm3'].map((member) => ({ member, dataDir: at(member) })) }));
    const source = snapshotSource(readFileSync(snapshot), { onBlock: (offset) => (reads += offset === 0 ? 1 : 0) });
    const { record, targets } = await buildMembers({ ...request, source }, restoreContext());
    expect(reads).toBe(1);
    const databases = targets.map(({ dataDir }) => readFileSync(join(dataDir, 'member/snap/db')));
    expect(databases.every((database) => database.equals(databases[0]!))).toBe(true);
    const logs = targets.map(({ dataDir }) => readFileSync(join(dataDir, 'member/wal', WAL)).toString('latin1'));
    expect(new Set(logs).size).toBe(3);
    for (const { dataDir, record: path } of targets) {
      expect(path).toBe(`${dataDir}.restore.json`);
      expect(decodeRestoreRecord(readFileSync(path))).toEqual(record);
    }
    expect(readdirSync(directory).sort()).toEqual(['m1', 'm1.restore.json', 'm2', 'm2.restore.json', 'm3', 'm3.restore.json']);
  });

  test('have files and directories that only the owner can access, and sparse WAL files', async () => {
    expect(await runBuild(buildSpec())).toMatchObject({ ok: true });
    const modes = readdirSync(directory, { recursive: true, encoding: 'utf8' }).map((name) => {
      const { mode } = statSync(at(name));
      return `${name} ${(mode & 0o777).toString(8)}`;
    });
    expect(modes.sort()).toEqual([
      'm1 700',
      'm1.restore.json 600',
      'm1/member 700',
      'm1/member/snap 700',
      'm1/member/snap/0000000000000001-0000000000000003.snap 600',
      'm1/member/snap/db 600',
      'm1/member/wal 700',
      `m1/member/wal/${WAL} 600`,
    ]);
    expect(statSync(at('m1/member/wal', WAL))).toMatchObject({ size: 64_000_000 });
    expect(statSync(at('m1/member/wal', WAL)).blocks * 512).toBeLessThan(2 ** 20);
  });

  test('keep the data that they replace, its record, and the mode of the directory', async () => {
    const now = new Date('2026-11-23T12:34:56.789Z');
    fillOld(at('m1'));
    chmodSync(at('m1'), 0o750);
    writeFileSync(at('m1.restore.json'), 'old record');
    const { targets } = await buildMembers(requestOf(buildSpec({ replace: true })), { ...restoreContext(), now: () => now });
    const kept = at('m1.before-restore-20261123T123456Z');
    expect(targets[0]!.kept).toEqual([kept]);
    expect(readFileSync(join(kept, 'member/wal', WAL), 'utf8')).toBe('old');
    expect(readFileSync(`${kept}.restore.json`, 'utf8')).toBe('old record');
    expect(statSync(at('m1')).mode & 0o777).toBe(0o750);
    // Restore again within the same second.
    const again = await buildMembers(requestOf(buildSpec({ replace: true })), { ...restoreContext(), now: () => now });
    expect(again.targets[0]!.kept).toEqual([`${kept}-2`]);
  });

  test('have their WAL at the specified path, outside or inside the data directory, and both can be replaced', async () => {
    const targets = [
      { member: 'm1', dataDir: at('m1'), walDir: at('logs') },
      { member: 'm2', dataDir: at('m2'), walDir: at('m2/wal') },
    ];
    mkdirSync(at('logs'));
    expect(await runBuild(buildSpec({ targets }))).toMatchObject({ ok: true, kept: [] });
    expect([readdirSync(at('logs')), readdirSync(at('m2/wal'))]).toEqual([[WAL], [WAL]]);
    expect([existsSync(at('m1/member/wal')), existsSync(at('m2/member/wal'))]).toEqual([false, false]);
    const report = await runBuild(buildSpec({ targets, replace: true }));
    expect(report).toMatchObject({ ok: true });
    const kept = report.ok ? report.kept : [];
    expect(kept.map((path) => path.slice(directory.length).replace(/\d{8}T\d{6}Z/, 'TIME'))).toEqual([
      '/logs.before-restore-TIME',
      '/m1.before-restore-TIME',
      '/m2.before-restore-TIME',
    ]);
    expect(readdirSync(kept[0]!)).toEqual([WAL]);
    expect(readdirSync(at('logs'))).toEqual([WAL]);
  });

  test('are all rolled back if the directory of the last member has been filled in the meantime', async () => {
    const request = requestOf(
      buildSpec({
        replace: true,
        targets: [
          { member: 'm1', dataDir: at('m1'), walDir: at('logs') },
          { member: 'm2', dataDir: at('m2') },
        ],
      }),
    );
    fillOld(at('m1'));
    mkdirSync(at('logs'));
    writeFileSync(at('logs', WAL), 'old log');
    let calls = 0;
    const occupyOnSecondCall = (): Date => {
      // Simulate an etcd that is started between the last check and the first rename.
      calls += 1;
      if (calls === 2) fillOld(at('m2'));
      return new Date();
    };
    await expect(buildMembers(request, { ...restoreContext(), now: occupyOnSecondCall })).rejects.toMatchObject({
      code: 'refused',
      message: `${at('m2')} was changed while the restore was being built`,
    });
    expect(readdirSync(directory).sort()).toEqual(['logs', 'm1', 'm2']);
    expect(readFileSync(at('m1/member/wal', WAL), 'utf8')).toBe('old');
    expect(readdirSync(at('logs'))).toEqual([WAL]);
    expect(readFileSync(at('logs', WAL), 'utf8')).toBe('old log');
  });

  test('do not move the data of an etcd that was started during the build', async () => {
    fillOld(at('m1'));
    const request = requestOf(buildSpec({ replace: true, targets: [{ member: 'm1', dataDir: at('m1') }] }));
    let user: ChildProcess | undefined;
    const source = snapshotSource(readFileSync(snapshot), {
      onBlock: () => {
        if (user !== undefined) return;
        const file = openSync(at('m1/member/wal', WAL), 'r');
        user = spawn('sleep', ['1000'], { stdio: [file, 'ignore', 'ignore'] });
        closeSync(file);
      },
    });
    try {
      await expect(buildMembers({ ...request, source }, restoreContext())).rejects.toThrow(
        /m1 is in use: process \d+ \(sleep\) has .*\.wal open$/,
      );
    } finally {
      user?.kill('SIGKILL');
    }
    fillOld(at('m2'));
    const changed = snapshotSource(readFileSync(snapshot), { onBlock: () => writeFileSync(at('m2/new'), '') });
    const targets = [{ member: 'm2', dataDir: at('m2'), walDir: undefined }];
    await expect(buildMembers({ ...request, source: changed, targets }, restoreContext())).rejects.toThrow(/was changed while/);
    expect(readdirSync(directory).sort()).toEqual(['m1', 'm2']);
  });

  test('leave nothing behind if the source fails midway or the restore is aborted', async () => {
    const bytes = readFileSync(snapshot);
    const bad = snapshotSource(bytes, {
      onBlock: (offset) => {
        if (offset > 0) throw new Error('the copy broke off');
      },
    });
    await expect(buildMembers({ ...requestOf(buildSpec()), source: bad }, restoreContext())).rejects.toThrow('the copy broke off');
    const stop = new AbortController();
    const slow = snapshotSource(bytes, { onBlock: () => stop.abort(new Error('stopped')) });
    await expect(buildMembers({ ...requestOf(buildSpec()), source: slow }, restoreContext(stop.signal))).rejects.toThrow('stopped');
    expect(readdirSync(directory)).toEqual([]);
  });
});

describe('a disk', () => {
  test.each([
    ['while the database is written', 100],
    ['while the WAL is written', 2_000],
  ])('that fills up %s is left clean', (_, kibibytes) => {
    // A file size limit simulates a full disk that the free space check cannot detect. POSIX shells count it in units of 512 bytes.
    const limited = ['sh', '-c', `ulimit -f ${2 * kibibytes} && exec "$@"`, 'sh'];
    expect(runBuildVia(limited, buildSpec())).toMatchObject({ ok: false, code: 'disk-full' });
    expect(readdirSync(directory)).toEqual([]);
  });

  test.runIf(canMount)('that is too small is refused before anything is written, and the hint shows the space needed', () => {
    mkdirSync(at('disk'));
    const mounted = [
      'unshare',
      '-rm',
      'sh',
      '-c',
      `mount -t tmpfs -o size=60m tmpfs ${at('disk')} && "$@"; echo; find ${at('disk')} -type f`,
      'sh',
    ];
    const report = runBuildVia(mounted, buildSpec({ targets: [{ member: 'm1', dataDir: at('disk/m1') }] }));
    expect(report).toMatchObject({
      ok: false,
      code: 'disk-full',
      message: expect.stringMatching(/^not enough disk space in .*: \d+ bytes are free, \d+ are needed/),
    });
    expect(report.ok ? '' : report.hint).toMatch(/for the database of m1, 64000000 for the WAL of m1; free up \d+ bytes/);
  });

  test.runIf(canMount)('that has no space for the snapshot file that etcdutl reads is restored with the native builder', () => {
    mkdirSync(at('disk'));
    // The WAL is sparse, but counts in full. There is space for 64 MB, 1 MiB and the database, but not for a second
    // copy of the database.
    const size = 64_000_000 + 2 ** 20 + Math.ceil(1.5 * statSync(snapshot).size);
    const mounted = ['unshare', '-rm', 'sh', '-c', `mount -t tmpfs -o size=${size} tmpfs ${at('disk')} && "$@"`, 'sh'];
    const requested = { etcdutl: program('etcdutl', '3.6'), targets: [{ member: 'm1', dataDir: at('disk/m1') }] };
    expect(runBuildVia(mounted, buildSpec({ ...requested, builder: 'auto' }))).toMatchObject({
      ok: true,
      builder: 'native',
      reason: 'not enough disk space for the plain snapshot file that etcdutl reads',
    });
    expect(runBuildVia(mounted, buildSpec({ ...requested, builder: 'etcdutl' }))).toMatchObject({ ok: false, code: 'disk-full' });
  });

  test.runIf(canMount)('that holds only the state directory does not stop a rewrite', () => {
    mkdirSync(at('state'));
    const script = `mount -t tmpfs -o size=8k tmpfs ${at('state')} && "$@"`;
    const restore = ['restore', snapshot, '--defragmented', '--platform', 'plain', '--data-dir', at('m1'), '--state-dir', at('state')];
    const { status, stderr } = spawnSync('unshare', ['-rmn', 'sh', '-c', script, 'sh', process.execPath, WARDEN, ...restore], {
      encoding: 'utf8',
      timeout: 120_000,
    });
    expect(status, stderr).toBe(0);
    expect(readdirSync(at('m1/member/snap')).filter((name) => name.startsWith('db'))).toEqual(['db']);
  });

  test.runIf(canMount)('with room for one restore is enough after a restore was killed in another container', () => {
    mkdirSync(at('disk'));
    const size = 64_000_000 + 2 ** 20 + Math.ceil(1.5 * statSync(snapshot).size);
    const script = [
      `mount -t tmpfs -o size=${size} tmpfs ${at('disk')}`,
      // The first process of a PID namespace cannot kill itself.
      `ETCD_WARDEN_TEST=1 ETCD_WARDEN_CRASH_AT=restore-built unshare -pf sh -c '! "$@"' sh "$@"`,
      `ls -A ${at('disk')}`,
      '"$@" >&2',
      `ls -A ${at('disk')}`,
    ].join('\n');
    const restore = [
      process.execPath,
      WARDEN,
      'restore',
      snapshot,
      '--data-dir',
      at('disk'),
      '--platform',
      'plain',
      '--builder',
      'native',
      '--state-dir',
      at('state'),
    ];
    const { stdout, stderr } = spawnSync('unshare', ['-rmn', 'sh', '-ec', script, 'sh', ...restore], {
      encoding: 'utf8',
      timeout: 120_000,
    });
    expect(stdout, stderr).toMatch(/^\.disk\.restore-\S+\nmember\n$/);
  });

  test.runIf(canMount)('that is mounted inside the old data is refused, because the old WAL would reappear after the next boot', () => {
    mkdirSync(at('data/member/wal'), { recursive: true });
    const mounted = ['unshare', '-rm', 'sh', '-c', `mount -t tmpfs tmpfs ${at('data/member/wal')} && "$@"`, 'sh'];
    expect(runBuildVia(mounted, buildSpec({ replace: true, targets: [{ member: 'm1', dataDir: at('data') }] }))).toMatchObject({
      ok: false,
      code: 'refused',
      message: expect.stringContaining(`${at('data/member/wal')} is a mount point`),
    });
  });

  test.runIf(canMount)('that is mounted at the data directory or the WAL directory is restored in place', () => {
    for (const name of ['data', 'logs']) mkdirSync(at(name));
    const spec = buildSpec({ targets: [{ member: 'm1', dataDir: at('data'), walDir: at('logs') }] });
    const replace = JSON.stringify({ ...spec, replace: true });
    const script = [
      `mount -t tmpfs tmpfs ${at('data')} && mount -t tmpfs tmpfs ${at('logs')} && mkdir ${at('data/lost+found')}`,
      '"$@"; echo',
      `find ${at('data')} ${at('logs')} -type f | sort`,
      `"$1" "$2" '${replace}'; echo`,
      `find ${at('data')} ${at('logs')} -type f | sort`,
    ].join('\n');
    const { stdout, stderr } = spawnSync('unshare', ['-rm', 'sh', '-c', script, 'sh', process.execPath, CHILD, JSON.stringify(spec)], {
      encoding: 'utf8',
      timeout: 60_000,
    });
    const lines = stdout
      .split('\n')
      .filter((line) => line !== '')
      .map((line) => (line.startsWith('{') ? line : line.slice(directory.length).replace(/\d{8}T\d{6}Z/, 'TIME')));
    expect(
      lines.filter((line) => line.startsWith('{')).map((line) => (JSON.parse(line) as BuildReport).ok),
      stderr,
    ).toEqual([true, true]);
    const restoredFiles = ['/data/member/snap/0000000000000001-0000000000000003.snap', '/data/member/snap/db', `/logs/${WAL}`];
    const old = [
      '/data/member.before-restore-TIME/snap/0000000000000001-0000000000000003.snap',
      '/data/member.before-restore-TIME/snap/db',
      `/logs/logs.before-restore-TIME/${WAL}`,
    ];
    expect(lines.filter((line) => !line.startsWith('{')).sort()).toEqual([...restoredFiles, ...restoredFiles, ...old].sort());
    expect(
      readdirSync(directory)
        .filter((name) => name.includes('restore'))
        .sort(),
    ).toEqual([expect.stringMatching(/^data\.before-restore-.*\.restore\.json$/), 'data.restore.json']);
  });
});

describe.runIf(isRoot)('the owner', () => {
  const owners = (name: string): string[] => {
    const paths = [name, ...readdirSync(at(name), { recursive: true, encoding: 'utf8' }).map((below) => join(name, below))];
    return [...new Set(paths.map((path) => `${statSync(at(path)).uid}:${statSync(at(path)).gid}`))];
  };

  function makeVolume(uid: number, mode: number): void {
    mkdirSync(at('m1'));
    chownSync(at('m1'), uid, uid);
    chmodSync(at('m1'), mode);
  }

  test.each([0, 1000])('is that of the old data in a volume of user %i that everyone may write to', async (uid) => {
    makeVolume(uid, 0o777);
    fillOld(at('m1'));
    chownSync(at('m1/member'), 1001, 0);
    expect(await runBuild(buildSpec({ replace: true }))).toMatchObject({ ok: true, warnings: [] });
    expect(owners('m1')).toEqual(['1001:0']);
  });

  test('is that of data that was set aside in a mount point', async () => {
    makeVolume(0, 0o777);
    for (const name of ['lost+found', 'member.before-restore-20261123T010203Z']) mkdirSync(at('m1', name));
    chownSync(at('m1/member.before-restore-20261123T010203Z'), 1001, 0);
    expect(await runBuild(buildSpec())).toMatchObject({ ok: true, warnings: [] });
    expect(owners('m1/member')).toEqual(['1001:0']);
  });

  test('is unknown in an empty volume that everyone may write to, which a warning says', async () => {
    makeVolume(0, 0o777);
    expect(await runBuild(buildSpec())).toMatchObject({ warnings: [expect.stringContaining(`chown -R USER ${at('m1')}`)] });
  });

  test('gets a warning if it may not write to the mount point', async () => {
    makeVolume(0, 0o755);
    mkdirSync(at('m1/lost+found'));
    expect(await runBuild(buildSpec({ owner: { uid: 11, gid: 22 } }))).toMatchObject({
      warnings: [expect.stringContaining(`chown 11:22 ${at('m1')}`)],
    });
  });

  test("is the user who restores into root's volume", () => {
    chmodSync(directory, 0o755);
    makeVolume(0, 0o777);
    mkdirSync(at('m1/lost+found'));
    expect(runBuildVia([], buildSpec(), { uid: 65_534 })).toMatchObject({ ok: true });
    expect(statSync(at('m1/member/snap/db')).uid).toBe(65_534);
  });

  test('is that of the replaced directory, else that of the parent directory, unless one is specified', async () => {
    fillOld(at('m1'));
    chownSync(at('m1'), 1234, 2345);
    expect(await runBuild(buildSpec({ replace: true }))).toMatchObject({ ok: true });
    chownSync(directory, 3456, 4567);
    const inheriting = [{ member: 'm2', dataDir: at('m2'), walDir: at('logs') }];
    expect(await runBuild(buildSpec({ targets: inheriting }))).toMatchObject({ ok: true });
    const named = buildSpec({ owner: { uid: 11, gid: 22 }, targets: [{ member: 'm3', dataDir: at('m3') }] });
    expect(await runBuild(named)).toMatchObject({ ok: true });
    expect(['m1', 'm2', 'logs', 'm3'].map(owners)).toEqual([['1234:2345'], ['3456:4567'], ['3456:4567'], ['11:22']]);
  });

  test('is refused if a non-root user cannot write to the parent directory or change file ownership', () => {
    chmodSync(directory, 0o755);
    const nobody = { uid: 65_534 };
    const theirs = buildSpec({ targets: [{ member: 'm1', dataDir: at('m1') }] });
    expect(runBuildVia([], theirs, nobody)).toMatchObject({
      code: 'refused',
      message: `cannot create ${at('m1')}: the current user (65534) has no write permission for ${directory}`,
    });
    mkdirSync(at('open'));
    chmodSync(at('open'), 0o777);
    const otherOwner = buildSpec({ owner: { uid: 1, gid: 1 }, targets: [{ member: 'm1', dataDir: at('open/m1') }] });
    expect(runBuildVia([], otherOwner, nobody)).toMatchObject({
      code: 'refused',
      message: `${at('open/m1')} must belong to user 1 and group 1, but the current user (65534) is not permitted to change file ownership`,
    });
  });
});
