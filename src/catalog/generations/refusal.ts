/**
 * A backup that is refused as another cluster's leaves a *refusal* on its host. It shows whose rules that host has, even
 * if a later `prune` has no endpoints or its etcd has stopped.
 */
import { WardenError } from '../../errors.ts';
import type { Catalog } from '../types.ts';
import { isRestore } from './announcements.ts';
import type { GenerationFact } from './facts.ts';
import { currentGeneration, isAccepted } from './states.ts';
import type { Generation } from './types.ts';

/** `history`: the cluster does not continue the backups. `clone`: it may, but its original runs beside it. */
export type RefusalCause = 'history' | 'clone';

export class OtherClusterError extends WardenError {
  readonly refusalCause: RefusalCause;
  readonly ownGenerationId: string | undefined;

  constructor(cause: RefusalCause, message: string, hint: string, ownGenerationId?: string) {
    super('refused', message, { hint });
    this.refusalCause = cause;
    this.ownGenerationId = ownGenerationId;
  }
}

export interface Refusal {
  readonly cause: RefusalCause;
  readonly time: string;
  readonly clusterId: string;
  /** The generations of other clusters. Their IDs identify the store, however its address is spelled or mounted. */
  readonly generationIds: readonly string[];
  /** The time of the last fact that had accepted this cluster ID. Comparing it needs no common clock. */
  readonly acceptedTime: string | undefined;
}

export function refusalOf(catalog: Catalog, clusterId: string, error: OtherClusterError, now: Date): Refusal {
  const cause = error.refusalCause;
  const hasDistinctId = currentGeneration(catalog.generations)?.clusterId !== clusterId;
  const isOwn = (generation: Generation): boolean =>
    generation.id === error.ownGenerationId || (hasDistinctId && generation.clusterId === clusterId);
  const others = catalog.generations.filter((generation) => generation.state !== 'imported' && !isOwn(generation));
  return {
    cause,
    time: now.toISOString(),
    clusterId,
    generationIds: others.map(({ id }) => id),
    acceptedTime: lastAcceptedTimeOf(catalog, { cause, clusterId }),
  };
}

/** Whether the refusal is about this catalog, and the refused cluster has not been accepted since, on any host. */
export function isInForce(refusal: Refusal, catalog: Catalog): boolean {
  if (!concerns(refusal, catalog)) return false;
  const isAcceptedSince = (lastAcceptedTimeOf(catalog, refusal) ?? '') > (refusal.acceptedTime ?? '');
  const own = generationOfRefused(refusal, catalog);
  const hasTakenOver = own !== undefined && own === currentGeneration(catalog.generations) && isAccepted(own);
  return !isAcceptedSince && !hasTakenOver;
}

export function concerns({ generationIds }: Refusal, { generations }: Pick<Catalog, 'generations'>): boolean {
  return generations.some(({ id }) => generationIds.includes(id));
}

/** The refused cluster can have a generation, because a schedule stores the backups that the command refuses. */
export function generationOfRefused({ clusterId, generationIds }: Refusal, { generations }: Catalog): Generation | undefined {
  return generations.findLast((each) => each.state !== 'imported' && each.clusterId === clusterId && !generationIds.includes(each.id));
}

function lastAcceptedTimeOf({ facts }: Catalog, { cause, clusterId }: Pick<Refusal, 'cause' | 'clusterId'>): string | undefined {
  function accepts(fact: GenerationFact): boolean {
    // A restore explains another history, but it is also how a clone is made.
    if (isRestore(fact)) return cause === 'history';
    return fact.kind === 'acceptance' || fact.kind === 'advance-acceptance' || fact.kind === 'succession';
  }
  return facts.findLast((fact) => fact.clusterId === clusterId && accepts(fact))?.time;
}
