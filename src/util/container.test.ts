import { expect, onTestFinished, test, vi } from 'vitest';
import { findSpareBytes, isOnEmptyDir, isOnNoVolume } from './container.ts';
import { parseMounts } from './mounts.ts';
import { howToMakePrivate, permissionHint } from './permission.ts';

const IMAGE = { ETCD_WARDEN_IN_IMAGE: '1' };
const POD = { ...IMAGE, KUBERNETES_SERVICE_HOST: '10.96.0.1' };
/** Links are resolved on this host, so the volumes of a pod are at directories that exist. */
const MOUNTS = parseMounts(
  [
    '1 0 0:50 / / rw - overlay overlay rw',
    '2 1 8:1 /volumes/a /backups rw - ext4 /dev/sda1 rw',
    '3 1 0:51 / /dev rw - tmpfs tmpfs rw',
    '4 1 8:1 /var/lib/kubelet/pods/1/volumes/kubernetes.io~empty-dir/state /usr rw - ext4 /dev/sda1 rw',
    '5 4 8:2 / /usr/lib rw - ext4 /dev/sda2 rw',
    '6 1 8:3 /1/volumes/kubernetes.io~empty-dir/state/sub /etc rw - xfs /dev/sda3 rw',
    '7 1 0:52 / /var rw - tmpfs tmpfs rw',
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

test.each([
  ['an emptyDir', '/usr/backups', POD, true],
  ['the subPath of an emptyDir, on a disk only for pods', '/etc', POD, true],
  ['an emptyDir in memory', '/var/new', POD, true],
  ['a PVC inside an emptyDir', '/usr/lib/backups', POD, false],
  ['a hostPath', '/backups', POD, false],
  ['a host that is itself a pod', '/usr/backups', { KUBERNETES_SERVICE_HOST: '10.96.0.1' }, false],
])('it is known whether a directory in %s disappears with the pod', async (_, path, env, disappears) => {
  expect(await isOnEmptyDir(path, env, MOUNTS)).toBe(disappears);
});

test('optional files stay below the limits that the chart sets for emptyDirs', async () => {
  vi.stubEnv('TMPDIR', '/etc');
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(await findSpareBytes('/etc', POD, MOUNTS)).toBe(32 * 2 ** 20);
  expect(await findSpareBytes('/usr/scratch', POD, MOUNTS)).toBe(2 ** 30);
  expect(await findSpareBytes('/backups', POD, MOUNTS)).toBe(Infinity);
});

test('a restore into an emptyDir is on a volume, which etcd in the same pod can use', async () => {
  expect(await isOnNoVolume('/usr/data', POD, MOUNTS)).toBe(false);
});

test('a denied container is told its UID, an operator to use sudo, and a pod nothing', () => {
  expect(permissionHint(IMAGE, 65532)).toMatch(/UID 65532.*chown 65532.*user:/);
  expect(permissionHint({}, 1000)).toContain('sudo');
  expect(permissionHint(POD, 65532)).toBeUndefined();
});

test('the advice to hide a secret keeps it readable for the container', () => {
  expect(howToMakePrivate('/run/secrets/key', IMAGE, 65532)).toMatch(/chown 65532.*chmod 600/);
  expect(howToMakePrivate('/run/secrets/key', POD, 65532)).toMatch(/defaultMode.*fsGroup/);
});

test('no advice takes a file away from etcd or the daemon', () => {
  expect(permissionHint(IMAGE, 65532)).toMatch(/If etcd .* keep its owner/);
  expect(howToMakePrivate('/run/secrets/key', IMAGE, 0)).toMatch(/chown DAEMON_UID.*keep its owner/);
});
