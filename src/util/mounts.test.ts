import { describe, expect, test } from 'vitest';
import { isWithin, mountOf, parseMounts, readMounts } from './mounts.ts';

const TEXT = [
  '27 1 254:0 / / rw,relatime - ext4 /dev/vda rw',
  '25 24 0:23 / /var/lib/etcd rw,relatime shared:2 - tmpfs tmpfs rw',
  String.raw`26 24 8:17 /sub /mnt/two\040words\134 rw - xfs /dev/sdb1 rw`,
  '29 25 0:43 / /var/lib/etcd rw - tmpfs hides rw',
  'nonsense',
  '',
].join('\n');

describe('mounts', () => {
  test('are parsed with the device format of /proc/locks, and with spaces in paths', () => {
    expect(parseMounts(TEXT)).toEqual([
      { path: '/', source: '/', device: 'fe:00', type: 'ext4' },
      { path: '/var/lib/etcd', source: '/', device: '00:17', type: 'tmpfs' },
      { path: '/mnt/two words\\', source: '/sub', device: '08:11', type: 'xfs' },
      { path: '/var/lib/etcd', source: '/', device: '00:2b', type: 'tmpfs' },
    ]);
  });

  test.each([
    ['fuse.rclone remote: rw,user_id=0,group_id=0', true],
    ['fuse /backing rw,user_id=0,group_id=0,default_permissions', true],
    ['fuseblk /dev/sdb1 rw,user_id=0,group_id=0,allow_other,blksize=4096', undefined],
    ['cifs //nas/share rw,file_mode=0755', undefined],
  ])('%s denies other users: %s', (fields, expected) => {
    expect(parseMounts(`50 1 0:42 / /mnt rw - ${fields}`)[0]!.deniesOtherUsers).toBe(expected);
  });

  test('a path belongs to the deepest mount, and to the later of two at the same path', () => {
    const mounts = parseMounts(TEXT);
    expect(mountOf('/var/lib/etcd/member', mounts)?.device).toBe('00:2b');
    expect(mountOf('/var/lib/etcd2', mounts)?.device).toBe('fe:00');
    expect(mountOf('/', [])).toBeUndefined();
  });

  test('of this host include the root, and are empty without /proc', async () => {
    expect((await readMounts()).map(({ path }) => path)).toContain('/');
    expect(await readMounts('/nowhere')).toEqual([]);
  });

  test.each([
    ['/a/b', '/a/b', true],
    ['/a/b/c', '/a/b', true],
    ['/a/bc', '/a/b', false],
    ['/a', '/', true],
    ['/a', '/a/b', false],
  ])('%s within %s: %s', (path, directory, within) => {
    expect(isWithin(path, directory)).toBe(within);
  });
});
