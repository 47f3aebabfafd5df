/**
 * Sorts backups by the age of their data. Clocks can be wrong, but within one history the revision never decreases, so
 * a lower revision means older data. Where timestamps contradict that order, src/catalog/history/time-uncertainty.ts determines which of
 * them are uncertain.
 */
import { compareBigints, maximum, minimum, pushAll } from '../../util/values.ts';
import { withTimeBounds, type TimeBounded } from './time-uncertainty.ts';
import { isImported, type Backup } from '../types.ts';

type Listed = Omit<Backup, 'asOfMs' | 'doubt'>;

/**
 * Adds `asOfMs` and `doubt`, and sorts by `asOfMs`. Undated backups come first, sorted by revision.
 * @param backups sorted by ID
 * @param isParallel whether the backup was taken beside a later history, so that its time contradicts none of that history
 */
export function sortByDataAge<T extends Listed>(
  backups: readonly T[],
  isParallel: (backup: T) => boolean = () => false,
): (T & Pick<Backup, 'asOfMs' | 'doubt'>)[] {
  const groups = Map.groupBy(backups, (backup) => (isParallel(backup) ? backup.generationId : ''));
  const known = new Map<T, TimeBounded<T>>();
  for (const sequence of [...groups.values()].flatMap(sequencesOf))
    for (const bounded of withTimeBounds(sequence, ({ timeMs }) => timeMs)) known.set(bounded.item, bounded);
  return backups
    .map((backup) => {
      const bounded = known.get(backup);
      return { ...backup, asOfMs: bounded?.asOfMs ?? backup.timeMs, doubt: bounded?.doubt };
    })
    .sort(
      (a, b) =>
        Number(b.undated === true) - Number(a.undated === true) ||
        (a.undated === true ? compareBigints(BigInt(a.manifest.revision), BigInt(b.manifest.revision)) : 0) ||
        a.asOfMs - b.asOfMs ||
        (a.id < b.id ? -1 : 1),
    );
}

/**
 * Arranges the cluster's own backups in sequences from the oldest to the newest data. A sequence spans several
 * histories if a manifest records that one followed the other.
 */
function sequencesOf<T extends Listed>(backups: readonly T[]): T[][] {
  // The revision of a suspect backup may be damaged, and imported backups can come from any history.
  const reliable = backups.filter((backup) => !isImported(backup) && backup.suspect === undefined);
  const byGeneration = Map.groupBy(reliable, (backup) => backup.generationId);
  const histories = new Map(Array.from(byGeneration, ([generationId, own]) => [generationId, byContent(own)]));
  const sequences: T[][] = [];
  let last: string | undefined;
  for (const generationId of generationIdsInOrder(histories)) {
    const own = histories.get(generationId)!;
    if (last !== undefined && earlierOf(own).has(last)) pushAll(sequences.at(-1)!, own);
    else sequences.push([...own]);
    last = generationId;
  }
  return sequences;
}

/**
 * A manifest lists the histories that precede its own. Where that list is missing, the first backup whose timestamp is
 * consistent with its own history decides.
 */
function generationIdsInOrder<T extends Listed>(histories: ReadonlyMap<string, readonly T[]>): string[] {
  if (histories.size === 1) return [...histories.keys()];
  const starts = Array.from(histories, ([generationId, own]) => {
    const trusted = withTimeBounds(own, ({ timeMs }) => timeMs).find(({ doubt }) => doubt === undefined)?.item;
    return { generationId, startedMs: (trusted ?? own[0]!).timeMs, earlier: earlierOf(own) };
  });
  const left = new Map(starts.sort((a, b) => a.startedMs - b.startedMs).map((start) => [start.generationId, start]));
  const order: string[] = [];
  while (left.size > 0) {
    const ready = [...left.values()].find(({ earlier }) => ![...earlier].some((generationId) => left.has(generationId)));
    // Damaged manifests could form a cycle. In that case the time decides.
    const next = ready?.generationId ?? left.keys().next().value!;
    order.push(next);
    left.delete(next);
  }
  return order;
}

function earlierOf(backups: readonly Pick<Backup, 'generationId' | 'manifest'>[]): ReadonlySet<string> {
  return new Set(
    backups.flatMap((backup) => (backup.manifest.follows ?? []).filter((generationId) => generationId !== backup.generationId)),
  );
}

/** What the backups of one history say about its place among the others. */
export interface HistorySpan {
  readonly generationId: string;
  readonly earlierIds: ReadonlySet<string>;
  /** The times of its oldest and its newest backup. Undefined if another backup contradicts one of its timestamps. */
  readonly times: { readonly fromMs: number; readonly toMs: number } | undefined;
}

export function historySpansOf(
  backups: readonly Pick<Backup, 'generationId' | 'manifest' | 'timeMs' | 'doubt'>[],
): ReadonlyMap<string, HistorySpan> {
  const spans = new Map<string, HistorySpan>();
  for (const [generationId, own] of Map.groupBy(backups, (backup) => backup.generationId)) {
    const timesMs = own.map(({ timeMs }) => timeMs);
    const isDoubtful = own.some(({ doubt }) => doubt !== undefined);
    const times = isDoubtful ? undefined : { fromMs: minimum(timesMs), toMs: maximum(timesMs) };
    spans.set(generationId, { generationId, earlierIds: earlierOf(own), times });
  }
  return spans;
}

/** Whether one history definitely ended before the other started, according to a manifest or to the timestamps. */
export function isCertainlyBefore(earlier: HistorySpan, later: HistorySpan): boolean {
  if (later.earlierIds.has(earlier.generationId)) return true;
  if (earlier.times === undefined || later.times === undefined) return false;
  return earlier.times.toMs <= later.times.fromMs;
}

/** Sorts the backups of one generation by their data. The raft index increases even while clients write nothing. */
function byContent<T extends Listed>(backups: readonly T[]): T[] {
  const stretches = stretchesOf(backups);
  return backups
    .map((backup) => ({
      backup,
      stretch: stretches.get(backup.id) ?? 0,
      revision: BigInt(backup.manifest.revision),
      index: BigInt(backup.manifest.history?.raftIndex ?? 0),
    }))
    .sort(
      (a, b) =>
        a.stretch - b.stretch ||
        compareBigints(a.revision, b.revision) ||
        compareBigints(a.index, b.index) ||
        a.backup.timeMs - b.backup.timeMs,
    )
    .map(({ backup }) => backup);
}

/**
 * Numbers the parts of a generation that definitely share one history: a discontinuity starts a new part, and every other backup
 * belongs to the part of its parent.
 * @param backups sorted by ID
 */
function stretchesOf(backups: readonly Listed[]): ReadonlyMap<string, number> {
  const numbers = new Map<string, number>();
  if (!backups.some(({ manifest }) => manifest.history?.relation === 'unknown')) return numbers;
  const indexes = new Map(backups.map(({ id }, index) => [id, index]));
  const numberAt = (index: number): number => {
    const { id, manifest } = backups[index]!;
    const known = numbers.get(id);
    if (known !== undefined) return known;
    // Damaged manifests could form a cycle of parents.
    numbers.set(id, 0);
    // If retention has removed the parent, only the time is left to go by.
    const before = indexes.get(manifest.parent ?? '') ?? index - 1;
    const number = (before < 0 ? 0 : numberAt(before)) + Number(manifest.history?.relation === 'unknown');
    numbers.set(id, number);
    return number;
  };
  for (const index of backups.keys()) numberAt(index);
  return numbers;
}
