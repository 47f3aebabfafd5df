/** Tells an emptied directory from an unmounted disk, with real mounts in a namespace of each test. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { temporaryDirectory } from '../../support/watchdog.ts';
import { canMount } from './run-child.ts';

const SOURCE = join(import.meta.dirname, '../../../src/store/local/store.ts');

/** Stores a manifest, runs the change, and prints the outcome of the next check. */
const CHILD = `
  import { execSync } from 'node:child_process';
  import { openLocalStore } from ${JSON.stringify(SOURCE)};
  const [path, setUp, change] = process.argv.slice(1);
  const open = () => openLocalStore({ type: 'local', name: 'disk', path }, { stateDir: process.cwd() + '/host/state' });
  const options = { signal: new AbortController().signal };
  execSync('mkdir host mnt && mount -t tmpfs none host && mkdir host/state && ' + setUp);
  await open().put('main/20261122T100000123Z-k3f9qa.r41.json', Buffer.from('{}'), options);
  execSync(change);
  const store = open();
  console.log(await store.check(0, options).then(() => store.remarks.map(({ code }) => code).join(), ({ code }) => code));
`;

function outcomeOf(path: string, setUp: string, change: string): string {
  const command = ['-rm', process.execPath, '--input-type=module', '-e', CHILD, path, setUp, change];
  const { stdout, stderr } = spawnSync('unshare', command, { cwd: temporaryDirectory('emptied'), encoding: 'utf8', timeout: 60_000 });
  return stdout.trim() || stderr;
}

const DISK = 'mount -t tmpfs none mnt';
/** A container sees only the directory itself, as a mount point. */
const VOLUME = 'mount --bind host/disk/etcd mnt';
const HOST_DISK = 'mkdir -p host/disk/etcd && mount -t tmpfs none host/disk && mkdir host/disk/etcd';

describe.runIf(canMount)('an empty store directory', () => {
  test.each([
    ['its disk is unmounted', 'mnt', DISK, 'umount mnt'],
    ['it is created again below an unmounted disk', 'mnt/etcd', DISK, 'umount mnt && mkdir mnt/etcd'],
    ['another disk has the same mount point and device number', 'mnt', DISK, `umount mnt && ${DISK}`],
    ['a bind mount from the same disk is missing', 'host/b', 'mkdir host/a host/b && mount --bind host/a host/b', 'umount host/b'],
    ['the host of a container has not mounted its disk', 'mnt', `${HOST_DISK} && ${VOLUME}`, `umount mnt host/disk && ${VOLUME}`],
  ])('is refused if %s', (_, path, setUp, change) => {
    expect(outcomeOf(path, setUp, change)).toBe('store-missing');
  });

  test.each([
    ['its files were removed', 'mnt', DISK, 'find mnt -mindepth 1 -delete'],
    ['it was recreated with its parent', 'mnt/a/b', DISK, 'rm -r mnt/a && mkdir -p mnt/a/b'],
    [
      'the host of a container has recreated it',
      'mnt',
      `mkdir -p host/disk/etcd && ${VOLUME}`,
      `umount mnt && rm -r host/disk && mkdir -p host/disk/etcd && ${VOLUME}`,
    ],
  ])('is used, and the loss reported, if %s', (_, path, setUp, change) => {
    expect(outcomeOf(path, setUp, change)).toBe('backups-lost');
  });
});
