import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { decideSlot, EMPTY_SLOT_STATE, slotsOf, withoutSlot, type SlotContext, type SlotState, type Slots } from './slots.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const NOON = Date.parse('2026-11-22T12:00:00Z');

function slots(cron: string, timeZone = 'UTC'): Slots {
  return slotsOf({ cron, timeZone, jitterMs: 0 })!;
}

/** Simulates a wall clock against the schedule: each step is the next time that the clock shows. */
function simulate(cron: Slots, steps: Iterable<number>, context: Partial<SlotContext> = {}, state: SlotState = EMPTY_SLOT_STATE) {
  const started: number[] = [];
  const total = { missed: 0, skipped: 0, caughtUp: 0 };
  for (const nowMs of steps) {
    const decision = decideSlot(cron, state, {
      nowMs,
      running: false,
      standby: false,
      newestBackupMs: undefined,
      catchUpMs: 6 * HOUR,
      jitterMs: 0,
      random: () => 0.5,
      ...context,
    });
    state = decision.state;
    if (decision.start !== undefined) started.push(decision.start);
    total.missed += decision.missed;
    total.skipped += decision.skipped;
    total.caughtUp += decision.caughtUp ? 1 : 0;
    expect(decision.wakeAtMs).toBeGreaterThan(nowMs);
    expect(decision.wakeAtMs - nowMs).toBeLessThanOrEqual(30_000);
  }
  return { started, memory: state, ...total };
}

function* every(stepMs: number, from: number, to: number): Generator<number> {
  for (let at = from; at <= to; at += stepMs) yield at;
}

const times = (list: readonly number[]): string[] => list.map((ms) => new Date(ms).toISOString().slice(11, 16));

describe('slots', () => {
  test('run exactly once', () => {
    const { started, missed } = simulate(slots('*/10 * * * *'), every(20_000, NOON + 1000, NOON + 2 * HOUR + MINUTE), {
      newestBackupMs: NOON + 500,
    });
    expect(started).toEqual([...every(10 * MINUTE, NOON + 10 * MINUTE, NOON + 2 * HOUR)]);
    expect(missed).toBe(0);
  });

  test('run once if the clock jumps ahead an hour and later back, including those between', () => {
    const { started } = simulate(slots('*/10 * * * *'), [
      ...every(20_000, NOON + 1000, NOON + 25 * MINUTE),
      ...every(20_000, NOON + 85 * MINUTE, NOON + 95 * MINUTE),
      ...every(20_000, NOON + 35 * MINUTE, NOON + 150 * MINUTE),
    ]);
    expect(new Set(started).size).toBe(started.length);
    expect(times(started)).toEqual([
      '12:00',
      '12:10',
      '12:20',
      '13:20',
      '13:30',
      '12:30',
      '12:40',
      '12:50',
      '13:00',
      '13:10',
      '13:40',
      '13:50',
      '14:00',
      '14:10',
      '14:20',
      '14:30',
    ]);
  });

  test('do not run again if the clock is set back an hour', () => {
    const { started } = simulate(slots('*/10 * * * *'), [
      ...every(20_000, NOON + 1000, NOON + 65 * MINUTE),
      ...every(20_000, NOON + 5 * MINUTE, NOON + 90 * MINUTE),
    ]);
    expect(started).toEqual([...every(10 * MINUTE, NOON, NOON + 90 * MINUTE)]);
  });

  test('wait while the clock shows 1970, and none is lost', () => {
    const { started, missed } = simulate(slots('0 * * * *'), [
      ...every(20_000, 0, 3 * HOUR),
      ...every(20_000, NOON + MINUTE, NOON + 2 * HOUR),
    ]);
    expect(times(started)).toEqual(['12:00', '13:00', '14:00']);
    expect(missed).toBe(0);
  });

  test('run again after the clock has shown 2036 for a while', () => {
    const far = Date.parse('2036-01-01T00:00:30Z');
    const { started } = simulate(slots('0 * * * *'), [
      ...every(20_000, NOON + 1000, NOON + MINUTE),
      far,
      far + 20_000,
      ...every(20_000, NOON + 2 * MINUTE, NOON + HOUR),
    ]);
    expect(times(started)).toEqual(['12:00', '00:00', '13:00']);
  });

  test('count as missed while the host is suspended, except the newest one', () => {
    const { started, missed, caughtUp } = simulate(slots('0 * * * *'), [
      ...every(20_000, NOON + 1000, NOON + MINUTE),
      ...every(20_000, NOON + 3 * HOUR + 5 * MINUTE, NOON + 4 * HOUR),
    ]);
    expect(times(started)).toEqual(['12:00', '15:00', '16:00']);
    expect({ missed, caughtUp }).toEqual({ missed: 2, caughtUp: 1 });
  });

  test.each([
    [
      'a fixed time in the hour that spring drops',
      '30 2 * * *',
      '2027-03-27T20:00:00Z',
      '2027-03-29T20:00:00Z',
      ['2027-03-28T01:00Z', '2027-03-29T00:30Z'],
    ],
    [
      'a fixed time in the hour that autumn repeats',
      '30 2 * * *',
      '2026-10-24T20:00:00Z',
      '2026-10-26T20:00:00Z',
      ['2026-10-25T00:30Z', '2026-10-26T01:30Z'],
    ],
    [
      'one of two fixed times that spring skips',
      '30 2,14 * * *',
      '2027-03-27T20:00:00Z',
      '2027-03-28T20:00:00Z',
      ['2027-03-28T01:00Z', '2027-03-28T12:30Z'],
    ],
    [
      'one of two fixed times that autumn repeats',
      '30 2,14 * * *',
      '2026-10-24T20:00:00Z',
      '2026-10-25T20:00:00Z',
      ['2026-10-25T00:30Z', '2026-10-25T13:30Z'],
    ],
    [
      'every hour, written as a range, when autumn repeats one,',
      '0 0-23 * * *',
      '2026-10-24T23:30:00Z',
      '2026-10-25T02:30:00Z',
      ['2026-10-25T00:00Z', '2026-10-25T01:00Z', '2026-10-25T02:00Z'],
    ],
    [
      'an interval in the hour that autumn repeats',
      '0 * * * *',
      '2026-10-24T23:30:00Z',
      '2026-10-25T03:30:00Z',
      ['2026-10-25T00:00Z', '2026-10-25T01:00Z', '2026-10-25T02:00Z', '2026-10-25T03:00Z'],
    ],
  ])('%s runs once', (_, cron, from, to, expected) => {
    const start = Date.parse(from);
    const { started } = simulate(slots(cron, 'Europe/Berlin'), every(5 * MINUTE, start, Date.parse(to)), { newestBackupMs: start - 1000 });
    expect(started.map((ms) => `${new Date(ms).toISOString().slice(0, 16)}Z`)).toEqual(expected);
  });

  test('never run twice, whatever the clock does', () => {
    const step = fc.oneof(
      { weight: 20, arbitrary: fc.integer({ min: 1, max: 30_000 }) },
      fc.constantFrom(HOUR, -HOUR, 3 * HOUR, -10 * MINUTE, 24 * HOUR, -24 * HOUR),
    );
    const cron = fc.constantFrom('*/7 * * * *', '0 * * * *', '30 2 * * *', '15 2,3 * * *', '*/30 * * * *');
    fc.assert(
      fc.property(
        cron,
        fc.integer({ min: 0, max: 400 * 24 }),
        fc.array(step, { minLength: 50, maxLength: 400 }),
        fc.integer({ min: 0, max: 20 * MINUTE }),
        (expression, hours, moves, jitterMs) => {
          let at = NOON + hours * HOUR;
          const clock = moves.map((move) => (at += move));
          const { started } = simulate(slots(expression, 'Europe/Berlin'), clock, { jitterMs });
          expect(new Set(started).size).toBe(started.length);
        },
      ),
      { numRuns: 20, seed: 58 },
    );
  });

  test('are skipped and counted while the previous backup runs', () => {
    const cron = slots('*/10 * * * *');
    const first = simulate(cron, [NOON + 1]);
    const during = simulate(cron, every(20_000, NOON + 20_000, NOON + 25 * MINUTE), { running: true }, first.memory);
    const after = simulate(cron, every(20_000, NOON + 25 * MINUTE, NOON + 31 * MINUTE), {}, during.memory);
    expect(times(first.started)).toEqual(['12:00']);
    expect({ started: during.started, skipped: during.skipped }).toEqual({ started: [], skipped: 2 });
    expect(times(after.started)).toEqual(['12:30']);
  });

  test('that were missed are caught up once, within the limit', () => {
    const cron = slots('0 */6 * * *');
    const before = simulate(cron, [NOON + 1]).memory;
    const inTime = simulate(cron, every(20_000, NOON + 7 * HOUR, NOON + 8 * HOUR), { catchUpMs: 2 * HOUR }, before);
    expect({ started: times(inTime.started), caughtUp: inTime.caughtUp }).toEqual({ started: ['18:00'], caughtUp: 1 });
    const late = every(20_000, NOON + 9 * HOUR, NOON + 10 * HOUR);
    const tooLate = simulate(cron, late, { catchUpMs: 2 * HOUR, newestBackupMs: NOON + 1 }, before);
    expect({ started: tooLate.started, missed: tooLate.missed }).toEqual({ started: [], missed: 1 });
  });

  test('of a whole year are counted quickly, even with one each second', () => {
    const cron = slots('* * * * * *');
    let steps = 0;
    const counted: Slots = { latest: cron.latest, next: (ms) => ((steps += 1), cron.next(ms)) };
    const long = NOON - 330 * 24 * HOUR;
    const state: SlotState = { ...EMPTY_SLOT_STATE, lastDueMs: long };
    expect(simulate(counted, [NOON], { newestBackupMs: NOON - 5_000 }, state).missed).toBe(4);
    expect(simulate(counted, [NOON], {}, { ...state, handled: [[long, NOON - 3_000]] }).missed).toBe(2);
    expect(steps).toBeLessThan(30);
  });

  test('are never too old if there is no backup at all', () => {
    const cron = slots('0 3 * * *');
    expect(times(simulate(cron, [NOON], { catchUpMs: 2 * HOUR }).started)).toEqual(['03:00']);
    expect(simulate(cron, [NOON], { catchUpMs: 2 * HOUR, newestBackupMs: NOON - 30 * HOUR }).started).toEqual([]);
  });

  test('do not run if the stores hold a newer backup', () => {
    const served = simulate(slots('0 * * * *'), [NOON + 5 * MINUTE], { newestBackupMs: NOON + 2 * MINUTE });
    expect(served.started).toEqual([]);
    const future = simulate(slots('0 * * * *'), [NOON + 5 * MINUTE], { newestBackupMs: NOON + 900 * HOUR });
    expect(times(future.started)).toEqual(['12:00']);
  });

  test('run on a standby only after it is elected', () => {
    const cron = slots('0 * * * *');
    const standby = simulate(cron, every(20_000, NOON + 1000, NOON + MINUTE), { standby: true });
    expect(standby.started).toEqual([]);
    expect(times(simulate(cron, [NOON + 2 * MINUTE], {}, standby.memory).started)).toEqual(['12:00']);
  });

  test('are delayed by no more than half the time until the next one', () => {
    const cron = slots('*/10 * * * *');
    const at = (nowMs: number, state: SlotState) =>
      decideSlot(cron, state, {
        nowMs,
        running: false,
        standby: false,
        newestBackupMs: undefined,
        catchUpMs: 0,
        jitterMs: HOUR,
        random: () => 0.999,
      });
    const waiting = at(NOON, EMPTY_SLOT_STATE);
    expect(waiting.start).toBeUndefined();
    const startAt = waiting.state.pending!.startAtMs;
    expect(startAt).toBeGreaterThan(NOON + 4 * MINUTE);
    expect(startAt).toBeLessThanOrEqual(NOON + 5 * MINUTE);
    expect(at(startAt - 1, waiting.state).start).toBeUndefined();
    expect(at(startAt, waiting.state)).toMatchObject({ start: NOON, caughtUp: false });
  });

  test('run again after a crash', () => {
    const cron = slots('*/10 * * * *');
    const { memory: state } = simulate(cron, every(20_000, NOON, NOON + 20 * MINUTE));
    const onDisk = withoutSlot(state, cron, NOON + 20 * MINUTE);
    const again = simulate(cron, [NOON + 22 * MINUTE], {}, onDisk);
    expect(times(again.started)).toEqual(['12:20']);
    expect(simulate(cron, [NOON + 22 * MINUTE], {}, state).started).toEqual([]);
  });
});
