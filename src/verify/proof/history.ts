/**
 * Derives the proof history from the stored backups: which members were queried, how long they took, which members disagree,
 * and which backups have no proof yet.
 */
import { backupsFor } from '../../catalog/choice.ts';
import { hasCompleteCopy } from '../../catalog/copies.ts';
import { currentDisagreement } from '../../catalog/majority.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { windowAt } from '../../config/time-window.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { errorDetails } from '../../errors.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { namesIn, sideOf, statusesOf } from '../../etcd/cluster/cluster-view.ts';
import type { ClusterAccess, ClusterView, MemberStatus } from '../../etcd/types.ts';
import type { Manifest } from '../../format/types.ts';
import { requireKnownSchema, type Versioned } from '../../mvcc/schema.ts';
import { maximum } from '../../util/values.ts';
import { type PastProof, planProof, type ProofPlan } from './policy.ts';

export interface ProofHistory {
  /** Oldest first. */
  readonly proofs: readonly PastProof[];
  /** Time of the oldest backup of this generation. */
  readonly sinceMs: number | undefined;
  /** Set while members disagree. */
  readonly disagreement: Manifest['disagreement'] | undefined;
}

export function proofHistory(catalog: Pick<Catalog, 'backups'>, generationId: string | undefined): ProofHistory {
  const backups = catalog.backups.filter((backup) => backup.generationId === generationId);
  return { proofs: backups.flatMap(pastProof), sinceMs: backups[0]?.timeMs, disagreement: currentDisagreement(backups) };
}

function pastProof({ timeMs, manifest, proof }: Backup): PastProof[] {
  const { disagreement } = manifest;
  if (proof === undefined && disagreement === undefined) return [];
  const members = [...(proof?.members ?? []), ...(disagreement?.members ?? [])];
  return [{ timeMs, members, tookMs: proof?.tookMs, bytes: proof?.bytes, keyCount: manifest.keyCount ?? 0 }];
}

/** What is known about the keys of a snapshot before they are counted. */
export interface KeyEstimate {
  /** An upper bound on the number of keys written since a revision. Records in free pages count too. */
  since(revision: bigint): number;
  readonly bytes: number;
}

/**
 * Estimates the number of keys: the count of the newest backup that has one, plus the keys written since.
 * @param inUse the size of the file without free pages
 */
export function expectedKeys(
  { backups }: Pick<Catalog, 'backups'>,
  generationId: string | undefined,
  keys: KeyEstimate,
  inUse: number,
): number {
  const last = backups.findLast((backup) => backup.generationId === generationId && backup.manifest.keyCount !== undefined)?.manifest;
  const since = keys.since(last === undefined ? 0n : BigInt(last.revision));
  return (last?.keyCount ?? 0) + Math.round(since * Math.min(1, inUse / Math.max(1, keys.bytes)));
}

/** A backup that is unproved for one of these reasons can never be proved. */
const PERMANENT_UNPROVED_CODES: ReadonlySet<string> = new Set(['disabled', 'damaged', 'differs', 'imported', 'revision-compacted']);
/** The revisions of older backups are probably compacted. */
const MAX_PROVABLE_BACKUPS = 3;

/** Backups of this generation that members may still confirm, newest first. */
export function provableBackups(catalog: Pick<Catalog, 'backups'>, generationId: string | undefined): Backup[] {
  return backupsFor('reference', catalog.backups)
    .filter((backup) => {
      const { manifest, proof, copies } = backup;
      const { unproved } = manifest;
      const isOpen = proof === undefined && unproved !== undefined && !PERMANENT_UNPROVED_CODES.has(unproved.code);
      // Ignore the recorded code, because this version may know the schema.
      const isKnown = unprovableSchema(manifest) === undefined;
      return backup.generationId === generationId && isOpen && isKnown && copies.some(({ store }) => hasCompleteCopy(backup, store));
    })
    .slice(-MAX_PROVABLE_BACKUPS)
    .reverse();
}

/**
 * A newer etcd may compute HashKV differently, and the mismatch would look like damage. So its members are not queried.
 * @returns undefined if the schema is known
 */
export function unprovableSchema(found: Versioned): { readonly code: string; readonly reason: string } | undefined {
  try {
    requireKnownSchema(found, 'its proof');
    return undefined;
  } catch (error) {
    const { code, message } = errorDetails(error);
    return { code, reason: message };
  }
}

// Plans a proof from the current state of the members and from earlier proofs.

export interface PlanContext {
  readonly cluster: ClusterConfig;
  readonly access: ClusterAccess;
  readonly view: ClusterView;
  readonly catalog: Catalog;
  readonly generationId: string | undefined;
  /** The number of keys, or the input for an estimate if they have not been counted yet. */
  readonly keys: number | KeyEstimate;
  /** The name of the member that streamed the snapshot. */
  readonly source?: string | undefined;
  readonly context: JobContext;
}

/** @throws only when the signal aborts */
export async function prepareProofPlan({
  cluster,
  access,
  view,
  catalog,
  generationId,
  keys,
  source,
  context,
}: PlanContext): Promise<ProofPlan> {
  // On another side, the same revision stands for different data, or does not exist.
  const otherSides = view.divergence?.filter((side) => source !== undefined && !namesIn(side).includes(source));
  const members = view.members.filter(({ id }) => sideOf(otherSides, id) === undefined);
  const statuses = await refreshStatuses(access, { ...view, members }, context.signal);
  const { proofs, sinceMs, disagreement } = proofHistory(catalog, generationId);
  const inUse = maximum([0, ...statuses.map(({ dbSizeInUse }) => dbSizeInUse)]);
  const nowMs = context.now().getTime();
  return planProof({
    statuses,
    keyCount: typeof keys === 'number' ? keys : expectedKeys(catalog, generationId, keys, inUse),
    history: proofs,
    sinceMs,
    disagreeing: disagreement?.members ?? [],
    source,
    config: cluster.proof,
    nowMs,
    inWindow: windowAt(cluster.proof.window, nowMs).open,
  });
}

/**
 * Queries the members again, because one may have gone down or become the leader since.
 * @throws only when the signal aborts
 */
export async function refreshStatuses(access: ClusterAccess, view: ClusterView, signal: AbortSignal): Promise<MemberStatus[]> {
  const fresh = await Promise.all(statusesOf(view).map((status) => refreshStatus(access, status, signal)));
  return fresh.flat();
}

async function refreshStatus(access: ClusterAccess, known: MemberStatus, signal: AbortSignal): Promise<MemberStatus[]> {
  // Another member may respond at this address.
  if (known.balanced === true) return [known];
  try {
    const status = await withMember(access, known.endpoint, (client) => client.status(signal));
    // Only the member list has the name.
    return status.memberId === known.memberId && status.clusterId === known.clusterId ? [{ ...status, name: known.name }] : [];
  } catch {
    signal.throwIfAborted();
    return [];
  }
}
