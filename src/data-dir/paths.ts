/** Resolves the paths of a member's data, which may be missing or be links, and applies the link rule to them. */
import { readdir, readlink, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { isRoot, refuseUntrustedLinks } from '../util/links.ts';
import { findMemberDirectory } from './moved-away.ts';

// Resolves paths that may not exist, because data was deleted or moved away, or because a disk is not mounted.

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

/**
 * Checks the directories and each file of the database and the WAL, before root reads or moves them.
 * @throws WardenError `refused`
 */
export async function refuseUntrustedDataLinks(paths: { readonly dataDir: string; readonly walDir: string | undefined }): Promise<void> {
  const { dataDir, walDir } = paths;
  if (!isRoot()) return;
  const member = findMemberDirectory(dataDir);
  for (const directory of [join(member, 'snap'), walDir ?? join(member, 'wal')]) {
    await refuseUntrustedLinks(directory);
    const names = (await readdir(directory).catch(() => [])).filter((name) => name.endsWith('db') || name.endsWith('.wal'));
    await refuseUntrustedLinks(...names.map((name) => join(directory, name)));
  }
}

// Recognizes the dangling link with which `recover` keeps the etcd of a pod stopped.

/** `ls -l` shows it. */
export const HOLD_TARGET = 'held-by-etcd-warden-recover/member';

export function databaseOf({ dataDir }: { readonly dataDir: string }): string {
  return join(dataDir, 'member/snap/db');
}

export async function isHoldLink(path: string): Promise<boolean> {
  return (await readlink(path).catch(() => undefined)) === HOLD_TARGET;
}
