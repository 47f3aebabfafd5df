/**
 * A local cache of manifests and checks, which are immutable in a store. If a cache file is missing or damaged, the
 * catalog re-reads the objects from the store.
 */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { readSmallFile, replaceSmallFile } from '../store/local/small-file.ts';

/** The catalog re-reads an object when the store lists it with a different size or modification time. */
export interface CachedObject {
  readonly size: number;
  readonly modifiedMs: number;
  readonly body: Buffer;
}

export type CachedObjects = ReadonlyMap<string, CachedObject>;

export interface CatalogCache {
  /** Never rejects. */
  load(store: string, cluster: string): Promise<CachedObjects>;
  /** Replaces all cached objects of this cluster. Never rejects. */
  save(store: string, cluster: string, objects: CachedObjects): Promise<void>;
}

/** Increment the number when the layout changes. Files of other versions are ignored. */
const MAGIC = 'etcd-warden catalog cache 1';

export function fileCache(directory: string): CatalogCache {
  const savedDigests = new Map<string, string>();
  const pathOf = (store: string, cluster: string): string => join(directory, `catalog.${store}.${cluster}`);
  return {
    async load(store, cluster) {
      try {
        const path = pathOf(store, cluster);
        const [magic, digest = '', body = ''] = (await readSmallFile(path)).split('\n');
        if (magic !== MAGIC || digest !== sha256(body)) return new Map();
        savedDigests.set(path, digest);
        const entries = JSON.parse(body) as readonly [string, number, number, string][];
        return new Map(entries.map(([key, size, modifiedMs, base64]) => [key, { size, modifiedMs, body: Buffer.from(base64, 'base64') }]));
      } catch {
        return new Map(); // The file is missing, unreadable or invalid.
      }
    },
    async save(store, cluster, objects) {
      const path = pathOf(store, cluster);
      const body = JSON.stringify(
        Array.from(objects, ([key, { size, modifiedMs, body }]) => [key, size, modifiedMs, body.toString('base64')]),
      );
      const digest = sha256(body);
      if (savedDigests.get(path) === digest) return;
      try {
        // No fsync is needed: after a power loss, the digest reveals an incomplete file.
        await replaceSmallFile(path, `${MAGIC}\n${digest}\n${body}`, { synced: false });
        savedDigests.set(path, digest);
      } catch {
        // Without the cache, the next run is merely slower.
      }
    },
  };
}

function sha256(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}
