/**
 * The invariant of the soak test: every schedule slot has a backup on every store that was healthy during that slot.
 * This module is pure.
 */

/** A period in which a store was unhealthy. */
export interface Harm {
  readonly store: string;
  readonly fromMs: number;
  readonly toMs: number;
}

export interface TakenBackup {
  readonly timeMs: number;
  /** The stores that have a complete copy. */
  readonly stores: readonly string[];
}

export interface Ledger {
  readonly stores: readonly string[];
  readonly fromMs: number;
  readonly toMs: number;
  readonly everyMs: number;
  readonly harms: readonly Harm[];
  readonly backups: readonly TakenBackup[];
}

export interface StoreVerdict {
  readonly store: string;
  /** The number of slots during which the store was healthy. */
  readonly owed: number;
  /** The healthy slots that have no backup on the store. */
  readonly missing: readonly number[];
}

/**
 * A slot lasts until the next slot starts, and a backup belongs to the slot in which it started. A store is excused if
 * it had an outage at any time during the slot.
 */
export function judge({ stores, fromMs, toMs, everyMs, harms, backups }: Ledger): StoreVerdict[] {
  const slots: number[] = [];
  for (let slot = Math.ceil(fromMs / everyMs) * everyMs; slot + everyMs <= toMs; slot += everyMs) slots.push(slot);
  return stores.map((store) => {
    const owed = slots.filter((slot) => !harms.some((harm) => harm.store === store && harm.fromMs < slot + everyMs && harm.toMs > slot));
    const missing = owed.filter(
      (slot) => !backups.some(({ timeMs, stores: held }) => timeMs >= slot && timeMs < slot + everyMs && held.includes(store)),
    );
    return { store, owed: owed.length, missing };
  });
}
