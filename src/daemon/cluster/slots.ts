/**
 * Decides which scheduled backup or task to run. A slot is a time that matches the cron expression.
 *
 * Each slot must run at most once, even if the wall clock jumps, so the state holds ranges of handled slots, not only
 * the last one. If a clock runs an hour ahead for a while, the daemon neither repeats slots when the clock is set back,
 * nor skips all slots until the wrong time has passed.
 */
import { type Runs, runsOf } from '../../config/formats/cron.ts';
import type { Schedule } from '../../config/types.ts';
import { asError } from '../../errors.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { MAX_SLEEP_MS } from '../clock.ts';
import type { ClusterContext } from './context.ts';
import type { Candidacy } from './leader-election.ts';

/** Both ends are inclusive. All times are in Unix milliseconds. */
export type Range = readonly [fromMs: number, toMs: number];

export interface SlotState {
  readonly handled: readonly Range[];
  /** The newest slot at the last decision. Slots between it and the current newest slot were missed. */
  readonly lastDueMs: number | undefined;
  /** The slot that is waiting for its jitter to elapse. */
  readonly pending: { readonly slotMs: number; readonly startAtMs: number } | undefined;
}

export const EMPTY_SLOT_STATE: SlotState = { handled: [], lastDueMs: undefined, pending: undefined };

export type Slots = Runs;

/** @returns undefined without a schedule */
export function slotsOf({ cron, timeZone }: Schedule): Slots | undefined {
  return cron === undefined ? undefined : runsOf(cron, timeZone);
}

export interface SlotContext {
  readonly nowMs: number;
  /** A scheduled backup of this cluster is still running. */
  readonly running: boolean;
  /** Another daemon takes the backups. */
  readonly standby: boolean;
  /** The newest backup in the stores serves all slots before it, even if another daemon took it. */
  readonly newestBackupMs: number | undefined;
  readonly catchUpMs: number;
  readonly jitterMs: number;
  /** Returns a number from 0 to 1. */
  readonly random: () => number;
}

export interface Decision {
  readonly state: SlotState;
  readonly start: number | undefined;
  /** The slot to run was missed at its scheduled time. */
  readonly caughtUp: boolean;
  readonly missed: number;
  readonly skipped: number;
  readonly standbySlots: number;
  /** Decide again no later than this. */
  readonly wakeAtMs: number;
}

/** A busy host may be this late. A longer delay means that the daemon was not running. */
const LATENESS_TOLERANCE_MS = 90_000;
/** January 1, 2020. A clock before this date was never set, and backups would get a wrong date. */
const CLOCK_IS_SET_MS = 1_577_836_800_000;
const MAX_RANGES = 32;
const MAX_MISSED = 1_000;

export function clockIsSet(nowMs: number): boolean {
  return nowMs >= CLOCK_IS_SET_MS;
}

/** A pure function. Pass the state from the result to the next call. */
export function decideSlot(slots: Slots, state: SlotState, at: SlotContext): Decision {
  const nothing = { start: undefined, caughtUp: false, missed: 0, skipped: 0, standbySlots: 0 };
  if (!clockIsSet(at.nowMs)) return { ...nothing, state, wakeAtMs: at.nowMs + MAX_SLEEP_MS };

  const due = slots.latest(at.nowMs);
  const wakeAtMs = Math.min(slots.next(at.nowMs) ?? Infinity, at.nowMs + MAX_SLEEP_MS);
  if (due === undefined) return { ...nothing, state: { ...state, pending: undefined }, wakeAtMs };

  const isNew = due !== state.lastDueMs;
  const missed = isNew && !at.standby ? countMissed(slots, state, due, at.newestBackupMs) : 0;
  const next: SlotState = { ...state, lastDueMs: due, pending: state.pending?.slotMs === due ? state.pending : undefined };
  const noStart = { ...nothing, missed, wakeAtMs };

  if (isHandled(state, due) || isServed(due, at)) return { ...noStart, state: { ...next, pending: undefined } };
  if (at.running) return { ...noStart, skipped: 1, state: markHandled(slots, next, due) };
  if (at.standby) return { ...noStart, standbySlots: isNew ? 1 : 0, state: { ...next, pending: undefined } };

  const lateMs = at.nowMs - due;
  const isLate = lateMs > LATENESS_TOLERANCE_MS;
  // Without any backup, no slot is too old to run. A pending slot is late on purpose.
  const isTooLate = isLate && lateMs > at.catchUpMs && at.newestBackupMs !== undefined && next.pending === undefined;
  if (isTooLate) {
    // Without saved state, this is the daemon's first run, so it has missed nothing.
    const wasExpected = state.lastDueMs === undefined ? 0 : 1;
    return { ...noStart, missed: missed + wasExpected, state: markHandled(slots, next, due) };
  }

  const jitterFromMs = isLate ? at.nowMs : due;
  const pending = next.pending ?? { slotMs: due, startAtMs: jitterFromMs + jitter(slots, due, at) };
  if (at.nowMs < pending.startAtMs) return { ...noStart, state: { ...next, pending }, wakeAtMs: Math.min(wakeAtMs, pending.startAtMs) };

  const caughtUp = lateMs > at.jitterMs + LATENESS_TOLERANCE_MS;
  return { ...noStart, start: due, caughtUp, state: markHandled(slots, next, due) };
}

function markHandled(slots: Slots, state: SlotState, slotMs: number): SlotState {
  const before = slots.latest(slotMs - 1);
  const index = state.handled.findIndex((range) => contains(range, slotMs) || (before !== undefined && contains(range, before)));
  const found = state.handled[index];
  const others = found === undefined ? state.handled : state.handled.toSpliced(index, 1);
  const range: Range = found === undefined ? [slotMs, slotMs] : [found[0], Math.max(found[1], slotMs)];
  // Each clock jump adds at most one range. The newest range is last, so the oldest are dropped.
  return { ...state, handled: [...others, range].slice(-MAX_RANGES), pending: undefined };
}

function isHandled(state: SlotState, slotMs: number): boolean {
  return state.handled.some((range) => contains(range, slotMs));
}

function contains([from, to]: Range, slotMs: number): boolean {
  return slotMs >= from && slotMs <= to;
}

/** Returns the state as if this slot had not started yet. */
export function withoutSlot(state: SlotState, slots: Slots, slotMs: number): SlotState {
  const before = slots.latest(slotMs - 1);
  const handled = state.handled.flatMap(([from, to]): Range[] => {
    if (to !== slotMs) return [[from, to]];
    return before === undefined || before < from ? [] : [[from, before]];
  });
  return { ...state, handled };
}

/** A backup dated in the future comes from a wrong clock, so it serves no slot. */
function isServed(slotMs: number, { newestBackupMs, nowMs }: SlotContext): boolean {
  return newestBackupMs !== undefined && newestBackupMs >= slotMs && newestBackupMs <= nowMs;
}

function countMissed(slots: Slots, state: SlotState, due: number, newestBackupMs: number | undefined): number {
  const { lastDueMs: from, pending } = state;
  if (from === undefined || due < from) return 0;
  let missed = pending !== undefined && pending.slotMs < due && !isHandled(state, pending.slotMs) ? 1 : 0;
  const servedMs = newestBackupMs !== undefined && newestBackupMs <= due ? newestBackupMs : from;
  // Skip each handled range as a whole. With a slot every second, it may hold millions of slots.
  for (let slot = slots.next(Math.max(from, servedMs)); slot !== undefined && slot < due && missed < MAX_MISSED;) {
    const current = slot;
    const handled = state.handled.find((range) => contains(range, current));
    if (handled === undefined) missed += 1;
    slot = slots.next(handled?.[1] ?? current);
  }
  return missed;
}

/** Shorter than half the time until the next slot, so that the next slot does not come first. */
function jitter(slots: Slots, due: number, { jitterMs, random }: SlotContext): number {
  const next = slots.next(due) ?? Infinity;
  return Math.floor(random() * Math.min(jitterMs, (next - due) / 2));
}

// Learns from etcd when a scheduled backup was last stored. The stores do not show the backups in another host's directory.

const POLL_INTERVAL_MS = 20_000;

interface ServedSlotsContext extends ClusterContext, Pick<Candidacy, 'readLastServedMs'> {
  readonly hasFailed: () => boolean;
}

export class ServedSlots {
  readonly #context: ServedSlotsContext;
  #hasBeenStandby = false;
  /** On the monotonic clock. */
  #polledMs = -Infinity;
  #lastServedMs: number | undefined;

  constructor(context: ServedSlotsContext) {
    this.#context = context;
  }

  /** In Unix milliseconds. Undefined for a daemon that has always been active. */
  get lastServedMs(): number | undefined {
    return this.#lastServedMs;
  }

  tick(): void {
    const { clock, hasFailed, leadership } = this.#context;
    const isStandby = leadership()?.role === 'standby';
    if (isStandby) this.#hasBeenStandby = true;
    // The daemon that has yielded to this one still retries, and may succeed first.
    const mayBeServedByOther = isStandby || (this.#hasBeenStandby && hasFailed());
    if (!mayBeServedByOther || clock.monotonicMs() - this.#polledMs < POLL_INTERVAL_MS) return;
    this.#polledMs = clock.monotonicMs();
    void this.#poll();
  }

  async #poll(): Promise<void> {
    const { readLastServedMs, stopping, wake } = this.#context;
    const servedMs = await readLastServedMs(abortAfter(POLL_INTERVAL_MS, stopping));
    if (servedMs === undefined || servedMs === this.#lastServedMs) return;
    this.#lastServedMs = servedMs;
    wake();
  }
}

// Runs a scheduled task for one cluster, one run at a time.

export class ScheduledTask {
  readonly #context: Pick<ClusterContext, 'logger' | 'stopping'>;
  readonly #onRunEnd: () => void;
  #slots: Slots | undefined;
  #run: Promise<void> | undefined;

  constructor(schedule: Schedule, context: Pick<ClusterContext, 'logger' | 'stopping'>, onRunEnd: () => void) {
    this.#context = context;
    this.#onRunEnd = onRunEnd;
    this.#slots = slotsOf(schedule);
  }

  configure(schedule: Schedule): void {
    this.#slots = slotsOf(schedule);
  }

  get isScheduled(): boolean {
    return this.#slots !== undefined;
  }

  nextMs(nowMs: number): number | undefined {
    return clockIsSet(nowMs) ? this.#slots?.next(nowMs) : undefined;
  }

  /**
   * @param due receives the latest slot, and returns the task to run, or undefined if nothing is due
   * @returns when to call this again
   */
  tick(nowMs: number, due: (slotMs: number | undefined) => (() => Promise<void>) | undefined): number {
    const { logger, stopping } = this.#context;
    if (this.#slots === undefined) return Infinity;
    if (this.#run === undefined && !stopping.aborted && clockIsSet(nowMs)) {
      this.#run = due(this.#slots.latest(nowMs))?.()
        .catch((error: unknown) => logger.error({ error: asError(error) }, 'unexpected error in a scheduled task'))
        .finally(() => {
          this.#run = undefined;
          this.#onRunEnd();
        });
    }
    return this.#slots.next(nowMs) ?? Infinity;
  }

  async close(): Promise<void> {
    await this.#run;
  }
}
