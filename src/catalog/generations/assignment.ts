/**
 * Assigns a new backup to a generation. Before the stream, only the IDs and the counters of the members are known
 * ({@link assignGeneration}). That is not enough, because every etcd with default settings has the same IDs. So
 * {@link refineAssignment} later refines the assignment with the records of the snapshot.
 */
import type { HistoryComparison } from '../../format/history-comparison.ts';
import { newGenerationId, type RandomBytes } from '../../format/ids.ts';
import type { HistoryRelation } from '../../format/types.ts';
import { clusterText } from '../../util/names.ts';
import { newestFor } from '../choice.ts';
import type { Backup, Catalog } from '../types.ts';
import { type Announcement, isRestore, pendingAnnouncementOf } from './announcements.ts';
import { detectGeneration, mayJustLag, newGenerationReason } from './continuity.ts';
import { newestDataLossOf } from './emptied.ts';
import type { FactOf, NewFact } from './facts.ts';
import { backupToGoBackTo, CLONE_REMEDY, describeClone, howToRecover, howToRuleOutCopy } from './mismatch.ts';
import { generationFor } from './owner.ts';
import { OtherClusterError } from './refusal.ts';
import { currentGeneration, generationsOutlivedBy, isAccepted, isClone } from './states.ts';
import type { ObservedCluster, ObservedMembers } from './types.ts';

export interface GenerationAssignment {
  readonly generationId: string;
  readonly parent: Backup | undefined;
  readonly relation: HistoryRelation;
  /** Why this backup opens a generation, if it does. */
  readonly opens: string | undefined;
  /** A restore announced this generation, so no operator needs to accept it. */
  readonly announced: boolean;
  /** The reason to record, if the caller accepts this generation or an earlier one. */
  readonly accepts: string | undefined;
  /** Why it is unknown whether the history is the same. */
  readonly uncertainty: string | undefined;
}

export interface HistoryRequest {
  readonly cluster: string;
  /** Accept a different cluster, or a history that moved back, as a new generation. */
  readonly acceptCluster: boolean;
  /** `open`: the daemon starts a new generation and raises an alert. `refuse`: an operator decides. */
  readonly onNewGeneration: 'refuse' | 'open';
}

const ASSIGNMENT_DEFAULTS = { parent: undefined, opens: undefined, accepts: undefined, announced: false, uncertainty: undefined } as const;

/** @throws WardenError `refused` for a new generation that the caller must accept first */
export function assignGeneration(
  catalog: Catalog,
  observed: ObservedMembers,
  request: HistoryRequest,
  random: RandomBytes,
): GenerationAssignment {
  const detected = detectGeneration(catalog, observed);
  if (detected.kind === 'first') return { ...ASSIGNMENT_DEFAULTS, generationId: newGenerationId(random), relation: 'first' };
  if (detected.kind === 'same') {
    const { generationId } = detected;
    const parent = catalog.backups.find(({ id }) => id === detected.parent);
    const accepts = request.acceptCluster && leavesSomethingToAccept(catalog, generationId) ? 'backup --accept-cluster' : undefined;
    return { ...ASSIGNMENT_DEFAULTS, generationId, relation: 'assumed', parent, accepts };
  }

  const { previous, reason } = detected;
  if (!mayJustLag(observed, generationFor(catalog, observed.clusterId)))
    return openGeneration(catalog, observed.clusterId, reason, request, random);
  // A backup of the last copy of the data must not be refused.
  return {
    ...ASSIGNMENT_DEFAULTS,
    generationId: previous,
    relation: 'unknown',
    parent: catalog.backups.findLast(({ generationId }) => generationId === previous),
    accepts: request.acceptCluster ? reason : undefined,
    uncertainty: `${reason}; without a quorum, the member may just be lagging`,
  };
}

function leavesSomethingToAccept({ generations, discontinuities, owner }: Catalog, generationId: string): boolean {
  const isUnaccepted = generations.some((each) => each.id === generationId && !isAccepted(each));
  const isUncertain = discontinuities.some((each) => each.generationId === generationId && !each.accepted);
  const runsBesideOther = generations.at(-1)?.id !== generationId || generations.some(isClone);
  return isUnaccepted || isUncertain || (runsBesideOther && owner.kind !== 'assumed');
}

/**
 * @param comparison undefined if no earlier backup has records to compare
 * @throws WardenError `refused` for a new generation that the caller must accept first
 */
export function refineAssignment(
  assignment: GenerationAssignment,
  comparison: HistoryComparison | undefined,
  catalog: Catalog,
  clusterId: string,
  request: HistoryRequest,
  random: RandomBytes,
): GenerationAssignment {
  if (comparison === undefined) return assignment;
  if (comparison.kind === 'other')
    return openGeneration(catalog, clusterId, `${comparison.reason}, although both have the cluster ID ${clusterId}`, request, random);
  const { parent, relation } = assignment;
  // A restored cluster has the old records too, so matching records do not rule out a history that moved back.
  if (relation !== 'assumed') return assignment;
  if (comparison.kind === 'same') return { ...assignment, relation: 'same' };
  const reason = `no record of the last backup${parent === undefined ? '' : ` ${parent.id}`} is left`;
  const uncertainty = `${reason}, so this may be a different etcd cluster`;
  return { ...assignment, relation: 'unknown', accepts: request.acceptCluster ? reason : undefined, uncertainty };
}

/** For a cluster whose data was replaced after an operator had accepted or restored it. Its backup is still taken. */
export function withoutAcceptance(assignment: GenerationAssignment, { acceptCluster }: HistoryRequest): GenerationAssignment {
  const opens = `${assignment.opens}, but its data has been replaced since`;
  return { ...assignment, opens, announced: false, accepts: acceptCluster ? opens : undefined };
}

/** Returns the facts to store with a backup: the clones that it reveals, and the generation that the caller accepts with it. */
export function factsOfBackup(
  catalog: Catalog,
  { generationId, accepts }: Pick<GenerationAssignment, 'generationId' | 'accepts'>,
  { id: backup, clusterId }: { readonly id: string; readonly clusterId: string },
): NewFact[] {
  const outlived = generationsOutlivedBy(catalog, generationId);
  const clones = outlived.map((clone): NewFact => ({ kind: 'clone', generationId: clone.id, clusterId: clone.clusterId, backup }));
  return accepts === undefined ? clones : [...clones, { kind: 'acceptance', generationId, clusterId, backup, reason: accepts }];
}

function openGeneration(
  catalog: Catalog,
  clusterId: string,
  reason: string,
  request: HistoryRequest,
  random: RandomBytes,
): GenerationAssignment {
  const opened = { ...ASSIGNMENT_DEFAULTS, generationId: newGenerationId(random), relation: 'other' } as const;
  const announcement = pendingAnnouncementOf(catalog, clusterId);
  if (announcement !== undefined) return { ...opened, opens: `${reason}; ${describeOrigin(announcement)}`, announced: true };
  if (request.acceptCluster) return { ...opened, opens: reason, accepts: reason };
  if (request.onNewGeneration === 'refuse') throw mismatchError(catalog, request.cluster, clusterId, reason);
  return { ...opened, opens: reason };
}

function describeOrigin(fact: Announcement | FactOf<'succession'>): string {
  switch (fact.kind) {
    case 'succession':
      return `cluster ${fact.record.predecessor} was recovered on ${fact.record.time}`;
    case 'advance-acceptance':
      return `it was accepted on ${fact.time}`;
    case 'restore-without-record':
      return `it was restored on ${fact.time}`;
    case 'restore': {
      const { backup } = fact.record.source;
      return `it was restored on ${fact.time}${backup === undefined ? '' : ` from ${backup}`}`;
    }
  }
}

function mismatchError(catalog: Catalog, cluster: string, clusterId: string, reason: string): OtherClusterError {
  const lastWithData = newestDataLossOf(catalog)?.lastWithData;
  const accepted = lastWithData ?? backupToGoBackTo(catalog);
  const check = lastWithData === undefined ? howToRuleOutCopy(accepted, clusterId) : undefined;
  const first = check === undefined ? '' : `first ${check}. Then, `;
  const wayBack = accepted === undefined ? '' : `if the cluster has lost its data, ${howToRecover(accepted.id)}; `;
  const condition = lastWithData === undefined ? 'if you restored or rebuilt the cluster' : 'only after you have restored its data';
  return new OtherClusterError(
    'history',
    `cluster ${cluster} does not match its earlier backups: ${reason}`,
    `${first}${wayBack}${condition}, add --accept-cluster to \`backup\` or \`init\`. If it is a different cluster, correct the endpoints, or give it a name of its own: with --cluster, or under \`clusters\` if you use a configuration file`,
  );
}

// Refuses the backup of a clone: one that the stores have recorded, or one whose original still responds.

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
