/**
 * Assigns a backup to a lineage. Before the stream, only the IDs, revisions, raft terms and raft indexes of the members
 * are known ({@link assignLineage}). That is not enough, because every etcd with default settings has the same IDs. So
 * {@link refineAssignment} later refines the assignment with the records of the snapshot.
 */
import { newestAcceptedBackup } from '../../catalog/eligible.ts';
import type { Comparison } from '../../catalog/history/fingerprints.ts';
import { announcedRestore, detectGeneration, generationFor } from '../../catalog/history/generations.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { refused } from '../../errors.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { newLineage, type RandomBytes } from '../../format/ids.ts';
import type { HistoryRelation } from '../../format/types.ts';
import { howToRecover } from '../inventory/mismatch.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';

export interface LineageAssignment {
  readonly lineage: string;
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
export function assignLineage(catalog: Catalog, view: ClusterView, request: HistoryRequest, random: RandomBytes): LineageAssignment {
  const observed = observedClusterOf(view);
  const verdict = detectGeneration(catalog, observed);
  if (verdict.kind === 'first') return { ...ASSIGNMENT_DEFAULTS, lineage: newLineage(random), relation: 'first' };
  const current = generationFor(catalog, observed.clusterId);
  if (verdict.kind === 'same') {
    const { lineage, parent } = verdict;
    const isUncertain = catalog.discontinuities.some((discontinuity) => discontinuity.lineage === lineage && !discontinuity.accepted);
    const isBesideOther =
      catalog.running !== undefined && (current !== catalog.generations.at(-1) || catalog.generations.some(({ clone }) => clone === true));
    const accepts =
      request.acceptCluster && (current?.accepted === false || isUncertain || isBesideOther) ? 'backup --accept-cluster' : undefined;
    return { ...ASSIGNMENT_DEFAULTS, lineage, relation: 'assumed', parent: catalog.backups.find(({ id }) => id === parent), accepts };
  }
  const { previous, reason } = verdict;
  if (view.quorum || current?.clusterId !== observed.clusterId) return newHistory(catalog, observed.clusterId, reason, request, random);
  // Without quorum, the remaining members may be lagging. A backup of the last copy of the data must not be refused.
  return {
    ...ASSIGNMENT_DEFAULTS,
    lineage: previous,
    relation: 'unknown',
    parent: catalog.backups.findLast(({ manifest }) => manifest.lineage === previous),
    accepts: request.acceptCluster ? reason : undefined,
    uncertainty: `${reason}; without a quorum, the member may just be lagging`,
  };
}

/**
 * @param comparison undefined if no earlier backup has records to compare
 * @throws WardenError `refused` for a new generation that the caller must accept first
 */
export function refineAssignment(
  assignment: LineageAssignment,
  comparison: Comparison | undefined,
  catalog: Catalog,
  clusterId: string,
  request: HistoryRequest,
  random: RandomBytes,
): LineageAssignment {
  if (comparison === undefined) return assignment;
  if (comparison.kind === 'other')
    return newHistory(catalog, clusterId, `${comparison.reason}, although both have the cluster ID ${clusterId}`, request, random);
  const { parent, relation } = assignment;
  // A restored cluster has the old records too, so matching records do not rule out a history that moved back.
  if (relation !== 'assumed') return assignment;
  if (comparison.kind === 'same') return { ...assignment, relation: 'same' };
  const reason = `no record of the last backup${parent === undefined ? '' : ` ${parent.id}`} is left`;
  const uncertainty = `${reason}, so this may be a different etcd cluster`;
  return { ...assignment, relation: 'unknown', accepts: request.acceptCluster ? reason : undefined, uncertainty };
}

/**
 * Returns why the stored backups do not belong to the observed cluster. Returns undefined if they do, if there are
 * none, or if a restore explains the difference.
 * @param observedAtMs the time of the observation; backups that finished later can have newer data
 */
export function foreignHistoryReason(catalog: Catalog, view: ClusterView, observedAtMs: number): string | undefined {
  const observed = observedClusterOf(view);
  const current = generationFor(catalog, observed.clusterId);
  const backups = catalog.backups.filter(({ timeMs, manifest }) => timeMs + manifest.timings.totalMs < observedAtMs);
  if (!backups.some(({ manifest }) => manifest.lineage === current?.lineage)) return undefined;
  // Without quorum, the responding members may just be lagging.
  if (!view.quorum && current?.clusterId === observed.clusterId) return undefined;
  const verdict = detectGeneration({ ...catalog, backups }, observed);
  return verdict.kind === 'new' && announcedRestore(catalog, observed.clusterId) === undefined ? verdict.reason : undefined;
}

function newHistory(catalog: Catalog, clusterId: string, reason: string, request: HistoryRequest, random: RandomBytes): LineageAssignment {
  const opened = { ...ASSIGNMENT_DEFAULTS, lineage: newLineage(random), relation: 'other' } as const;
  const restored = announcedRestore(catalog, clusterId);
  if (restored !== undefined) {
    const source = restored.restore?.source.backup;
    // `accept-cluster` writes the same fact, with its reason.
    const how = restored.restore === undefined && restored.reason !== undefined ? 'accepted' : 'restored';
    const recovery = restored.succession;
    if (recovery !== undefined)
      return { ...opened, opens: `${reason}; cluster ${recovery.predecessor} was recovered on ${recovery.time}`, announced: true };
    const opens = `${reason}; it was ${how} on ${restored.time}${source === undefined ? '' : ` from ${source}`}`;
    return { ...opened, opens, announced: true };
  }
  if (request.onNewGeneration === 'refuse' && !request.acceptCluster) {
    const accepted = newestAcceptedBackup(catalog);
    const wayBack = accepted === undefined ? '' : `if it has lost its data, ${howToRecover(accepted.id)}; `;
    throw refused(
      `cluster ${request.cluster} does not match its earlier backups: ${reason}`,
      `${wayBack}if you restored or rebuilt the cluster, add --accept-cluster. If it is a different cluster, correct the endpoints, or give it a name of its own: with --cluster, or under \`clusters\` if you use a configuration file`,
    );
  }
  return { ...opened, opens: reason, accepts: request.acceptCluster ? reason : undefined };
}
