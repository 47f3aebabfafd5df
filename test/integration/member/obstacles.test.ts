import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { canMount } from '../store/run-child.ts';

const CHILD = fileURLToPath(new URL('./obstacles-child.ts', import.meta.url));

/** ext4 remounts a disk read-only after an error, which is also a reason to replace the member. */
test.runIf(canMount)('a member is not removed while its data or its static pod manifest cannot be moved', () => {
  const directory = temporaryDirectory('obstacles');
  const script = `
    set -e; cd "$1"; mkdir data kubernetes
    mount -t tmpfs data data; mkdir -p data/etcd/member
    mount -t tmpfs kubernetes kubernetes; mkdir kubernetes/manifests; echo x > kubernetes/manifests/etcd.yaml
    look() { "$2" "$3" "$1/$4" "$1/kubernetes/manifests/etcd.yaml" \${5:+"$1/$5"}; }
    look "$@" data/etcd
    mkdir log; mount -t tmpfs log log; look "$@" data/etcd log; look "$@" data/etcd log/wal
    mkdir -p data/other/member/wal; mount -t tmpfs wal data/other/member/wal; look "$@" data/other; umount data/other/member/wal
    mount -o remount,ro "$1/data"
    look "$@" data/etcd; look "$@" data
    mount -o remount,ro "$1/kubernetes"
    look "$@" none`;
  const { stdout, stderr } = spawnSync('unshare', ['-rm', 'bash', '-c', script, 'bash', directory, process.execPath, CHILD], {
    encoding: 'utf8',
    timeout: 60_000,
  });
  removeDirectory(directory);
  const found = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as string[]);
  expect(found, stderr).toEqual([
    [],
    [expect.stringContaining(`etcd cannot create a new write-ahead log in ${directory}/log, because it is a mount point`)],
    [],
    [expect.stringContaining(`${directory}/data/other/member/wal is a mount point, and its old data would reappear after the next boot`)],
    [`${directory}/data/etcd cannot be moved (EROFS)`],
    [`${directory}/data cannot be moved (EROFS)`],
    [
      `${directory}/kubernetes/manifests/etcd.yaml cannot be moved out of its directory to stop etcd: ${directory}/kubernetes/manifests is not writable (EROFS)`,
    ],
  ]);
});
