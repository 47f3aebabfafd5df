/**
 * Determines whether a process uses a directory. A running etcd locks its database (flock) and its newest WAL files
 * (OFD locks). Each of the three methods misses some processes: /proc/PID/fd shows only processes that this user may
 * inspect, /proc/locks omits the flocks of processes in other PID namespaces, and flock(1) may not be installed.
 */
import { readdirSync, readlinkSync } from 'node:fs';
import { readdir, readFile, realpath, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { orUndefined } from '../util/values.ts';
import { deviceOf, isShare, isWithin, type Mount, mountOf, readMounts } from '../util/mounts.ts';
import { tracePath } from '../util/path-trace.ts';
import { runBinary } from '../util/run-binary.ts';

const FLOCK_TIMEOUT_MS = 5_000;
/** Exit code of flock(1) when another process holds the lock. Other codes are errors. */
const LOCK_HELD_EXIT_CODE = 1;

export interface UsingProcess {
  /** Text for an error, such as `process 123 (etcd) has .../db open`. */
  readonly description: string;
  /** Undefined if /proc does not show the process. */
  readonly pid?: string;
}

/** @returns the description of {@link identifyProcessUsing} */
export async function findProcessUsing(directories: readonly string[], signal: AbortSignal): Promise<string | undefined> {
  return (await identifyProcessUsing(directories, signal))?.description;
}

/** @returns undefined when no process was found */
export async function identifyProcessUsing(directories: readonly string[], signal: AbortSignal): Promise<UsingProcess | undefined> {
  const files = (await Promise.all(directories.map(listLockableFiles))).flat();
  // Check the locks first: they are fast to read and identify nearly every etcd.
  const { named, unnamed } = await findLockHolders(files);
  const identified = named ?? (await findProcessWithOpenFile(directories, signal));
  if (identified !== undefined) return identified;
  const description = unnamed ?? (await probeWithFlock(files, signal));
  return description === undefined ? undefined : { description };
}

/** Leaves out processes that only read the files. */
export async function findLockHolder(directories: readonly string[]): Promise<UsingProcess | undefined> {
  return (await findLockHolders((await Promise.all(directories.map(listLockableFiles))).flat())).named;
}

async function listLockableFiles(directory: string): Promise<readonly string[]> {
  const paths = await listOwnPaths(directory, await readMounts());
  return paths.filter((path) => path.endsWith('/db') || path.endsWith('.wal'));
}

/** A line of /proc/locks is `1: FLOCK  ADVISORY  WRITE 1234 fd:01:5678 0 EOF`, see proc(5). OFD locks have the pid -1. */
export function parseLocks(text: string): readonly { readonly pid: string; readonly file: string }[] {
  return text.split('\n').flatMap((line) => {
    const fields = line.trim().split(/\s+/);
    if (fields[1] === '->') return [];
    const [pid, file] = fields.slice(4);
    return pid === undefined || file === undefined ? [] : [{ pid, file }];
  });
}

/** `unnamed` describes an OFD lock, or a lock whose process has exited and whose children inherited it. */
async function findLockHolders(files: readonly string[]): Promise<{ readonly named?: UsingProcess; readonly unnamed?: string }> {
  const locks = parseLocks(await readFile('/proc/locks', 'utf8').catch(() => ''));
  if (locks.length === 0) return {};
  const mounts = await readMounts();
  let unnamed: string | undefined;
  for (const path of files) {
    const found = await stat(path).catch(() => undefined);
    if (found === undefined) continue;
    // On btrfs and overlayfs, stat returns a different device than /proc/locks, which shows the device of the mount.
    const names = [deviceOf(found.dev), mountOf(path, mounts)?.device].map((device) => `${device}:${found.ino}`);
    const lock = locks.find(({ file }) => names.includes(file));
    if (lock === undefined) continue;
    const name = await readProcessName(lock.pid);
    if (name !== '') return { named: { pid: lock.pid, description: `process ${lock.pid} (${name}) has ${path} open` } };
    unnamed ??= `a process holds a lock on ${path}`;
  }
  return unnamed === undefined ? {} : { unnamed };
}

async function findProcessWithOpenFile(directories: readonly string[], signal: AbortSignal): Promise<UsingProcess | undefined> {
  const pids = (await readdir('/proc').catch(() => [])).filter((name) => /^\d+$/.test(name) && name !== String(process.pid));
  for (const pid of pids) {
    signal.throwIfAborted();
    const within = readOpenFiles(pid).filter(({ path }) => directories.some((directory) => isWithin(path, directory)));
    for (const file of within)
      if (await isSameFile(file)) return { pid, description: `process ${pid} (${await readProcessName(pid)}) has ${file.path} open` };
  }
  return undefined;
}

interface OpenFile {
  /** The path as seen by the process that has the file open. */
  readonly path: string;
  /** The path of the same file for this process, under /proc. */
  readonly link: string;
}

/**
 * Synchronous on purpose: the thread pool would be a hundred times slower for the thousands of open files on a host,
 * and /proc needs no disk I/O.
 */
function readOpenFiles(pid: string): readonly OpenFile[] {
  const directory = `/proc/${pid}/fd`;
  try {
    return readdirSync(directory).flatMap((name) => {
      const link = join(directory, name);
      const path = orUndefined(() => readlinkSync(link));
      return path === undefined ? [] : [{ link, path }];
    });
  } catch {
    return []; // the process has exited or belongs to another user
  }
}

/** In a container, the same path can be a different file: every containerized etcd may use /var/lib/etcd. */
async function isSameFile({ path, link }: OpenFile): Promise<boolean> {
  if (path.endsWith(' (deleted)')) return true;
  const [ours, theirs] = await Promise.all([path, link].map((one) => stat(one, { bigint: true }).catch(() => undefined)));
  return ours !== undefined && ours.dev === theirs?.dev && ours.ino === theirs.ino;
}

async function readProcessName(pid: string): Promise<string> {
  return (await readFile(`/proc/${pid}/comm`, 'utf8').catch(() => '')).trim();
}

async function probeWithFlock(files: readonly string[], signal: AbortSignal): Promise<string | undefined> {
  for (const path of files.filter((file) => file.endsWith('db'))) {
    const options = { env: { PATH: process.env['PATH'] }, timeoutMs: FLOCK_TIMEOUT_MS, signal };
    const result = await runBinary('flock', ['-n', '-s', path, 'true'], options).catch(() => undefined);
    // A host may lack flock, but a lack of memory must not pass for an unused file.
    if (result?.code === 'ENOMEM') throw result.error;
    if (result?.code === LOCK_HELD_EXIT_CODE) return `a process that is not visible in /proc holds the lock on ${path}`;
  }
  return undefined;
}

// Walks a data directory without entering a store that is mounted or linked there. Its share may hang.

/** etcd's own directories are examined wherever they are. */
const ETCD_NAMES: ReadonlySet<string> = new Set(['member', 'snap', 'wal']);

/** Whether an entry of the directory is on a share that does not hold the directory itself. */
export async function leadsToOtherShare(directory: string, name: string, mounts: readonly Mount[]): Promise<boolean> {
  if (ETCD_NAMES.has(name)) return false;
  const own = await realpath(directory).catch(() => directory);
  const holdsDirectory = (share: Mount): boolean => isWithin(own, share.path);
  const { resolved } = await tracePath(join(own, name), mounts, holdsDirectory);
  const mount = mountOf(resolved, mounts);
  return mount !== undefined && isShare(mount) && !holdsDirectory(mount);
}

/** Returns the paths of all entries below the directory, also behind symbolic links. Never rejects. */
async function listOwnPaths(top: string, mounts: readonly Mount[]): Promise<string[]> {
  const paths: string[] = [];
  const queue = [top];
  const walked = new Set<string>();
  for (const directory of queue) {
    const resolved = await realpath(directory).catch(() => undefined);
    if (resolved === undefined || walked.has(resolved)) continue;
    walked.add(resolved);
    for (const entry of await readdir(directory, { withFileTypes: true }).catch(() => [])) {
      const mayBeDirectory = entry.isDirectory() || entry.isSymbolicLink();
      if (mayBeDirectory && (await leadsToOtherShare(directory, entry.name, mounts))) continue;
      const path = join(directory, entry.name);
      paths.push(path);
      if (mayBeDirectory) queue.push(path);
    }
  }
  return paths;
}
