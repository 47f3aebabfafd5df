/** Resolves paths that may not exist, because data was deleted or moved away, or because a disk is not mounted. */
import { readlink, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';

/** As in Linux. */
const MAX_LINKS = 40;

/** Unlike `realpath`, this also follows dangling symlinks. */
export async function resolveLinks(path: string, links = 0): Promise<string> {
  const real = await realpath(path).catch(() => undefined);
  if (real !== undefined) return real;
  const own = join(await resolveLinks(dirname(path), links), basename(path));
  const target = links < MAX_LINKS ? await readlink(own).catch(() => undefined) : undefined;
  return target === undefined ? own : resolveLinks(resolve(dirname(own), target), links + 1);
}

/** Returns the path itself, or its nearest ancestor that exists. */
export async function findExisting(path: string): Promise<{ readonly path: string; readonly device: number }> {
  const found = await stat(path).catch(() => undefined);
  return found === undefined ? findExisting(dirname(path)) : { path, device: found.dev };
}
