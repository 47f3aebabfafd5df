/**
 * A guest with its own Linux kernel, for NFS, SMB and quotas. User-Mode Linux is an ordinary process, so it needs
 * neither root nor modules of the host's kernel. The guest has only a loopback, and sees no files of the host.
 */
import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { program } from '../../../tools/programs.ts';
import { run, startProcess, until } from '../processes.ts';
import { removeDirectory, temporaryDirectory } from '../watchdog.ts';

export interface ScriptResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface Guest extends AsyncDisposable {
  /** Runs a bash script as root, which stops at its first error. */
  run(script: string): Promise<ScriptResult>;
  /** Like `run`, but throws if the script fails. @returns its standard output */
  sh(script: string): Promise<string>;
}

/** An empty block device. */
export const GUEST_DISK = '/dev/ubda';
const DISK_BYTES = 256 * 2 ** 20;
/** Each system call of the guest goes through ptrace, so its processes are slow. */
const SCRIPT_TIMEOUT_MS = 240_000;

/** The root directory is shared with the host, which puts numbered scripts into /jobs. */
const INIT = `#!/bin/bash
export PATH=/usr/local/bin:/usr/sbin:/usr/bin HOME=/root
mount -t proc proc /proc
mount -t sysfs sys /sys
ln -s /proc/self/fd /dev/fd
for directory in /run /srv /mnt /var/lib /var/log /var/cache; do mount -t tmpfs -o mode=755 own $directory; done
mount -t tmpfs own /tmp
ln -s uml/modules /usr/lib/modules
ip link set lo up
hostname localhost
echo '127.0.0.1 localhost' >/etc/hosts
for ((job = 1; ; job++)); do
  until [ -e /jobs/$job.sh ]; do sleep 0.2; done
  bash -e -o pipefail /jobs/$job.sh </dev/null >/jobs/$job.out 2>/jobs/$job.err
  echo $? >/jobs/$job.next
  sync /jobs/$job.{out,err,next}
  mv /jobs/$job.{next,code}
done
`;

/** The kernel runs with the libraries of its own distribution. When it halts, it signals its process group, hence setsid. */
const BOOT = `
mount --rbind /dev "$0/dev"
mount -t proc proc "$0/proc"
setsid --wait chroot "$0" linux.uml mem=1G rootfstype=hostfs rootflags=/ rw init=/init ubda=/disk uml_dir=/tmp con=null con0=null,fd:1
exit`;
/** The end of the PID namespace takes all processes of the kernel with it. */
const NAMESPACES = ['--map-root-user', '--mount', '--net', '--pid', '--fork', '--kill-child'];

/** @param files files or directories of the host, by their path in the guest */
export async function startGuest(files: Readonly<Record<string, string>>): Promise<Guest> {
  const root = temporaryDirectory('guest');
  await run('bash', ['-o', 'pipefail', '-c', '"$0" | tar -xp --no-same-owner -C "$1"', program('debian-shares'), root]);
  for (const [path, source] of Object.entries(files)) cpSync(source, join(root, path), { recursive: true, dereference: true });
  for (const directory of ['jobs', 'srv', 'mnt']) mkdirSync(join(root, directory), { recursive: true });
  writeFileSync(join(root, 'init'), INIT, { mode: 0o755 });
  writeFileSync(join(root, 'disk'), '');
  truncateSync(join(root, 'disk'), DISK_BYTES);
  const env = { PATH: '/usr/sbin:/usr/bin:/sbin:/bin', TMPDIR: '/tmp' };
  const kernel = startProcess('unshare', [...NAMESPACES, 'sh', '-ec', BOOT, root], { env });
  let jobs = 0;

  async function runScript(script: string): Promise<ScriptResult> {
    const job = join(root, 'jobs', String(++jobs));
    const read = (suffix: string): string => (existsSync(`${job}.${suffix}`) ? readFileSync(`${job}.${suffix}`, 'utf8') : '');
    writeFileSync(`${job}.partial`, script);
    renameSync(`${job}.partial`, `${job}.sh`);
    const failure = (): string => `the guest has not finished: ${script}\n${read('out')}${read('err')}\n${kernel.output().slice(-3000)}`;
    await until(() => read('code') !== '' || kernel.result() !== undefined, failure, { timeoutMs: SCRIPT_TIMEOUT_MS, everyMs: 100 });
    if (read('code') === '') throw new Error(failure());
    return { code: Number(read('code')), stdout: read('out'), stderr: read('err') };
  }

  return {
    run: runScript,
    async sh(script) {
      const { code, stdout, stderr } = await runScript(script);
      if (code !== 0) throw new Error(`${script}\nexited with ${code}: ${stdout}${stderr}`);
      return stdout;
    },
    async [Symbol.asyncDispose]() {
      kernel.kill('SIGKILL');
      await kernel.exited;
      removeDirectory(root);
    },
  };
}
