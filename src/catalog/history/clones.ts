/**
 * A *clone* is a generation that did not replace the one before it: that cluster took another backup afterwards, and
 * recorded the fact. The backups of a clone are used only by their ID, until an operator accepts it. Pure.
 */
import type { Acceptance } from '../../format/types.ts';
import { type Backup, isImported } from '../types.ts';

type Dated = Pick<Backup, 'id' | 'timeMs' | 'manifest'>;

/** An operator has decided that a clone is the real cluster. */
export interface Promotion {
  readonly lineage: string;
  readonly clusterId: string;
  /** The first backup that the other cluster took beside it. */
  readonly fromId: string;
  readonly acceptedMs: number;
}

export function promotionsOf(acceptances: readonly Acceptance[]): Promotion[] {
  return cloneFactsOf(acceptances).flatMap(({ lineage, clusterId, backup }) => {
    const accept = acceptances.find((each) => each.kind === 'accept' && each.lineage === lineage);
    if (accept === undefined || backup === undefined) return [];
    return { lineage, clusterId, fromId: backup, acceptedMs: Date.parse(accept.time) };
  });
}

export function cloneFactsOf(acceptances: readonly Acceptance[]): Acceptance[] {
  return acceptances.filter(({ kind }) => kind === 'clone');
}

/** @param acceptances oldest first */
export function cloneLineagesOf(backups: readonly Pick<Backup, 'manifest'>[], acceptances: readonly Acceptance[]): ReadonlySet<string> {
  const clones = new Set(cloneFactsOf(acceptances).map(({ lineage }) => lineage));
  if (clones.size === 0) return clones;
  const manifests = backups.filter((backup) => !isImported(backup)).map(({ manifest }) => manifest);
  const lineagesOf = (clusterId: string): string[] =>
    manifests.filter((each) => each.clusterId === clusterId).map(({ lineage }) => lineage);
  const accepted = new Set(acceptances.filter(({ kind }) => kind === 'accept').map(({ lineage }) => lineage));
  for (const lineage of accepted) clones.delete(lineage);

  // A clone that was recovered is still a clone.
  for (const { predecessor, successor } of acceptances.flatMap(({ succession }) => succession ?? [])) {
    const recovered = lineagesOf(predecessor);
    if (recovered.length === 0 || !recovered.every((lineage) => clones.has(lineage))) continue;
    for (const lineage of lineagesOf(successor)) if (!accepted.has(lineage)) clones.add(lineage);
  }
  const hasOriginal = manifests.some(({ lineage }) => !clones.has(lineage));
  return hasOriginal ? clones : new Set();
}

/** Sets `clone` and `supersededBy`. After a promotion, what the other cluster stored meanwhile is superseded instead. */
export function withClonesMarked(backups: readonly Backup[], acceptances: readonly Acceptance[]): Backup[] {
  const clones = cloneLineagesOf(backups, acceptances);
  const promotions = promotionsOf(acceptances);
  const original = backups.findLast((backup) => !isImported(backup) && !clones.has(backup.manifest.lineage));
  return backups.map((backup) => {
    if (clones.has(backup.manifest.lineage)) return { ...backup, clone: true, supersededBy: original?.manifest.clusterId };
    const winner = promotions.find((promotion) => isOverruled(backup, promotion));
    return { ...backup, clone: undefined, supersededBy: backup.supersededBy ?? winner?.clusterId };
  });
}

function isOverruled(backup: Dated, { lineage, fromId, acceptedMs }: Promotion): boolean {
  return !isImported(backup) && backup.manifest.lineage !== lineage && backup.id >= fromId && backup.timeMs < acceptedMs;
}

/**
 * A promoted clone counts from its acceptance on, whenever it took its first backup.
 * @param firsts the first backup of each generation, oldest first
 */
export function withPromotedLast<T extends Dated>(firsts: readonly T[], acceptances: readonly Acceptance[]): T[] {
  let ordered = [...firsts];
  for (const { lineage, acceptedMs } of promotionsOf(acceptances).toSorted((a, b) => a.acceptedMs - b.acceptedMs)) {
    const promoted = ordered.filter(({ manifest }) => manifest.lineage === lineage);
    const others = ordered.filter(({ manifest }) => manifest.lineage !== lineage);
    ordered = others.toSpliced(others.findLastIndex(({ timeMs }) => timeMs < acceptedMs) + 1, 0, ...promoted);
  }
  return ordered;
}
