import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { memoryStore, type MemoryStore } from '../stores/memory-store.ts';

/** Writes the objects that `seed` creates to a directory in the layout of a local store, which provides backups without an etcd. */
export function seedDirectory(path: string, seed: (stores: readonly MemoryStore[]) => void, name = 'local'): void {
  const store = memoryStore(name);
  seed([store]);
  for (const [key, { body }] of store.objects) {
    mkdirSync(dirname(join(path, key)), { recursive: true });
    writeFileSync(join(path, key), body);
  }
}
