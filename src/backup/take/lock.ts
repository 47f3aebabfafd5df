/** Probes the members, and acquires the lock of the cluster that they belong to. */
import { detectGeneration } from '../../catalog/generations/continuity.ts';
import type { Catalog } from '../../catalog/types.ts';
import { notesOf } from '../../etcd/cluster/cluster-view.ts';
import { confirmQuorum } from '../../etcd/cluster/confirm-quorum.ts';
import { isMajorityDown } from '../../etcd/cluster/voters.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { BackupRun } from './backup-run.ts';
import { listStores } from './listing.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';

/** If etcd cannot grant the lock, the backup continues with a warning. The caller releases the lock, also after an error. */
export async function probeAndLock(run: BackupRun): Promise<ClusterView> {
  const { access, lock, context } = run;
  const { signal, logger } = context;
  context.progress({ step: 'choose', message: 'querying the members' });
  const probing = probeCluster(access, { signal, logger });
  const majorityDown = probing.then(isMajorityDown, () => false);
  const locking = lock.acquire(signal, majorityDown);
  // Wait for both to settle before throwing, so that the lock is always released.
  await Promise.allSettled([probing, locking]);

  const view = await probing;
  try {
    await locking;
    lock.requireCluster(view.clusterId);
  } catch (error) {
    // List the stores anyway, to report a successor to `onRelatives`. It has its own lock, and still needs its backup.
    const hasOtherCluster = view.strays.some(({ clusterId }) => clusterId !== view.clusterId);
    if (hasOtherCluster) await listStores(run, view).catch(() => undefined);
    throw error;
  }

  for (const note of notesOf(view)) run.warn('cluster', note);
  if (lock.missing !== undefined) run.warn('no-lock', `taken without the cluster lock: ${lock.missing}`);
  return view;
}

/**
 * Probes again if another process may have acted since the first probe. It may have transferred leadership. It may also
 * have taken a backup, which would look as if the history had moved back.
 */
export async function probeAgainIfStale({ access, lock, context }: BackupRun, catalog: Catalog, view: ClusterView): Promise<ClusterView> {
  const looksNew = (probed: ClusterView): boolean => detectGeneration(catalog, observedClusterOf(probed)).kind === 'new';
  const mayBeStale = lock.waitedFor !== undefined || looksNew(view);
  if (!mayBeStale) return view;
  const fresh = await probeCluster(access, { signal: context.signal, logger: context.logger });
  lock.requireCluster(fresh.clusterId);
  // Only the quorum tells a restored cluster from a lagging survivor.
  return looksNew(fresh) ? confirmQuorum(access, fresh, context.signal) : fresh;
}
