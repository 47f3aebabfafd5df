/** Decides when the post-backup tasks run although no backup has ended. Pure. */
import { windowAt } from '../../../config/time-window.ts';
import type { ClusterConfig } from '../../../config/types.ts';
import { awaitsAcceptance, hasStoreError, hasUnlistedStore, type StoredBackups } from './stored-backups.ts';

const INTERVAL_MS = 60 * 60_000;
/** This is short because an operator who mounts a store's missing disk then waits for the status to recover. */
const MISSING_STORE_INTERVAL_MS = 60_000;
/** A store that responds again gets its missing copies within this time. */
const UNREACHABLE_STORE_INTERVAL_MS = 5 * 60_000;
/** How many inventories a standby takes per `maxAge`, so that the active daemon's backups do not appear too old. */
const STANDBY_INVENTORIES_PER_MAX_AGE = 4;
/** A standby without a recent backup is unready until it has listed the next backup of the active daemon. */
const UNREADY_STANDBY_INTERVAL_MS = 60_000;
const MIN_INTERVAL_MS = 10_000;
/** `accept-cluster` writes only to the stores, and the operator then waits for the daemon to become ready. */
const ACCEPTANCE_INTERVAL_MS = 30_000;
/** A clone may never be accepted, and stores bill each listing. */
const LONG_WAIT_MS = 24 * 3_600_000;
const LONG_WAIT_INTERVAL_MS = 5 * 60_000;

interface IntervalFacts {
  readonly isActiveDaemon: boolean;
  readonly maxAgeMs: number;
  readonly nowMs: number;
}

export function taskIntervalMsOf({ inventory, newest }: StoredBackups, { isActiveDaemon, maxAgeMs, nowMs }: IntervalFacts): number {
  if (hasStoreError(inventory, 'store-missing')) return MISSING_STORE_INTERVAL_MS;
  const isUnreachable = hasUnlistedStore(inventory);
  const intervalMs = isUnreachable ? UNREACHABLE_STORE_INTERVAL_MS : INTERVAL_MS;
  if (isActiveDaemon) return intervalMs;

  const hasRecentBackup = newest !== undefined && nowMs - newest.timeMs <= maxAgeMs;
  const limitMs = hasRecentBackup || isUnreachable ? intervalMs : UNREADY_STANDBY_INTERVAL_MS;
  return Math.min(limitMs, Math.max(MIN_INTERVAL_MS, maxAgeMs / STANDBY_INVENTORIES_PER_MAX_AGE));
}

/**
 * Returns the interval of the inventories that run without the other tasks.
 * @param waitedMs how long the daemon has asked for `accept-cluster`
 */
export function inventoryIntervalMsOf(stored: StoredBackups, waitedMs: number): number {
  if (!awaitsAcceptance(stored) || hasUnlistedStore(stored.inventory)) return Infinity;
  return waitedMs < LONG_WAIT_MS ? ACCEPTANCE_INTERVAL_MS : LONG_WAIT_INTERVAL_MS;
}

/** Whether the proof window has opened since the last run while backups are waiting for a proof. */
export function hasProofWindowOpened({ inventory }: StoredBackups, { proof }: ClusterConfig, lastRunMs: number, nowMs: number): boolean {
  const isProofWanted = inventory !== undefined && inventory.proof.wanting.length > 0;
  if (proof.window === undefined || !isProofWanted) return false;
  const { open, startedMs = 0 } = windowAt(proof.window, nowMs);
  return open && lastRunMs < startedMs;
}
