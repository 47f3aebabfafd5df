/** Finds the data that restores, replacements and undos have moved aside: next to a directory, or inside it. */
import { readdir } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import type { DataPaths } from './data-dir.ts';
import { exists } from './files.ts';
import { formerNameOf, isMemberDirectory, isMovedAway, moveReasonOf } from './moved-away.ts';
import { isWithin } from '../util/mounts.ts';
import { resolveLinks } from './paths.ts';

/** Includes what an undo has moved. Returns the oldest first. */
export async function listSetAside(directory: string): Promise<string[]> {
  const real = await resolveLinks(directory);
  // The directory of another etcd can have this one's name as its prefix, as `etcd.events` has.
  const beside = (await listNames(dirname(real))).filter((name) => formerNameOf(name) === basename(real));
  const paths = [...beside.map((name) => join(dirname(real), name)), ...(await listNames(real)).map((name) => join(real, name))];
  return paths.filter(isMovedAway).toSorted((a, b) => stampIn(a).localeCompare(stampIn(b)));
}

/** Returns one data directory that was moved aside, with its WAL. */
export async function locateSetAside(
  member: DataPaths,
  choose: (oldestFirst: string[]) => string | undefined,
): Promise<DataPaths | undefined> {
  const movedWals = member.walDir === undefined ? [] : await listSetAside(member.walDir);
  const dataDir = choose((await listSetAside(member.dataDir)).filter((path) => !movedWals.includes(path)));
  if (dataDir === undefined) return undefined;
  if (member.walDir === undefined) return { dataDir, walDir: undefined };
  // A WAL inside the directory that was moved has moved with it.
  const origin = (await isMemberDirectory(dataDir)) ? join(member.dataDir, 'member') : member.dataDir;
  const inside = join(dataDir, relative(origin, member.walDir));
  if (isWithin(member.walDir, origin) && (await exists(inside))) return { dataDir, walDir: inside };
  return { dataDir, walDir: choose(movedWals) ?? member.walDir };
}

/** Returns every data directory that was moved aside, with the WAL that was moved for the same reason and at the same time. */
export async function locateAllSetAside(member: DataPaths): Promise<DataPaths[]> {
  const found: DataPaths[] = [];
  for (const path of await listSetAside(member.dataDir)) {
    const isSameMove = (other: string): boolean => moveReasonOf(other) === moveReasonOf(path) && stampIn(other) === stampIn(path);
    const moved = await locateSetAside(member, (paths) => paths.find(isSameMove));
    if (moved?.dataDir === path) found.push(moved);
  }
  return found;
}

export function stampIn(path: string): string {
  return /\d{8}T\d+Z(?:-\d+)?$/.exec(path)?.[0] ?? '';
}

/** A directory that cannot be read counts as empty. */
export function listNames(directory: string): Promise<string[]> {
  return readdir(directory).catch(() => []);
}
