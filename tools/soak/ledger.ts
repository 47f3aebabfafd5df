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
 * A slot lasts until the next slot starts, and a backup belongs to the slot in which it started. A store is excused if
 * it had an outage at any time during the slot.
 */
export function evaluateSlots({ stores, fromMs, toMs, everyMs, outages, backups }: Ledger): StoreVerdict[] {
  const slots: number[] = [];
  for (let slot = Math.ceil(fromMs / everyMs) * everyMs; slot + everyMs <= toMs; slot += everyMs) slots.push(slot);
  return stores.map((store) => {
    const expected = slots.filter(
      (slot) => !outages.some((outage) => outage.store === store && outage.fromMs < slot + everyMs && outage.toMs > slot),
    );
    const missing = expected.filter(
      (slot) => !backups.some(({ timeMs, stores: held }) => timeMs >= slot && timeMs < slot + everyMs && held.includes(store)),
    );
    return { store, expected: expected.length, missing };
  });
}
