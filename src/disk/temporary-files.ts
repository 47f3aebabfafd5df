/**
 * Temporary files are left behind only by a crash. Their name identifies the process that wrote them:
 * `warden-<pid>-<start>-<hash of boot and pid namespace>-<random>`. The start time is in clock ticks since boot (field
 * 22 of /proc/<pid>/stat, proc(5)).
 *
 * The PID alone is not enough: the kernel reuses PIDs, and on a shared disk the process may run on another host or in
 * another container.
 */
import { createHash, randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { lstat, readdir, unlink } from 'node:fs/promises';
import { hostname, uptime } from 'node:os';
import { join } from 'node:path';
import { statePath } from '../config/state-directory.ts';
import { orUndefined } from '../util/values.ts';
import { ignoreErrno } from '../util/errno.ts';
import { chooseTemporaryDirectory } from '../util/links.ts';

export interface SweepOptions {
  readonly signal: AbortSignal;
  /** Newer leftovers are kept, unless the process that wrote them has certainly exited. */
  readonly olderThanMs: number;
  readonly now: Date;
}

export interface SweepReport {
  readonly removed: readonly { readonly what: 'temporary-file' | 'multipart-upload'; readonly name: string }[];
}

const NAME = /^warden-(?<pid>[1-9]\d{0,9})-(?<start>\d{1,20})-(?<scope>[0-9a-f]{8})-[0-9a-f]{12}$/;

export function temporaryName(): string {
  return nameOfProcess(process.pid);
}

/** Returns a name for a file that is valid while another process on this host exists: see {@link isAbandoned}. */
export function nameOfProcess(pid: number): string {
  return `warden-${pid}-${readStartTime(pid) ?? '0'}-${currentPidScope()}-${randomBytes(6).toString('hex')}`;
}

/**
 * Removes the abandoned temporary files in `directory`. Keeps files with other names, and files of users other than this
 * user and the directory owner.
 */
export async function sweepTemporaryFiles(directory: string, { signal, now, olderThanMs }: SweepOptions): Promise<SweepReport> {
  // A network share may assign all files to one user, regardless of who wrote them.
  const directoryStat = await lstat(directory).catch(() => undefined);
  const owners = new Set([process.getuid?.(), directoryStat?.uid]);
  const removed: { what: 'temporary-file'; name: string }[] = [];
  for (const name of await listNames(directory)) {
    signal.throwIfAborted();
    const path = join(directory, name);
    // Undefined when the writer has just removed the file.
    const stat = await lstat(path).catch(() => undefined);
    if (stat === undefined || !stat.isFile() || !owners.has(stat.uid)) continue;
    if (isAbandoned(name, now.getTime() - stat.mtimeMs, olderThanMs) !== true) continue;
    await unlink(path);
    removed.push({ what: 'temporary-file', name: path });
  }
  return { removed };
}

/** Like {@link sweepTemporaryFiles}, for the spools that are in no store. */
export async function sweepSpools(stateDir: string, options: SweepOptions): Promise<SweepReport> {
  return sweepTemporaryFiles(await chooseTemporaryDirectory(statePath(stateDir, 'spool')), options);
}

/**
 * Whether the writer is gone. If it may run elsewhere, only the age decides.
 * @param ageMs time since the last write
 * @returns undefined for a name that is not ours
 */
export function isAbandoned(name: string, ageMs: number, olderThanMs: number): boolean | undefined {
  const writer = NAME.exec(name)?.groups;
  if (writer === undefined) return undefined;
  const { pid, start, scope } = writer;
  return scope === currentPidScope() ? readStartTime(Number(pid)) !== start : ageMs > olderThanMs;
}

/** Returns the total size of the temporary files in `directory`, whether or not their writers still run. */
export async function readTemporaryBytes(directory: string): Promise<number> {
  const names = (await listNames(directory)).filter((name) => NAME.test(name));
  const stats = await Promise.all(names.map((name) => lstat(join(directory, name)).catch(() => undefined)));
  return stats.reduce((sum, stat) => sum + (stat?.size ?? 0), 0);
}

async function listNames(directory: string): Promise<string[]> {
  const names = await readdir(directory).catch(ignoreErrno('ENOENT'));
  return names?.sort() ?? [];
}

/** Returns undefined if the process does not exist or is a zombie. */
function readStartTime(pid: number): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
    // The second field is the executable name in parentheses. The name may also contain parentheses.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    // After SIGKILL, a thread may still be waiting for a disk, and then complete its operation.
    const hasExited = fields[0] === 'Z' && readdirSync(`/proc/${pid}/task`).length <= 1;
    return hasExited ? undefined : fields[19];
  } catch {
    return undefined;
  }
}

let pidScope: string | undefined;

function currentPidScope(): string {
  pidScope ??= createHash('sha256')
    .update(readBootIdentity((path) => readFileSync(path, 'latin1').trim(), Date.now() / 1000 - uptime()))
    .update(readPidNamespace())
    .digest('hex')
    .slice(0, 8);
  return pidScope;
}

/** The boot time is computed from the wall clock, which is sometimes adjusted slightly. */
const BOOT_STEP_S = 100;

/**
 * Identifies the current boot of this host. systemd's ProcSubset=pid, which our units set, hides the boot ID. The
 * machine ID and the boot time are used instead.
 */
export function readBootIdentity(read: (path: string) => string, bootedAtS: number): string {
  try {
    return read('/proc/sys/kernel/random/boot_id');
  } catch {
    try {
      return `${read('/etc/machine-id')} ${hostname()} ${Math.round(bootedAtS / BOOT_STEP_S)}`;
    } catch {
      return randomBytes(16).toString('hex'); // matches no other process, so only the age decides
    }
  }
}

function readPidNamespace(): string {
  return orUndefined(() => readlinkSync('/proc/self/ns/pid')) ?? randomBytes(16).toString('hex');
}
