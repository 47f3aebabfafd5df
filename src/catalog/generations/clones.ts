/**
 * A *clone* is a generation that did not replace the one before it: that cluster took another backup afterwards, and
 * recorded the fact. The backups of a clone are used only by their ID, until an operator accepts, or *promotes*, it.
 */
import { type Backup, isImported } from '../types.ts';
import { factsOfKind, type GenerationFact } from './facts.ts';

type Dated = Pick<Backup, 'id' | 'generationId' | 'timeMs'>;

/** An operator has decided that a clone is the real cluster. */
export interface Promotion {
  readonly generationId: string;
  readonly clusterId: string;
  /** From this backup on, the other cluster is known to have run beside it. */
  readonly fromId: string;
  readonly acceptedMs: number;
}

export function promotionsOf(facts: readonly GenerationFact[]): Promotion[] {
  const acceptances = factsOfKind(facts, 'acceptance');
  return factsOfKind(facts, 'clone').flatMap(({ generationId, clusterId, backup }) => {
    const acceptance = acceptances.find((each) => each.generationId === generationId);
    if (acceptance === undefined || backup === undefined) return [];
    return { generationId, clusterId, fromId: backup, acceptedMs: Date.parse(acceptance.time) };
  });
}

/**
 * Returns the IDs of the generations that are clones now.
 * @param facts oldest first
 */
export function cloneIdsOf(
  backups: readonly Pick<Backup, 'generationId' | 'manifest'>[],
  facts: readonly GenerationFact[],
): ReadonlySet<string> {
  const acceptedIds = new Set(factsOfKind(facts, 'acceptance').map(({ generationId }) => generationId));
  const isUnaccepted = (id: string): boolean => !acceptedIds.has(id);
  const recordedIds = factsOfKind(facts, 'clone').map(({ generationId }) => generationId);
  const cloneIds = new Set(recordedIds.filter(isUnaccepted));
  if (cloneIds.size === 0) return cloneIds;

  const own = backups.filter((backup) => !isImported(backup));
  const generationIdsOf = (clusterId: string): string[] =>
    own.filter(({ manifest }) => manifest.clusterId === clusterId).map(({ generationId }) => generationId);
  // A clone that was recovered is still a clone.
  for (const { record } of factsOfKind(facts, 'succession')) {
    const recoveredIds = generationIdsOf(record.predecessor);
    const wasClone = recoveredIds.length > 0 && recoveredIds.every((id) => cloneIds.has(id));
    if (!wasClone) continue;
    for (const id of generationIdsOf(record.successor).filter(isUnaccepted)) cloneIds.add(id);
  }
  const hasOriginal = own.some(({ generationId }) => !cloneIds.has(generationId));
  return hasOriginal ? cloneIds : new Set();
}

/** Sets `clone` and `supersededBy`. After a promotion, what the other cluster stored meanwhile is superseded instead. */
export function withClonesMarked(backups: readonly Backup[], facts: readonly GenerationFact[]): Backup[] {
  const cloneIds = cloneIdsOf(backups, facts);
  const promotions = promotionsOf(facts);
  const original = backups.findLast((backup) => !isImported(backup) && !cloneIds.has(backup.generationId));
  return backups.map((backup) => {
    if (cloneIds.has(backup.generationId)) return { ...backup, clone: true, supersededBy: original?.manifest.clusterId };
    const winner = promotions.find((promotion) => isOverruled(backup, promotion));
    return { ...backup, clone: undefined, supersededBy: backup.supersededBy ?? winner?.clusterId };
  });
}

function isOverruled(backup: Dated, { generationId, fromId, acceptedMs }: Promotion): boolean {
  const isOfOtherCluster = !isImported(backup) && backup.generationId !== generationId;
  return isOfOtherCluster && backup.id >= fromId && backup.timeMs < acceptedMs;
}

/**
 * A promoted clone counts from its acceptance on, whenever it took its first backup.
 * @param firsts the first backup of each generation, oldest first
 */
export function withPromotedLast<T extends Dated>(firsts: readonly T[], facts: readonly GenerationFact[]): T[] {
  let ordered = [...firsts];
  for (const { generationId, acceptedMs } of promotionsOf(facts).toSorted((a, b) => a.acceptedMs - b.acceptedMs)) {
    const promoted = ordered.filter((first) => first.generationId === generationId);
    const others = ordered.filter((first) => first.generationId !== generationId);
    const position = others.findLastIndex(({ timeMs }) => timeMs < acceptedMs) + 1;
    ordered = [...others.slice(0, position), ...promoted, ...others.slice(position)];
  }
  return ordered;
}
