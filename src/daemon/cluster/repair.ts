/**
 * Takes a backup outside the schedule when the stores have lost what no copy can bring back. The post-backup tasks make
 * the copies.
 */
import type { BackupInventory, InventoryBackup } from '../../backup/inventory/inventory.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { backoffMs } from '../../util/backoff.ts';
import type { BackupSchedule } from './backup-schedule.ts';
import type { ClusterContext } from './context.ts';
import { isActive } from './leader-election.ts';
import type { StoredBackups } from './post-backup/stored-backups.ts';
import type { PostBackupTasks } from './post-backup/tasks.ts';
import { clockIsSet } from './slots.ts';

/** These are metric labels, so they must not change. */
type RepairReason = 'changes-broken' | 'no-backup' | 'too-old' | 'newest-lost' | 'copy-failed';

interface RepairFacts extends StoredBackups {
  readonly maxAgeMs: number;
  /** The latest time at which a backup was due. Undefined without a schedule. */
  readonly lastSlotMs: number | undefined;
  readonly lastSuccessMs: number | undefined;
  /** Missing copies are being made, or are about to be. */
  readonly isCopying: boolean;
  readonly recordsChanges: boolean;
  readonly nowMs: number;
}

/** Returns why a backup is needed now, if one is and can help. Pure. */
function repairReasonOf(facts: RepairFacts): RepairReason | undefined {
  const { inventory, newest, lastSlotMs, maxAgeMs, nowMs } = facts;
  // An unmounted disk and an unreachable bucket have lost nothing, and accept nothing.
  if (inventory === undefined || inventory.stores.every(({ error }) => error !== undefined)) return undefined;
  // The next backup of a corrupt member would be suspect too.
  if (newest?.suspect !== undefined) return undefined;
  if (inventory.changeLogBreak !== undefined) return 'changes-broken';
  const hasLostBase = newest === undefined && (inventory.losses?.length ?? 0) > 0;
  if (facts.recordsChanges && hasLostBase) return 'no-backup';
  const takesBackups = facts.recordsChanges || lastSlotMs !== undefined;
  if (takesBackups && inventory.lacksEncryptedBase === true) return 'no-backup';

  // Without a schedule, something else takes the backups.
  if (lastSlotMs === undefined) return undefined;
  if (newest === undefined) return 'no-backup';
  if (isNewestLost(inventory, newest)) return 'newest-lost';
  // A backup that merely takes longer than the interval is not repeated.
  const isSlotMissed = Math.max(newest.timeMs, facts.lastSuccessMs ?? 0) < lastSlotMs;
  if (isSlotMissed && nowMs - newest.timeMs > maxAgeMs) return 'too-old';
  if (!facts.isCopying && isCopyStillLost(inventory, newest)) return 'copy-failed';
  return undefined;
}

/** One backup after a loss is enough, even if the lost backup was dated in the future. IDs sort by time. */
function isNewestLost({ damagedNewest, losses = [] }: BackupInventory, newest: InventoryBackup): boolean {
  if (damagedNewest !== undefined) return true;
  return losses.some(({ irreplaceable, foundMs }) => irreplaceable !== undefined && irreplaceable >= newest.id && foundMs > newest.timeMs);
}

/** Object Lock, for example, keeps a damaged copy from being replaced. */
function isCopyStillLost({ stores, newestVerified, losses = [] }: BackupInventory, newest: InventoryBackup): boolean {
  return stores.some(({ store, missing, newestVerifiedMs }) => {
    const lacksNewest = missing > 0 && newestVerifiedMs !== newestVerified?.timeMs;
    return lacksNewest && losses.some((loss) => loss.store === store && loss.kind === 'backups' && loss.foundMs > newest.timeMs);
  });
}

export interface RepairContext extends ClusterContext {
  readonly postBackupTasks: Pick<PostBackupTasks, 'stored' | 'isInventoryCurrent' | 'isBusy'>;
  readonly schedule: Pick<BackupSchedule, 'backupNow' | 'status' | 'isBusy' | 'lastSlotMs' | 'lastSuccessMs'>;
}

/** The pause between two repairs doubles, because each backup loads a member and can displace an older backup. */
const FIRST_PAUSE_MS = 60_000;
const MAX_PAUSE_MS = 60 * 60_000;
/** After this long without a repair, the pause starts over. */
const QUIET_MS = 2 * MAX_PAUSE_MS;
/** The schedule has already retried a failed backup. */
const PAUSE_AFTER_FAILURE_MS = 10 * 60_000;

export class Repair {
  readonly #context: RepairContext;
  #config: ClusterConfig;
  /** `atMs` is on the monotonic clock. */
  #last: { readonly atMs: number; readonly attempt: number } | undefined;

  constructor(config: ClusterConfig, context: RepairContext) {
    this.#config = config;
    this.#context = context;
  }

  configure(config: ClusterConfig): void {
    this.#config = config;
  }

  /** Starts a backup if one is needed and the pause has elapsed. @returns when to call this again */
  tick(nowMs: number): number {
    const { postBackupTasks, schedule, leadership, stopping } = this.#context;
    if (!isActive(leadership()) || stopping.aborted || !clockIsSet(nowMs)) return Infinity;
    if (schedule.isBusy || !postBackupTasks.isInventoryCurrent) return Infinity;

    const reason = repairReasonOf({
      ...postBackupTasks.stored,
      maxAgeMs: this.#config.backup.maxAgeMs,
      lastSlotMs: schedule.lastSlotMs,
      lastSuccessMs: schedule.lastSuccessMs,
      isCopying: postBackupTasks.isBusy,
      recordsChanges: this.#config.changes.keepMs !== undefined,
      nowMs,
    });
    if (reason === undefined) return Infinity;

    const waitMs = Math.max(this.#waitAfterRepairMs(), this.#waitAfterFailureMs(nowMs));
    if (waitMs > 0) return nowMs + waitMs;
    this.#takeBackup(reason);
    return Infinity;
  }

  #waitAfterRepairMs(): number {
    if (this.#last === undefined) return 0;
    const pauseMs = backoffMs(this.#last.attempt, { firstMs: FIRST_PAUSE_MS, maxMs: MAX_PAUSE_MS });
    return this.#last.atMs + pauseMs - this.#context.clock.monotonicMs();
  }

  #waitAfterFailureMs(nowMs: number): number {
    const { lastError } = this.#context.schedule.status();
    if (lastError === undefined || lastError.code === 'locked') return 0;
    return PAUSE_AFTER_FAILURE_MS - Math.abs(nowMs - lastError.atMs);
  }

  #takeBackup(reason: RepairReason): void {
    const { clock, logger, metrics, schedule } = this.#context;
    const atMs = clock.monotonicMs();
    const last = this.#last;
    const isRepeated = last !== undefined && atMs - last.atMs < QUIET_MS;
    this.#last = { atMs, attempt: isRepeated ? last.attempt + 1 : 1 };
    logger.warn({ reason }, 'taking a backup now, because the stored ones no longer protect the cluster');
    metrics.add('etcd_warden_backup_repairs_total', { cluster: this.#config.name, reason });
    schedule.backupNow();
  }
}
