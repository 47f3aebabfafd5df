/**
 * Orders the generations of a catalog, and gives each its state. types.ts says what the states mean. Three words lead to
 * them, and each answers its own question about a generation:
 *
 * - *confirmed*: is it known to be the right cluster? Yes, if it is the first generation, or if an operator, a restore or
 *   a recovery has named it. Its backups are then never marked as emptied, however few keys they have. A restore or a
 *   recovery does not confirm a generation that started without its data.
 * - *accepted*: is it part of the cluster's history? Yes, if it is confirmed or started before one that is, unless it is a
 *   clone. Imported and superseded generations count too. Guards compare a cluster only with accepted backups.
 * - *decided*: has it replaced the earlier generations? Yes, if it is confirmed by something other than a restore. All
 *   earlier ones have then ended. A restore is not enough, because its source may still be running.
 *
 * An example, which states.test.ts replays. Each event starts a generation. The columns A to D show the states after it.
 *
 *   event                               the new generation is          A        B            C        D
 *   A takes the first backup            confirmed, accepted, decided   active
 *   B appears without an explanation    none of them                   active   unaccepted
 *   `restore` creates C                 confirmed, accepted            active   ended        active            (1)
 *   D is built, an operator accepts it  confirmed, accepted, decided   ended    ended        ended    active   (2)
 *
 * (1) B is now accepted, because it started before C. But nothing has confirmed B, so it has ended. A stays active: C may
 *     be a clone that runs beside it, so C's rules must not remove A's backups yet (foreign.ts).
 * (2) The operator says that D replaces the others, so their backups are D's past, which its rules prune.
 */
import { IMPORTED_GENERATION } from '../../format/ids.ts';
import { MAX_EARLIER_GENERATIONS } from '../../format/manifest.ts';
import { graphOf, type SuccessionGraph } from '../../format/succession-graph.ts';
import { type HistorySpan, historySpansOf, isCertainlyBefore } from '../history/order.ts';
import { type Backup, type Catalog, isImported } from '../types.ts';
import { announcedStartOf, announcementsIn, firstBackupsOf, isRestore } from './announcements.ts';
import { factsOfKind, type GenerationFact } from './facts.ts';
import { generationsWithLostRestore } from './restored-data.ts';
import { successionsOf } from './successions.ts';
import type { Generation, GenerationState } from './types.ts';

/** Here, the first backup of a generation stands for it. */
type First = Pick<Backup, 'id' | 'generationId' | 'timeMs' | 'manifest' | 'doubt'>;

/**
 * @param backups oldest first
 * @param facts oldest first
 */
export function generationsOf(backups: readonly First[], facts: readonly GenerationFact[]): Generation[] {
  const graph = graphOf(successionsOf({ facts }));
  const releasedIds = new Set(factsOfKind(facts, 'release').map(({ generationId }) => generationId));
  const confirmedIds = confirmedIdsOf(backups, facts);
  const firsts = firstBackupsOf(backups);
  const started = ownStartsOf(backups, facts);
  const own = withWinnerLast(started, graph);

  const lastConfirmed = started.findLastIndex(({ generationId }) => confirmedIds.has(generationId));
  const decisions = facts.filter((fact) => !isRestore(fact));
  const decidedIds = confirmedIdsOf(backups, decisions);
  const lastDecided = own.findLastIndex(({ generationId }) => decidedIds.has(generationId));

  function stateOf(first: First): GenerationState {
    if (isImported(first)) return 'imported';
    if (!own.includes(first)) return 'clone';
    const isSuperseded = graph.isSuperseded(first.manifest.clusterId);
    if (started.indexOf(first) > lastConfirmed && !isSuperseded) return 'unaccepted';
    if (first === own.at(-1)) return 'active';

    const isReplaced = isSuperseded || own.indexOf(first) < lastDecided;
    const wasSkipped = !confirmedIds.has(first.generationId);
    return isReplaced || wasSkipped || releasedIds.has(first.generationId) ? 'ended' : 'active';
  }

  const spans = historySpansOf(backups);
  const ownSpans = own.map(({ generationId }) => spans.get(generationId)!);
  const imported = firsts.filter(isImported);
  const clones = firsts.filter((first) => stateOf(first) === 'clone');
  return [...imported, ...clones, ...own].map((first) => ({
    id: first.generationId,
    clusterId: first.manifest.clusterId,
    firstId: first.id,
    state: stateOf(first),
    isReleased: releasedIds.has(first.generationId),
    isOrderKnown: !own.includes(first) || precedesLaterOnes(own.indexOf(first), ownSpans),
  }));
}

export function confirmedIdsOf(backups: readonly First[], facts: readonly GenerationFact[]): ReadonlySet<string> {
  const firsts = firstBackupsOf(backups).filter((backup) => !isImported(backup));
  const [oldest] = ownStartsOf(backups, facts);
  // No clock decides here, because the ID of a successor is never reused.
  const successors = successionsOf({ facts }).map(({ successor }) => firsts.find(({ manifest }) => manifest.clusterId === successor));
  const announced = announcementsIn(facts).map((announcement) => announcedStartOf(announcement, firsts));
  const lostIds = generationsWithLostRestore(backups);
  const restored = [...successors, ...announced].filter((first) => first !== undefined && !lostIds.has(first.generationId));
  const named = [oldest, ...restored, ...factsOfKind(facts, 'acceptance')];
  return new Set(named.flatMap((each) => each?.generationId ?? []));
}

/** Returns the generations that are neither imported nor clones, oldest first. */
function ownStartsOf(backups: readonly First[], facts: readonly GenerationFact[]): First[] {
  const cloneIds = cloneIdsOf(backups, facts);
  const firsts = firstBackupsOf(backups).filter((first) => !isImported(first) && !cloneIds.has(first.generationId));
  return withPromotedLast(firsts, facts);
}

/** The generation of a superseded cluster is not the current one, even if it started last. */
function withWinnerLast(started: readonly First[], graph: SuccessionGraph): readonly First[] {
  const winnerOver = (first: First | undefined): string | undefined => first && graph.supersededBy(first.manifest.clusterId);
  const winnerId = winnerOver(started.at(-1));
  const hasWinnerBackup = started.some(({ manifest }) => manifest.clusterId === winnerId);
  const current = started.findLast((first) => winnerOver(first) === undefined);
  if (current === undefined || !hasWinnerBackup) return started;
  return [...started.filter((first) => first !== current), current];
}

function precedesLaterOnes(position: number, spans: readonly HistorySpan[]): boolean {
  return spans.slice(position + 1).every((later) => isCertainlyBefore(spans[position]!, later));
}

export function isAccepted({ state }: Pick<Generation, 'state'>): boolean {
  return state !== 'clone' && state !== 'unaccepted';
}

export function isClone({ state }: Pick<Generation, 'state'>): boolean {
  return state === 'clone';
}

/** Returns the newest generation of the cluster's own backups. It is `active` or `unaccepted`. */
export function currentGeneration(generations: readonly Generation[]): Generation | undefined {
  const last = generations.at(-1);
  return last?.state === 'imported' ? undefined : last;
}

/** Returns the generations before the current one whose cluster may still be running, oldest first. */
export function earlierActiveGenerations(generations: readonly Generation[]): Generation[] {
  return generations.slice(0, -1).filter(({ state }) => state === 'active');
}

/** Returns the generations that turn out to be clones if this one takes another backup. */
export function generationsOutlivedBy({ generations }: Pick<Catalog, 'generations'>, generationId: string): Generation[] {
  const earlier = earlierActiveGenerations(generations).find(({ id }) => id === generationId);
  return earlier === undefined ? [] : generations.slice(generations.indexOf(earlier) + 1);
}

/** Returns the generations that precede this one, newest first, as manifests record them. */
export function earlierGenerationIds({ backups, generations }: Pick<Catalog, 'backups' | 'generations'>, generationId: string): string[] {
  const own = backups.filter((backup) => backup.generationId === generationId);
  // All existing generations precede one that starts now. Afterwards, only its manifests record which those were.
  const isNew = own.length === 0;
  const existing = isNew ? generations.filter((each) => !isClone(each)).map(({ id }) => id) : [];
  const recorded = (isNew ? backups : own).toReversed().flatMap(({ manifest }) => manifest.follows ?? []);
  const ids = [...new Set([...existing.toReversed(), ...recorded])];
  return ids.filter((id) => id !== generationId && id !== IMPORTED_GENERATION).slice(0, MAX_EARLIER_GENERATIONS);
}

// A *clone* is a generation that did not replace the one before it: that cluster took another backup afterwards, and
// recorded the fact. The backups of a clone are used only by their ID, until an operator accepts, or *promotes*, it.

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
function withPromotedLast<T extends Dated>(firsts: readonly T[], facts: readonly GenerationFact[]): T[] {
  let ordered = [...firsts];
  for (const { generationId, acceptedMs } of promotionsOf(facts).toSorted((a, b) => a.acceptedMs - b.acceptedMs)) {
    const promoted = ordered.filter((first) => first.generationId === generationId);
    const others = ordered.filter((first) => first.generationId !== generationId);
    const position = others.findLastIndex(({ timeMs }) => timeMs < acceptedMs) + 1;
    ordered = [...others.slice(0, position), ...promoted, ...others.slice(position)];
  }
  return ordered;
}
