/**
 * Lets a child process make the first call to a share. If the share hangs, this process then has no blocked thread.
 * Not even SIGKILL ends a thread that waits for a lookup which another process has begun, such as the daemon's probe.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { isShare, mountOf, readMounts } from '../../util/mounts.ts';
import { tracePath } from '../../util/path-trace.ts';
import { isWritingToShare } from '../../util/runtime/share-files.ts';
import { succeeds } from '../../util/waiting.ts';

const children = new Set<ChildProcess>();

function killChildren(): void {
  for (const child of children) child.kill('SIGKILL');
}

/**
 * Returns at once for a local disk, or if no shell can start. An error counts as a response. Never rejects, but waits
 * for as long as the share hangs, so call it with a disk timeout.
 */
export async function waitForShare(path: string): Promise<void> {
  const mounts = await readMounts();
  const { resolved } = await tracePath(path, mounts);
  if (isShare(mountOf(resolved, mounts)) && !isWritingToShare()) await succeeds(statInChild(path));
}

async function statInChild(path: string): Promise<void> {
  // In its own process group, the child does not get the Ctrl-C, which would look like a response.
  const child = spawn('/bin/sh', ['-c', 'test -d "$1"', 'sh', path], { cwd: '/', env: {}, stdio: 'ignore', detached: true });
  if (children.size === 0) process.on('exit', killChildren);
  children.add(child);
  try {
    await once(child, 'exit');
  } finally {
    children.delete(child);
    if (children.size === 0) process.off('exit', killChildren);
  }
}
