/** Decides whether a requested time lies in a gap of the change log, and refuses it. Pure. */
import { acceptedBackups, isEligible } from '../../catalog/eligible.ts';
import { factsOfKind } from '../../catalog/generations/facts.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { type Base, continuedRanges, type TimeBracket, type TimeMark } from '../../changes/point-in-time.ts';
import type { RevisionRange } from '../../changes/segments/segments.ts';
import { refused, type WardenError } from '../../errors.ts';
import { minimum } from '../../util/arrays.ts';

/** The stores lack writes that the cluster may have had at the requested time. */
export interface Gap {
  /** Says what is missing. */
  readonly reason: string;
  /** The arguments that name the last point before the gap: a backup ID, and its revision if that is needed. */
  readonly before: readonly string[];
  /** The same for the first point after the gap, if there is one. */
  readonly after: readonly string[] | undefined;
}

/** What the stores have of one generation around a time. */
export interface GapEvidence {
  readonly timeMs: number;
  /** The newest revision that can be restored and existed at that time. */
  readonly revision: bigint;
  readonly bracket: TimeBracket;
  /** The time marks of the change log and of the base backups. */
  readonly marks: readonly TimeMark[];
  readonly bases: readonly Base[];
  readonly segments: readonly RevisionRange[];
  /** The damaged segments that have no usable copy. */
  readonly lost: readonly RevisionRange[];
}

/**
 * - `exact`: `revision` is the data of that time.
 * - `unrecorded`: the time is before the recovery window, or after recording was turned off. Only backups exist there.
 * - `gap`: later writes exist, and the change log lacks the next one.
 * - `end`: nothing is stored after `revision`. The cluster may have been idle.
 */
export type Placement = 'exact' | 'unrecorded' | 'gap' | 'end';

export function placementOf(evidence: GapEvidence): Placement {
  const { timeMs, revision, bracket, marks, bases, segments, lost } = evidence;
  const wasStillNewest = marks.some((mark) => mark.revision === revision && mark.timeMs >= timeMs);
  if (wasStillNewest) return 'exact';
  if (!isWithinRecording(evidence)) return 'unrecorded';
  if (bracket.before.revision > revision) return 'gap';

  const hasNextChange = segments.some(({ first, last }) => first <= revision + 1n && last > revision);
  if (hasNextChange) return 'exact';
  const hasLaterBackup = bracket.after !== undefined || bases.some((base) => base.revision > revision);
  const hasLaterSegment = [...segments, ...lost].some(({ last }) => last > revision);
  return hasLaterBackup || hasLaterSegment ? 'gap' : 'end';
}

function isWithinRecording({ revision, bracket, bases, segments, lost }: GapEvidence): boolean {
  const recorded = [...segments, ...lost];
  const hasStopped = recorded.every(({ last }) => last < revision);
  if (hasStopped) return false;
  // Retention keeps older backups, and the oldest segment may start before its base backup.
  const [oldest] = continuedRanges(bases, recorded);
  if (oldest !== undefined) return oldest.first <= revision;
  return recorded.some(({ first }) => first <= bracket.before.revision);
}

/** Returns the first backup of the cluster that has replaced the cluster of `base`, unless that is known to have happened after the time. */
export function findReplacement(catalog: Catalog, base: Backup, timeMs: number): Backup | undefined {
  const next = acceptedBackups(catalog).find((backup) => isEligible(backup) && backup.timeMs > timeMs);
  if (next === undefined || next.generationId === base.generationId) return undefined;
  const creationTimes = factsOfKind(catalog.facts, 'restore', 'succession')
    .filter(({ clusterId }) => clusterId === next.manifest.clusterId)
    .map((fact) => Date.parse(fact.kind === 'succession' ? fact.record.time : fact.time))
    .filter((createdMs) => createdMs > base.timeMs);
  const wasCreatedLater = creationTimes.length > 0 && minimum(creationTimes) > timeMs;
  return wasCreatedLater ? undefined : next;
}

/**
 * @param rerun formats the current command with another source
 * @param advice further sentences for the hint
 */
export function gapError({ reason, before, after }: Gap, rerun: (...source: string[]) => string, advice: readonly string[]): WardenError {
  const sentences = [
    `for the last point before the gap, run \`${rerun(...before)}\``,
    ...(after === undefined ? [] : [`For the first point after it, run \`${rerun(...after)}\``]),
    ...advice,
  ];
  return refused(reason, sentences.join('. '));
}
