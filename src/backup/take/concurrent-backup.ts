/** A command that waited while another process took a backup can often reuse that backup. */
import type { ClusterConfig } from '../../config/types.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { targetStoresOf } from '../../store/stores.ts';
import { isRestorableFrom } from '../../catalog/choice.ts';
import type { GenerationAssignment } from '../../catalog/generations/assignment.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';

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
