import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { brokenLaws } from '../../../test/support/planner-laws.ts';
import { carriedOut, policies, states, surprised, surprises, requests } from '../../../test/support/planner-worlds.ts';
import { inShort } from '../../../test/support/planner.ts';
import { plan } from './plan.ts';

// By default, every run checks the same few cases. PLANNER_RUNS=100000 checks more, and different ones each time.
const SOAK = process.env['PLANNER_RUNS'];
const RUNS = SOAK === undefined ? { seed: 20_261_122, numRuns: 600 } : { numRuns: Number(SOAK) };

describe('for random clusters', () => {
  test('an action violates no invariant, and a plan without an action has a reason', () => {
    const seen = new Map<string, number>();
    fc.assert(
      fc.property(states, policies, requests, (state, policy, request) => {
        const made = plan(state, policy, request);
        seen.set(made.action?.kind ?? 'nothing', (seen.get(made.action?.kind ?? 'nothing') ?? 0) + 1);
        if (made.action === undefined) {
          expect(made.refusals).not.toEqual([]);
          expect(made.steps).toEqual([]);
          return;
        }
        expect(brokenLaws({ state, policy, request, action: made.action })).toEqual([]);
        expect(made.complete).toBe(false);
        expect(made.steps[0]?.action).toEqual(made.action);
        expect(made.againMs ?? Infinity).toBeGreaterThan(state.nowMs);
      }),
      RUNS,
    );
    // If all generated clusters were too unhealthy for maintenance, these tests would prove nothing.
    for (const kind of ['defrag', 'compact', 'move-leader', 'disarm', 'await-compaction', 'nothing'])
      expect(seen.get(kind) ?? 0).toBeGreaterThan(3);
  });

  test('a plan is plain JSON, and does not depend on the order of members and alarms', () => {
    fc.assert(
      fc.property(states, policies, requests, (state, policy, request) => {
        const made = plan(state, policy, request);
        expect(JSON.parse(JSON.stringify(made))).toEqual(
          JSON.parse(
            JSON.stringify(plan({ ...state, members: [...state.members].reverse(), alarms: [...state.alarms].reverse() }, policy, request)),
          ),
        );
      }),
      { ...RUNS, numRuns: Math.ceil(RUNS.numRuns / 3) },
    );
  });

  test('every round terminates and violates no invariant, even if the cluster changes', () => {
    const history = fc.array(fc.record({ surprise: surprises, which: fc.nat() }), { maxLength: 40 });
    fc.assert(
      fc.property(states, policies, requests, history, (start, policy, request, happenings) => {
        let state = start;
        let troubles = 0;
        const done: string[] = [];
        for (const { surprise, which } of [...happenings, ...CALM]) {
          if (surprise !== 'none') troubles += 1;
          state = surprised(surprise, which, state);
          const { action } = plan(state, policy, request);
          // The round has finished. Another one may start after the next event.
          if (action === undefined) continue;
          done.push(inShort({ action })!);
          expect([brokenLaws({ state, policy, request, action }), done.join(', ')]).toEqual([[], expect.anything()]);
          state = carriedOut(action, state);
        }
        expect(plan(state, policy, request).action, done.join(', ')).toBeUndefined();
        // The bound allows one defragmentation per member, a leadership transfer, a compaction, the alarms, and
        // repeated steps after each event.
        expect(done.length, done.join(', ')).toBeLessThanOrEqual(2 * state.members.length + 6 + 4 * troubles);
        expect(done.filter((each) => each.startsWith('defrag')).length, done.join(', ')).toBeLessThanOrEqual(state.members.length);
      }),
      { ...RUNS, numRuns: Math.ceil(RUNS.numRuns / 6) },
    );
  });
});

/** Enough steps for any round, if no other events happen. */
const CALM = Array.from({ length: 30 }, () => ({ surprise: 'none', which: 0 }) as const);
