/**
 * Assigns a new backup to a generation. Before the stream, only the IDs and the counters of the members are known
 * ({@link assignGeneration}). That is not enough, because every etcd with default settings has the same IDs. So
 * {@link refineAssignment} later refines the assignment with the records of the snapshot.
 */
import type { HistoryComparison } from '../../format/history-comparison.ts';
import { newGenerationId, type RandomBytes } from '../../format/ids.ts';
import type { HistoryRelation } from '../../format/types.ts';
import type { Backup, Catalog } from '../types.ts';
import { type Announcement, pendingAnnouncementOf } from './announcements.ts';
import { detectGeneration, mayJustLag } from './continuity.ts';
import { newestDataLossOf } from './emptied.ts';
import type { FactOf, NewFact } from './facts.ts';
import { backupToGoBackTo, howToRecover, howToRuleOutCopy } from './mismatch.ts';
import { generationFor } from './owner.ts';
import { OtherClusterError } from './refusal.ts';
import { generationsOutlivedBy, isAccepted, isClone } from './states.ts';
import type { ObservedMembers } from './types.ts';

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
