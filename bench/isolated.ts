import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { guardProcess } from '../test/support/watchdog.ts';

const NAMESPACES = ['--user', '--map-root-user', '--net', '--pid', '--kill-child', '--mount-proc'];

/**
 * Runs a script in namespaces with no route to the outside and no other etcd. It needs user namespaces, but no root.
 * @returns whether the script succeeded
 */
export async function runIsolated(script: string, args: readonly string[] = []): Promise<boolean> {
  const child = spawn('unshare', [...NAMESPACES, process.execPath, script, ...args], { stdio: 'inherit' });
  guardProcess(child);
  const [code] = (await once(child, 'exit')) as [number | null];
  return code === 0;
}
