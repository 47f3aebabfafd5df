/** Tells a downgrade from an unfinished upgrade. Pure. */
import { statusesOf } from '../../etcd/cluster/cluster-view.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { releaseOf } from './releases.ts';

const FIRST_MINOR_WITH_DOWNGRADE_STATUS = 6;

/** Whether a member of this version reports an enabled downgrade. */
export function reportsDowngrade(version: string): boolean {
  return (releaseOf(version)?.minor ?? 0) >= FIRST_MINOR_WITH_DOWNGRADE_STATUS;
}

/** Returns the minor version that `etcdctl downgrade enable` has set, until the downgrade is finished or canceled. */
export function downgradeMinorOf(view: ClusterView): number | undefined {
  // A member that lags may have missed the start or the end of the downgrade.
  const [latest] = statusesOf(view)
    .filter(({ version }) => reportsDowngrade(version))
    .toSorted((a, b) => Number(b.raftAppliedIndex - a.raftAppliedIndex));
  return releaseOf(latest?.downgradeTarget ?? '')?.minor;
}

/** Returns a clause to append to the versions of the members. It is empty without a downgrade. */
export function downgradeSuffix(view: ClusterView): string {
  const minor = downgradeMinorOf(view);
  return minor === undefined ? '' : `; a downgrade to etcd 3.${minor} is in progress`;
}
