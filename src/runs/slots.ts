/**
 * Decides what became of each time of the schedule. Pure.
 *
 * A slot lasts until the next one, and a backup that starts in that time serves it. Each run names its schedule, so a
 * slot without a run is known to be due only between two runs with the same schedule:
 *
 *     hourly   hourly                       hourly            daily
 *     10:00    11:00    12:00    13:00      14:00    15:00    00:00
 *     taken    failed   missed   missed     taken    -        taken
 */
import { checkCron, isTimeZone, runGaps, runsBetween } from '../config/formats/cron.ts';
import type { Attempt, History, TimeRange } from './history.ts';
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

export interface SlotRules {
  readonly sinceMs: number;
  readonly nowMs: number;
  /** The schedule that the configuration of this host sets. */
  readonly configured: RunSchedule | 'off' | undefined;
  /** An operator has decommissioned the cluster. */
  readonly isDismissed: boolean;
}

/** Bounds the memory. A year of one-minute slots fits. */
const MAX_SLOTS = 600_000;

interface Anchor {
  readonly slotMs: number;
  readonly schedule: RunSchedule;
}

interface DueSlot {
  readonly slotMs: number;
  /** The next slot, or the first run with another schedule. */
  readonly endMs: number;
}

export interface SlotAccount {
  readonly slots: readonly Slot[];
  /** The times for which no schedule is known. */
  readonly unscheduled: readonly TimeRange[];
}

export function slotsOf(history: History, rules: SlotRules): SlotAccount {
  const { due, unscheduled } = calendarOf(history, rules);
  const { attempts } = history;
  const slots: Slot[] = [];
  let first = 0;
  for (const { slotMs, endMs } of due) {
    while (first < attempts.length && attempts[first]!.timeMs < slotMs) first += 1;
    let end = first;
    while (end < attempts.length && attempts[end]!.timeMs < endMs) end += 1;
    const precedesFirstRun = end === 0;
    if (slotMs >= rules.sinceMs && !precedesFirstRun) slots.push(slotOf(slotMs, attempts.slice(first, end), attempts[first - 1], history));
  }
  return { slots, unscheduled };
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
  const isKnown = hasBackup || !history.mayLackBackupAfter(timeMs);
  return {
    timeMs,
    outcome: isKnown ? (outcome ?? 'missed') : 'unknown',
    isUnsigned,
    isOverrun: attempts.length === 0 && running !== undefined,
  };
}

/** Lists the slots that were due, and the times for which no schedule is known. */
function calendarOf(history: History, rules: SlotRules): { due: DueSlot[]; unscheduled: TimeRange[] } {
  const schedules = new Schedules(rules.nowMs);
  const anchors = anchorsOf(history, schedules);
  const due: DueSlot[] = [];
  const unscheduled: TimeRange[] = [{ fromMs: -Infinity, toMs: anchors[0]?.slotMs ?? Infinity }];
  for (const [index, anchor] of anchors.entries()) {
    const { slotMs, schedule } = anchor;
    const next = anchors[index + 1];
    const nextMs = next?.slotMs ?? Infinity;
    // Almost always, the next run is that of the next slot. Asking the cron library each time would take a minute.
    const isAdjacent = nextMs - slotMs <= schedules.shortestGapMs(schedule);
    const endMs = isAdjacent ? nextMs : Math.min(nextMs, schedules.slotAfter(schedule, slotMs));
    due.push({ slotMs, endMs });
    if (endMs === nextMs) continue;

    const isContinued = next === undefined ? continuesToday(anchor, history, rules) : isSame(schedule, next.schedule);
    const knownUntilMs = isContinued ? Math.min(nextMs, history.pausesMs.find((ms) => ms > slotMs) ?? Infinity) : endMs;
    if (knownUntilMs < nextMs) unscheduled.push({ fromMs: knownUntilMs, toMs: nextMs });
    const range = { fromMs: Math.max(endMs, rules.sinceMs), toMs: Math.min(knownUntilMs, rules.nowMs) };
    for (const slot of endedSlotsOf(schedule, range)) {
      if (due.length >= MAX_SLOTS) break;
      due.push(slot);
    }
  }
  return { due, unscheduled };
}

/** Leaves out a slot that has not ended, because its backup may still come. */
function* endedSlotsOf({ cron, timeZone }: RunSchedule, { fromMs, toMs }: TimeRange): Generator<DueSlot> {
  let slotMs: number | undefined;
  for (const ms of runsBetween(cron, timeZone, fromMs - 1, toMs)) {
    if (slotMs !== undefined) yield { slotMs, endMs: ms };
    slotMs = ms;
  }
}

/** Returns the slots that have a run, in order. */
function anchorsOf({ attempts }: History, schedules: Schedules): Anchor[] {
  const bySlot = new Map<number, Anchor>();
  for (const { run } of attempts) {
    if (run?.slot === undefined || run.schedule === undefined || !schedules.isValid(run.schedule)) continue;
    const slotMs = Date.parse(run.slot);
    bySlot.set(slotMs, { slotMs, schedule: run.schedule });
  }
  return [...bySlot.values()].sort((a, b) => a.slotMs - b.slotMs);
}

/** Whether the last recorded schedule still applies. Later runs without a schedule may be those of a new timer. */
function continuesToday({ schedule }: Anchor, { attempts }: History, { configured, isDismissed }: SlotRules): boolean {
  if (isDismissed || configured === 'off') return false;
  if (configured !== undefined) return isSame(configured, schedule);
  return attempts.at(-1)?.run?.schedule !== undefined;
}

function isSame(one: RunSchedule, other: RunSchedule): boolean {
  return one.cron === other.cron && one.timeZone === other.timeZone;
}

/** A record has few schedules, and repeats them in every entry. */
class Schedules {
  readonly #now: Date;
  /** Undefined for an invalid schedule. */
  readonly #shortestGapsMs = new Map<string, number | undefined>();

  constructor(nowMs: number) {
    this.#now = new Date(nowMs);
  }

  isValid(schedule: RunSchedule): boolean {
    return this.#lookUp(schedule) !== undefined;
  }

  shortestGapMs(schedule: RunSchedule): number {
    return this.#lookUp(schedule) ?? 0;
  }

  slotAfter({ cron, timeZone }: RunSchedule, ms: number): number {
    const [next = Infinity] = runsBetween(cron, timeZone, ms, Infinity);
    return next;
  }

  #lookUp({ cron, timeZone }: RunSchedule): number | undefined {
    const name = `${timeZone} ${cron}`;
    if (!this.#shortestGapsMs.has(name)) {
      const isValid = isTimeZone(timeZone, this.#now) && checkCron(cron, timeZone, this.#now) === undefined;
      this.#shortestGapsMs.set(name, isValid ? runGaps(cron, this.#now).shortestMs : undefined);
    }
    return this.#shortestGapsMs.get(name);
  }
}
