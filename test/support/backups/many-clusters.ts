import { copyFileSync, linkSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { newId } from '../../../src/format/ids.ts';
import { dataKey, manifestKey } from '../../../src/format/object-keys.ts';
import { decodeManifest, encodeManifest } from '../../../src/format/manifest.ts';
import type { Manifest } from '../../../src/format/types.ts';
import { seededBytes } from './manifests.ts';

/** A backup in a directory, such as a VersityGW bucket. */
export interface FoundBackup {
  readonly directory: string;
  readonly manifest: Manifest;
}

/**
 * Reads the only backup of a cluster.
 * @param store the store's directory
 */
export function backupIn(store: string, cluster: string): FoundBackup {
  const directory = join(store, cluster);
  const [name] = readdirSync(directory).filter((each) => each.endsWith('.json'));
  const decoded = decodeManifest(readFileSync(join(directory, name!)));
  if (decoded.kind !== 'manifest') throw new Error(`${name} cannot be read`);
  return { directory: store, manifest: decoded.manifest };
}

/** Writes a complete manifest with a few bytes of data, for code that only lists backups. */
export function writeBackup(store: string, manifest: Manifest): FoundBackup {
  const { cluster, id, revision, stored } = manifest;
  mkdirSync(join(store, cluster), { recursive: true });
  writeFileSync(join(store, dataKey(cluster, id, stored.encryption)), Buffer.alloc(stored.bytes));
  writeFileSync(join(store, manifestKey(cluster, id, revision)), encodeManifest(manifest));
  return { directory: store, manifest };
}

/**
 * Writes copies of one backup under a different cluster name, with manifests as that cluster would write them. Only the
 * newest copy has its own data file, which a test may damage; the other copies are hard links.
 * @param times Unix times in ms, oldest first
 * @param store the store directory for the copies; by default that of the backup
 */
export function copyAs({ directory, manifest }: FoundBackup, cluster: string, times: readonly number[], store = directory): Manifest[] {
  const random = seededBytes(cluster.length + times.length);
  const from = join(directory, dataKey(manifest.cluster, manifest.id, manifest.stored.encryption));
  mkdirSync(join(store, cluster), { recursive: true });
  let parent: string | undefined;
  return times.map((timeMs, index) => {
    const time = new Date(timeMs);
    const { parent: _, ...own } = manifest;
    const copy: Manifest = {
      ...own,
      cluster,
      id: newId(time, random),
      time: time.toISOString(),
      ...(parent === undefined ? {} : { parent }),
    };
    parent = copy.id;
    const to = join(store, dataKey(cluster, copy.id, copy.stored.encryption));
    if (index === times.length - 1) copyFileSync(from, to);
    else linkSync(from, to);
    writeFileSync(join(store, manifestKey(cluster, copy.id, copy.revision)), encodeManifest(copy));
    return copy;
  });
}
