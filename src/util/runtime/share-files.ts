/**
 * The last close of a file on NFS 4 or SMB waits for the server, also during an exit. If another process holds the file
 * too, only that process waits.
 */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { orUndefined } from '../fallback.ts';
import { isShare, mountOf, parseMounts } from '../mounts.ts';

const FIRST_FILE_DESCRIPTOR = 3;

/** Starts a shell that holds our open files on shares until this process has closed them. It is for an `exit` listener. */
export function handOverShareFiles(shell: string): void {
  const descriptors = orUndefined(listShareDescriptors) ?? [];
  if (descriptors.length === 0) return;
  // Loading this module would slow down the start of every command.
  const { spawn } = process.getBuiltinModule('node:child_process');
  // `read` returns once our end of the pipe is closed.
  orUndefined(() =>
    spawn(shell, ['-c', 'read _'], { cwd: '/', env: {}, detached: true, stdio: ['pipe', 'ignore', 'ignore', ...descriptors] }),
  );
}

/** Reads only /proc, and so touches no share. */
function listShareDescriptors(): number[] {
  const mounts = parseMounts(readFileSync('/proc/self/mountinfo', 'utf8'));
  const isOnShare = (descriptor: number): boolean => {
    const path = orUndefined(() => readlinkSync(`/proc/self/fd/${descriptor}`));
    return path?.startsWith('/') === true && isShare(mountOf(path, mounts));
  };
  const descriptors = readdirSync('/proc/self/fd').map(Number);
  return descriptors.filter((descriptor) => descriptor >= FIRST_FILE_DESCRIPTOR && isOnShare(descriptor));
}
