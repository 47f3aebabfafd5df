/** The free space that a directory store leaves on its disk, which may be etcd's, before it keeps backups beyond its rules. */
import type { Catalog } from '../../catalog/types.ts';
import type { Store } from '../../store/types.ts';

/** By default, the kubelet evicts pods below 10 % (nodefs) or 15 % (imagefs) of free space, on a disk of any size. */
const RESERVE_SHARE = 0.2;

/**
 * Returns how many bytes of the reserve are missing. The reserve is at least the size of the database, which a
 * defragmentation needs.
 * @param neededBytes what is about to be written
 */
export async function readShortage(store: Store, { backups }: Catalog, neededBytes: number, signal: AbortSignal): Promise<number> {
  // The operations that follow report a failed disk.
  const space = await store.readSpace?.({ signal }).catch(() => undefined);
  signal.throwIfAborted();
  if (space === undefined) return 0;
  const reserve = Math.max(RESERVE_SHARE * space.totalBytes, backups.at(-1)?.manifest.plain.bytes ?? 0);
  return Math.max(0, Math.ceil(reserve + neededBytes - space.freeBytes));
}
