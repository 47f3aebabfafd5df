/**
 * The invariant of the soak test: every schedule slot has a backup on every store that was healthy during that slot.
 * This module is pure.
 */

/** A period in which a store was unhealthy. */
export interface Outage {
  readonly store: string;
  readonly fromMs: number;
  readonly toMs: number;
}

export interface ListedBackup {
  readonly timeMs: number;
  /** When it was finished, if the daemon has logged that. */
  readonly publishedMs?: number | undefined;
  /** The stores that have a complete copy. */
  readonly stores: readonly string[];
}

export interface Ledger {
  readonly stores: readonly string[];
  readonly fromMs: number;
  readonly toMs: number;
  readonly everyMs: number;
  readonly outages: readonly Outage[];
  readonly backups: readonly ListedBackup[];
}

export interface StoreVerdict {
  readonly store: string;
  /** The number of slots during which the store was healthy. */
  readonly expected: number;
  /** The healthy slots that have no backup on the store. */
  readonly missing: readonly number[];
}

/**
 * A slot lasts until the next slot starts, and a backup belongs to the slot in which it started. If a backup
 * is running when a slot starts, the daemon takes no second one, so it also serves the slot in which it ends. A store is
 * excused if it had an outage at any time during the slot.
 */
export function evaluateSlots({ stores, fromMs, toMs, everyMs, outages, backups }: Ledger): StoreVerdict[] {
  const serves = ({ timeMs, publishedMs = timeMs }: ListedBackup, slot: number): boolean => {
    const isInSlot = (atMs: number): boolean => atMs >= slot && atMs < slot + everyMs;
    return isInSlot(timeMs) || isInSlot(publishedMs);
  };
  const slots: number[] = [];
  for (let slot = Math.ceil(fromMs / everyMs) * everyMs; slot + everyMs <= toMs; slot += everyMs) slots.push(slot);
  return stores.map((store) => {
    const expected = slots.filter(
      (slot) => !outages.some((outage) => outage.store === store && outage.fromMs < slot + everyMs && outage.toMs > slot),
    );
    const missing = expected.filter((slot) => !backups.some((backup) => serves(backup, slot) && backup.stores.includes(store)));
    return { store, expected: expected.length, missing };
  });
}
