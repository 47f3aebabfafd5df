import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { guardProcess } from '../test/support/watchdog.ts';

/** Runs outage-hosts.ts in namespaces with no route to the outside and no other etcd. It needs user namespaces, but no root. */
export async function benchOutage(): Promise<boolean> {
  const script = join(import.meta.dirname, 'outage-hosts.ts');
  const child = spawn(
    'unshare',
    ['--user', '--map-root-user', '--net', '--pid', '--kill-child', '--mount-proc', process.execPath, script],
    { stdio: 'inherit' },
  );
  guardProcess(child);
  const [code] = (await once(child, 'exit')) as [number | null];
  return code === 0;
}
