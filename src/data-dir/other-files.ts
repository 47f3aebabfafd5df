/**
 * Finds what lies in a data directory besides etcd's data. It is often the only host directory that an etcd pod has, so
 * backups end up there. They must not move with the old data, which the operator later deletes.
 */
import { opendir, readdir, realpath } from 'node:fs/promises';
import { join, relative, resolve, sep } from 'node:path';
import type { Config } from '../config/types.ts';
import { isWithin, type Mount, readMounts } from '../util/mounts.ts';
import { tracePath } from '../util/path-trace.ts';
import { isMovedAway } from './moved-away.ts';

/** A path that must keep working after the old data has been moved aside. */
export interface NeededPath {
  readonly path: string;
  /** For messages, such as `the store local`. */
  readonly what: string;
  /** The source of a restore may be part of the old data, and then moves with it. */
  readonly isSource?: true;
}

export function neededPathsOf({ file, stateDir, stores, clusters }: Config): NeededPath[] {
  const all: readonly (readonly [string, string | undefined])[] = [
    ['the configuration', file],
    ['the state directory', stateDir],
    ...Object.values(stores).map((store) => [`the store ${store.name}`, store.type === 'local' ? store.path : undefined] as const),
    ...Object.values(clusters).flatMap(({ changes, drill, encryption, signing, password, tls }) => [
      ['the local change log', changes.folder] as const,
      ['the drill directory', drill.folder] as const,
      ['the identity', encryption.identity?.file] as const,
      ['the signing key', signing.key?.file] as const,
      ['the password file', password?.file] as const,
      ...[tls.caFile, tls.certFile, tls.keyFile].map((path) => ['the TLS file', path] as const),
    ]),
  ];
  return all.flatMap(([what, path]) => (path === undefined ? [] : [{ what, path: resolve(path) }]));
}

/** The data object of a backup, in a store that the configuration does not name. */
const BACKUP = /^\d{8}T\d{9}Z-.*\.db\.zst/;
/** Also snapshots of other tools, certificates, keys and settings. */
const VALUABLE = /\.db(?:\.\w+)*$|\.(?:crt|pem|key|ya?ml|conf|env)$|^etcd-snapshot-/;
/** The data, the files of `--auto-tls`, and hidden staging directories. */
const OWN = /^(?:member|fixtures$|\.)/;
const MAX_DEPTH = 4;
const MAX_ENTRIES = 10_000;

/** @returns the names in the data directory that stay in place. A needed path counts even if it does not exist yet */
export async function findStayingNames(dataDir: string, needed: readonly NeededPath[]): Promise<string[]> {
  const directory = await realpath(dataDir).catch(() => undefined);
  if (directory === undefined) return [];
  const names = await readdir(directory).catch((): string[] => []);
  const staying = new Set<string>();
  for (const { path } of needed) {
    const inside = (await findLocations(path, [directory])).filter((location) => isWithin(location, directory));
    for (const location of inside) staying.add(relative(directory, location).split(sep)[0]!);
  }
  // Keys and settings alone suggest the directory of another application, which the caller refuses.
  const pattern = names.some((name) => name === 'member' || isMovedAway(name)) ? VALUABLE : BACKUP;
  for (const name of names) {
    if (staying.has(name) || OWN.test(name) || isMovedAway(name)) continue;
    if (pattern.test(name) || (await containsMatch(join(directory, name), pattern))) staying.add(name);
  }
  return [...staying].filter((name) => name !== '' && name !== 'member').toSorted();
}

/**
 * @param directories those that move as a whole: `member`, and the WAL directory
 * @returns why they must not be moved, or undefined
 */
export async function findTrappedPath(directories: readonly string[], needed: readonly NeededPath[]): Promise<string | undefined> {
  const resolved = await Promise.all(directories.map((directory) => realpath(directory).catch(() => undefined)));
  const moving = resolved.filter((directory) => directory !== undefined);
  for (const { path, what } of needed.filter(({ isSource }) => isSource !== true)) {
    const locations = await findLocations(path, moving);
    const trap = moving.find((directory) => locations.some((location) => isWithin(location, directory)));
    if (trap !== undefined) return `${what} (${path}) is in ${trap}, and would be moved away with the old data`;
  }
  return undefined;
}

/**
 * @param directories the shares that hold these are examined, and all others are judged by the mount table
 * @returns every location that the path depends on
 */
async function findLocations(path: string, directories: readonly string[]): Promise<readonly string[]> {
  const holdsDirectory = (share: Mount): boolean => directories.some((directory) => isWithin(directory, share.path));
  const { visited } = await tracePath(path, await readMounts(), holdsDirectory);
  return visited;
}

async function containsMatch(top: string, pattern: RegExp): Promise<boolean> {
  const queue = [{ path: top, depth: 1 }];
  let seen = 0;
  for (const { path, depth } of queue)
    for await (const entry of await opendir(path).catch(() => [])) {
      // etcd itself keeps only a few files, so a large tree is not etcd's either.
      if (pattern.test(entry.name) || (++seen > MAX_ENTRIES && pattern === VALUABLE)) return true;
      if (seen > MAX_ENTRIES) return false;
      if (entry.isDirectory() && depth < MAX_DEPTH) queue.push({ path: join(path, entry.name), depth: depth + 1 });
    }
  return false;
}
