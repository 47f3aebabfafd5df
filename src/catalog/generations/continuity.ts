/**
 * Decides from its ID and its counters whether a running cluster continues a generation. Equal IDs prove little, so a
 * backup also compares the records of its snapshot: see refineAssignment in assignment.ts.
 */
import { isUncontradicted } from '../../format/history-comparison.ts';
import { entriesUpTo, raftIndexText } from '../../mvcc/raft-index.ts';
import { backupsFor } from '../choice.ts';
import type { Backup, Catalog } from '../types.ts';
import { isAnnounced } from './announcements.ts';
import { generationFor } from './owner.ts';
import { currentGeneration, generationsOutlivedBy } from './states.ts';
import type { Generation, LiveCluster, ObservedCluster, ObservedMembers } from './types.ts';

export type DetectedGeneration =
  | { readonly kind: 'first' }
  /** `parent` is the newest backup of this generation. */
  | { readonly kind: 'same'; readonly generationId: string; readonly parent: string }
  /** `previous` is the ID of the generation that the cluster does not continue. */
  | { readonly kind: 'new'; readonly reason: string; readonly previous: string };

export function detectGeneration(
  catalog: Pick<Catalog, 'backups' | 'generations' | 'facts' | 'owner'>,
  observed: ObservedCluster,
): DetectedGeneration {
  const generation = generationFor(catalog, observed.clusterId);
  if (generation === undefined) return { kind: 'first' };
  const backups = catalog.backups.filter(({ generationId }) => generationId === generation.id);
  const reason = newGenerationReason(observed, generation, backups);
  if (reason !== undefined) return { kind: 'new', previous: generation.id, reason };
  return { kind: 'same', generationId: generation.id, parent: backups.at(-1)!.id };
}

/** @returns undefined if the ID and the counters of the cluster are consistent with these backups */
export function newGenerationReason(observed: ObservedCluster, generation: Generation, backups: readonly Backup[]): string | undefined {
  if (observed.clusterId !== generation.clusterId)
    return `the cluster ID is ${observed.clusterId}, but the last backups are from cluster ${generation.clusterId}`;
  for (const { id, manifest } of backupsFor('reference', backups)) {
    if (observed.revision < BigInt(manifest.revision))
      return `history moved back: the cluster is at revision ${observed.revision}, but backup ${id} is at ${manifest.revision}`;
    // After a restore with the same token and bumped revisions, only the raft term is lower.
    if (observed.raftTerm < BigInt(manifest.raftTerm))
      return `history moved back: the raft term is ${observed.raftTerm}, but it was ${manifest.raftTerm} at backup ${id}`;
    // The raft term of a young cluster is always low, but a restore also resets the raft index.
    const raftIndex = BigInt(manifest.history?.raftIndex ?? 0);
    if (entriesUpTo(observed.raftIndex) < entriesUpTo(raftIndex))
      return `history moved back: the raft index is ${raftIndexText(observed.raftIndex)}, but it was ${raftIndexText(raftIndex)} at backup ${id}`;
  }
  return undefined;
}

/** Without a quorum, members with the generation's cluster ID may be behind its backups only because they lag. */
export function mayJustLag({ clusterId, hasQuorum }: ObservedMembers, generation: Generation | undefined): boolean {
  return !hasQuorum && generation?.clusterId === clusterId;
}

/**
 * Returns why the stored backups do not belong to the observed cluster. Returns undefined if they do, if there are
 * none, or if a restore explains the difference.
 * @param observedAtMs the time of the observation; backups that finished later can have newer data
 */
export function foreignHistoryReason(catalog: Catalog, observed: ObservedMembers, observedAtMs: number): string | undefined {
  const generation = generationFor(catalog, observed.clusterId);
  const backups = catalog.backups.filter(({ timeMs, manifest }) => timeMs + manifest.timings.totalMs < observedAtMs);
  const hasBackup = backups.some(({ generationId }) => generationId === generation?.id);
  if (!hasBackup || mayJustLag(observed, generation) || isAnnounced(catalog, observed.clusterId)) return undefined;
  const detected = detectGeneration({ ...catalog, backups }, observed);
  return detected.kind === 'new' ? detected.reason : undefined;
}

// A copied VM has the IDs and the history of its original, so its first backup can continue the original's generation.
// That is a *fork*. Its only signs are that etcd has restarted, and that the retention rules changed at the same time.

/** Returns the backups of a generation after which a copy may have taken over, oldest first. */
export function backupsBeforeForks({ backups }: Pick<Catalog, 'backups'>, generationId: string | undefined): Backup[] {
  const own = backups.filter((backup) => backup.generationId === generationId && backup.manifest.retention !== undefined);
  return own.filter(({ manifest }, index) => {
    const next = own[index + 1]?.manifest;
    return next !== undefined && next.retention !== manifest.retention && next.raftTerm !== manifest.raftTerm;
  });
}

/** Whether a later generation has the rules that this one had before a fork. That one is then more likely the original. */
export function mayBeTakenByCopy(catalog: Catalog, { id, clusterId }: Generation): boolean {
  const rules = backupsBeforeForks(catalog, id).at(-1)?.manifest.retention;
  if (rules === undefined) return false;
  const later = generationsOutlivedBy(catalog, id).filter((each) => each.clusterId === clusterId);
  const laterIds = new Set(later.map((each) => each.id));
  return catalog.backups.some(({ generationId, manifest }) => laterIds.has(generationId) && manifest.retention === rules);
}

/**
 * Whether a copy has continued the generation of this cluster. The cluster is then still in the raft term of the backup
 * before the fork, which a rollback of its disk would have ended.
 */
export async function isOriginalOfFork(catalog: Catalog, cluster: LiveCluster): Promise<boolean> {
  const current = currentGeneration(catalog.generations);
  if (current?.state !== 'active') return false;
  const last = backupsBeforeForks(catalog, current.id).find(({ manifest }) => BigInt(manifest.raftTerm) === cluster.raftTerm);
  if (last === undefined || newGenerationReason(cluster, current, [last]) !== undefined) return false;
  return isUncontradicted(await cluster.compareRecords(last.manifest));
}
