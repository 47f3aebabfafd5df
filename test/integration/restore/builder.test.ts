// @programs etcd etcd-3.5 etcd-3.6
import { chmodSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { buildMembers } from '../../../src/restore/build/build.ts';
import { chooseBuilder, type BuilderOptions } from '../../../src/restore/build/builder.ts';
import type { BuildResult } from '../../../src/restore/build/types.ts';
import { ETCD_MINORS, program } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { restoreContext, FULL_CONTENT } from '../../support/restore/database-source.ts';
import { until } from '../../support/processes.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { requestOf, type BuildSpec } from './build-child.ts';

const { signal } = new AbortController();

let common: string;
/** Snapshots from etcd 3.4, which every release can restore. */
const snapshots = { plain: '', kubernetes: '', alarmed: '' };
beforeAll(async () => {
  common = temporaryDirectory('restore-builder');
  await using cluster = await startCluster({ minor: '3.4', members: 1 });
  async function save(name: keyof typeof snapshots): Promise<void> {
    snapshots[name] = join(common, `${name}.db`);
    await cluster.etcdctl(['snapshot', 'save', snapshots[name]]);
  }
  await cluster.etcdctl(['put', 'kept', 'as it was']);
  await cluster.etcdctl(['put', 'kept', 'as it is']);
  await save('plain');
  await cluster.etcdctl(['put', '/registry/pods/default/a', 'pod']);
  await save('kubernetes');
  await cluster.etcdctl(['del', '/registry/pods/default/a']);
  await cluster.raiseAlarm('NOSPACE', cluster.members[0]!);
  await save('alarmed');
  return () => removeDirectory(common);
});

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory('restore-builder');
  return () => removeDirectory(directory);
});

function buildSpec(changes: Partial<BuildSpec> = {}): BuildSpec {
  return {
    snapshot: snapshots.plain,
    initialCluster: 'm1=http://127.0.0.1:2380',
    targets: [{ member: 'm1', dataDir: join(directory, 'm1') }],
    scratchDirectory: common,
    builder: 'auto',
    ...changes,
  };
}

const build = (changes: Partial<BuildSpec>, abortSignal: AbortSignal = signal): Promise<BuildResult> =>
  buildMembers(requestOf(buildSpec(changes)), restoreContext(abortSignal));

/** Writes a script that reports itself as etcdutl 3.6, and runs `script` for any other command. */
function fakeTool(script: string): string {
  const path = join(directory, 'etcdutl');
  writeFileSync(path, `#!/bin/sh\n[ "$1" = version ] && { echo 'etcdutl version: 3.6.99'; exit; }\n${script}\n`);
  chmodSync(path, 0o755);
  return path;
}

const leftovers = (): string[] => readdirSync(directory).filter((name) => name !== 'etcdutl' && name !== 'said');

describe('the builder', () => {
  const choose = (changes: Partial<BuilderOptions>): ReturnType<typeof chooseBuilder> =>
    chooseBuilder({ builder: 'auto', etcdutl: undefined, minor: '3.6', content: FULL_CONTENT, alarms: false, ...changes }, signal);

  test.each(['3.5', '3.6', '3.7'] as const)(
    'for etcd %s is the etcdutl that the user names, and the reason names its version',
    async (minor) => {
      const tool = program('etcdutl', minor);
      const chosen = await choose({ minor, etcdutl: tool });
      expect(chosen).toEqual({
        name: 'etcdutl',
        reason: expect.stringMatching(/^etcdutl 3\.\d\.\d+ supports everything that was requested$/),
        binary: tool,
      });
    },
  );

  test('is native although etcdutl is on the PATH, unless it is requested or the release is not stable yet', async () => {
    vi.stubEnv('PATH', directory);
    onTestFinished(() => void vi.unstubAllEnvs());
    const install = (version: string): void => writeFileSync(fakeTool(''), `#!/bin/sh\necho etcdutl version: ${version}\n`);
    for (const minor of ['3.5', '3.6', '3.7'] as const) {
      install(`${minor}.1`);
      expect(await choose({ minor })).toMatchObject({ name: 'native', reason: expect.stringContaining('the same data') });
      expect(await choose({ minor, builder: 'etcdutl' })).toMatchObject({ name: 'etcdutl' });
    }
    const preRelease = ETCD_MINORS.at(-1)!;
    install(`${preRelease}.0`);
    expect(await choose({ minor: preRelease })).toMatchObject({ name: 'etcdutl', binary: 'etcdutl' });
  });

  test('for etcd 3.4 is native unless etcdctl is requested explicitly', async () => {
    const etcdutl = program('etcdctl', '3.4');
    expect(await choose({ minor: '3.4', etcdutl })).toMatchObject({
      name: 'native',
      reason: expect.stringContaining('members of the old'),
    });
    expect(await choose({ minor: '3.4', etcdutl, builder: 'etcdutl' })).toMatchObject({ name: 'etcdutl', binary: etcdutl });
  });

  test('is native if etcdutl is from a different minor version, is missing, or is not really etcdutl', async () => {
    const other = program('etcdutl', '3.5');
    const impostor = fakeTool('');
    writeFileSync(impostor, '#!/bin/sh\necho hello\n');
    for (const [etcdutl, reason] of [
      [other, /is from etcd 3\.5\.\d+, but the data directory is for etcd 3\.6$/],
      ['/nowhere/etcdutl', /^\/nowhere\/etcdutl does not exist$/],
      ['etcdutl-that-nobody-has', /^there is no etcdutl-that-nobody-has on the PATH$/],
      [impostor, /does not print its version in the format of etcdutl$/],
      [directory, /cannot be run: spawn .* EACCES$/],
    ] as const) {
      expect(await choose({ etcdutl })).toEqual({ name: 'native', reason: expect.stringMatching(reason), binary: undefined });
      await expect(choose({ etcdutl, builder: 'etcdutl' })).rejects.toMatchObject({
        code: 'refused',
        message: expect.stringMatching(/^the etcdutl builder cannot be used: /),
      });
    }
  });

  test.each([
    ['an older revision', { content: { ...FULL_CONTENT, revision: 5n } }, /older revision/],
    ['some of the keys', { content: { ...FULL_CONTENT, only: [Buffer.from('/a')] } }, /exclude keys/],
    ['all but some keys', { content: { ...FULL_CONTENT, without: [Buffer.from('/a')] } }, /exclude keys/],
    ['a defragmented database', { content: { ...FULL_CONTENT, defragmented: true } }, /copies the database/],
    ['bumped revisions', { content: { ...FULL_CONTENT, bump: { by: 5n } } }, /bumps revisions/],
    ['the default bump', { content: { ...FULL_CONTENT, bump: 'auto' } }, /bumps revisions/],
    ['omitted leader keys', { content: { ...FULL_CONTENT, leaderKeys: 'omit' } }, /omit leader keys/],
    ['dropped alarms', { alarms: true }, /keeps the alarms/],
  ] as const)('for %s is native, even if etcdutl is available', async (_, changes, reason) => {
    const etcdutl = program('etcdutl', '3.6');
    expect(await choose({ ...changes, etcdutl })).toMatchObject({ name: 'native', reason: expect.stringMatching(reason) });
    await expect(choose({ ...changes, etcdutl, builder: 'etcdutl' })).rejects.toThrow(reason);
    expect(await choose({ etcdutl, builder: 'native' })).toMatchObject({ name: 'native', reason: 'as requested' });
  });

  test('that was requested names the flags with which it works, if there are any', async () => {
    const hintFor = (content: Partial<BuilderOptions['content']>): Promise<unknown> =>
      choose({ builder: 'etcdutl', content: { ...FULL_CONTENT, bump: 'auto', ...content } }).catch(({ hint }: { hint: string }) => hint);
    expect(await hintFor({})).toContain('`--no-bump`');
    expect(await hintFor({ leaderKeys: 'omit' })).toContain('`--no-bump --keep-leader-keys`');
    expect(await hintFor({ revision: 5n })).not.toContain('--no-bump');
  });
});

describe('etcdutl', () => {
  test('is replaced by the native builder for a bump, or if the full read finds an alarm', async () => {
    const etcdutl = program('etcdutl', '3.6');
    const content = { ...FULL_CONTENT, bump: 'auto' } as const;
    const bumped = await build({ etcdutl, snapshot: snapshots.kubernetes, content });
    expect(bumped.builder).toEqual({ name: 'native', reason: expect.stringContaining('bumps revisions') });
    expect(bumped.record.raisedFrom).toBe('4');
    const dropped = await build({ etcdutl, snapshot: snapshots.alarmed, targets: [{ member: 'm1', dataDir: join(directory, 'm2') }] });
    expect(dropped.builder).toEqual({ name: 'native', reason: expect.stringContaining('keeps the alarms') });
    expect(dropped.database.droppedAlarms).toBe(1);
  });

  test('is refused if it was requested explicitly and the full read shows that it cannot do the restore', async () => {
    const requested = { etcdutl: program('etcdutl', '3.6'), builder: 'etcdutl' } as const;
    await expect(build({ ...requested, snapshot: snapshots.alarmed })).rejects.toMatchObject({ code: 'refused' });
    await expect(build({ ...requested, snapshot: snapshots.kubernetes, content: { ...FULL_CONTENT, bump: 'auto' } })).rejects.toMatchObject(
      { code: 'refused', message: expect.stringMatching(/bumps revisions/) },
    );
    expect(leftovers()).toEqual([]);
  });

  test('that fails is replaced by the native builder, unless it was requested explicitly, and its last output line is reported', async () => {
    const etcdutl = fakeTool('echo working; echo "Error: no space left on device" >&2; exit 7');
    expect((await build({ etcdutl })).builder).toEqual({
      name: 'native',
      reason: `${etcdutl} failed: Error: no space left on device (7)`,
    });
    const other = { etcdutl, builder: 'etcdutl', targets: [{ member: 'm1', dataDir: join(directory, 'other') }] } as const;
    await expect(build(other)).rejects.toMatchObject({ code: 'failed', hint: 'use --builder native' });
    expect(leftovers()).toEqual(['m1', 'm1.restore.json']);
  });

  test('that exits with code 0 but creates nothing fails the restore', async () => {
    await expect(build({ etcdutl: fakeTool('exit 0'), builder: 'etcdutl' })).rejects.toMatchObject({ code: 'failed' });
    expect(leftovers()).toEqual([]);
  });

  test('that hangs is killed when the restore is aborted, and nothing is left behind', async () => {
    const stop = new AbortController();
    const etcdutl = fakeTool(`echo $$ >${join(directory, 'said')}; exec sleep 1000`);
    const building = build({ etcdutl }, stop.signal);
    building.catch(() => undefined);
    await until(
      () => existsSync(join(directory, 'said')) && readFileSync(join(directory, 'said'), 'utf8') !== '',
      () => 'the tool was not started',
    );
    stop.abort(new Error('stopped'));
    await expect(building).rejects.toThrow('stopped');
    expect(existsSync(`/proc/${readFileSync(join(directory, 'said'), 'utf8').trim()}`)).toBe(false);
    expect(leftovers()).toEqual([]);
  });

  test('does not inherit the environment of etcd-warden', async () => {
    vi.stubEnv('ETCDUTL_DATA_DIR', '/elsewhere');
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'secret');
    await build({ etcdutl: fakeTool(`env >${join(directory, 'said')}; exit 1`) });
    const names = readFileSync(join(directory, 'said'), 'utf8')
      .split('\n')
      .map((line) => line.split('=')[0]);
    expect(names).toEqual(expect.arrayContaining(['PATH', 'ETCDCTL_API']));
    expect(names.filter((name) => !['PATH', 'LANG', 'ETCDCTL_API', 'PWD', 'OLDPWD', 'SHLVL', '_', ''].includes(name!))).toEqual([]);
  });
});
