/**
 * Whose backup is it? Several clusters can write to one name in a store: after a restore, a recovery or a rollback, or
 * because an operator has copied the configuration. The backups of one history form a *generation*, and the generation
 * of the cluster that a process works for is the *owner* of its catalog. An owner's retention rules must not remove
 * the backups of another cluster that may still be running.
 *
 * An example, which generations.test.ts replays. Production keeps its last 3 backups. Staging is restored from one of
 * them, by mistake with production's name and store, and keeps only its last backup. Neither can reach the other. Each
 * prunes after its backup, and rules count each generation separately.
 *
 *   time   event                          new fact     generation P   generation S   `latest`   removed
 *   01:00  production takes p1                         active                        p1
 *   02:00  production takes p2                         active                        p2
 *   03:00  production takes p3                         active                        p3
 *   03:30  staging is restored, prunes    restore      active                        p3         nothing (1)
 *   04:00  staging takes s1                            active         active         s1         nothing (2)
 *   05:00  production takes p4            clone        active         clone          p4         p1      (3)
 *   06:00  staging takes s2                            active         clone          p4         s1      (4)
 *   06:30  `prune` without endpoints                   active         clone          p4         nothing (5)
 *   06:45  `accept-cluster` on staging    acceptance   ended          active         s2                 (6)
 *
 * (1) The endpoints lead to the restored cluster, which has no generation yet. The owner is unknown, so every backup is
 *     *foreign*: these rules must not remove it.
 * (2) The restore has announced S, so S is accepted. But a restore may create a clone, so it does not end P. Staging's
 *     rule would remove p1 and p2; they are foreign.
 * (3) Production compares itself with both generations, and is identified as P. So S did not replace P, and this backup
 *     records that S is a clone. Production's rule removes p1, and never s1.
 * (4) Staging is identified as S, so its rule applies only to S.
 * (5) Nothing shows whose rules these are, so the owner is unknown again.
 * (6) An operator decides that staging replaces production. P was seen running, so its backups stay foreign until it
 *     has had none for 32 days, or is released.
 *
 * | question                                                | file                                             |
 * |---------------------------------------------------------|--------------------------------------------------|
 * | What do the stores record?                              | facts.ts                                         |
 * | Which state does each generation have?                  | states.ts, with announcements.ts                 |
 * | Who is the owner?                                       | owner.ts, with identify.ts and continuity.ts     |
 * | Is there evidence that the owner is a stranger?         | evidence.ts, with refusal.ts                     |
 * | What must the owner's rules not remove?                 | foreign.ts, with continuity.ts                   |
 * | Which generation does a new backup get?                 | assignment.ts, which refuses a clone first       |
 * | Which backups are marked within their generation?       | successions.ts, emptied.ts, this file            |
 * | What do other commands learn, and what are users told?  | cluster-ids.ts, mismatch.ts                      |
 *
 * This directory is pure. src/changes/probe-owner.ts measures the running cluster for it, and src/backup/cleanup/ask-owner.ts
 * turns the result into the clearance that every removal needs. Foreign backups are pinned by src/backup/cleanup/verdicts.ts,
 * and their change log by src/changes/retention.ts. src/retention applies the rules.
 */
import { graphOf } from '../../format/succession-graph.ts';
import { compareManifests } from '../history/fingerprints.ts';
import { sortByDataAge } from '../history/order.ts';
import type { Backup, Catalog } from '../types.ts';
import { firstBackupsOf } from './announcements.ts';
import { withEmptiedMarked } from './emptied.ts';
import { type FactOf, factsOfKind, type GenerationFact } from './facts.ts';
import { cloneIdsOf, confirmedIdsOf, generationsOf, withClonesMarked } from './states.ts';
import { isAfterRecovery, successionsOf, supersederOf } from './successions.ts';
import type { Discontinuity, Generation } from './types.ts';

type Listed = Omit<Backup, 'asOfMs'>;

/** Orders the backups, marks those that are used only by their ID, and gives each generation its state. */
export function sortIntoGenerations(
  listed: readonly Listed[],
  unsortedFacts: readonly GenerationFact[],
): Pick<Catalog, 'backups' | 'generations' | 'discontinuities' | 'facts'> {
  const facts = unsortedFacts.toSorted((a, b) => a.time.localeCompare(b.time));
  const backups = withMarks(inOrder(listed, facts), facts);
  const generations = generationsOf(backups, facts);
  return { backups, generations, discontinuities: discontinuitiesOf(backups, generations, facts), facts };
}

function inOrder(listed: readonly Listed[], facts: readonly GenerationFact[]): Backup[] {
  const records = successionsOf({ facts });
  const wasEverClone = new Set([...cloneIdsOf(listed, facts), ...factsOfKind(facts, 'clone').map(({ generationId }) => generationId)]);
  const ranBesideOther = (backup: Listed): boolean =>
    wasEverClone.has(backup.generationId) || records.some((record) => isAfterRecovery(backup, record));
  return sortByDataAge(withConcurrentStartsMerged(listed), ranBesideOther);
}

/** Each mark depends on those before it: a superseded backup, for example, makes no later one look emptied. */
function withMarks(ordered: readonly Backup[], facts: readonly GenerationFact[]): Backup[] {
  const graph = graphOf(successionsOf({ facts }));
  const withSuperseded = ordered.map((backup) => ({ ...backup, supersededBy: supersederOf(backup, graph) }));
  const withClones = withClonesMarked(withSuperseded, facts);
  const withLagging = withLaggingMarked(withClones);
  return withEmptiedMarked(withLagging, confirmedIdsOf(ordered, facts), facts);
}

// A *discontinuity* is a backup whose history may differ from that of earlier backups in its generation, because none of
// their records was left to compare. Retention keeps the newest verified backup before it, until an operator accepts it.

type ListedManifest = Pick<Backup, 'id' | 'generationId' | 'manifest'>;

/** @param backups oldest first */
function discontinuitiesOf(
  backups: readonly (ListedManifest & Pick<Backup, 'asOfMs'>)[],
  generations: readonly Generation[],
  facts: readonly GenerationFact[],
): Discontinuity[] {
  const positionOf = (generationId: string): number => generations.findIndex(({ id }) => id === generationId);
  function covers(acceptance: FactOf<'acceptance'>, { id, generationId }: ListedManifest): boolean {
    // Accepting a later generation also accepts everything before it.
    if (acceptance.generationId !== generationId) return positionOf(acceptance.generationId) > positionOf(generationId);
    return acceptance.backup !== undefined && acceptance.backup >= id;
  }

  const acceptances = factsOfKind(facts, 'acceptance');
  return backups
    .filter(({ manifest }) => manifest.history?.relation === 'unknown')
    .map((backup) => {
      const { id, asOfMs, generationId } = backup;
      return { id, asOfMs, generationId, accepted: acceptances.some((acceptance) => covers(acceptance, backup)) };
    });
}

/**
 * Two concurrent first backups are unaware of each other, so each starts a generation. If their records show the same
 * history, the later generation joins the earlier one.
 */
function withConcurrentStartsMerged<T extends ListedManifest>(backups: readonly T[]): T[] {
  const joins = new Map<string, string>();
  const firsts = firstBackupsOf(backups);
  for (const [index, { generationId, manifest }] of firsts.entries()) {
    if (manifest.history?.relation !== 'first') continue;
    const hasSameHistory = (other: T): boolean =>
      other.manifest.history !== undefined && compareManifests(other.manifest, manifest).kind === 'same';
    const earlierId = firsts.slice(0, index).find(hasSameHistory)?.generationId;
    if (earlierId !== undefined) joins.set(generationId, joins.get(earlierId) ?? earlierId);
  }
  return backups.map((backup) => {
    const generationId = joins.get(backup.generationId);
    return generationId === undefined ? backup : { ...backup, generationId, manifest: { ...backup.manifest, lineage: generationId } };
  });
}

// Finds backups that have older data than an earlier backup. Without quorum, a member that missed writes is still backed
// up. Its backup is a discontinuity, so it is sorted by its time, after the backup that has those writes.

/**
 * Sets `behind`.
 * @param backups oldest first
 */
function withLaggingMarked(backups: readonly Backup[]): Backup[] {
  const discontinuousGenerations = new Set<string>();
  const newestByGeneration = new Map<string, Backup>();
  return backups.map((backup) => {
    const { generationId } = backup;
    const { revision, history } = backup.manifest;
    if (history?.relation === 'unknown') discontinuousGenerations.add(generationId);

    const newest = newestByGeneration.get(generationId);
    const hasLowerRevision = newest !== undefined && BigInt(revision) < BigInt(newest.manifest.revision);
    if (hasLowerRevision && discontinuousGenerations.has(generationId)) return { ...backup, behind: newest.id };

    const isRestorable = backup.supersededBy === undefined && backup.copies.some(({ verified }) => verified);
    if (isRestorable) newestByGeneration.set(generationId, backup);
    return backup;
  });
}
