/** Decides whether the download of a backup starts while the restore is still being checked. It writes nothing. */
import type { Backup } from '../../catalog/types.ts';
import { dataKey } from '../../format/object-keys.ts';
import { storesInOrder } from '../../inspect/copies.ts';
import { startEarlyDownload } from '../../store/read/early-download.ts';
import type { Store } from '../../store/types.ts';
import type { RestoreInputs, RestoreOptions } from './types.ts';

/** A smaller backup is read with one request. */
const MIN_STORED_BYTES = 8 << 20;

export interface StoresForBuild {
  readonly stores: readonly Store[];
  readonly cancel: () => Promise<void>;
}

export function downloadEarly(
  backup: Backup,
  { purpose, store }: Pick<RestoreOptions, 'purpose' | 'store'>,
  { stores, catalog }: Pick<RestoreInputs, 'stores' | 'catalog'>,
  signal: AbortSignal,
): StoresForBuild {
  const { id, cluster, manifest } = backup;
  const [first] = storesInOrder(backup, { stores, store });
  // Where signatures are required, the checks first hash the entire copy.
  const isBuiltSoon = purpose.kind === 'restore' && catalog?.trust === undefined;
  const isLargeAndRemote = first !== undefined && first.kind !== 'local' && manifest.stored.bytes >= MIN_STORED_BYTES;
  if (!isBuiltSoon || !isLargeAndRemote) return { stores, cancel: () => Promise.resolve() };
  const early = startEarlyDownload(first, dataKey(cluster, id, manifest.stored.encryption), signal);
  return { stores: stores.map((each) => (each === first ? early.store : each)), cancel: early.cancel };
}
