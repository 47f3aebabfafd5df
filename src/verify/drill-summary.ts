/** Summarizes the recorded restore drills of one store. */
import { backupsFor } from '../catalog/choice.ts';
import type { Catalog } from '../catalog/types.ts';
import type { StoredCheck, DrillStats } from '../format/types.ts';

export interface DrillSummary {
  readonly store: string;
  /** A digest of the store's address, if the store was listed. It tells a renamed store from a new one with an old name. */
  readonly address?: string | undefined;
  /** Time of the oldest backup of the cluster on this store. */
  readonly firstMs: number | undefined;
  readonly last: DrillRecord | undefined;
  /** The last successful drill. The field keeps its name, because the daemon's state file stores it. */
  readonly sound: DrillRecord | undefined;
  readonly failed: DrillRecord | undefined;
  /** The times of the untrusted failures that do not count for this store. A daemon may have saved one while it did. */
  readonly disregardedMs?: readonly number[] | undefined;
}

export type DrillRecord = { readonly [Name in keyof DrillStats]?: DrillStats[Name] | undefined } & {
  readonly atMs: number;
  readonly id?: string | undefined;
  readonly outcome: 'ok' | 'failed' | 'inconclusive';
  readonly reason?: string | undefined;
  readonly code?: string | undefined;
};

export function drillsOn({ backups, addresses, drills: recorded }: Catalog, store: string): DrillSummary {
  const held = backupsFor('own', backups).filter(
    (backup) => backup.pruned?.includes(store) === true || backup.copies.some((copy) => copy.store === store),
  );
  const drills = recorded.filter((drill) => drill.store === store).map(({ check }) => drillRecordOf(check));
  const disregarded = recorded.filter((drill) => drill.isUntrusted === true && drill.store !== store);
  return {
    store,
    address: addresses.get(store),
    firstMs: held[0]?.timeMs,
    last: drills[0],
    sound: drills.find(({ outcome }) => outcome === 'ok'),
    failed: drills.find(({ outcome }) => outcome === 'failed'),
    ...(disregarded.length > 0 && { disregardedMs: disregarded.map(({ check }) => Date.parse(check.time)) }),
  };
}

function drillRecordOf({ id, time, outcome = 'inconclusive', reason, code, drill }: StoredCheck): DrillRecord {
  return { atMs: Date.parse(time), id, outcome, reason, code, ...drill };
}

/**
 * Whether the data is in an archive tier and must be restored before it can be read. The owner of the store chose this,
 * so it is not a failure.
 */
export function isArchivedResult({ code }: { readonly code?: string | undefined }): boolean {
  return code === 'object-frozen';
}

/** The last failed drill, unless a later one succeeded. Inconclusive drills do not count. */
export function failedDrill({ failed, sound: lastSuccess }: DrillSummary): DrillRecord | undefined {
  return failed !== undefined && failed.atMs > (lastSuccess?.atMs ?? -Infinity) ? failed : undefined;
}

/**
 * The time since the last successful drill of a store, if it is longer than allowed. Before the
 * first success the time counts from the first backup, so that a new installation has time for its first
 * drill.
 */
export function overdueMs({ firstMs, last, sound: lastSuccess }: DrillSummary, maxAgeMs: number, nowMs: number): number | undefined {
  if (last !== undefined && isArchivedResult(last)) return undefined;
  const sinceMs = lastSuccess?.atMs ?? firstMs;
  if (sinceMs === undefined || nowMs - sinceMs <= maxAgeMs) return undefined;
  return nowMs - sinceMs;
}
