import { expect, test } from 'vitest';
import { isOnNoVolume } from './container.ts';
import { parseMounts } from './mounts.ts';
import { howToMakePrivate, permissionHint } from './permission.ts';

const IMAGE = { ETCD_WARDEN_IN_IMAGE: '1' };
const POD = { ...IMAGE, KUBERNETES_SERVICE_HOST: '10.96.0.1' };
const MOUNTS = parseMounts(
  [
    '1 0 0:50 / / rw - overlay overlay rw',
    '2 1 8:1 /volumes/a /backups rw - ext4 /dev/sda1 rw',
    '3 1 0:51 / /dev rw - tmpfs tmpfs rw',
  ].join('\n'),
);

test.each([
  ["the container's own files", '/backups-2/new', IMAGE, true],
  ["the container's tmpfs", '/dev/new', IMAGE, true],
  ['a volume', '/backups/new', IMAGE, false],
  ["a pod's tmpfs", '/dev/new', POD, false],
  ["a host's root file system", '/backups-2/new', {}, false],
])('it is known whether a directory in %s disappears with the container', async (_, path, env, disappears) => {
  expect(await isOnNoVolume(path, env, MOUNTS)).toBe(disappears);
});

test('a denied container is told its UID, an operator to use sudo, and a pod nothing', () => {
  expect(permissionHint(IMAGE, 65532)).toMatch(/UID 65532.*chown 65532.*user:/);
  expect(permissionHint({}, 1000)).toContain('sudo');
  expect(permissionHint(POD, 65532)).toBeUndefined();
});

test('the advice to hide a secret keeps it readable for the container', () => {
  expect(howToMakePrivate('/run/secrets/key', IMAGE, 65532)).toMatch(/chown 65532.*chmod 600/);
});

test('no advice takes a file away from etcd or the daemon', () => {
  expect(permissionHint(IMAGE, 65532)).toMatch(/If etcd .* keep its owner/);
  expect(howToMakePrivate('/run/secrets/key', IMAGE, 0)).toMatch(/chown DAEMON_UID.*keep its owner/);
});
