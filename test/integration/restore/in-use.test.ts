import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { canMount } from '../store/run-child.ts';

const CHILD = fileURLToPath(new URL('./in-use-child.ts', import.meta.url));

interface Users {
  own: string | null;
  other: string | null;
  sameInode: boolean;
  /** Whether Linux lists a lock on that inode number. */
  locked: boolean;
}

/**
 * Mounts two new tmpfs file systems, on which the databases have the same inode number.
 * @returns the processes that use `own` and `other`
 */
function findUsers(holdOther: string): Users {
  const directory = temporaryDirectory('in-use');
  const script = `
    set -e; cd "$1"; mkdir own other
    for disk in own other; do mount -t tmpfs "$disk" "$disk"; mkdir "$disk/snap"; echo x > "$disk/snap/db"; done
    stat -c %i own/snap/db other/snap/db
    ${holdOther} & pid=$!
    until [ "$(cat /proc/$pid/comm)" = sleep ]; do sleep 0.05; done
    grep -c ":$(stat -c %i other/snap/db) " /proc/locks || true
    "$2" "$3" "$1/own"; "$2" "$3" "$1/other"
    kill $pid`;
  const { stdout, stderr } = spawnSync('unshare', ['-rm', 'bash', '-c', script, 'bash', directory, process.execPath, CHILD], {
    encoding: 'utf8',
    timeout: 60_000,
  });
  removeDirectory(directory);
  const [first, second, locks, own, other] = stdout.trim().split('\n');
  if (other === undefined) throw new Error(stderr);
  return {
    sameInode: first === second,
    locked: locks !== '0',
    own: JSON.parse(own!) as string | null,
    other: JSON.parse(other) as string | null,
  };
}

test.runIf(canMount)('the lock of a different etcd is ignored, although its database has the same inode number on another disk', () => {
  const { sameInode, locked, own, other } = findUsers('(flock 9; exec sleep 30) 9< other/snap/db');
  expect({ sameInode, locked }).toEqual({ sameInode: true, locked: true });
  expect(own).toBe(null);
  expect(other).toMatch(/^process \d+ \(sleep\) has .*\/other\/snap\/db open$/);
});

test.runIf(canMount)('a file that is open in a container is ignored, although it has the same path there', () => {
  const { own } = findUsers(`unshare -m sh -c 'mount --bind other own; exec sleep 30 3< "$0/own/snap/db"' "$1"`);
  expect(own).toBe(null);
});
