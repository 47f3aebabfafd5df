import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { removeDirectory, temporaryDirectory } from '../watchdog.ts';

/**
 * The shell exits with the test process, however that exits. A disk that stayed frozen would block processes in
 * uninterruptible sleep, so it is always unfrozen: after the tests, and after a timeout.
 */
const DISK_SCRIPT = `
trap '' INT TERM HUP
truncate -s 64M "$1/image" && mkfs.ext4 -q "$1/image" && mount -o loop "$1/image" "$1/disk" && echo ready || exit 1
thaw() { fsfreeze -u "$1/disk" 2>/dev/null; }
while :; do
  read -r -t "$2" order; result=$?
  case $result:$order in
    0:freeze) fsfreeze -f "$1/disk" ;;
    0:thaw) thaw "$1" ;;
    *) thaw "$1"; [ $result -gt 128 ] && continue; break ;;
  esac
  echo done
done
for _ in 1 2 3 4 5 6 7 8 9 10; do umount "$1/disk" 2>/dev/null && break; sleep 0.3; done
mountpoint -q "$1/disk" && umount -l "$1/disk"
rm -rf "$1"
`;

/** Mounting and freezing a disk requires root and a host that provides loop devices. */
export const canFreeze =
  process.geteuid?.() === 0 && spawnSync('losetup', ['--find']).status === 0 && spawnSync('fsfreeze', ['--version']).status === 0;

export interface FreezableDisk extends AsyncDisposable {
  /** The mount point of a dedicated ext4 file system. */
  readonly path: string;
  /** Makes writes to the disk hang in the kernel, as on a hung NFS mount. */
  freeze(): Promise<void>;
  resume(): Promise<void>;
}

/** @param timeoutSeconds the disk is unfrozen automatically after this time */
export async function mountDisk(timeoutSeconds = 60): Promise<FreezableDisk> {
  const directory = temporaryDirectory('disk');
  const path = join(directory, 'disk');
  mkdirSync(path);
  const shell = spawn('bash', ['-c', DISK_SCRIPT, 'bash', directory, String(timeoutSeconds)], {
    stdio: ['pipe', 'pipe', 'inherit'],
    detached: true,
  });
  const replies = createInterface(shell.stdout)[Symbol.asyncIterator]();
  if ((await replies.next()).value !== 'ready') throw new Error('the disk for this test could not be mounted');
  const send = async (command: string): Promise<void> => {
    shell.stdin.write(`${command}\n`);
    await replies.next();
  };
  return {
    path,
    freeze: () => send('freeze'),
    resume: () => send('thaw'),
    async [Symbol.asyncDispose]() {
      const exited = once(shell, 'exit');
      shell.stdin.end();
      await exited;
      removeDirectory(directory);
    },
  };
}
