/** Examines the directories that the service uses. */
import { readdir, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { registerDisk, withDiskTimeout } from '../disk/disk-timeout.ts';
import { readNearestFreeBytes } from '../disk/free-space.ts';
import { refused, WardenError } from '../errors.ts';
import { parseKey, RUNS_DIRECTORY } from '../format/object-keys.ts';
import { listNames } from '../platform/instances/files.ts';
import { readMountFacts } from '../platform/start/storage.ts';
import { parseRecordKey } from '../runs/format.ts';
import { TEMPORARY_DIRECTORY } from '../store/keys.ts';
import { CLUSTER_TEMPORARY_DIRECTORY } from '../store/local/temporary-directory.ts';
import { isDenied } from '../util/permission.ts';
import { command } from '../util/quote.ts';
import { ADD_USER, isClosedToRoot, readServiceUser, USER } from './handover.ts';
import type { UsedPath } from './units.ts';

/** systemd gives these directories to the service user at each start. */
export function isStateDirectory(path: string): boolean {
  return /^\/var\/lib\/(private\/)?etcd-warden(-changes)?(\/|$)/.test(path);
}

export async function readUsedPath(given: string, writable: boolean): Promise<UsedPath> {
  const path = await resolveLinks(given);
  let closedParent: string | undefined;
  for (let at = dirname(path); at !== '/'; at = dirname(at))
    if ((((await stat(at).catch(() => undefined))?.mode ?? 0o001) & 0o001) === 0) closedParent = at;
  return { path, writable, closedParent };
}

/** Resolves the symbolic links in a path whose last parts may not exist yet. */
export async function resolveLinks(path: string): Promise<string> {
  return realpath(path).catch(async () => (path === '/' ? path : join(await resolveLinks(dirname(path)), basename(path))));
}

/**
 * The other steps of `init` examine a store without a timeout. A share can list a directory from its cache, but not its
 * free space.
 * @throws WardenError `disk-failed` if the disk hangs
 */
export async function requireResponsiveDisk(store: string, signal: AbortSignal): Promise<void> {
  registerDisk(store);
  await withDiskTimeout(store, () => isClosedToRoot(store), { signal });
  await withDiskTimeout(store, () => readNearestFreeBytes(store), { signal });
}

/**
 * Finds the directories whose mount is configured, but not mounted.
 * @returns a warning for each that is not a store
 * @throws WardenError `refused` if the first backup would go below an empty mount point
 */
export async function checkMounts(directories: readonly string[], stores: readonly string[], signal: AbortSignal): Promise<string[]> {
  const warnings: string[] = [];
  for (const path of directories) {
    // A `noauto` mount counts unless the directory is in use without it. An empty directory may be the mount point itself.
    const isInUse = (await listNames(path)).length > 0;
    const { unmounted } = await readMountFacts([await resolveLinks(path)], isInUse, signal);
    const [first] = unmounted;
    if (first === undefined) continue;
    const problem = `${path} belongs on ${first.path}, which ${first.source} names, but that is not mounted`;
    const hint = `run \`${command('systemctl', 'start', first.path)}\`, then init again`;
    if (stores.includes(path)) throw refused(problem, hint);
    warnings.push(`${problem}: ${hint}`);
  }
  return warnings;
}

/** @throws WardenError `refused` if the directory has files that init does not take over: all but the backups of root */
export async function requireUsableDirectory(path: string): Promise<void> {
  // With root_squash, root can neither read the files nor take them over. The test as the service's user decides.
  if (await isClosedToRoot(path)) return;
  try {
    await requireOwnFilesOnly(path);
  } catch (error) {
    if (!isDenied(error)) throw error;
  }
}

async function requireOwnFilesOnly(path: string): Promise<void> {
  const [found, user] = await Promise.all([stat(path).catch(() => undefined), readServiceUser()]);
  if (found === undefined || found.uid === user?.uid) return;
  if (!found.isDirectory()) throw new WardenError('refused', `${path} is not a directory`);
  if ((await readdir(path)).every((name) => name === 'lost+found')) return;
  const foreign = found.uid === 0 ? await findForeignEntry(path) : undefined;
  if (found.uid === 0 && foreign === undefined) return;
  const example = foreign === undefined ? '' : ` (it has ${foreign})`;
  const fix = [...(user === undefined ? [command(...ADD_USER)] : []), command('chown', '-R', `${USER}:`, path)].join(' && ');
  throw refused(
    `${path} is not empty${example} and belongs to uid ${found.uid}, so the service could not write there`,
    `choose a new directory such as ${join(path, USER)}. If it holds only backups of etcd-warden, run \`${fix}\` (for NFS, on the server)`,
  );
}

// Recognizes a directory that holds nothing but a store of etcd-warden.

const IGNORED: ReadonlySet<string> = new Set([TEMPORARY_DIRECTORY, CLUSTER_TEMPORARY_DIRECTORY, 'lost+found']);

/** @returns the first entry that etcd-warden has not written, relative to `root` */
export async function findForeignEntry(root: string, directory = ''): Promise<string | undefined> {
  const entries = await readdir(join(root, directory), { withFileTypes: true });
  // Pruning can leave empty directories of checks, changes and runs. Any other may be another application's.
  const mayBeEmpty = directory === '' || isInRecord(directory) || /^[^/]+\/(?:checks|changes)(?:\/|$)/.test(directory);
  if (entries.length === 0 && !mayBeEmpty) return directory;
  for (const entry of entries) {
    const key = join(directory, entry.name);
    if (entry.isFile() && isOwnKey(key)) continue;
    if (!entry.isDirectory()) return key;
    if (IGNORED.has(entry.name)) continue;
    const foreign = await findForeignEntry(root, key);
    if (foreign !== undefined) return foreign;
  }
  return undefined;
}

function isOwnKey(key: string): boolean {
  const parsed = isInRecord(key) ? parseRecordKey(key) : parseKey(key);
  return parsed !== undefined;
}

function isInRecord(path: string): boolean {
  return path.split('/', 1)[0] === RUNS_DIRECTORY;
}
