/**
 * Decides what became of each time of each schedule. Pure.
 *
 * A slot lasts until the next one, and any backup that starts in that time serves it. Each run names its schedule, and
 * a schedule is counted between its own runs. After its last run, it is counted unless it was replaced:
 *
 *     hourly   hourly                       hourly                   daily
 *     10:00    11:00    12:00    13:00      14:00    15:00 to 00:00  00:00
 *     taken    failed   missed   missed     taken    not counted     taken
 */
import { checkCron, defaultMaxAgeMs, isTimeZone, runGaps, runsBetween } from '../config/formats/cron.ts';
import { type Attempt, type History, type Period, type TimeRange, TimeRanges } from './history.ts';
import type { RunSchedule } from './types.ts';

export const SLOT_OUTCOMES = ['taken', 'partial', 'failed', 'missed', 'unknown'] as const;
export type SlotOutcome = (typeof SLOT_OUTCOMES)[number];

export interface Slot {
  readonly timeMs: number;
  /** `unknown`: the record has no run, but it is incomplete at that time. */
  readonly outcome: SlotOutcome;
  /** The outcome rests only on entries that no trusted key has signed. */
  readonly isUnsigned: boolean;
  /** A missed slot fell into the time of an earlier run. */
  readonly isOverrun: boolean;
}

export interface SlotRules extends Period {
  /** The schedule that the configuration of this host sets. */
  readonly configured: RunSchedule | 'off' | undefined;
}

/** The range lasts from the first run to the end of the last slot, or to the end of the period. */
export interface CountedSchedule extends TimeRange {
  readonly schedule: RunSchedule;
  /** The default of `backup.maxAge` under this schedule. */
  readonly maxAgeMs: number;
  readonly isReplaced: boolean;
  /** Those of the period, oldest first. */
  readonly slots: readonly Slot[];
}

export interface SlotAccount {
  readonly schedules: readonly CountedSchedule[];
  /** The parts of the period in which no schedule is known to have applied. */
  readonly uncounted: readonly TimeRange[];
}

/** Bounds the memory and the time for the slots without a run. A year of one-minute slots fits. */
const MAX_SLOTS = 600_000;

export function slotsOf(history: History, rules: SlotRules): SlotAccount {
  const end = new Date(rules.untilMs);
  const schedules: CountedSchedule[] = [];
  const counted: TimeRange[] = [];
  let slotCount = 0;
  for (const own of Map.groupBy(history.attempts, scheduleNameOf).values()) {
    const schedule = own[0]!.run?.schedule;
    if (schedule === undefined || !isValidSchedule(schedule, end)) continue;

    const { shortestMs, longestMs } = runGaps(schedule.cron, end);
    const isReplaced = isReplacedAfter(own, history, rules);
    const fromMs = own[0]!.timeMs;
    const due: TimeRange[] = [];
    let toMs = fromMs;
    const servedMs = [...new Set(own.map(({ run, timeMs }) => (run!.slot === undefined ? timeMs : Date.parse(run!.slot))))].sort(
      (a, b) => a - b,
    );
    for (const [index, slotMs] of servedMs.entries()) {
      const nextMs = servedMs[index + 1] ?? Infinity;
      // Almost always, the next run is that of the next slot. Asking the cron library each time would take a minute.
      const endMs = nextMs - slotMs <= shortestMs ? nextMs : Math.min(nextMs, slotAfter(schedule, slotMs));
      due.push({ fromMs: slotMs, toMs: endMs });
      toMs = nextMs === Infinity && isReplaced ? endMs : nextMs;
      const pausedMs = Math.max(endMs, history.pauses.nextMs(slotMs));
      const silence = { fromMs: Math.max(endMs, rules.sinceMs), toMs: Math.min(toMs, pausedMs, rules.untilMs) };
      counted.push({ fromMs: Math.max(slotMs, fromMs), toMs: addEndedSlots(due, schedule, silence, MAX_SLOTS - slotCount) });
    }
    // The first run may have caught up on a slot from before the period.
    const hasEarlierRuns = history.attempts[0]!.timeMs < rules.sinceMs;
    const slots = outcomesOf(due, history).filter(({ timeMs }) => timeMs >= rules.sinceMs || !hasEarlierRuns);
    slotCount += slots.length;
    schedules.push({ schedule, fromMs, toMs: Math.min(toMs, rules.untilMs), maxAgeMs: defaultMaxAgeMs(longestMs), isReplaced, slots });
  }
  return { schedules, uncounted: new TimeRanges(counted).restOf(rules) };
}

export function isValidSchedule({ cron, timeZone }: RunSchedule, now: Date): boolean {
  return isTimeZone(timeZone, now) && checkCron(cron, timeZone, now) === undefined;
}

function scheduleNameOf({ run }: Pick<Attempt, 'run'>): string | undefined {
  return run?.schedule && nameOf(run.schedule);
}

function nameOf({ cron, timeZone }: RunSchedule): string {
  return `${timeZone} ${cron}`;
}

/**
 * A schedule that has run beside this one is that of a second writer, and does not replace it. A later run without a
 * schedule may be that of a new timer.
 */
function isReplacedAfter(own: readonly Attempt[], { attempts }: History, { configured }: SlotRules): boolean {
  if (configured !== undefined) return configured === 'off' || nameOf(configured) !== scheduleNameOf(own[0]!);
  const [first, last] = [attempts.indexOf(own[0]!), attempts.lastIndexOf(own.at(-1)!)];
  const beside = new Set(attempts.slice(first, last).flatMap((attempt) => scheduleNameOf(attempt) ?? []));
  return attempts.slice(last + 1).some((attempt) => !beside.has(scheduleNameOf(attempt) ?? ''));
}

function slotAfter({ cron, timeZone }: RunSchedule, ms: number): number {
  const [next = Infinity] = runsBetween(cron, timeZone, ms, Infinity);
  return next;
}

/**
 * Leaves out a slot that has not ended, because its backup may still come.
 * @returns up to when the slots are counted
 */
function addEndedSlots(due: TimeRange[], { cron, timeZone }: RunSchedule, { fromMs, toMs }: TimeRange, maxSlots: number): number {
  if (fromMs >= toMs) return toMs;
  let slotMs: number | undefined;
  for (const ms of runsBetween(cron, timeZone, fromMs - 1, toMs)) {
    if (due.length >= maxSlots) return slotMs ?? fromMs;
    if (slotMs !== undefined) due.push({ fromMs: slotMs, toMs: ms });
    slotMs = ms;
  }
  return toMs;
}

function outcomesOf(due: readonly TimeRange[], history: History): Slot[] {
  const { attempts } = history;
  const slots: Slot[] = [];
  let first = 0;
  for (const { fromMs, toMs } of due) {
    while (first < attempts.length && attempts[first]!.timeMs < fromMs) first += 1;
    let end = first;
    while (end < attempts.length && attempts[end]!.timeMs < toMs) end += 1;
    const precedesFirstRun = end === 0;
    if (!precedesFirstRun) slots.push(slotOf(fromMs, attempts.slice(first, end), attempts[first - 1], history));
  }
  return slots;
}

function slotOf(timeMs: number, inSlot: readonly Attempt[], before: Attempt | undefined, history: History): Slot {
  const running = before !== undefined && before.endMs > timeMs ? before : undefined;
  // A daemon lets a slot join a backup that it has started for another reason.
  const serving = inSlot.length === 0 && running?.run?.by === 'daemon' ? [running] : inSlot;
  // A skipped run knows that the slot has a backup, but not whether that is partial.
  const backups = serving.filter(({ backup }) => backup !== undefined);
  const attempts = backups.length > 0 ? backups : serving;
  const outcome = SLOT_OUTCOMES.find((each) => attempts.some((attempt) => attempt.outcome === each));
  const deciding = attempts.filter((attempt) => attempt.outcome === outcome);
  const isUnsigned = deciding.length > 0 && deciding.every(({ isUnsigned: lacks }) => lacks);
  const hasBackup = outcome === 'taken' || outcome === 'partial';
  const isKnown = hasBackup || !history.holes.overlaps({ fromMs: timeMs - 1, toMs: timeMs });
  return {
    timeMs,
    outcome: isKnown ? (outcome ?? 'missed') : 'unknown',
    isUnsigned,
    isOverrun: attempts.length === 0 && running !== undefined,
  };
}
