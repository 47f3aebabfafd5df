/** Finds the times without a backup, and compares each with `backup.maxAge`. Pure. */
import { timeOfId } from '../format/ids.ts';
import { maximum, minimum } from '../util/values.ts';
import { type Attempt, COPIED, type History, type Period, type TimeRange, TimeRanges, UNCONFIRMED } from './history.ts';
import type { CountedSchedule, Slot, SlotAccount } from './slots.ts';
import { isFlaw } from './success.ts';

export interface Times {
  readonly from: string;
  readonly to: string;
  readonly durationMs: number;
}

/** From one backup to the next. Times are in RFC 3339. */
export interface Interval extends Times {
  /** No backup has ended it within the period. */
  readonly ongoing: boolean;
  /** The error codes of its failed runs, or `overrun`, `paused`, `stopped` or a flaw of its backups. Empty if the cause is unknown. */
  readonly causes: readonly string[];
  /** The limit that applied. Absent if none is known. */
  readonly maxAgeMs: number | undefined;
}

export interface Gap extends Interval {
  readonly failedRuns: number;
  readonly missedSlots: number;
}

export interface StoreGaps {
  readonly store: string;
  readonly backups: number;
  /** Absent if no interval is known for certain, or if the store gets only copies. */
  readonly longest: Interval | undefined;
  /** Set if the history is incomplete, and the longest time may have been longer than `longest`. */
  readonly atMostMs: number | undefined;
}

/** Why it is unknown whether the limit was met. */
export type Doubt =
  | 'before-record'
  | 'incomplete-record'
  | 'no-limit'
  | 'schedule-changed'
  | 'paused'
  | 'store-left-out'
  | 'unread'
  | 'unsigned';

export interface GapRules extends Period {
  /** `backup.maxAge`, if the user has set it. */
  readonly givenMaxAgeMs: number | undefined;
  /** Its default under the schedule of the configuration, for the runs that name none. */
  readonly defaultMaxAgeMs: number | undefined;
}

export interface Gaps {
  readonly isExceeded: boolean;
  readonly doubts: readonly Doubt[];
  /** The longest time that has exceeded its limit, or else the longest of all. `store` is set if only that store had no backup. */
  readonly longest: (Interval & { readonly store: string | undefined; readonly isUpperBound: boolean }) | undefined;
  readonly gaps: readonly Gap[];
  /** The longest other intervals for which no limit is known, oldest first. */
  readonly intervals: readonly Gap[];
  readonly stores: readonly StoreGaps[];
}

/** An attempt or a copy, as the cluster or one of its stores has seen it. */
interface Event {
  readonly timeMs: number;
  /** Why it does not count as a backup. */
  readonly code: string | undefined;
}

interface Span extends TimeRange {
  readonly store: string | undefined;
  readonly ongoing: boolean;
  readonly codes: readonly string[];
  /** It may have had a backup that is not known. */
  readonly isUpperBound: boolean;
  readonly maxAgeMs: number | undefined;
  readonly verdict: 'met' | 'exceeded' | Doubt;
}

interface Facts extends GapRules {
  readonly history: History;
  readonly schedules: readonly CountedSchedule[];
}

const MAX_INTERVALS = 6;

export function gapsOf(history: History, { schedules, uncounted }: SlotAccount, rules: GapRules): Gaps {
  const facts = { ...rules, history, schedules };
  const events = withoutRepeatedSlots(history.attempts).map((attempt) =>
    eventOf(attempt, attempt.outcome === 'failed' ? (attempt.run?.code ?? 'failed') : undefined),
  );
  const spans = spansOf(events, undefined, rules.untilMs, facts);
  const lostIn = lostSlotsOf(spans, schedules);
  const toGap = (span: Span): Gap => gapOf(span, lostIn.get(span) ?? [], history);
  // Under a schedule, a failure that a retry has made up for is no gap.
  const unscheduled = new TimeRanges(uncounted);
  const hasFailure = (span: Span): boolean => span.codes.length > 0 && !span.isUpperBound && unscheduled.overlaps(span);
  const isGap = (span: Span): boolean => lostIn.has(span) || span.verdict === 'exceeded' || hasFailure(span);
  const unjudged = spans.filter((span) => span.verdict !== 'met' && !span.isUpperBound && !isGap(span));

  const stores = storeNamesOf(history).flatMap((store) => storeGapsOf(store, facts));
  const endsMs = new Map(spans.map(({ fromMs, toMs }) => [fromMs, toMs]));
  const all = [...spans, ...stores.flatMap((each) => each.spans.filter(({ fromMs, toMs }) => endsMs.get(fromMs) !== toMs))];
  const exceeded = all.filter(({ verdict }) => verdict === 'exceeded');
  const [longest] = longestFirst(exceeded.length > 0 ? exceeded : all);
  const doubts = new Set(all.flatMap(({ verdict }) => (verdict === 'met' || verdict === 'exceeded' ? [] : verdict)));
  const firstBackupMs = events.find(({ code }) => code === undefined)?.timeMs ?? rules.untilMs;
  const startsLate = spans.length === 0 || firstBackupMs - rules.sinceMs > (spans[0]!.maxAgeMs ?? 0);
  return {
    isExceeded: exceeded.length > 0,
    doubts: startsLate ? ['before-record', ...doubts] : [...doubts],
    longest: longest && { ...intervalOf(longest, longest.codes), store: longest.store, isUpperBound: longest.isUpperBound },
    gaps: spans.filter(isGap).map(toGap),
    intervals: longestFirst(unjudged)
      .slice(0, MAX_INTERVALS)
      .sort((a, b) => a.fromMs - b.fromMs)
      .map(toGap),
    stores: stores.map(({ summary }) => summary),
  };
}

/** A skipped run stands for the backup of its slot only if that backup is not known. It may come long after it. */
function withoutRepeatedSlots(attempts: readonly Attempt[]): Attempt[] {
  const kept: Attempt[] = [];
  let backupMs = -Infinity;
  for (const attempt of attempts) {
    const { run, backup, timeMs } = attempt;
    if (backup !== undefined) backupMs = timeMs;
    const isRepeated = run?.outcome === 'skipped' && run.slot !== undefined && Date.parse(run.slot) <= backupMs;
    if (!isRepeated) kept.push(attempt);
  }
  return kept;
}

function eventOf({ timeMs, flaw }: Attempt, code: string | undefined): Event {
  return { timeMs, code: code ?? flaw };
}

/** Splits the time from the first event to `endMs` at each backup, and returns the parts that reach into the period. */
function spansOf(events: readonly Event[], store: string | undefined, endMs: number, facts: Facts): Span[] {
  const spans: Span[] = [];
  let fromMs = events[0]?.timeMs ?? Infinity;
  let codes: string[] = [];
  function close(toMs: number, ongoing: boolean): void {
    if (toMs > fromMs && toMs > facts.sinceMs) spans.push(judge({ fromMs, toMs, store, ongoing, codes }, facts));
    fromMs = toMs;
    codes = [];
  }
  for (const { timeMs, code } of events) {
    if (code === undefined) close(timeMs, false);
    else codes.push(code);
  }
  close(endMs, endMs === facts.untilMs);
  return spans;
}

function judge(span: Omit<Span, 'isUpperBound' | 'maxAgeMs' | 'verdict'>, facts: Facts): Span {
  const { holes, pauses } = facts.history;
  const isUpperBound = holes.overlaps(span) || span.codes.some((code) => code === UNCONFIRMED || code === COPIED);
  const limitsMs = limitsOf(span, facts);
  const knownMs = limitsMs.filter((ms) => ms !== undefined);
  const hasFailure = span.codes.length > 0;
  function verdictOf(): Span['verdict'] {
    if (knownMs.length > 0 && lengthOf(span) <= minimum(knownMs)) return 'met';
    if (knownMs.length < limitsMs.length) return 'no-limit';
    if (isUpperBound) return 'incomplete-record';
    if (lengthOf(span) <= maximum(knownMs)) return 'schedule-changed';
    // Another host may have taken the backups into its own directories.
    if (!hasFailure && pauses.overlaps(span)) return 'paused';
    return span.store !== undefined && !hasFailure ? 'store-left-out' : 'exceeded';
  }
  const verdict = verdictOf();
  const maxAgeMs = knownMs.length === 0 ? undefined : (verdict === 'exceeded' ? maximum : minimum)(knownMs);
  return { ...span, isUpperBound, maxAgeMs, verdict };
}

/** Returns one limit, or those of the start and of the end if no schedule has lasted throughout. The strictest schedule counts. */
function limitsOf({ fromMs, toMs }: TimeRange, { schedules, givenMaxAgeMs, defaultMaxAgeMs }: Facts): (number | undefined)[] {
  if (givenMaxAgeMs !== undefined) return [givenMaxAgeMs];
  function limitDuring(startMs: number, endMs: number): number | undefined {
    const applying = schedules.filter((schedule) => schedule.fromMs <= startMs && schedule.toMs >= endMs);
    return applying.length === 0 ? undefined : minimum(applying.map(({ maxAgeMs }) => maxAgeMs));
  }
  const throughoutMs = limitDuring(fromMs, toMs);
  if (throughoutMs !== undefined) return [throughoutMs];
  // Manual backups often precede the first slot of a new daemon.
  const upcoming = schedules.find((schedule) => schedule.fromMs >= toMs && schedule.fromMs - fromMs <= schedule.maxAgeMs);
  return [fromMs, toMs].map((ms) => limitDuring(ms, ms) ?? defaultMaxAgeMs ?? upcoming?.maxAgeMs);
}

function lostSlotsOf(spans: readonly Span[], schedules: readonly CountedSchedule[]): Map<Span | undefined, Slot[]> {
  const lost = schedules.flatMap(({ slots }) => slots.filter(({ outcome }) => outcome === 'missed' || outcome === 'failed'));
  lost.sort((a, b) => a.timeMs - b.timeMs);
  let index = 0;
  return Map.groupBy(lost, ({ timeMs }) => {
    while (index < spans.length && spans[index]!.toMs <= timeMs) index += 1;
    return spans[index];
  });
}

function gapOf(span: Span, lost: readonly Slot[], { pauses, stops }: History): Gap {
  const causes = [...span.codes];
  if (lost.some((slot) => slot.isOverrun)) causes.push('overrun');
  if (pauses.overlaps(span)) causes.push('paused');
  if (stops.overlaps(span)) causes.push('stopped');
  const failedRuns = span.codes.filter((code) => !isFlaw(code)).length;
  return { ...intervalOf(span, causes), failedRuns, missedSlots: lost.filter(({ outcome }) => outcome === 'missed').length };
}

function storeNamesOf({ attempts, copies }: History): string[] {
  return [...new Set([...attempts.flatMap(({ stores }) => stores), ...copies].map(({ store }) => store))].sort();
}

/** Returns nothing for a store that was not in use in the period. */
function storeGapsOf(store: string, facts: Facts): { summary: StoreGaps; spans: Span[] }[] {
  const attempts = facts.history.attempts.filter(({ stores }) => stores.length > 0);
  const outcomeOf = ({ stores }: Attempt): Attempt['stores'][number] | undefined => stores.find((each) => each.store === store);
  const own = attempts.filter((attempt) => outcomeOf(attempt) !== undefined);
  const copies = facts.history.copies.filter((copy) => copy.store === store);
  const flaws = new Map(attempts.map(({ backup, flaw }) => [backup, flaw]));
  const arrivals = [
    ...own.map((attempt) => ({ ...eventOf(attempt, outcomeOf(attempt)!.code), backup: attempt.backup })),
    ...copies.map(({ time, backup }) => ({ timeMs: Date.parse(time), code: flaws.get(backup), backup })),
  ].sort((a, b) => a.timeMs - b.timeMs);
  const stored = arrivals.filter(({ timeMs, code }) => timeMs >= facts.sinceMs && (code === undefined || code === COPIED || isFlaw(code)));

  // A manual backup may leave out stores that the schedule still fills.
  const isInUse = [attempts.at(-1), attempts.findLast(({ run }) => run?.by === 'schedule')].includes(own.at(-1));
  const events = withoutOlderCopies(arrivals);
  const spans = own.length === 0 ? [] : spansOf(events, store, isInUse ? facts.untilMs : events.at(-1)!.timeMs, facts);
  if (spans.length === 0 && stored.length === 0) return [];

  const sorted = longestFirst(spans);
  const certain = sorted.find(({ isUpperBound }) => !isUpperBound);
  const atMostMs = certain === sorted[0] ? undefined : lengthOf(sorted[0]!);
  const backups = new Set(stored.map(({ backup }) => backup)).size;
  return [{ summary: { store, backups, longest: certain && intervalOf(certain, certain.codes), atMostMs }, spans }];
}

/** A copy ends a time without a backup only if the store had no newer backup. */
function withoutOlderCopies(arrivals: readonly (Event & { readonly backup: string | undefined })[]): Event[] {
  const events: Event[] = [];
  let newestMs = -Infinity;
  for (const arrival of arrivals) {
    const takenMs = timeOfId(arrival.backup ?? '') ?? Infinity;
    if (takenMs > newestMs) events.push(arrival);
    if (arrival.code === undefined) newestMs = Math.max(newestMs, Math.min(takenMs, arrival.timeMs));
  }
  return events;
}

function intervalOf(span: Span, causes: readonly string[]): Interval {
  return { ...timesOf(span), ongoing: span.ongoing, causes: [...new Set(causes)], maxAgeMs: span.maxAgeMs };
}

export function timesOf({ fromMs, toMs }: TimeRange): Times {
  return { from: new Date(fromMs).toISOString(), to: new Date(toMs).toISOString(), durationMs: toMs - fromMs };
}

function longestFirst(spans: readonly Span[]): Span[] {
  return spans.toSorted((a, b) => lengthOf(b) - lengthOf(a));
}

function lengthOf({ fromMs, toMs }: TimeRange): number {
  return toMs - fromMs;
}
