/**
 * A restored or replaced cluster starts a new history under the same name. Each history has a lineage and forms a
 * generation. src/catalog/history/order.ts sorts them.
 */
import { IMPORTED_LINEAGE } from '../../format/ids.ts';
import { MAX_EARLIER_LINEAGES } from '../../format/manifest.ts';
import type { Acceptance } from '../../format/types.ts';
import { isCertainlyBefore } from './order.ts';
import { isImported, type Backup, type Catalog, type Generation } from '../types.ts';
import { supersededBy } from '../../format/succession.ts';
import { clusterIdsIn, relativesOf, successionsOf } from './successions.ts';
import { cloneLineagesOf, withPromotedLast } from './clones.ts';

/** Allows for clock skew, and for the last member being restored after the first backup. */
const CLOCK_TOLERANCE_MS = 600_000;

/**
 * Imported backups form the first generation, which is always accepted. So is the cluster's own first generation. A
 * later generation needs an `accept`, or the record of the restore or recovery that created it. Accepting a generation
 * also accepts all earlier ones.
 * @param backups oldest first
 */
export function generationsOf(
  backups: readonly Pick<Backup, 'id' | 'timeMs' | 'manifest' | 'doubt'>[],
  acceptances: readonly Acceptance[],
): Generation[] {
  const firsts = firstBackupsOf(backups);
  const started = startsOf(backups, acceptances);
  const clones = firsts.filter((first) => !isImported(first) && !started.includes(first));
  const records = successionsOf({ acceptances });
  const isSuperseded = ({ manifest }: Pick<Backup, 'manifest'>): boolean => supersededBy(records, manifest.clusterId) !== undefined;
  const accepted = confirmedLineages(backups, acceptances);
  const lastAccepted = started.findLastIndex(({ manifest }) => accepted.has(manifest.lineage));
  // The generation of a superseded cluster is not the current one, even if it started last.
  const current = started.findLast((first) => !isSuperseded(first));
  const hasWinner = started.some(({ manifest }) => supersededBy(records, started.at(-1)!.manifest.clusterId) === manifest.clusterId);
  const own = current !== undefined && hasWinner ? [...started.filter((first) => first !== current), current] : started;
  return [...firsts.filter(isImported), ...clones, ...own].map((first) => ({
    lineage: first.manifest.lineage,
    clusterId: first.manifest.clusterId,
    firstId: first.id,
    accepted: !clones.includes(first) && (started.indexOf(first) <= Math.max(0, lastAccepted) || isSuperseded(first)),
    released: acceptances.some(({ kind, lineage }) => kind === 'release' && lineage === first.manifest.lineage),
    ...(clones.includes(first) || isOrderKnown(first, own, backups) ? {} : { orderUnknown: true }),
    ...(clones.includes(first) && { clone: true }),
  }));
}

/** Returns the first backup of each generation that is neither imported nor a clone, oldest first. */
function startsOf<T extends Pick<Backup, 'id' | 'timeMs' | 'manifest'>>(backups: readonly T[], acceptances: readonly Acceptance[]): T[] {
  const clones = cloneLineagesOf(backups, acceptances);
  const firsts = firstBackupsOf(backups).filter((first) => !isImported(first) && !clones.has(first.manifest.lineage));
  return withPromotedLast(firsts, acceptances);
}

/** Returns the first lineage, and those that an operator, a restore or a recovery has named. Others are at most accepted with a later one. */
export function confirmedLineages(
  backups: readonly Pick<Backup, 'id' | 'timeMs' | 'manifest'>[],
  acceptances: readonly Acceptance[],
): ReadonlySet<string> {
  const started = firstBackupsOf(backups).filter((backup) => !isImported(backup));
  // No clock decides here, because the ID of a successor is never reused.
  const successors = successionsOf({ acceptances }).flatMap(
    ({ successor }) => started.find(({ manifest }) => manifest.clusterId === successor) ?? [],
  );
  return new Set([
    ...[...startsOf(backups, acceptances).slice(0, 1), ...successors].map(({ manifest }) => manifest.lineage),
    ...acceptances.flatMap((each) => acceptedLineage(each, started) ?? []),
  ]);
}

function isOrderKnown(
  first: Pick<Backup, 'manifest'>,
  own: readonly Pick<Backup, 'manifest'>[],
  backups: readonly Pick<Backup, 'timeMs' | 'manifest' | 'doubt'>[],
): boolean {
  if (isImported(first)) return true;
  const later = own.slice(own.findIndex(({ manifest }) => manifest.lineage === first.manifest.lineage) + 1);
  return later.every(({ manifest }) => isCertainlyBefore(backups, first.manifest.lineage, manifest.lineage));
}

/** Returns the newest generation of the cluster's own backups. */
export function currentGeneration(generations: readonly Generation[]): Generation | undefined {
  const last = generations.at(-1);
  return last?.lineage === IMPORTED_LINEAGE ? undefined : last;
}

/**
 * Returns the generation that a running cluster should continue. After a recovery, the old cluster and its successor
 * each continue their own, or they would start a new one with every backup. So do a clone and its original.
 */
export function generationFor(
  catalog: Pick<Catalog, 'generations' | 'acceptances' | 'running'>,
  clusterId: string | undefined,
): Generation | undefined {
  const identified = catalog.generations.find(({ lineage }) => lineage === catalog.running?.lineage);
  if (identified !== undefined) return identified;
  const current = currentGeneration(catalog.generations);
  if (current === undefined || clusterId === undefined) return current;
  const isBeside = relativesOf(catalog, clusterId).has(current.clusterId) || supersededBy(successionsOf(catalog), clusterId) !== undefined;
  const own = catalog.generations.findLast((each) => each.clusterId === clusterId && each.lineage !== IMPORTED_LINEAGE);
  return (isBeside || own?.clone === true ? own : undefined) ?? current;
}

/** Returns the number of voters before the restore that created the running cluster, if a backup recorded it. */
export function votersBeforeRestore(
  catalog: Pick<Catalog, 'backups' | 'generations' | 'acceptances'>,
  clusterId: string,
): number | undefined {
  const current = generationFor(catalog, clusterId);
  const isBackedUp = current?.clusterId === clusterId;
  if (isBackedUp ? !current.accepted : announcedRestore(catalog, clusterId) === undefined) return undefined;
  const earlier = catalog.generations.slice(0, isBackedUp ? catalog.generations.indexOf(current) : undefined).map(({ lineage }) => lineage);
  return catalog.backups.findLast((backup) => earlier.includes(backup.manifest.lineage) && backup.supersededBy === undefined)?.manifest
    .voters;
}

/** Returns the most voters that a backup recorded in the last generation of each cluster, by cluster ID. */
export function votersReached({ backups, generations }: Pick<Catalog, 'backups' | 'generations'>): Record<string, number> {
  const byLineage = Map.groupBy(backups, ({ manifest }) => manifest.lineage);
  const most = (lineage: string): number =>
    (byLineage.get(lineage) ?? []).reduce((max, { manifest }) => Math.max(max, manifest.voters ?? 0), 0);
  const own = generations.filter(({ lineage }) => lineage !== IMPORTED_LINEAGE);
  return Object.fromEntries(own.map(({ clusterId, lineage }) => [clusterId, most(lineage)]));
}

/** Returns the cluster ID of each accepted generation, oldest first, and then those of later restores that have no backup yet. */
export function acceptedClusterIds({
  backups,
  generations,
  acceptances,
}: Pick<Catalog, 'backups' | 'generations' | 'acceptances'>): string[] {
  const accepted = generations.filter((each) => each.accepted && each.lineage !== IMPORTED_LINEAGE);
  const newest = backups.findLast(({ manifest }) => manifest.lineage === accepted.at(-1)?.lineage);
  const restores = acceptances.filter(({ kind, time }) => kind === 'restore' && (newest === undefined || Date.parse(time) > newest.timeMs));
  // If a clone and its original compete for the same members, it is no clone: the old cluster has returned after a restore.
  const undecided = acceptances.slice(acceptances.findLastIndex(({ kind }) => kind === 'accept') + 1);
  const ofClones = undecided.filter(
    ({ kind, lineage, clusterId }) =>
      kind === 'restore' &&
      lineage === accepted.at(-1)?.lineage &&
      generations.some((each) => each.clone === true && each.clusterId === clusterId),
  );
  return [...accepted, ...ofClones, ...restores].flatMap(({ clusterId }) => clusterId ?? []);
}

/** Returns the lineages that precede this one, newest first, as manifests record them. */
export function earlierLineages({ backups, generations }: Pick<Catalog, 'backups' | 'generations'>, lineage: string): string[] {
  const own = backups.filter(({ manifest }) => manifest.lineage === lineage);
  // All existing generations precede a history that starts now. Afterwards, only its manifests record which those were.
  const before =
    own.length > 0
      ? []
      : generations
          .filter(({ clone }) => clone !== true)
          .map((each) => each.lineage)
          .reverse();
  const named = (own.length > 0 ? own : backups).toReversed().flatMap(({ manifest }) => manifest.follows ?? []);
  return [...new Set([...before, ...named])].filter((each) => each !== lineage && each !== IMPORTED_LINEAGE).slice(0, MAX_EARLIER_LINEAGES);
}

export type DetectedGeneration =
  /** The cluster has no backup yet. */
  | { readonly kind: 'first' }
  /** `parent` is the newest backup of this history. */
  | { readonly kind: 'same'; readonly lineage: string; readonly parent: string }
  /** `previous` is the lineage of the last generation. */
  | { readonly kind: 'new'; readonly reason: string; readonly previous: string };

/** The highest values across all members before the backup, because some members may lag. */
export interface ObservedCluster {
  readonly clusterId: string;
  readonly revision: bigint;
  readonly raftTerm: bigint;
  readonly raftIndex: bigint;
}

/**
 * Compares only the cluster ID, revision, raft term and raft index. src/catalog/history/fingerprints.ts later compares the
 * records in the snapshot.
 */
export function detectGeneration(
  catalog: Pick<Catalog, 'backups' | 'generations' | 'acceptances'>,
  observed: ObservedCluster,
): DetectedGeneration {
  const current = generationFor(catalog, observed.clusterId);
  if (current === undefined) return { kind: 'first' };
  const { lineage } = current;
  const backups = catalog.backups.filter(({ manifest }) => manifest.lineage === lineage);
  const reason = newGenerationReason(observed, current, backups);
  return reason === undefined ? { kind: 'same', lineage, parent: backups.at(-1)!.id } : { kind: 'new', previous: lineage, reason };
}

/** @returns undefined if the ID and the counters of the cluster are consistent with these backups */
export function newGenerationReason(observed: ObservedCluster, current: Generation, backups: readonly Backup[]): string | undefined {
  if (observed.clusterId !== current.clusterId)
    return `the cluster ID is ${observed.clusterId}, but the last backups are from cluster ${current.clusterId}`;
  // The revision and raft state of a suspect backup may be as damaged as its data.
  for (const { id, manifest } of backups.filter(({ suspect }) => suspect === undefined)) {
    if (observed.revision < BigInt(manifest.revision))
      return `history moved back: the cluster is at revision ${observed.revision}, but backup ${id} is at ${manifest.revision}`;
    // After a restore with the same token and bumped revisions, only the raft term is lower.
    if (observed.raftTerm < BigInt(manifest.raftTerm))
      return `history moved back: the raft term is ${observed.raftTerm}, but it was ${manifest.raftTerm} at backup ${id}`;
    // The raft term of a young cluster is always low, but a restore also resets the raft index.
    if (manifest.history !== undefined && observed.raftIndex < BigInt(manifest.history.raftIndex))
      return `history moved back: the raft index is ${observed.raftIndex}, but it was ${manifest.history.raftIndex} at backup ${id}`;
  }
  return undefined;
}

/**
 * Returns the newest restore that created a cluster with this ID, or the recovery that names it. Returns undefined if a history with this ID has
 * started since, because a further rollback then has a different cause.
 */
export function announcedRestore(
  { backups, acceptances }: Pick<Catalog, 'backups' | 'acceptances'>,
  clusterId: string,
): Acceptance | undefined {
  const recovery = acceptances.findLast(({ succession }) => succession !== undefined && clusterIdsIn([succession]).has(clusterId));
  if (recovery !== undefined && !backups.some(({ manifest }) => manifest.clusterId === clusterId)) return recovery;
  const announced = acceptances.findLast((each) => each.kind === 'restore' && each.clusterId === clusterId);
  if (announced === undefined) return undefined;
  const started = firstBackupsOf(backups).some(
    ({ timeMs, manifest }) => timeMs >= Date.parse(announced.time) && manifest.clusterId === clusterId,
  );
  return started ? undefined : announced;
}

/**
 * A restore cannot know the new lineage, so it accepts the first later history with its cluster ID. It accepts only
 * that history, because another restore can produce the same ID.
 */
function acceptedLineage(
  { kind, lineage, clusterId, time }: Acceptance,
  generations: readonly Pick<Backup, 'timeMs' | 'manifest'>[],
): string | undefined {
  if (kind !== 'restore') return kind === 'accept' ? lineage : undefined;
  const sameId = generations.filter(({ manifest }) => manifest.clusterId === clusterId);
  const ms = Date.parse(time);
  const started = sameId.find(({ timeMs }) => timeMs >= ms) ?? sameId.findLast(({ timeMs }) => timeMs >= ms - CLOCK_TOLERANCE_MS);
  return started?.manifest.lineage;
}

/** Returns the first backup of each lineage, oldest first. */
function firstBackupsOf<T extends Pick<Backup, 'manifest'>>(backups: readonly T[]): T[] {
  return [...Map.groupBy(backups, ({ manifest }) => manifest.lineage).values()].map(([first]) => first!);
}
