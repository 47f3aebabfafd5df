/** Avoids a second snapshot when another process has taken the requested backup. */
import { backupsFor, isRestorableFrom } from '../../catalog/choice.ts';
import type { GenerationAssignment } from '../../catalog/generations/assignment.ts';
import { backupsOfCluster } from '../../catalog/generations/owner.ts';
import type { Catalog } from '../../catalog/types.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { asError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { targetStoresOf } from '../../store/stores.ts';
import { LOG_MESSAGES } from '../../telemetry/logger.ts';
import type { LockingRun } from './backup-run.ts';
import { type BackupResult, resultOfConcurrentBackup } from './manifest.ts';

/** Whether there is already a backup for the scheduled time of the request. */
export async function isSlotServed(run: LockingRun, catalog: Catalog, view: ClusterView): Promise<boolean> {
  const { coordination, context } = run;
  const { slot } = run.request;
  if (slot === undefined) return false;

  const backups = backupsOfCluster(catalog, hex(view.clusterId));
  const slotMs = Date.parse(slot);
  const nowMs = context.now().getTime();
  const isStored = backupsFor('intact', backups).some(({ timeMs }) => timeMs >= slotMs && timeMs <= nowMs);
  if (isStored) return true;

  // Query etcd, which may record a backup that the stores do not show yet. Stores without any backup are new, so the
  // record would refer to different stores.
  if (coordination === undefined || backups.length === 0) return false;
  try {
    return await coordination.isSlotServed(slot, context.signal);
  } catch (error) {
    run.warn('slot-unknown', `another daemon may have taken this backup already: ${asError(error).message}`);
    return false;
  }
}

/** Records in etcd that this backup serves its slot, so that other daemons skip the slot. */
export async function recordSlot({ request, coordination, context, callerSignal }: LockingRun, id: string): Promise<void> {
  if (request.slot === undefined) return;
  try {
    await coordination?.recordSlot(request.slot, id, callerSignal);
  } catch (error) {
    context.logger.warn({ error: asError(error) }, LOG_MESSAGES.slotNotRecorded);
  }
}

/** @returns the backup that another process took while this one waited for the lock, if it satisfies the request */
export function reuseConcurrentBackup(
  run: LockingRun,
  assignment: GenerationAssignment,
  initialView: ClusterView,
): BackupResult | undefined {
  const { request, cluster, lock, context } = run;
  if (lock.waitedFor === undefined || assignment.parent === undefined) return undefined;
  if (request.acceptLessProtection === true || request.needsOwnSnapshot === true) return undefined;
  if (!canReuseBackup(assignment, initialView, cluster, request.label)) return undefined;
  return resultOfConcurrentBackup(assignment.parent, targetStoresOf(cluster), lock.waitedFor, context.now().getTime());
}

// A command that waited while another process took a backup can often reuse that backup.

/**
 * Whether the newest backup satisfies the command's request. Every backup ends with a write to etcd, which releases its
 * lock. So a backup from before the command never has the revision that the command first observed.
 * @param initialView the cluster state when the command started
 */
export function canReuseBackup(
  { parent: newest, accepts }: Pick<GenerationAssignment, 'parent' | 'accepts'>,
  initialView: ClusterView,
  { backup, encryption, signing }: Pick<ClusterConfig, 'backup' | 'encryption' | 'signing'>,
  label: string | undefined = backup.label,
): boolean {
  // Only a backup taken by this command records that the operator accepts the cluster.
  if (newest === undefined || accepts !== undefined) return false;
  const { manifest, state } = newest;
  return (
    state === 'complete' &&
    targetStoresOf({ backup }).every((store) => isRestorableFrom(store, newest)) &&
    // An unreachable member may have had the newest revision.
    initialView.members.every(({ reachable }) => reachable) &&
    BigInt(manifest.revision) >= observedClusterOf(initialView).revision &&
    manifest.label === label &&
    (signing.key === undefined || manifest.signature !== undefined) &&
    // The files are specific to one host.
    backup.files.length === 0 &&
    (manifest.stored.encryption !== 'none') === encryption.recipients.length > 0
  );
}
