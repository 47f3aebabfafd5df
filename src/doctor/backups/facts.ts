import type { InventoryBackup, BackupInventory } from '../../backup/inventory/inventory.ts';
import type { DrillSummary } from '../../verify/drill-summary.ts';
import type { Shortfall } from '../../backup/shortcomings.ts';

type KnownBackup = Pick<InventoryBackup, 'id' | 'timeMs' | 'suspect' | 'kubernetes' | 'shortfalls' | 'filesGap' | 'staleFiles'>;

/**
 * The input for evaluating the backups. The daemon has it in memory (ClusterStatus), and a command gets it from an
 * inventory of the stores. Times are in ms since the Unix epoch.
 */
export interface BackupFacts {
  /** The cluster name for suggested commands. Undefined if they need no `--cluster`. */
  readonly cluster?: string | undefined;
  readonly maxAgeMs: number;
  readonly newest: KnownBackup | undefined;
  readonly newestComplete: KnownBackup | undefined;
  readonly unaccepted: BackupInventory['unaccepted'];
  /** Why the backups do not belong to the running cluster. The daemon keeps histories apart instead; see `unaccepted`. */
  readonly foreign?: string | undefined;
  /**
   * Which backups count as `newestComplete`. With `verified`, a verified copy in one store is enough. With `complete`,
   * the default, all of the backup's stores must hold it.
   */
  readonly counted?: 'complete' | 'verified';
  /** The latest inventory of the stores. Undefined if the daemon has not listed them yet. */
  readonly inventory: StoresInventory | undefined;
  /** Why the daemon's last inventory job failed as a whole. */
  readonly listingError?: Failure | undefined;
  readonly disagreement: BackupInventory['proof']['disagreement'];
  readonly drills: DrillFacts;
  /** Only the daemon counts failures. */
  readonly consecutiveFailures?: number;
  readonly lastError?: Failure | undefined;
  readonly lastShortfall?: Shortfall | undefined;
}

export interface StoresInventory extends Pick<
  BackupInventory,
  'newestVerified' | 'damagedNewest' | 'changeLogBreak' | 'losses' | 'directories' | 'window' | 'mismatch' | 'isRecovered'
> {
  readonly stores: readonly Pick<BackupInventory['stores'][number], 'store' | 'newestVerifiedMs' | 'missing' | 'rejections' | 'error'>[];
  readonly verification: Pick<BackupInventory['verification'], 'failed'>;
  readonly proof: Pick<BackupInventory['proof'], 'newestProvedMs' | 'wanting'>;
  readonly unsigned?: BackupInventory['unsigned'];
  readonly rejection?: BackupInventory['rejection'];
  readonly limits?: BackupInventory['limits'];
  readonly doubted?: BackupInventory['doubted'];
  readonly readable?: BackupInventory['readable'];
}

export interface DrillFacts {
  /** Whether drills are scheduled. Without a schedule, no drill is overdue. */
  readonly enabled: boolean;
  readonly maxAgeMs: number;
  readonly stores: readonly DrillSummary[];
}

export interface Failure {
  readonly code: string;
  readonly message: string;
  readonly hint?: string | undefined;
}

export function failureText({ message, hint }: Failure): string {
  return hint === undefined ? message : `${message.replace(/\.$/, '')}; ${hint}`;
}

/** Whether any store has a recent verified backup. */
export function hasRecentCopy({ inventory, maxAgeMs }: BackupFacts, nowMs: number): boolean {
  const verified = inventory?.newestVerified;
  return verified !== undefined && nowMs - verified.timeMs <= maxAgeMs;
}
