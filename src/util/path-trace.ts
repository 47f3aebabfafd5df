/**
 * Follows the symbolic links of a path without touching a network share. If the share hangs, each call to it blocks one
 * of Node's four pool threads until the share is back.
 */
import { readlink } from 'node:fs/promises';
import { isAbsolute, join, resolve, sep } from 'node:path';
import { getOrCreate, unshiftAll } from './values.ts';
import { isErrno } from './errno.ts';
import { isShare, type Mount, mountOf } from './mounts.ts';
import { raceTimeout } from './timeouts.ts';

/** The limit of Linux. */
const MAX_LINKS = 40;
/** A local disk can hang too. A sleeping one needs ten seconds to spin up. */
const LOOKUP_TIMEOUT_MS = 15_000;

/** The lookups that have not returned, by path. A second lookup would block a second thread. */
const runningLookups = new Map<string, Promise<Lookup>>();

type Lookup = { readonly kind: 'link'; readonly target: string } | { readonly kind: 'no-link' } | { readonly kind: 'unknown' };

export interface PathTrace {
  /** Every location that the path depends on: each of its components, and those of the links' targets. */
  readonly visited: readonly string[];
  /** From a share or a missing directory on, the names are taken as they are. */
  readonly resolved: string;
}

/**
 * Never rejects.
 * @param mayTouch selects shares that the caller depends on anyway. The root file system always counts as one
 */
export async function tracePath(
  path: string,
  mounts: readonly Mount[],
  mayTouch: (share: Mount) => boolean = () => false,
): Promise<PathTrace> {
  const avoided = mounts.filter((mount) => isShare(mount) && mount.path !== sep && !mayTouch(mount));
  const visited: string[] = [];
  const names = resolve(path).split(sep);
  let resolved: string = sep;
  let linksLeft = MAX_LINKS;
  let isFollowing = true;
  for (let name = names.shift(); name !== undefined; name = names.shift()) {
    if (name === '') continue;
    const location = join(resolved, name);
    visited.push(location);
    const isAvoided = avoided.some((share) => share === mountOf(location, mounts));
    if (isAvoided || linksLeft === 0) isFollowing = false;
    const lookup: Lookup = isFollowing ? await lookUp(location) : { kind: 'unknown' };
    if (lookup.kind === 'link') {
      linksLeft -= 1;
      unshiftAll(names, lookup.target.split(sep));
      if (isAbsolute(lookup.target)) resolved = sep;
    } else {
      resolved = location;
      isFollowing = lookup.kind === 'no-link';
    }
  }
  return { visited, resolved };
}

async function lookUp(path: string): Promise<Lookup> {
  const running = getOrCreate(runningLookups, path, () => readLink(path).finally(() => runningLookups.delete(path)));
  return raceTimeout(LOOKUP_TIMEOUT_MS, undefined, () => running).catch((): Lookup => ({ kind: 'unknown' }));
}

async function readLink(path: string): Promise<Lookup> {
  try {
    return { kind: 'link', target: await readlink(path) };
  } catch (error) {
    return { kind: isErrno(error, 'EINVAL') ? 'no-link' : 'unknown' };
  }
}
