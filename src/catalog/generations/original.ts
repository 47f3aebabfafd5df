/** Refuses the backup of a clone: one that the stores have recorded, or one whose original still responds. */
import { newestFor } from '../choice/selectors.ts';
import type { Catalog } from '../types.ts';
import { isRestore, pendingAnnouncementOf } from './announcements.ts';
import type { HistoryRequest } from './assignment.ts';
import { newGenerationReason } from './continuity.ts';
import { CLONE_REMEDY, describeClone } from './mismatch.ts';
import { generationFor } from './owner.ts';
import { OtherClusterError } from './refusal.ts';
import { currentGeneration } from './states.ts';
import type { ObservedCluster } from './types.ts';
import { clusterText } from '../../util/names.ts';

export interface ObservedMember extends ObservedCluster {
  readonly endpoint: string;
  readonly memberId: string;
  readonly hasLeader: boolean;
}

/** The cluster that is about to be backed up. A query returns undefined if the member does not respond. */
export interface BackupSource {
  readonly observed: ObservedCluster;
  readonly members: readonly ObservedMember[];
  /** Every address that the probe has tried. */
  readonly endpoints: readonly string[];
  readonly queryOwnMember: (endpoint: string) => Promise<ObservedMember | undefined>;
  /** The address comes from a store, so it must get no password. */
  readonly queryStoredAddress: (endpoint: string) => Promise<ObservedMember | undefined>;
}

/**
 * A schedule still backs up a cluster that only the stores call a clone, because its original may have stopped since.
 * @throws WardenError `refused`
 */
export async function refuseClone(catalog: Catalog, source: BackupSource, request: Pick<HistoryRequest, 'onNewGeneration'>): Promise<void> {
  const accept = '`etcd-warden backup --accept-cluster`';
  const generation = generationFor(catalog, source.observed.clusterId);
  if (generation?.state === 'clone' && request.onNewGeneration === 'refuse') {
    const { message, remedy } = describeClone(catalog, generation);
    throw new OtherClusterError('clone', message, `${remedy} ${accept}`, generation.id);
  }
  if (generation !== currentGeneration(catalog.generations)) return;

  const original = await findRunningOriginal(catalog, source);
  if (original === undefined) return;
  const message = `this cluster is a clone: the cluster that is backed up as ${clusterText(catalog.cluster)} is still running at ${original}`;
  throw new OtherClusterError('clone', message, `${CLONE_REMEDY} ${accept}`);
}

/**
 * After a restore or a restart, queries the member that sent the last backup.
 * @returns its address, if a separate cluster still continues the backups there
 */
export async function findRunningOriginal(catalog: Catalog, source: BackupSource): Promise<string | undefined> {
  const { observed, members, endpoints } = source;
  const current = currentGeneration(catalog.generations);
  if (current?.state !== 'active') return undefined;
  const last = newestFor('reference', catalog.backups, ({ generationId }) => generationId === current.id);
  const sender = last?.manifest.member;
  if (last === undefined || sender === undefined || endpoints.includes(sender.endpoint)) return undefined;

  // In a copied VM, a member has the IDs of the sender.
  const sameIds = members.find(({ clusterId, memberId }) => clusterId === current.clusterId && memberId === sender.id);
  const hasRestarted = sameIds !== undefined && observed.raftTerm !== BigInt(last.manifest.raftTerm);
  const announcement = pendingAnnouncementOf(catalog, observed.clusterId);
  const mayBeCopy = announcement === undefined ? hasRestarted : isRestore(announcement);
  if (!mayBeCopy) return undefined;

  const other = await source.queryStoredAddress(sender.endpoint);
  if (other === undefined || !other.hasLeader) return undefined;
  const continuesBackups = newGenerationReason(other, current, [last]) === undefined;
  if (!continuesBackups) return undefined;
  if (observed.clusterId !== current.clusterId) return sender.endpoint;
  return sameIds !== undefined && (await areTwoProcesses(sameIds, other, source)) ? sender.endpoint : undefined;
}

/** One member can have two addresses. Its counters then lie between those of an earlier and a later query. */
async function areTwoProcesses(sameIds: ObservedMember, other: ObservedMember, { queryOwnMember }: BackupSource): Promise<boolean> {
  if (sameIds.memberId !== other.memberId) return false;
  const later = await queryOwnMember(sameIds.endpoint);
  if (later === undefined) return false;
  const counters = ['raftTerm', 'raftIndex', 'revision'] as const;
  return counters.some((name) => other[name] < sameIds[name] || other[name] > later[name]);
}
