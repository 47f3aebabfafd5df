/**
 * The advice while the newest backup is emptied. It always has the same order: the way back, then the backup that
 * follows a restore, then the acceptance. The last two would confirm a cluster that is still empty.
 */
import { command } from '../../util/quote.ts';

/** A job sends this to the daemon, so it has only plain values. */
export interface EmptiedCluster {
  readonly cluster: string;
  readonly emptiedId: string;
  readonly lastGoodId: string;
  /** A cluster that has kept its revisions may have been restored, and have lost only keys whose leases expired since. */
  readonly mayBeExpiredLeases: boolean;
  /** etcd uses another data directory than before, so the old one may have newer data than any backup. */
  readonly hasMoved?: true;
  /** What an operator had restored before the cluster started empty. `args` name it for `recover` and `restore`. */
  readonly restoredPoint?: { readonly backupId: string; readonly args: readonly string[] } | undefined;
}

export const EXPIRED_KEYS = 'keys whose leases have expired, such as Kubernetes Events after a restore';

export function emptiedCommandsOf(emptied: EmptiedCluster): Record<'diff' | 'backup' | 'accept', string> {
  const { cluster, emptiedId, lastGoodId, mayBeExpiredLeases } = emptied;
  const reason = mayBeExpiredLeases ? 'keys-not-needed' : 'emptied-on-purpose';
  return {
    diff: command('etcd-warden', 'diff', lastGoodId, emptiedId),
    backup: command('etcd-warden', 'backup', '--accept-cluster', '--cluster', cluster),
    // With a reason, the printed command inherits the endpoints. It needs them to notice a restore.
    accept: command('etcd-warden', 'accept-cluster', '--cluster', cluster, '--reason', reason),
  };
}

/**
 * Starts in lower case, and ends without a period.
 * @param goBack how to use the last good backup
 */
export function howToGetDataBack(emptied: EmptiedCluster, goBack: string): string {
  const { diff, backup } = emptiedCommandsOf(emptied);
  // Going back would undo good writes if only leases have expired, so the comparison comes first.
  const wayBack = emptied.mayBeExpiredLeases
    ? `see which keys are missing: \`${diff}\`. They may be only ${EXPIRED_KEYS}. If you need them, go back, which gives up all later writes: ${goBack}`
    : `to get the data back, ${goBack}`;
  const check =
    emptied.hasMoved === true
      ? 'etcd uses another data directory than before, so first run `etcd-warden doctor` on its host, which looks for the old one. Otherwise, '
      : '';
  return `${check}${wayBack}. Only after another tool has restored the data, check the endpoints, and run \`${backup}\``;
}

/** Like {@link howToGetDataBack}, followed by the way to give the data up. */
export function howToResolveEmptied(emptied: EmptiedCluster, goBack: string): string {
  return `${howToGetDataBack(emptied, goBack)}. Only if ${whenToAccept(emptied)}, run \`${emptiedCommandsOf(emptied).accept}\``;
}

export function whenToAccept({ mayBeExpiredLeases }: EmptiedCluster): string {
  return mayBeExpiredLeases ? 'the missing keys have expired, or you deleted them' : 'you emptied the cluster on purpose';
}
