/**
 * systemd does not boot without a writable cgroup. Each network gets a new, empty one below the cgroup v2 of this
 * process. No controller is enabled for it, so it limits nothing, and the limits of this process still apply to the
 * hosts. No existing cgroup is changed.
 */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { chownSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { run } from '../../processes.ts';
import type { Network } from '../network.ts';

const PREFIX = 'etcd-warden-test-';
/** A cgroup can be removed only after its processes have exited, which takes a moment. */
const REMOVE = 'for _ in $(seq 600); do [ -e "$0" ] || exit 0; find "$0" -depth -type d -delete 2>/dev/null || sleep 0.1; done; exit 1';

export interface Cgroups {
  /** Moves a process, as the network numbers it, into a new cgroup that the root of the network may divide. */
  delegate(name: string, pid: string): Promise<void>;
  /** The network must have stopped. */
  remove(): Promise<void>;
}

/** The cgroups are removed when this process exits, however it exits. */
export function createCgroups(network: Pick<Network, 'pid'>): Cgroups {
  // A run in another PID namespace can have the same PID, and its processes cannot be seen. So no other cgroup is removed.
  const top = join(findOwnCgroup(), `${PREFIX}${network.pid}-${randomBytes(6).toString('hex')}`);
  const owner = Number(readFileSync(`/proc/${network.pid}/uid_map`, 'utf8').trim().split(/\s+/)[1]);
  try {
    mkdirSync(top);
  } catch (error) {
    throw new Error(`hosts with systemd need a writable cgroup v2 file system: ${(error as Error).message}`, { cause: error });
  }
  const remover = spawn('sh', ['-c', `cat; ${REMOVE}`, top], { cwd: '/', detached: true, stdio: ['pipe', 'ignore', 'ignore'] });
  const removed = once(remover, 'exit');
  remover.unref();
  (remover.stdin as unknown as Socket).unref();
  return {
    async delegate(name, pid) {
      const directory = join(top, name);
      await run('sh', ['-c', REMOVE, directory]);
      mkdirSync(directory);
      for (const file of ['', 'cgroup.procs', 'cgroup.threads', 'cgroup.subtree_control']) chownSync(join(directory, file), owner, owner);
      await run('nsenter', [`--target=${network.pid}`, '--pid', 'sh', '-c', 'echo "$1" >"$0/cgroup.procs"', directory, pid]);
    },
    async remove() {
      remover.ref();
      remover.stdin.end();
      await removed;
      if (existsSync(top)) throw new Error(`cannot remove the cgroup ${top}`);
    },
  };
}

export function findOwnCgroup(): string {
  const mount = /^\S+ (\S+) cgroup2 /m.exec(readFileSync('/proc/self/mounts', 'utf8'))?.[1];
  const path = /^0::(.*)$/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1];
  if (mount === undefined || path === undefined) throw new Error('hosts with systemd need cgroup v2, which this host has not mounted');
  return join(mount, path);
}
