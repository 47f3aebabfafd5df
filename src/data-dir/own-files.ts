/** Walks a data directory without entering a store that is mounted or linked there. Its share may hang. */
import { readdir, realpath } from 'node:fs/promises';
import { join } from 'node:path';
import { isShare, isWithin, type Mount, mountOf } from '../util/mounts.ts';
import { tracePath } from '../util/path-trace.ts';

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
export async function listOwnPaths(top: string, mounts: readonly Mount[]): Promise<string[]> {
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
