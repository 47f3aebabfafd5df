import { deepStrictEqual } from 'node:assert';
import {
  chmodSync,
  chownSync,
  existsSync,
  lchownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { removeTree } from '../disk/directories.ts';
import { readSmallFile, removeSmallFile, replaceSmallFile } from '../disk/small-file.ts';
import { isRoot, withLinkWarnings } from '../util/links.ts';
import { findFreshStartObstacle, moveData } from './data-dir.ts';
import { makeDrillDirectory } from './drill-directory.ts';
import { refuseUntrustedDataLinks } from './paths.ts';
import { changeOwner } from './files.ts';

const USER = 61_001;
const { signal } = new AbortController();

describe.runIf(isRoot())("in another user's directory, root", () => {
  let base = '';
  const at = (name: string): string => join(base, name);

  function link(name: string, target: string): string {
    mkdirSync(dirname(at(name)), { recursive: true });
    symlinkSync(at(target), at(name));
    lchownSync(at(name), USER, USER);
    return at(name);
  }

  beforeEach(() => {
    base = mkdtempSync(join(tmpdir(), 'links-'));
    for (const name of ['roots', 'users']) mkdirSync(at(name), { mode: 0o700 });
    chownSync(at('users'), USER, USER);
    writeFileSync(at('roots/file'), 'secret');
  });
  afterEach(() => {
    const found = { names: readdirSync(at('roots')), text: readFileSync(at('roots/file'), 'utf8'), uid: statSync(at('roots/file')).uid };
    const mode = statSync(at('roots')).mode & 0o777;
    rmSync(base, { recursive: true });
    deepStrictEqual({ ...found, mode }, { names: ['file'], text: 'secret', uid: 0, mode: 0o700 }, "root's directory has changed");
  });

  test('changes no owner or mode behind a link, and removes nothing there', async () => {
    const path = link('users/data/link', 'roots');
    await changeOwner(at('users/data'), { uid: USER, gid: USER }, undefined);
    expect(statSync(at('users/data')).uid).toBe(USER);
    await expect(changeOwner(path, { uid: USER, gid: USER }, { mode: 0o777 })).rejects.toMatchObject({ code: 'disk-failed' });
    await removeTree(at('users/data'));
    expect(existsSync(at('users/data'))).toBe(false);
  });

  test('neither reads, replaces nor removes a state file behind a link', async () => {
    const path = join(link('users/sizes', 'roots'), 'file');
    const calls = [
      readSmallFile(path),
      readSmallFile(link('users/file', 'roots/file')),
      replaceSmallFile(path, 'x', { synced: false }),
      removeSmallFile(path),
    ];
    expect(await Promise.allSettled(calls)).toMatchObject(calls.map(() => ({ reason: { code: 'refused' } })));
  });

  test.each(['data', 'data/member', 'data/member/wal', 'data/member/snap/db', 'data/member/wal/0-0.wal'])(
    'refuses a link at %s',
    async (name) => {
      const path = link(`users/${name}`, 'roots');
      const paths = { dataDir: at('users/data'), walDir: undefined };
      await expect(moveData(paths, '20270101T000000Z', signal)).rejects.toMatchObject({ code: 'refused' });
      expect((await findFreshStartObstacle(paths, 0, signal))?.hint).toContain(`chown -h root ${path}`);
      lchownSync(path, 0, 0);
      await expect(refuseUntrustedDataLinks(paths)).resolves.toBeUndefined();
    },
  );

  test('keeps working in its scratch directory after that was exchanged', async () => {
    const scratch = await makeDrillDirectory(at('users'), 0);
    renameSync(at('users/drill'), at('users/moved'));
    link(scratch.name.slice(base.length), 'roots');
    writeFileSync(join(scratch.path, 'file'), 'scratch');
    await scratch.remove().catch(() => undefined);
    expect(readdirSync(at('users/moved'), { recursive: true })).toHaveLength(1);
  });

  test('runs a drill next to a refused link at its subdirectory, and warns of the link', async () => {
    const path = link('users/drill', 'roots');
    const warnings: string[] = [];
    const scratch = await withLinkWarnings(
      (warning) => warnings.push(warning),
      () => makeDrillDirectory(at('users'), 0),
    );
    expect(dirname(scratch.name)).toBe(at('users'));
    expect(warnings).toEqual([expect.stringContaining(`chown -h root ${path}`)]);
    await scratch.remove();
    expect(readdirSync(at('users'))).toEqual(['drill']);
  });

  test('runs no drill in a configured directory behind a refused link', async () => {
    await expect(makeDrillDirectory(link('users/folder', 'roots'), 0)).rejects.toMatchObject({ code: 'refused' });
  });

  test('uses no fixed name for a drill in a directory that all users share', async () => {
    chmodSync(at('users'), 0o1777);
    const scratch = await makeDrillDirectory(at('users'), 0);
    expect(readdirSync(at('users'))).toEqual([expect.stringMatching(/^etcd-warden-drill-warden-/u)]);
    await scratch.remove();
  });
});
