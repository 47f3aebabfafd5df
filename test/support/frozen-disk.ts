import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { removeFolder, temporaryFolder } from './watchdog.ts';

/**
 * The shell exits with the test process, however that exits. A disk that stayed frozen would block processes in
 * uninterruptible sleep, so it is always unfrozen: after the tests, and after a timeout.
 */
const KEEPER = `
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

export interface FrozenDisk extends AsyncDisposable {
  /** The mount point of a dedicated ext4 file system. */
  readonly path: string;
  /** Makes writes to the disk hang in the kernel, as on a hung NFS mount. */
  freeze(): Promise<void>;
  thaw(): Promise<void>;
}

/** @param longestSeconds the disk is unfrozen automatically after this time */
export async function mountDisk(longestSeconds = 60): Promise<FrozenDisk> {
  const folder = temporaryFolder('disk');
  const path = join(folder, 'disk');
  mkdirSync(path);
  const keeper = spawn('bash', ['-c', KEEPER, 'bash', folder, String(longestSeconds)], {
    stdio: ['pipe', 'pipe', 'inherit'],
    detached: true,
  });
  const answers = createInterface(keeper.stdout)[Symbol.asyncIterator]();
  if ((await answers.next()).value !== 'ready') throw new Error('the disk for this test could not be mounted');
  const tell = async (order: string): Promise<void> => {
    keeper.stdin.write(`${order}\n`);
    await answers.next();
  };
  return {
    path,
    freeze: () => tell('freeze'),
    thaw: () => tell('thaw'),
    async [Symbol.asyncDispose]() {
      const ended = once(keeper, 'exit');
      keeper.stdin.end();
      await ended;
      removeFolder(folder);
    },
  };
}
