/** Finds the times without a backup. Pure. */
import { type Attempt, type History, overlaps, type TimeRange, UNCONFIRMED } from './history.ts';
import type { Slot, SlotAccount } from './slots.ts';

/** From one backup to the next. Times are in RFC 3339. */
export interface Interval {
  readonly from: string;
  readonly to: string;
  readonly durationMs: number;
  /** No backup has ended it yet. */
  readonly ongoing: boolean;
  /** The error codes of its failed runs, or `overrun` or `paused`. Empty if the cause is unknown. */
  readonly causes: readonly string[];
}

export interface Gap extends Interval {
  readonly failedRuns: number;
  readonly missedSlots: number;
}

export interface StoreGaps {
  readonly store: string;
  readonly backups: number;
  /** Absent if no interval is known for certain. */
  readonly longest: Interval | undefined;
  /** Set if the history is incomplete, and the longest time may have been longer than `longest`. */
  readonly atMostMs: number | undefined;
}

interface Period {
  readonly sinceMs: number;
  readonly nowMs: number;
}

interface Span extends TimeRange {
  readonly before: Attempt | undefined;
  readonly after: Attempt | undefined;
  /** The attempts that stored nothing in between. */
  readonly between: readonly Attempt[];
}

/** Without a schedule, an interval is a gap if a usual run is missing in it. Timers start a little early or late. */
const GAP_FACTOR = 1.5;
const MIN_DELAY_MS = 2_000;
/** The usual interval is that of this many neighbors on each side, because a timer can be changed. */
const NEIGHBORS = 5;
/** Backups are evenly spaced if the longer intervals exceed the usual one by no more than this. */
const EVEN_FACTOR = 1.2;

export function gapsOf(history: History, { slots, unscheduled }: SlotAccount, period: Period): Gap[] {
  const spans = spansOf(history.attempts, ({ outcome }) => outcome !== 'failed', period.nowMs);
  const lost = slots.filter(({ outcome }) => outcome === 'missed' || outcome === 'failed');
  const gaps: Gap[] = [];
  let next = 0;
  for (const [index, span] of spans.entries()) {
    if (span.toMs <= period.sinceMs) continue;
    const first = next;
    while (next < lost.length && lost[next]!.timeMs < span.toMs) next += 1;
    const own = lost.slice(first, next);
    // Under a schedule, only the slots decide. A weekend without slots is no gap.
    const isSuspicious = overlaps(unscheduled, span) && (span.between.length > 0 || isUnusuallyLong(spans, index));
    const isGap = own.length > 0 || (isSuspicious && !history.mayLackBackupIn(span));
    if (isGap) gaps.push(gapOf(span, own, history));
  }
  return gaps;
}

function gapOf(span: Span, lost: readonly Slot[], { pausesMs }: History): Gap {
  const failures = span.between.map(({ run }) => run?.code);
  const isOverrun = lost.some((slot) => slot.isOverrun);
  const isPaused = pausesMs.some((ms) => ms > span.fromMs && ms < span.toMs);
  const causes = [...failures, isOverrun ? 'overrun' : undefined, isPaused ? 'paused' : undefined];
  const missedSlots = lost.filter(({ outcome }) => outcome === 'missed').length;
  return { ...intervalOf(span, causes), failedRuns: failures.length, missedSlots };
}

function isUnusuallyLong(spans: readonly Span[], index: number): boolean {
  const lengthMs = lengthOf(spans[index]!);
  const exceeds = (ms: number): boolean => lengthMs > Math.max(ms * GAP_FACTOR, ms + MIN_DELAY_MS);
  const endedWithin = (distance: number): Span[] =>
    spans.slice(Math.max(0, index - distance), index + distance + 1).filter(({ after }) => after !== undefined);
  const neighbors = endedWithin(NEIGHBORS);
  const usualMs = medianOf(neighbors.map(lengthOf));
  if (!exceeds(usualMs)) return false;

  // Hourly timers on three hosts back up at 10:01, 10:02, 10:04 and 11:01. Only the intervals of each host show that schedule.
  const hostCount = new Set(neighbors.map(({ after }) => after?.host)).size;
  const rounds = endedWithin(NEIGHBORS * hostCount);
  // One CronJob that moves between the nodes has long intervals on each node too, but its backups are evenly spaced.
  if (usualLongestOfRound(rounds, hostCount) <= usualMs * EVEN_FACTOR) return true;
  const ofHostsMs = intervalsOfEachHost(rounds);
  // The pods of a CronJob have a new hostname for each run.
  return ofHostsMs.length === 0 || exceeds(medianOf(ofHostsMs));
}

/** In a round, each host takes one backup. */
function usualLongestOfRound(spans: readonly Span[], hostCount: number): number {
  const longestFirst = spans.map(lengthOf).sort((a, b) => b - a);
  return medianOf(longestFirst.slice(0, Math.floor(spans.length / hostCount)));
}

function intervalsOfEachHost(spans: readonly Span[]): number[] {
  const backups = [spans[0]?.before, ...spans.map(({ after }) => after)].filter((backup) => backup !== undefined);
  const byHost = Map.groupBy(backups, ({ host }) => host);
  return [...byHost.values()].flatMap((own) => own.slice(1).map(({ timeMs }, index) => timeMs - own[index]!.timeMs));
}

export function storeGapsOf(history: History, period: Period): StoreGaps[] {
  const attempts = history.attempts.filter(({ stores }) => stores.length > 0);
  const names = new Set(attempts.flatMap(({ stores }) => stores.map(({ store }) => store)));
  // A manual backup may leave out stores that the schedule still fills.
  const latest = [attempts.at(-1), attempts.findLast(({ run }) => run?.by === 'schedule')];
  return [...names].sort().flatMap((store) => {
    const outcomeOf = ({ stores }: Attempt): Attempt['stores'][number] | undefined => stores.find((each) => each.store === store);
    const isStored = (attempt: Attempt): boolean => outcomeOf(attempt)!.code === undefined;
    const own = attempts.filter((attempt) => outcomeOf(attempt) !== undefined);
    const isInUse = latest.includes(own.at(-1));
    const spans = spansOf(own, isStored, isInUse ? period.nowMs : own.at(-1)!.timeMs).filter(({ toMs }) => toMs > period.sinceMs);
    if (spans.length === 0) return [];

    const longestFirst = spans.toSorted((a, b) => lengthOf(b) - lengthOf(a));
    const isUnconfirmed = (attempt: Attempt): boolean => outcomeOf(attempt)!.code === UNCONFIRMED;
    const certain = longestFirst.find((span) => !history.mayLackBackupIn(span) && !span.between.some(isUnconfirmed));
    const codes = certain?.between.map((attempt) => outcomeOf(attempt)!.code) ?? [];
    const backups = new Set(own.filter((attempt) => attempt.timeMs >= period.sinceMs && isStored(attempt)).map(({ backup }) => backup))
      .size;
    const atMostMs = certain === longestFirst[0] ? undefined : lengthOf(longestFirst[0]!);
    return [{ store, backups, longest: certain && intervalOf(certain, codes), atMostMs }];
  });
}

/** Splits the time from the first attempt to `endMs` at each success. */
function spansOf(attempts: readonly Attempt[], isSuccess: (attempt: Attempt) => boolean, endMs: number): Span[] {
  const spans: Span[] = [];
  let before: Attempt | undefined;
  let between: Attempt[] = [];
  function close(after: Attempt | undefined, toMs: number): void {
    const fromMs = (before ?? between[0])?.timeMs;
    if (fromMs !== undefined && toMs > fromMs) spans.push({ fromMs, toMs, before, after, between });
    before = after;
    between = [];
  }
  for (const attempt of attempts) {
    if (isSuccess(attempt)) close(attempt, attempt.timeMs);
    else between.push(attempt);
  }
  close(undefined, endMs);
  return spans;
}

function intervalOf(span: Span, causes: readonly (string | undefined)[]): Interval {
  return {
    from: new Date(span.fromMs).toISOString(),
    to: new Date(span.toMs).toISOString(),
    durationMs: lengthOf(span),
    ongoing: span.after === undefined,
    causes: [...new Set(causes)].filter((cause) => cause !== undefined),
  };
}

function lengthOf({ fromMs, toMs }: Span): number {
  return toMs - fromMs;
}

/** Returns the lower one of two middle values, and Infinity for an empty list. */
function medianOf(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor((values.length - 1) / 2)] ?? Infinity;
}
