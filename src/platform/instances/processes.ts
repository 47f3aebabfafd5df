/**
 * Reads what the etcd processes of this host use, because etcd does not report its settings to clients. A container
 * that does not share the host's PID namespace sees none.
 */
import { readFile, readlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pushAll } from '../../util/values.ts';
import { isWithin, type Mount, mountOf, readMounts } from '../../util/mounts.ts';
import { settingOf } from '../settings.ts';
import { assignmentOf, isEtcdBinary, isServer } from './command-line.ts';
import { exists, isSameFile, listNames } from './files.ts';
import { directoriesIn, readLaunch } from './launch.ts';
import type { FileView, Launch } from './types.ts';

export interface HostProcess {
  readonly pid: number;
  readonly argv: readonly string[];
}

export interface EtcdProcess {
  readonly pid: number;
  readonly launch: Launch;
  /** The content of /proc/PID/cgroup. */
  readonly cgroup: string;
}

/** Keeps the number of open files low on a node with thousands of processes. */
const BATCH = 64;
const DATABASE = '/member/snap/db';

export async function listProcesses(root: string, signal: AbortSignal): Promise<HostProcess[]> {
  const pids = (await listNames(join(root, 'proc'))).filter((name) => /^\d+$/.test(name));
  const found: HostProcess[] = [];
  for (let at = 0; at < pids.length; at += BATCH) {
    signal.throwIfAborted();
    const read = async (pid: string): Promise<HostProcess> => ({
      pid: Number(pid),
      argv: (await readList(join(root, 'proc', pid, 'cmdline'))) ?? [],
    });
    pushAll(found, await Promise.all(pids.slice(at, at + BATCH).map(read)));
  }
  return found;
}

export async function readEtcdProcesses(processes: readonly HostProcess[], root: string): Promise<EtcdProcess[]> {
  const servers = processes.filter(({ argv: [binary = '', ...args] }) => isEtcdBinary(binary) && isServer(args));
  const own = servers.length === 0 ? [] : await readMounts(join(root, 'proc/self/mountinfo'));
  const found = await Promise.all(servers.map((process) => readProcess(process, own, root)));
  // The temporary etcd of a drill or restore runs on a copy of a member's data. No peer can connect to it.
  return found.filter(({ launch }) => settingOf(launch, 'listen-peer-urls')?.endsWith(':0') !== true);
}

async function readProcess({ pid, argv }: HostProcess, own: readonly Mount[], root: string): Promise<EtcdProcess> {
  const directory = join(root, 'proc', String(pid));
  const [environment, mounts, cwd, jail, cgroup, isReadable] = await Promise.all([
    readList(join(directory, 'environ')),
    readMounts(join(directory, 'mountinfo')),
    readLink(join(directory, 'cwd')),
    readLink(join(directory, 'root')),
    readFile(join(directory, 'cgroup'), 'utf8').catch(() => ''),
    exists(join(directory, 'root')),
  ]);
  // After chroot, the links in /proc start with the new root.
  const prefix = jail?.startsWith('/') === true && jail !== '/' ? jail : '';
  const inJail = (path: string): string => (prefix !== '' && isWithin(path, prefix) ? path.slice(prefix.length) || '/' : path);
  const toHost = (path: string): string | undefined =>
    mountOf(path, mounts) === undefined ? `${prefix}${path}` : hostPathOf(path, mounts, own);
  const view: FileView = {
    cwd: cwd?.startsWith('/') === true ? inJail(cwd) : undefined,
    toHost,
    toReadable: (path) => (isReadable ? join(directory, 'root', path) : toHost(path) && join(root, toHost(path)!)),
  };
  const launch = await readLaunch({
    args: argv.slice(1),
    environment: new Map(environment?.map(assignmentOf)),
    view,
    gap: environment === undefined ? `this user may not read the environment of process ${pid}` : undefined,
  });
  return { pid, cgroup, launch: await withOpenFiles(launch, (await listOpenFiles(directory)).map(inJail), view, root) };
}

/** The open files decide, because the configuration file may have been edited or the directory renamed since the start. */
async function withOpenFiles(launch: Launch, files: readonly string[], view: FileView, root: string): Promise<Launch> {
  const database = files.find((path) => path.endsWith(DATABASE));
  const log = files.find((path) => path.endsWith('.wal'));
  if (database === undefined || log === undefined) return launch;
  const data = database.slice(0, -DATABASE.length);
  // etcd creates its first WAL file in DIRECTORY.tmp, and then renames that directory.
  const wal = dirname(log).replace(/\.tmp$/, '');
  const open = { ...launch, ...directoriesIn(view, data, wal === join(data, 'member', 'wal') ? undefined : wal) };
  return (await haveSameDirectories(launch, open, root)) ? launch : open;
}

/** False also if the directories of one are unknown. */
export async function haveSameDirectories(a: Launch, b: Launch, root: string): Promise<boolean> {
  if (a.dataDir === undefined || b.dataDir === undefined) return false;
  const walOf = ({ dataDir = '', walDir }: Launch): string => walDir ?? join(dataDir, 'member', 'wal');
  const isSameData = await isSameFile(root, a.dataDir, b.dataDir);
  return isSameData && ((a.walDir === undefined && b.walDir === undefined) || isSameFile(root, walOf(a), walOf(b)));
}

/**
 * Finds the path of the host for a path of another mount namespace. Both mount tables name the file system and the
 * directory in it from which each mount comes (proc_pid_mountinfo(5)).
 */
function hostPathOf(path: string, mounts: readonly Mount[], own: readonly Mount[]): string | undefined {
  const locate = (wanted: string, table: readonly Mount[]): { readonly device: string; readonly path: string } | undefined => {
    const mount = mountOf(wanted, table);
    return mount && { device: mount.device, path: resolveBelow(mount.source, wanted, mount.path) };
  };
  const file = locate(path, mounts)!;
  const isFile = (candidate: string): boolean => {
    const found = locate(candidate, own);
    return found?.device === file.device && found.path === file.path;
  };
  if (isFile(path)) return path;
  // The host mounts the container's own file system only as long as the container exists.
  if (mountOf(path, mounts)?.path === '/') return undefined;
  return own
    .filter(({ device, source }) => device === file.device && isWithin(file.path, source))
    .toSorted((a, b) => a.source.length - b.source.length)
    .map((mount) => resolveBelow(mount.path, file.path, mount.source))
    .find(isFile);
}

/** Moves `path` from below `from` to below `to`. */
function resolveBelow(to: string, path: string, from: string): string {
  return join(to, path.slice(from.length)).replace(/(?<=.)\/$/, '');
}

async function listOpenFiles(directory: string): Promise<string[]> {
  const found: string[] = [];
  const descriptors = (await listNames(join(directory, 'fd'))).toSorted((a, b) => Number(a) - Number(b));
  // A busy member has thousands of connections. Its files usually have low numbers.
  for (let at = 0; at < descriptors.length; at += BATCH) {
    const links = await Promise.all(descriptors.slice(at, at + BATCH).map((name) => readLink(join(directory, 'fd', name))));
    const readable = links.filter((link) => link !== undefined);
    pushAll(found, readable);
    if (found.some((path) => path.endsWith(DATABASE)) && found.some((path) => path.endsWith('.wal'))) break;
  }
  return found;
}

/** A process can exit at any time. */
async function readList(path: string): Promise<string[] | undefined> {
  return (await readFile(path, 'utf8').catch(() => undefined))?.replace(/\0$/, '').split('\0');
}

function readLink(path: string): Promise<string | undefined> {
  return readlink(path).catch(() => undefined);
}
