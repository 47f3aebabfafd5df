import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../../../test/support/watchdog.ts';
import { copySelinuxLabel } from '../../../disk/selinux-label.ts';
import type { BuildTarget } from '../types.ts';
import { checkTargets } from './check.ts';
import { findLeftovers, listenAsWriter, removeLeftovers } from './staging.ts';
import { resolveLocation, stagingName } from './location.ts';

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory('check');
  return () => removeDirectory(directory);
});

const at = (...names: string[]): string => join(directory, ...names);
const target = (member: string, dataDir: string, walDir?: string): BuildTarget => ({ member, dataDir, walDir });
const check = (targets: readonly BuildTarget[], replace = false): Promise<void> => checkTargets(targets, { neededBytes: 1000, replace });

function oldMember(dataDir: string): void {
  mkdirSync(join(dataDir, 'member/wal'), { recursive: true });
  writeFileSync(join(dataDir, 'member/wal/0000000000000000-0000000000000000.wal'), 'old');
}

describe('a target directory', () => {
  test('may be missing or empty, and so may the WAL directory', async () => {
    mkdirSync(at('empty'));
    await check([target('m1', at('missing'), at('wal')), target('m2', at('empty'))]);
    expect(readdirSync(directory)).toEqual(['empty']);
  });

  test('that is not empty is refused, and the error lists its contents', async () => {
    oldMember(at('m1'));
    await expect(check([target('m1', at('m1'))])).rejects.toMatchObject({
      code: 'refused',
      message: `the data directory ${at('m1')} is not empty: it contains member`,
      hint: '--replace moves it to m1.before-restore-TIME; nothing is ever deleted',
    });
    await check([target('m1', at('m1'))], true);
    for (const name of ['a', 'b', 'c', 'd']) writeFileSync(join(at('m1/member/wal'), name), '');
    await expect(check([target('m1', at('new'), at('m1/member/wal'))])).rejects.toMatchObject({
      code: 'refused',
      message: expect.stringMatching(/is not empty: it contains .*, .*, .*, \.\.\./),
    });
  });

  test('that does not look like an etcd directory is not replaced', async () => {
    mkdirSync(at('home/documents'), { recursive: true });
    mkdirSync(at('logs/nginx'), { recursive: true });
    await expect(check([target('m1', at('home'))], true)).rejects.toMatchObject({
      code: 'refused',
      message: expect.stringContaining('is not an etcd data directory'),
    });
    await expect(check([target('m1', at('m1'), at('logs'))], true)).rejects.toMatchObject({
      code: 'refused',
      message: expect.stringContaining('is not an etcd WAL directory'),
    });
  });

  test.each([true, false])(
    'that misses the data directory by one level is refused, and the hint names it (replace: %s)',
    async (replace) => {
      oldMember(at('lib/m1'));
      oldMember(at('lib/m1.before-restore-20261122T100000000Z'));
      for (const path of [at('lib'), at('lib/m1/member')])
        await expect(check([target('m1', path)], replace)).rejects.toMatchObject({
          code: 'refused',
          hint: `did you mean --data-dir ${at('lib/m1')}?`,
        });
    },
  );

  test('is resolved through a symbolic link, and a dangling link is refused', async () => {
    oldMember(at('real'));
    symlinkSync(at('real'), at('link'));
    symlinkSync(at('nowhere'), at('dangling'));
    await expect(check([target('m1', at('link'))])).rejects.toThrow(`${at('real')} is not empty`);
    await expect(check([target('m1', at('dangling'))])).rejects.toMatchObject({
      code: 'refused',
      message: expect.stringMatching(/is a dangling symbolic link/),
    });
    mkdirSync(at('logs'));
    symlinkSync(at('logs'), at('real/wal'));
    // The link would be replaced together with its parent directory, and etcd would start without a WAL.
    await expect(check([target('m1', at('real'), at('real/wal'))], true)).rejects.toThrow(/is a link in the data directory to .*logs/);
    rmSync(at('real'), { recursive: true });
    await check([target('m1', at('real'), at('real/deep/wal'))]);
  });

  test('that is a file, has no parent directory, or is inside the WAL directory is refused', async () => {
    writeFileSync(at('file'), '');
    await expect(check([target('m1', at('file'))])).rejects.toThrow(/is a file/);
    await expect(check([target('m1', at('no/such/m1'))])).rejects.toMatchObject({ code: 'refused', hint: `mkdir -p ${at('no/such')}` });
    await expect(check([target('m1', at('m1'), at('m1'))])).rejects.toThrow(/is also the data directory/);
    await expect(check([target('m1', at('wal/m1'), at('wal'))])).rejects.toMatchObject({
      code: 'refused',
      message: expect.stringMatching(/the parent directory .* of the data directory/),
    });
    mkdirSync(at('wal'));
    await expect(check([target('m1', at('wal/m1'), at('wal'))])).rejects.toThrow(/is inside the WAL directory/);
  });

  test('cannot be shared by two members, or nested in the directory of another member', async () => {
    const both = (a: BuildTarget, b: BuildTarget): Promise<void> => check([a, b]);
    await expect(both(target('m1', at('x')), target('m2', at('x')))).rejects.toMatchObject({ code: 'usage' });
    await expect(both(target('m1', at('x')), target('m2', at('y'), at('x')))).rejects.toMatchObject({ code: 'usage' });
    mkdirSync(at('x'));
    await expect(both(target('m1', at('x')), target('m2', at('x/y')))).rejects.toThrow(/m1 and m2 share a directory/);
  });

  test('on a disk with too little space is refused, and the error gives the total for all members', async () => {
    const targets = [target('m1', at('m1')), target('m2', at('m2'), at('wal'))];
    await expect(checkTargets(targets, { neededBytes: 2 ** 50, replace: false, plainFile: true })).rejects.toMatchObject({
      code: 'disk-full',
      message: expect.stringContaining(`${3 * 2 ** 50 + 2 * 64_000_000 + 2 * 2 ** 20} are needed`),
      hint: expect.stringContaining(`${2 ** 50} for the plain snapshot file`),
    });
  });
});

describe('old data that was moved away', () => {
  const TIME = '20261123T010203Z';

  test('is the template for the new directory if an interruption left nothing at its path', async () => {
    oldMember(at(`m1.replaced-${TIME}`));
    writeFileSync(at(`m1.before-restore-${TIME}.restore.json`), '{}');
    expect((await resolveLocation(target('m1', at('m1')))).data.template?.path).toBe(at(`m1.replaced-${TIME}`));
    renameSync(at(`m1.replaced-${TIME}`), at(`m1.before-restore-${TIME}-2`));
    expect((await resolveLocation(target('m1', at('m1')))).data.template?.path).toBe(at(`m1.before-restore-${TIME}-2`));
    mkdirSync(at('m1'));
    expect((await resolveLocation(target('m1', at('m1')))).data.template?.path).toBe(at('m1'));
  });

  test('does not make a mount point count as occupied, and can be replaced in an ordinary directory', async () => {
    mkdirSync(at('disk/lost+found'), { recursive: true });
    oldMember(at(`disk/disk.replaced-${TIME}`));
    await check([target('m1', at('disk'))]);
    mkdirSync(at(`m2/member.replaced-${TIME}/wal`), { recursive: true });
    await expect(check([target('m2', at('m2'))])).rejects.toThrow(/is not empty/);
    await check([target('m2', at('m2'))], true);
  });
});

describe('the leftovers of a killed restore', () => {
  const DEAD = 'warden-4194304-1-00000000-0123456789ab';

  test('from another host are removed once they are old', async () => {
    const staging = at(stagingName(at('m1'), DEAD));
    mkdirSync(join(staging, 'data'), { recursive: true });
    const location = await resolveLocation(target('m1', at('m1')));
    expect(await findLeftovers(location)).toEqual({ staging: [], data: undefined, blocked: false });
    for (const path of [join(staging, 'data'), staging]) utimesSync(path, 1, 1);
    expect((await findLeftovers(location)).staging).toEqual([staging]);
    await removeLeftovers(location, await findLeftovers(location));
    expect(readdirSync(directory)).toEqual([]);
  });

  test('from another container or boot are removed at once', async () => {
    const staging = at(stagingName('m1', DEAD));
    mkdirSync(staging);
    spawnSync(process.execPath, ['-e', "net.createServer().listen('writer.sock', () => process.kill(process.pid, 'SIGKILL'))"], {
      cwd: staging,
    });
    expect((await findLeftovers(await resolveLocation(target('m1', at('m1'))))).staging).toEqual([staging]);
  });

  test('do not include the data of a suspended restore in another container, which a full disk names', async () => {
    const staging = at(stagingName('m1', DEAD));
    mkdirSync(staging);
    onTestFinished(await listenAsWriter(staging));
    for (const path of [join(staging, 'writer.sock'), staging]) utimesSync(path, 1, 1);
    await expect(checkTargets([target('m1', at('m1'))], { neededBytes: 2 ** 50, replace: false })).rejects.toMatchObject({
      hint: expect.stringContaining(`the hidden directory ${staging}`),
    });
  });

  test('are kept if they belong to a different directory, or only have a similar name', async () => {
    mkdirSync(at(stagingName('m2', DEAD)));
    mkdirSync(at('.m1.restore-mine'));
    const location = await resolveLocation(target('m1', at('m1')));
    await removeLeftovers(location, await findLeftovers(location));
    expect(readdirSync(directory)).toHaveLength(2);
  });

  test('in a WAL directory count only if no WAL file is next to them', async () => {
    mkdirSync(at('wal'));
    writeFileSync(at('wal/unfinished-restore.wal'), 'not ours');
    await expect(check([target('m1', at('m1'), at('wal'))])).rejects.toMatchObject({
      hint: expect.stringContaining('another restore is building it'),
    });
    rmSync(at('wal/unfinished-restore.wal'));
    writeFileSync(at('wal/0000000000000000-0000000000000000.wal'), '');
    const location = await resolveLocation(target('m1', at('m1'), at('wal')));
    expect((await findLeftovers(location)).blocked).toBe(false);
  });

  test('in a WAL directory include only the matching data directory, and only if etcd has not been started on it', async () => {
    for (const path of ['m1/member/snap', 'elsewhere', 'wal']) mkdirSync(at(path), { recursive: true });
    const location = await resolveLocation(target('m1', at('m1'), at('wal')));
    const markedFor = async (path: string, inode = at(path)): Promise<Awaited<ReturnType<typeof findLeftovers>>> => {
      const { dev, ino } = statSync(inode);
      const blocker = { writer: DEAD, data: { path: at(path), dev: String(dev), ino: String(ino) } };
      writeFileSync(at('wal/unfinished-restore.wal'), JSON.stringify(blocker));
      utimesSync(at('wal/unfinished-restore.wal'), 1, 1);
      return findLeftovers({ ...location, wal: (await resolveLocation(location.target)).wal });
    };
    expect(await markedFor('m1')).toEqual({ staging: [], data: at('m1'), blocked: true });
    expect(await markedFor('m1', at('elsewhere'))).toEqual({ staging: [], data: undefined, blocked: true });
    expect(await markedFor('elsewhere')).toEqual({ staging: [], data: undefined, blocked: false });
    mkdirSync(at('m1/member/wal'));
    expect(await markedFor('m1')).toEqual({ staging: [], data: undefined, blocked: false });
    await expect(check([target('m1', at('m1'), at('wal'))])).rejects.toMatchObject({ message: expect.stringMatching(/not empty/) });
  });
});

describe('the SELinux label', () => {
  const { signal } = new AbortController();

  function fakeChcon(script: string): { selinux: string; chcon: string } {
    mkdirSync(at('selinux/booleans'), { recursive: true });
    writeFileSync(at('chcon'), `#!/bin/sh\n${script}\n`);
    chmodSync(at('chcon'), 0o755);
    return { selinux: at('selinux'), chcon: at('chcon') };
  }

  test('is copied from the directory that is replaced', async () => {
    await copySelinuxLabel('/old', '/new', { signal, hint: '' }, fakeChcon(`echo "$@" >${at('said')}`));
    expect(readFileSync(at('said'), 'utf8')).toBe('--recursive --reference=/old /new\n');
  });

  test('that cannot be set is reported, because etcd would be denied access', async () => {
    const failing = fakeChcon('echo chcon: permission denied >&2; exit 1');
    await expect(copySelinuxLabel('/old', '/new', { signal, hint: '' }, failing)).rejects.toMatchObject({
      code: 'refused',
      message: 'cannot give /new the SELinux label of /old: chcon: permission denied',
    });
  });

  test('is ignored on a host without SELinux', async () => {
    const { chcon } = fakeChcon(`touch ${at('ran')}`);
    await copySelinuxLabel('/old', '/new', { signal, hint: '' }, { selinux: at('no'), chcon });
    expect(existsSync(at('ran'))).toBe(false);
  });
});
