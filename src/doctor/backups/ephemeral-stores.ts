/** Finds the stores whose backups would disappear with this container or pod. */
import type { BackupInventory, InventoryBackup } from '../../backup/inventory/inventory.ts';
import type { BackupLimit } from '../../backup/inventory/limits.ts';
import type { StoreConfig } from '../../config/types.ts';
import { findStoresOnNoVolume } from '../../store/local/no-volume.ts';

export async function findEphemeralStores(stores: readonly StoreConfig[]): Promise<BackupLimit[]> {
  const found = await findStoresOnNoVolume(stores);
  return found.filter(({ isIntended }) => !isIntended).map(({ name, message }) => ({ code: 'store-ephemeral', subject: name, message }));
}

/**
 * For a command without a configuration file. The newest backup warns of the directory that it was written to, but the
 * command may have been given a durable copy. It therefore checks its own stores instead.
 */
export async function recheckEphemeralStores(inventory: BackupInventory, stores: readonly StoreConfig[]): Promise<BackupInventory> {
  const { limits = [] } = inventory;
  const others = limits.filter(({ code }) => code !== 'store-ephemeral');
  if (others.length === limits.length) return inventory;
  const ephemeral = await findEphemeralStores(stores);
  const isLasting = ephemeral.length < stores.length;
  const newest = isLasting ? inventory.newest && withoutEphemeralShortfall(inventory.newest) : inventory.newest;
  return { ...inventory, newest, limits: [...others, ...ephemeral] };
}

function withoutEphemeralShortfall(backup: InventoryBackup): InventoryBackup {
  return { ...backup, shortfalls: backup.shortfalls?.filter(({ code }) => code !== 'no-lasting-store') ?? [] };
}
