/** Finds the data directory that a path misses by one level, as /var/lib/etcd misses Debian's /var/lib/etcd/default. */
import { readdir, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { readMounts } from '../util/mounts.ts';
import { succeeds } from '../util/waiting.ts';
import { isMovedAway } from './moved-away.ts';
import { leadsToOtherShare } from './own-files.ts';

/** Packages use these names. Such a directory counts even if its data is gone. */
const USUAL_NAME = /^(?:default|etcd|.+\.etcd)$/;

export async function findNearbyDataDirs(path: string): Promise<string[]> {
  if (basename(path) === 'member') return [dirname(path)];
  const found: string[] = [];
  const mounts = await readMounts();
  for (const name of await readdir(path).catch(() => [])) {
    if (isMovedAway(name) || (await leadsToOtherShare(path, name, mounts))) continue;
    const inner = join(path, name);
    if (USUAL_NAME.test(name) || (await succeeds(stat(join(inner, 'member'))))) found.push(inner);
  }
  return found.toSorted();
}
