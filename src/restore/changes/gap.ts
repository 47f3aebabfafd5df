/** Decides whether a requested time lies in a gap of the change log, and refuses it. */
import { acceptedBackups, isEligible } from '../../catalog/choice.ts';
import { factsOfKind } from '../../catalog/generations/facts.ts';
import { settingsOf } from '../../catalog/signing.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { type Base, continuedRanges, type TimeBracket, type TimeMark } from '../../changes/point-in-time.ts';
import type { RevisionRange } from '../../changes/segments/segments.ts';
import type { JobContext } from '../../context.ts';
import { refused, type WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { ownKeys } from '../../etcd/kv/own-keys.ts';
import { minimum } from '../../util/values.ts';
import type { LaterWritesSearch } from './later-writes.ts';

/** What the configuration and the cluster itself show about a change log. */
export interface Recording {
  /** Whether the configuration asks for a change log of this time. */
  covers(timeMs: number): boolean;
  /** Whether this store may have a part of the change log. */
  mayUse(store: string): boolean;
  readonly isOwnKey: (key: Buffer) => boolean;
  /** @returns the member or the directory in which clients have written after this revision */
  findLaterWrites(clusterId: string, revision: bigint): Promise<string | undefined>;
}

/** Only a configuration file shows that recording is off. */
export function recordingOf(
  cluster: string,
  { config, now, signal }: Pick<JobContext, 'config' | 'now' | 'signal'>,
  places: Partial<Pick<LaterWritesSearch, 'access' | 'directories'>> = {},
): Recording {
  const settings = settingsOf(config, cluster);
  const keepMs = settings?.changes.keepMs;
  const isOff = config.file !== undefined && settings !== undefined && keepMs === undefined;
  const backupOnly = keepMs === undefined ? [] : settings!.backup.stores.filter((store) => !settings!.changes.stores.includes(store));
  const isOwnKey = settings === undefined ? () => false : ownKeys(settings.keyPrefix);
  return {
    isOwnKey,
    covers: (timeMs) => keepMs !== undefined && timeMs >= now().getTime() - keepMs,
    mayUse: (store) => !isOff && !backupOnly.includes(store),
    async findLaterWrites(clusterId, revision) {
      if (isOff) return undefined;
      const { findLaterWrites } = await import('./later-writes.ts');
      const { access = settings && accessOf(settings), directories = [] } = places;
      return findLaterWrites({ clusterId, revision, access, directories, isOwnKey }, signal);
    },
  };
}

/** The stores lack writes that the cluster may have had at the requested time. */
export interface Gap {
  readonly reason: string;
  /** The arguments that name the last point before the gap: a backup ID, and its revision if that is needed. */
  readonly before: readonly string[];
  /** The same for the first point after the gap, if there is one. */
  readonly after: readonly string[] | undefined;
  /** A further sentence for the hint. */
  readonly advice?: string | undefined;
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
  /** The configuration asks for a change log of that time. A log that ends before a backup was then not turned off. */
  readonly isRecorded?: boolean;
}

/**
 * - `exact`: `revision` is the data of that time.
 * - `continued`: the change log has the next revision, and dates it after that time.
 * - `unrecorded`: the time is before the recovery window, or after recording was turned off. Only backups exist there.
 * - `gap`: later writes exist, and the change log lacks the next one.
 * - `end`: nothing is stored after `revision`. The cluster may have been idle.
 */
export type Placement = 'exact' | 'continued' | 'unrecorded' | 'gap' | 'end';

export function placementOf(evidence: GapEvidence): Placement {
  const { timeMs, revision, bracket, marks, bases, segments, lost } = evidence;
  if (lastSeenMs(revision, marks) >= timeMs) return 'exact';
  if (!isWithinRecording(evidence)) return 'unrecorded';
  if (bracket.before.revision > revision) return 'gap';

  const hasNextChange = segments.some(({ first, last }) => first <= revision + 1n && last > revision);
  if (hasNextChange) return 'continued';
  const hasLaterBackup = bracket.after !== undefined || bases.some((base) => base.revision > revision);
  const hasLaterSegment = [...segments, ...lost].some(({ last }) => last > revision);
  return hasLaterBackup || hasLaterSegment ? 'gap' : 'end';
}

/** @returns 0 if no mark has this revision */
export function lastSeenMs(revision: bigint, marks: readonly TimeMark[]): number {
  return marks.reduce((latest, mark) => (mark.revision === revision ? Math.max(latest, mark.timeMs) : latest), 0);
}

function isWithinRecording({ revision, bracket, bases, segments, lost, isRecorded = false }: GapEvidence): boolean {
  const recorded = [...segments, ...lost];
  const hasStopped = recorded.every(({ last }) => last < revision);
  if (hasStopped) return isRecorded && recorded.length > 0;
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

/** @param rerun formats the current command with another source */
export function gapError({ reason, before, after, advice }: Gap, rerun: (...source: string[]) => string): WardenError {
  const sentences = [
    `for the last point before the gap, run \`${rerun(...before)}\``,
    ...(after === undefined ? [] : [`For the first point after it, run \`${rerun(...after)}\``]),
    ...(advice === undefined ? [] : [advice]),
  ];
  return refused(reason, sentences.join('. '));
}
