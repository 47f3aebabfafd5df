/**
 * Finds the names in a directory that a listing must examine. Pruning, verifying and copying list each backup on its
 * own, so reading a large directory each time would take quadratic time.
 */
import { readdir, realpath } from 'node:fs/promises';
import { basename } from 'node:path';
import { isId } from '../../format/ids.ts';
import { dataKey, filesKey, indexKey } from '../../format/object-keys.ts';
import { mountOf, readMounts } from '../../util/mounts.ts';
import { LOCAL_TYPES } from './file-system-identity.ts';

/**
 * The result may include names that do not exist, or that do not match.
 * @param prefix the prefix of the listing, relative to the directory
 */
export type NameReader = (directory: string, prefix: string) => Promise<string[]>;

/** Reading fewer names costs no more than examining the possible ones. */
const MIN_NAMES = 200;

const MANIFEST_NAME = /^[^.]+\.r\d+\.json$/;

/**
 * Remembers only how manifests are named, which never changes for a backup. The caller still asks the disk whether
 * each name exists, so it sees what other processes have written or deleted.
 */
export function createNameReader(isOnLocalDisk = probeIsOnLocalDisk): NameReader {
  /** The manifest names by backup ID, for each large directory. */
  const largeDirectories = new Map<string, ReadonlyMap<string, readonly string[]>>();

  return async (directory, prefix) => {
    const subdirectory = /^([^/]+)\//.exec(prefix)?.[1];
    const id = prefix.endsWith('.') && isId(prefix.slice(0, -1)) ? prefix.slice(0, -1) : undefined;
    if (subdirectory === undefined && id === undefined) return readdir(directory);
    const known = largeDirectories.get(directory);
    if (known !== undefined && subdirectory !== undefined) return [subdirectory];
    const manifests = id === undefined ? undefined : known?.get(id);
    if (manifests !== undefined) return [...manifests, ...otherNamesOf(id!)];
    const names = await readdir(directory);
    if (names.length >= MIN_NAMES && (await isOnLocalDisk(directory))) largeDirectories.set(directory, manifestsById(names));
    return names;
  };
}

function manifestsById(names: readonly string[]): Map<string, string[]> {
  const manifests = names.filter((name) => MANIFEST_NAME.test(name));
  return Map.groupBy(manifests, (name) => name.slice(0, name.indexOf('.')));
}

function otherNamesOf(id: string): string[] {
  const payloads = (['none', 'age'] as const).flatMap((encryption) => [dataKey('', id, encryption), indexKey('', id, encryption)]);
  return [...payloads, filesKey('', id)].map((key) => basename(key));
}

/** The client of a network share caches lookups by name, so only reading the directory shows another host's new hold. */
async function probeIsOnLocalDisk(directory: string): Promise<boolean> {
  const mount = mountOf(await realpath(directory), await readMounts());
  return mount !== undefined && LOCAL_TYPES.has(mount.type);
}
