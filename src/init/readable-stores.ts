/** Finds out before `init` writes anything that a store would refuse the plain backups. */
import type { Config } from '../config/types.ts';
import { withDiskTimeout } from '../disk/disk-timeout.ts';
import { probeIsExposedBeforeUse, readableShareError } from '../store/local/network-share.ts';

/** @throws WardenError `refused` if other users could read the backups in a directory */
export async function refuseReadableStores({ stores }: Pick<Config, 'stores'>, signal: AbortSignal): Promise<void> {
  for (const store of Object.values(stores)) {
    if (store.type !== 'local' || store.readable === true) continue;
    const isExposed = await withDiskTimeout(store.path, () => probeIsExposedBeforeUse(store.path), { signal });
    if (isExposed) throw readableShareError(store.path, '--encrypt');
  }
}
