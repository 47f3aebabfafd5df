/** Finds the stores whose backups would disappear with the container or the pod. */
import type { StoreConfig } from '../../config/types.ts';
import { isOnEmptyDir, isOnNoVolume } from '../../util/container.ts';

export interface EphemeralStore {
  readonly name: string;
  readonly message: string;
  /** The store has `ephemeral: true`. */
  readonly isIntended: boolean;
}

export async function findStoresOnNoVolume(stores: readonly StoreConfig[]): Promise<EphemeralStore[]> {
  const found: EphemeralStore[] = [];
  for (const store of stores) {
    if (store.type !== 'local') continue;
    const message = await describeMissingVolume(store.name, store.path);
    if (message !== undefined) found.push({ name: store.name, message, isIntended: store.ephemeral === true });
  }
  return found;
}

async function describeMissingVolume(name: string, path: string): Promise<string | undefined> {
  if (await isOnNoVolume(path)) return `store ${name} (${path}) is on no volume, so its backups disappear with this container`;
  if (await isOnEmptyDir(path)) return `store ${name} (${path}) is on an emptyDir, so its backups disappear with this pod`;
  return undefined;
}
