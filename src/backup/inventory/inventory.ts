/** The inventory of a cluster's backups: the plain facts from which their health is assessed. */
import { backupsFor, isRestorableFrom, newestFor } from '../../catalog/choice.ts';
import { allRejectedText, unsignedBackups } from '../../catalog/unsigned.ts';
import { acceptedClusterIds, votersBeforeRestore, votersReached } from '../../catalog/generations/cluster-ids.ts';
import { type Mismatch, mismatchOf } from '../../catalog/generations/mismatch.ts';
import { backupsOfCluster, generationFor } from '../../catalog/generations/owner.ts';
import { isAccepted } from '../../catalog/generations/states.ts';
import { successionsOf } from '../../catalog/generations/successions.ts';
import { lifecycleConflictsOf } from '../../catalog/lifecycle.ts';
import { withoutBan } from '../../catalog/plain-data.ts';
import { isEncrypted } from '../../catalog/safeguards.ts';
import { type Backup, type Catalog, isProved } from '../../catalog/types.ts';
import type { ClusterChanges } from '../../changes/cluster-changes.ts';
import { pendingSegmentsFor } from '../../changes/pending-segments.ts';
import type { StoredChange } from '../../changes/recorder/recording-report.ts';
import { type RecoveryWindowJson, windowJson } from '../../changes/recovery-window.ts';
import { promisedWindow } from '../../changes/store-bases.ts';
import { runGaps } from '../../config/formats/cron.ts';
import type { ClusterConfig, RetentionConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { errorDetails } from '../../errors.ts';
import { isShortfall } from '../../format/backup-warnings.ts';
import { type FilesGap, filesGapOf, staleFilesOf } from '../../format/files-gap.ts';
import type { Succession } from '../../format/succession.ts';
import type { KubernetesNeeds, Manifest } from '../../format/types.ts';
import { policyOn } from '../../retention/apply.ts';
import { describePolicy } from '../../retention/rules.ts';
import type { RunDay } from '../../runs/day.ts';
import type { RecordedGaps } from '../../runs/read-timeline.ts';
import { drillsOn, type DrillSummary } from '../../verify/drill-summary.ts';
import { proofHistory, provableBackups } from '../../verify/proof/history.ts';
import { summarizeVerification, type VerificationPolicy, type VerificationSummary } from '../../verify/verification-plan.ts';
import { runAdvisory, uncheckedOf } from '../advisory.ts';
import { readDropped } from '../cleanup/dropped.ts';
import { retentionVerdictsOn } from '../cleanup/verdicts.ts';
import { pendingCopiesFor, type SkippedPlainData, skippedPlainDataOf } from '../transfer/missing.ts';
import { type KeptKeys, reviewKeptKeys } from './kept-keys.ts';
import { ambiguityLimitsOf, type BackupLimit, limitsOf } from './limits.ts';
import { breakBefore, type ChangeLogBreak, newestChangeOf } from './change-log-break.ts';
import type { StoreLoss } from './losses.ts';
import { timelineOf } from './timeline.ts';

/** Times are in ms since the epoch. */
export interface BackupInventory {
  /** The age at which the newest backup becomes too old. Undefined for a cluster that is not configured. */
  readonly maxAgeMs?: number;
  readonly backups: { readonly complete: number; readonly partial: number; readonly damaged: number };
  /** The newest backup that is not damaged. It covers the schedule slots before it. */
  readonly newest: InventoryBackup | undefined;
  /** The newest backup that is verified on all of its stores. */
  readonly newestComplete: InventoryBackup | undefined;
  /** The newest backup that is verified on at least one store. */
  readonly newestVerified?: InventoryBackup | undefined;
  /** The ID of the last backup that was taken, if no store has intact data of it. */
  readonly damagedNewest?: string | undefined;
  /** Set if the newest changes that reached a store can no longer be restored. */
  readonly changeLogBreak?: ChangeLogBreak | undefined;
  /** The cluster has a key now, but its newest backup is plain, so a store that lacks that backup needs a new one. */
  readonly lacksEncryptedBase?: true;
  /** The history that the running cluster should continue. Absent without backups. */
  readonly generationId?: string | undefined;
  /** What the stores have lost recently, oldest first. */
  readonly losses?: readonly StoreLoss[];
  /** The stores that are directories. Each host may have its own under the same name. */
  readonly directories?: readonly string[];
  /** The ID of the newest backup that stored an encryption configuration with all keys that its data needed. */
  readonly readable?: string | undefined;
  /** Absent if there are none. */
  readonly limits?: readonly BackupLimit[];
  /** The IDs of backups whose time is uncertain, because it contradicts the content of other backups. */
  readonly doubted?: readonly string[];
  /** The oldest verified backup: how far back a restore can go. */
  readonly oldestMs: number | undefined;
  /** The start of the period in which no gap between backups exceeded `maxAge`. Retention may have removed older backups. */
  readonly unbrokenMs: number | undefined;
  /** The last 90 days, oldest first. */
  readonly days: readonly RunDay[];
  /** From this day on, a day that `days` lacks had no backup. Absent if that is not known of any day. */
  readonly daysKnownSinceMs?: number;
  /** The gaps of those days. Absent if the record of runs was not read. */
  readonly gaps?: RecordedGaps;
  readonly stores: readonly StoreInventory[];
  readonly verification: VerificationSummary;
  /** One entry for each store. */
  readonly drills: readonly DrillSummary[];
  /** The point-in-time recovery window. Absent without a change log. */
  readonly window?: RecoveryWindowJson;
  /** The newest generation, if an operator must still accept it. The API shows this object as it is. */
  readonly unaccepted: { readonly lineage: string; readonly clusterId: string } | undefined;
  /** Set if the running cluster is not accepted, or has lost its data. */
  readonly mismatch?: Mismatch | undefined;
  /** The running cluster comes from a recovery, and all backups are from before that. */
  readonly isRecovered?: true;
  /** The succession records in the stores. Absent if there are none. */
  readonly successions?: readonly Succession[];
  /** The newest backup of the generation that the running cluster should continue. Absent without backups. */
  readonly head?: Pick<Manifest, 'id' | 'clusterId' | 'revision' | 'raftTerm' | 'time'>;
  /** The number of voters before the restore that created the cluster with this ID. Absent if that is unknown. */
  readonly restored?: { readonly clusterId: string; readonly votersBefore: number };
  /** After a restore: the most voters that each cluster has had, by cluster ID. */
  readonly votersReached?: Readonly<Record<string, number>>;
  /** The clusters that the stores have accepted, oldest first. */
  readonly acceptedIds?: readonly string[];
  /** The IDs of backups that do not count, because no trusted key has signed them. Absent if there are none. */
  readonly unsigned?: readonly string[];
  /** Set if that is true of every backup. It names the origin of the keys. */
  readonly rejection?: string;
  readonly proof: {
    readonly newestProvedMs: number | undefined;
    /** Unproved backups that a member may still confirm, and why they have no proof yet. */
    readonly wanting: readonly { readonly id: string; readonly code: string }[];
    /** Set while members have different data. */
    readonly disagreement: Manifest['disagreement'] | undefined;
  };
}

export interface StoreInventory {
  readonly store: string;
  readonly newestVerifiedMs: number | undefined;
  /** The number of backups whose data is present, and their stored size. */
  readonly backups?: number;
  readonly bytes?: number;
  /** Number of backups and change log segments that the store should hold but does not. */
  readonly missing: number;
  /** The time of the oldest verified backup. */
  readonly oldestMs?: number | undefined;
  /** The retention rules in words. Absent unless a store of the cluster has its own, like `waiting`. */
  readonly rules?: string;
  /** The number of backups that the store keeps only until another store has them. */
  readonly waiting?: number;
  /** The plain data that the store would get if the cluster did not encrypt. Absent if there is none. */
  readonly skippedPlain?: SkippedPlainData;
  /** Set if the newest backup was meant for this store, and has not reached it. */
  readonly rejections?: Rejections | undefined;
  /** Set if the store could not be listed. */
  readonly error?: { readonly code: string; readonly message: string; readonly hint?: string } | undefined;
}

export interface InventoryBackup {
  readonly id: string;
  readonly timeMs: number;
  readonly revision: string;
  readonly plainBytes: number;
  readonly storedBytes: number;
  readonly suspect: string | undefined;
  readonly kubernetes?: KubernetesNeeds | undefined;
  /** What the backup lacks of its configuration. Absent if it lacks nothing. */
  readonly shortfalls?: Manifest['warnings'];
  readonly filesGap?: FilesGap;
  /** The warning about host files that were stored with old content. */
  readonly staleFiles?: string;
  /** The findings that this backup could not check. */
  readonly unchecked?: readonly string[];
}

/** Adds the limits that only the cluster's settings and the files of this host show. */
export async function reviewLimits(
  catalog: Catalog,
  cluster: ClusterConfig,
  context: Pick<JobContext, 'config' | 'signal' | 'now'>,
): Promise<KeptKeys> {
  const { backups } = catalog;
  const conflicts = lifecycleConflictsOf(catalog, cluster.retention, cluster.changes);
  const keys = await runAdvisory('kept-keys', context, (signal) => reviewKeptKeys(backups, cluster, signal));
  const { limits, notes } = keys.kind === 'answered' ? keys.answer : { limits: [keys.warning], notes: [] };
  const dropped = await readDropped(cluster.name, backups, context);
  return {
    limits: [
      ...limitsOf(backups, cluster.proof.window !== undefined),
      ...limits,
      ...conflicts,
      ...dropped,
      ...ambiguityLimitsOf(cluster.retention),
    ],
    notes,
  };
}

export function verificationPolicy({ verify }: ClusterConfig, now: Date): VerificationPolicy | undefined {
  const { cron } = verify.schedule;
  return cron === undefined ? undefined : { everyMs: verify.everyMs, intervalMs: runGaps(cron, now).longestMs };
}

export interface InventoryOptions {
  readonly policy: RetentionConfig;
  /** Undefined for a cluster that is not configured. */
  readonly maxAgeMs?: number;
  /** Undefined without a schedule. */
  readonly verification?: VerificationPolicy | undefined;
  readonly now: Date;
  /** The result of {@link reviewLimits}. Default: the limits that the backups alone show. */
  readonly limits?: readonly BackupLimit[];
  /** Undefined without a change log. */
  readonly changes?: ClusterChanges | undefined;
  /** The running cluster, if it is known. */
  readonly clusterId?: string | undefined;
  /** The newest change that was uploaded or listed before. */
  readonly newestChange?: StoredChange | undefined;
}

export function inventoryOf(catalog: Catalog, stores: readonly string[], options: InventoryOptions): BackupInventory {
  const { policy, maxAgeMs, verification, now, changes, clusterId, newestChange, limits = limitsOf(catalog.backups, undefined) } = options;
  const { backups, unreachable } = catalog;
  const own = backupsOfCluster(catalog, clusterId);
  const count = (state: Backup['state']): number => backups.filter((backup) => backup.state === state).length;
  const newest = newestFor('intact', own);
  // A store may have a different name in this configuration.
  const isAccountedFor = (backup: Backup, name: string): boolean =>
    backup.unasked.includes(name) || backup.pruned?.includes(name) === true || isRestorableFrom(name, backup);
  const hasAllCopies = (backup: Backup): boolean => backup.manifest.stores.every((name) => isAccountedFor(backup, name));
  const newestComplete = newestFor('restorable', own, (backup) => backup.state === 'complete' && hasAllCopies(backup));
  const newestVerified = newestFor('restorable', own);
  const generation = generationFor(catalog, clusterId);
  const disagreement = proofHistory(catalog, generation?.id).disagreement;
  const unsigned = unsignedBackups(catalog);
  const rejection = allRejectedText(catalog);
  const window = changes && promisedWindow(catalog, changes, now.getTime());
  const isRecovered = own.length === 0 && backups.length > 0 && successionsOf(catalog).some(({ successor }) => successor === clusterId);
  return {
    ...(isRecovered && { isRecovered }),
    ...(maxAgeMs === undefined ? {} : { maxAgeMs }),
    backups: { complete: count('complete'), partial: count('partial'), damaged: count('damaged') },
    newest: newest && inventoryBackupOf(newest),
    newestComplete: newestComplete && inventoryBackupOf(newestComplete),
    newestVerified: newestVerified && inventoryBackupOf(newestVerified),
    damagedNewest: damagedNewestOf(own, catalog),
    changeLogBreak: changes && changeLogBreakOf(catalog, changes, generation?.id, newestChange),
    ...(lacksEncryptedBase(catalog, newest, stores) && { lacksEncryptedBase: true }),
    generationId: generation?.id,
    readable: newestReadable(own),
    ...(limits.length === 0 ? {} : { limits }),
    doubted: backups.filter(({ doubt }) => doubt !== undefined).map(({ id }) => id),
    // Imported backups count here, as in `status`, because they can be restored too.
    oldestMs: backupsFor('restorable', backups).find(({ undated }) => undated !== true)?.asOfMs,
    unbrokenMs: maxAgeMs === undefined ? undefined : unbrokenMs(own, maxAgeMs),
    days: timelineOf(catalog, now.getTime()),
    stores: stores.map((store) => {
      const error = unreachable.find((entry) => entry.store === store)?.error;
      const held = backups.filter(({ copies }) => copies.some((copy) => copy.store === store && copy.data === 'present'));
      const skippedPlain = error === undefined ? skippedOn(store, catalog, { policy, changes, now }) : undefined;
      return {
        store,
        backups: held.length,
        bytes: held.reduce((sum, { manifest }) => sum + manifest.stored.bytes, 0),
        newestVerifiedMs: own.findLast((backup) => isRestorableFrom(store, backup))?.timeMs,
        missing:
          error === undefined
            ? pendingCopiesFor(catalog, store, policy).length + pendingSegmentsFor(catalog, changes, store, now.getTime()).length
            : 0,
        oldestMs: held.find((backup) => backup.undated !== true && isRestorableFrom(store, backup))?.asOfMs,
        rejections: rejectionsOf(own, store, error === undefined),
        ...(policy.stores && {
          rules: describePolicy(policyOn(policy, store)),
          waiting: retentionVerdictsOn(catalog, store, policy, now, changes).filter(({ waitsFor }) => waitsFor !== undefined).length,
        }),
        ...(skippedPlain && { skippedPlain }),
        ...(error === undefined ? {} : { error: errorDetails(error) }),
      };
    }),
    verification: summarizeVerification(catalog, stores, verification, now.getTime()),
    drills: stores.map((store) => drillsOn(catalog, store)),
    proof: {
      newestProvedMs: own.findLast(isProved)?.timeMs,
      wanting: provableBackups(catalog, generation?.id).map(({ id, manifest }) => ({ id, code: manifest.unproved?.code ?? '' })),
      disagreement,
    },
    ...(window === undefined ? {} : { window: windowJson(window) }),
    ...(unsigned.length === 0 ? {} : { unsigned }),
    ...(rejection === undefined ? {} : { rejection }),
    ...historyOf(catalog, generation?.id),
    mismatch: generation && mismatchOf(catalog, generation),
    unaccepted:
      generation === undefined || isAccepted(generation) ? undefined : { lineage: generation.id, clusterId: generation.clusterId },
  };
}

function skippedOn(
  store: string,
  catalog: Catalog,
  { policy, changes, now }: Pick<InventoryOptions, 'policy' | 'changes' | 'now'>,
): SkippedPlainData | undefined {
  if (catalog.plainDataBan === undefined || catalog.backups.every(isEncrypted)) return undefined;
  return skippedPlainDataOf({ catalog, changes, to: store }, pendingCopiesFor(withoutBan(catalog), store, policy), now.getTime());
}

function lacksEncryptedBase({ plainDataBan, unreachable }: Catalog, newest: Backup | undefined, stores: readonly string[]): boolean {
  if (plainDataBan?.reason !== 'key' || newest === undefined || isEncrypted(newest)) return false;
  const listed = stores.filter((name) => unreachable.every(({ store }) => store !== name));
  return listed.some((store) => !isRestorableFrom(store, newest));
}

/** A store that was not listed may have an intact copy. */
function damagedNewestOf(own: readonly Backup[], { unreachable }: Catalog): string | undefined {
  const last = own.at(-1);
  return last?.state === 'damaged' && last.suspect === undefined && unreachable.length === 0 ? last.id : undefined;
}

function changeLogBreakOf(
  catalog: Catalog,
  changes: ClusterChanges,
  generationId: string | undefined,
  known: StoredChange | undefined,
): ChangeLogBreak | undefined {
  const newest = newestChangeOf(catalog, changes, generationId, known === undefined ? [] : [known]);
  return newest && breakBefore(newest, catalog, changes);
}

function historyOf(
  catalog: Catalog,
  generationId: string | undefined,
): Pick<BackupInventory, 'successions' | 'head' | 'restored' | 'votersReached' | 'acceptedIds'> {
  const successions = successionsOf(catalog);
  const known = successions.length === 0 ? {} : { successions };
  const newest = newestFor('reference', catalog.backups, (backup) => backup.generationId === generationId);
  if (newest === undefined) return known;
  const { id, clusterId, revision, raftTerm, time } = newest.manifest;
  const votersBefore = votersBeforeRestore(catalog, clusterId);
  return {
    ...known,
    head: { id, clusterId, revision, raftTerm, time },
    ...(votersBefore === undefined ? {} : { restored: { clusterId, votersBefore } }),
    ...(votersBefore === undefined && successions.length === 0 ? {} : { votersReached: votersReached(catalog) }),
    ...(catalog.generations.length === 0 ? {} : { acceptedIds: acceptedClusterIds(catalog) }),
  };
}

function unbrokenMs(backups: readonly Backup[], maxAgeMs: number): number | undefined {
  const complete = backups.filter(({ state }) => state === 'complete').map(({ timeMs }) => timeMs);
  const gap = complete.findLastIndex((timeMs, index) => index > 0 && timeMs - complete[index - 1]! > maxAgeMs);
  return complete[Math.max(0, gap)];
}

function newestReadable(backups: readonly Backup[]): string | undefined {
  return backups.findLast(({ manifest: { kubernetes } }) => {
    const { configuration, keys = [] } = kubernetes ?? {};
    return configuration?.stored === 'yes' && keys.every(({ fault }) => fault === undefined);
  })?.id;
}

function inventoryBackupOf({ id, timeMs, manifest, suspect, copies }: Backup): InventoryBackup {
  const { revision, plain, stored, kubernetes, warnings } = manifest;
  // A store gets the host files after the manifest is built, so the manifest cannot name that failure.
  const withoutFiles = copies.filter((copy) => copy.manifest === 'present' && copy.files === 'missing');
  const shortfalls = [
    ...warnings.filter(isShortfall),
    ...withoutFiles.map(({ store }) => ({ code: 'files-missing', message: `store ${store} lacks its host files` })),
  ];
  const needs = kubernetes === undefined ? {} : { kubernetes };
  return {
    id,
    timeMs,
    revision,
    plainBytes: plain.bytes,
    storedBytes: stored.bytes,
    suspect,
    ...needs,
    ...(shortfalls.length > 0 && { shortfalls }),
    ...filesGapOf(warnings),
    ...staleFilesOf(warnings),
    ...uncheckedOf(warnings),
  };
}

/**
 * Since when a store has received none of the backups that were meant for it. Each time is that of the last backup that may
 * have reached the store, or else of the first that did not.
 */
interface Rejections {
  /** The hosts that took the backups have recorded the failures. This holds even if this host cannot list the store. */
  readonly recordedSinceMs?: number | undefined;
  /** The store was listed, and lacks the backups. */
  readonly listedSinceMs?: number | undefined;
}

/** @returns undefined if the newest backup may have reached the store */
function rejectionsOf(backups: readonly Backup[], store: string, isListed: boolean): Rejections | undefined {
  const own = backupsFor('own', backups);
  const isLacking = ({ incompleteOn = [] }: Backup): boolean => incompleteOn.includes(store);
  const hasFailed = ({ manifest: { failedStores = [] } }: Backup): boolean => failedStores.includes(store);
  // A store that failed may have received a copy since.
  const recordedSinceMs = startOfRun(own, (backup) => hasFailed(backup) && (!isListed || isLacking(backup)));
  const listedSinceMs = isListed ? startOfRun(own, isLacking) : undefined;
  return recordedSinceMs === undefined && listedSinceMs === undefined ? undefined : { recordedSinceMs, listedSinceMs };
}

function startOfRun(backups: readonly Backup[], isRejected: (backup: Backup) => boolean): number | undefined {
  const newest = backups.at(-1);
  if (newest === undefined || !isRejected(newest)) return undefined;
  const lastAccepted = backups.findLast((backup) => !isRejected(backup));
  return (lastAccepted ?? backups[0])?.timeMs;
}
