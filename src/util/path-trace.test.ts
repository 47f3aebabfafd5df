import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { isShare, type Mount } from './mounts.ts';
import { tracePath } from './path-trace.ts';

let root: string;
const at = (path: string): string => join(root, path);
const mount = (path: string, type: string): Mount => ({ path, type, device: '00:40', source: '/' });

// The link on the share shows whether the share was touched.
beforeEach(() => {
  root = realpathSync(mkdtempSync(join(tmpdir(), 'warden-trace-')));
  for (const directory of ['nas', 'data']) mkdirSync(at(directory));
  symlinkSync('../data', at('nas/link'));
  symlinkSync(at('nas'), at('shortcut'));
  return () => rmSync(root, { recursive: true });
});

test('follows absolute and relative links, and keeps the names that do not exist yet', async () => {
  const { resolved, visited } = await tracePath(at('shortcut/link/new/store'), []);
  expect(resolved).toBe(at('data/new/store'));
  expect(visited).toEqual(expect.arrayContaining(['shortcut', 'nas/link', 'data/new'].map(at)));
});

test.each(['nfs', 'nfs4', 'cifs', 'smb3', 'ceph', 'autofs', 'fuse', 'fuseblk', 'fuse.sshfs'])(
  'does not touch a mount of type %s, even behind a link',
  async (type) => {
    expect((await tracePath(at('shortcut/link'), [mount(at('nas'), type)])).resolved).toBe(at('nas/link'));
  },
);

test('touches a local disk, also one that an automount has mounted', async () => {
  const mounts = [mount(at('nas'), 'autofs'), mount(at('nas'), 'ext4')];
  expect((await tracePath(at('nas/link'), mounts)).resolved).toBe(at('data'));
  expect(isShare(mount('/sys/fs/fuse/connections', 'fusectl'))).toBe(false);
});

test('touches a share that the caller allows, and the root file system', async () => {
  expect((await tracePath(at('nas/link'), [mount(at('nas'), 'nfs4')], () => true)).resolved).toBe(at('data'));
  expect((await tracePath(at('nas/link'), [mount('/', 'fuse.fuse-overlayfs')])).resolved).toBe(at('data'));
});

test('ends in a loop of links', async () => {
  symlinkSync('loop', at('loop'));
  expect((await tracePath(at('loop/store'), [])).resolved).toBe(at('loop/store'));
});
