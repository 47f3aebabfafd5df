/** Checks whether the running cluster continues the stored backups, without taking a new backup. */
import { newestFor } from '../../catalog/choice/selectors.ts';
import { foreignHistoryReason } from '../../catalog/generations/continuity.ts';
import { isAnnounced } from '../../catalog/generations/announcements.ts';
import { generationFor } from '../../catalog/generations/owner.ts';
import type { Catalog } from '../../catalog/types.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';
import { findLiveDifference } from '../../changes/recorder/live-records.ts';
import { chooseMembers } from '../../etcd/cluster/snapshot-candidates.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess, ClusterView } from '../../etcd/types.ts';

export interface NewHistory {
  /** The cluster ID in hex. */
  readonly clusterId: string;
  readonly reason: string;
}

/**
 * @returns the history that the next backup will start, or undefined if the cluster continues the newest history, or a
 *   restore or a recovery has announced it
 * @throws WardenError if no member responds
 */
export async function detectNewHistory(
  listed: Catalog,
  access: ClusterAccess,
  view: ClusterView,
  { signal, now }: { readonly signal: AbortSignal; readonly now: Date },
): Promise<NewHistory | undefined> {
  // An earlier acceptance may have been for other data.
  const catalog = { ...listed, facts: listed.facts.filter(({ kind }) => kind !== 'advance-acceptance') };
  const clusterId = hex(view.clusterId);
  const reason = foreignHistoryReason(catalog, observedClusterOf(view), now.getTime());
  if (reason !== undefined) return { clusterId, reason };
  const current = generationFor(catalog, clusterId);
  const newest = newestFor('reference', catalog.backups, ({ generationId }) => generationId === current?.id);
  const [member] = chooseMembers(view, 'follower');
  if (newest === undefined || member === undefined || newest.manifest.clusterId !== clusterId) return undefined;
  const revision = await findLiveDifference(access, member.status.endpoint, newest.manifest, signal);
  if (revision === undefined || isAnnounced(catalog, clusterId)) return undefined;
  return { clusterId, reason: `revision ${revision} is not the same as in backup ${newest.id}` };
}
