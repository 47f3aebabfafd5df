/**
 * A mount namespace in which a tmpfs stands for a network share. Its faults are real mount operations, and they end
 * with the namespace, so nothing can stay blocked on the host.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { command, quote } from '../../../src/util/quote.ts';
import { guardProcess } from '../watchdog.ts';

/** The FUSE server never reads its device. As on a hard NFS mount, each call waits until a fatal signal. */
const MOUNT_HUNG = 'exec 9<>/dev/fuse && mount -n -i -c -t fuse -o fd=9,rootmode=40000,user_id=0,group_id=0 share';

/** Whether this user may mount FUSE in a private namespace. */
export const canHangShare = spawnSync('unshare', ['-rm', 'bash', '-c', `${MOUNT_HUNG} /tmp`]).status === 0;

export interface MountNamespace extends AsyncDisposable {
  /** The arguments of `nsenter` that run a command in the namespace. */
  readonly enterArgs: readonly string[];
  /** @throws if the command fails */
  run(...args: readonly [string, ...string[]]): Promise<void>;
  /** Covers the directory with a mount that never responds. */
  hang(directory: string): Promise<void>;
  /** Lists a directory recursively, as the namespace sees it. It must not hang. */
  list(directory: string): string[];
}

export async function startMountNamespace(): Promise<MountNamespace> {
  const shell = spawn('unshare', ['-rm', 'bash'], { stdio: ['pipe', 'pipe', 'inherit'] });
  guardProcess(shell);
  const replies = createInterface(shell.stdout)[Symbol.asyncIterator]();
  async function send(line: string): Promise<void> {
    shell.stdin.write(`${line} >&2; echo $?\n`);
    const { value: code } = await replies.next();
    if (code !== '0') throw new Error(`${line} has failed with ${code}`);
  }
  await send('true');
  return {
    enterArgs: ['--target', String(shell.pid), '--user', '--mount', '--preserve-credentials'],
    run: (...args) => send(command(...args)),
    hang: (directory) => send(`${MOUNT_HUNG} ${quote(directory)}`),
    list(directory) {
      const outside = `/proc/${shell.pid}/root${directory}`;
      return existsSync(outside) ? readdirSync(outside, { recursive: true, encoding: 'utf8' }) : [];
    },
    async [Symbol.asyncDispose]() {
      const exited = once(shell, 'exit');
      shell.stdin.end();
      await exited;
    },
  };
}
