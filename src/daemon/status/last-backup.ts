import type { BackupInventory, StoreInventory } from '../../backup/inventory/inventory.ts';
import { combineDays, startOfDay } from '../../runs/day.ts';
import type { Gap } from '../../runs/gaps.ts';
import type { LastBackup } from '../cluster/post-backup/stored-backups.ts';

/** Adds a backup that the inventory does not have yet. The next inventory follows the prune, and waits for a store that is away. */
export function withLastBackup(inventory: BackupInventory, last: LastBackup | undefined): BackupInventory {
  if (last === undefined || last.isListed || (inventory.newest?.id ?? '') >= last.backup.id) return inventory;
  const { timeMs, storedBytes } = last.backup;

  function updated(known: StoreInventory): StoreInventory {
    const outcome = last?.stores.find(({ store }) => store === known.store)?.outcome;
    if (outcome === undefined) return known;
    if (outcome === 'failed') return { ...known, missing: known.missing + 1 };
    const { backups = 0, bytes = 0 } = known;
    return { ...known, newestVerifiedMs: timeMs, rejections: undefined, backups: backups + 1, bytes: bytes + storedBytes };
  }

  const isPartial = last.stores.some(({ outcome }) => outcome === 'failed');
  const kind = isPartial ? 'partial' : 'complete';
  const day = { startMs: startOfDay(timeMs), backups: 1, faulty: Number(isPartial), proved: 0 };
  return {
    ...inventory,
    backups: { ...inventory.backups, [kind]: inventory.backups[kind] + 1 },
    newestVerified: last.backup,
    stores: inventory.stores.map(updated),
    ...(inventory.gaps && { gaps: { ...inventory.gaps, recent: inventory.gaps.recent.map((gap) => afterBackup(gap, last)) } }),
    days: combineDays([...inventory.days, day], (a, b) => a + b),
  };
}

function afterBackup(gap: Gap, { backup, isFlawed }: LastBackup): Gap {
  if (!gap.ongoing || isFlawed) return gap;
  return { ...gap, to: new Date(backup.timeMs).toISOString(), durationMs: backup.timeMs - Date.parse(gap.from), ongoing: false };
}
