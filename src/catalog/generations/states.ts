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
import { MAX_EARLIER_GENERATIONS } from '../../format/manifest.ts';
import { IMPORTED_GENERATION } from '../../format/ids.ts';
import { graphOf, type SuccessionGraph } from '../../format/succession-graph.ts';
import { type HistorySpan, historySpansOf, isCertainlyBefore } from '../history/order.ts';
import { type Backup, type Catalog, isImported } from '../types.ts';
import { announcedStartOf, announcementsIn, firstBackupsOf, isRestore } from './announcements.ts';
import { cloneIdsOf, withPromotedLast } from './clones.ts';
import { factsOfKind, type GenerationFact } from './facts.ts';
import { generationsWithLostRestore } from './restored-data.ts';
import { successionsOf } from './successions.ts';
import type { Generation, GenerationState } from './types.ts';

/** In this file, the first backup of a generation stands for it. */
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
