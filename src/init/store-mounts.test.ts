import { chmodSync, statSync } from 'node:fs';
import { expect, test } from 'vitest';
import { temporaryDirectory } from '../../test/support/watchdog.ts';
import type { Mount } from '../util/mounts.ts';
import { canUserEnter, chooseOpening, mountsUnitOf, mountTimeoutOf, type StoreOpening } from './store-mounts.ts';

/** @param mounted the types, by mount point */
function openingFor(store: string, mounted: Record<string, string>, closed?: string): Promise<StoreOpening> {
  const types = Object.entries({ '/': 'ext4', '/var': 'ext4', '/tmp': 'tmpfs', ...mounted });
  const mounts = types.map(([path, type]): Mount => ({ path, type, device: '00:01', source: '/' }));
  return chooseOpening(store, mounts, (directory) => Promise.resolve(directory !== closed));
}

test.each([
  ['/srv/nas/etcd', { '/srv/nas': 'nfs4' }, '/srv'],
  ['/srv/nas', { '/srv/nas': 'cifs' }, '/srv'],
  ['/var/backups/disk/etcd', { '/var/backups/disk': 'xfs' }, '/var/backups'],
  ['/mnt/auto/nas/etcd', { '/mnt/auto': 'autofs', '/mnt/auto/nas': 'nfs' }, '/mnt'],
  ['/net/nas/etcd', { '/net': 'autofs', '/net/nas': 'nfs' }, '/net'],
  ['/data/etcd', { '/data': 'ext4' }, '/data'],
])('for the store %s below %o, the sandbox opens %s', async (store, mounted, directory) => {
  expect(await openingFor(store, mounted)).toEqual({ directory, mountPoints: Object.keys(mounted), isBound: false, warning: undefined });
});

test.each(['/srv/etcd', '/var/backups/etcd', '/tmp/etcd'])('%s is on a file system that every service needs', async (store) => {
  expect(await openingFor(store, { '/srv/etcd-other': 'nfs' })).toEqual({
    directory: store,
    mountPoints: [],
    isBound: false,
    warning: undefined,
  });
});

test.each([
  ['directly below /', '/nas/etcd', '/nas', undefined, '/nas', /while \/nas hangs: /],
  [
    'directly in a home directory',
    '/home/ops/nas/etcd',
    '/home/ops/nas',
    undefined,
    '/home/ops/nas',
    /hangs, and the daemon needs a restart/,
  ],
  ['directly in /tmp', '/tmp/nas/etcd', '/tmp/nas', undefined, '/tmp/nas', /hangs, and the daemon needs a restart/],
  ['in a closed directory', '/srv/nas/etcd', '/srv/nas', '/srv', '/srv/nas', /hangs, and the daemon needs a restart/],
  ['that is closed itself', '/srv/nas/etcd', '/srv/nas', '/srv/nas', '/srv/nas/etcd', /hangs, and the daemon needs a restart/],
])('a share %s gets a warning, and opens no more', async (_, store, mountPoint, closed, directory, warning) => {
  expect(await openingFor(store, { [mountPoint]: 'nfs' }, closed)).toMatchObject({ directory, warning: expect.stringMatching(warning) });
});

test.each([
  ['/home/ops/mounts/disk/etcd', { '/home/ops/mounts/disk': 'ext4' }, undefined, '/home/ops/mounts/disk'],
  ['/home/ops/mounts/disk/etcd', { '/home': 'xfs', '/home/ops/mounts/disk': 'ext4' }, undefined, '/home/ops/mounts/disk'],
  ['/srv/closed/open/disk/etcd', { '/srv/closed/open/disk': 'ext4' }, '/srv/closed', '/srv/closed/open/disk'],
  ['/home/ops/etcd', { '/home': 'xfs' }, undefined, '/home/ops/etcd'],
  ['/srv/disk/etcd', { '/srv/disk': 'ext4' }, '/srv/disk', '/srv/disk/etcd'],
])(
  'for the private store %s below %o, the sandbox binds at most the mount point, and init names the limit',
  async (store, mounted, closed, directory) => {
    const warning = expect.stringMatching(/^the daemon needs a restart whenever /);
    expect(await openingFor(store, mounted, closed)).toMatchObject({ directory, isBound: true, warning });
  },
);

test('the mount of a bound store is waited for as long as systemd waits, but not forever', () => {
  expect([[], ['30s'], ['infinity'], ['1min 30s', '5min']].map(mountTimeoutOf)).toEqual([90, 90, 90, 300]);
  const openings = [
    { mountPoints: ['/srv/nas'], isBound: false },
    { mountPoints: ['/srv/disk'], isBound: true },
  ];
  expect(mountsUnitOf(openings, 300).match(/^ExecStart.*/gm)).toEqual([
    'ExecStart=-timeout 30 systemctl start /srv/nas',
    'ExecStart=-timeout 300 systemctl start /srv/disk',
  ]);
});

test('a private directory is open to its owner, as on an SMB share with dir_mode=0700', async () => {
  const directory = temporaryDirectory('share');
  chmodSync(directory, 0o700);
  const { uid, gid } = statSync(directory);
  expect(await canUserEnter(directory, { uid, gid })).toBe(true);
  expect(await canUserEnter(directory, { uid: uid + 1, gid })).toBe(false);
  expect(await canUserEnter(directory, undefined)).toBe(false);
});

test('systemd expands nothing in a mount point', () => {
  expect(mountsUnitOf([{ mountPoints: ['/srv/my nas', '/mnt/100%/$share'], isBound: false }], 90)).toContain(
    'systemctl start "/srv/my nas" /mnt/100%%/$$share\n',
  );
});
