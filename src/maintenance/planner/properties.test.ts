import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { violatedInvariants } from '../../../test/support/maintenance/planner-invariants.ts';
import {
  applyAction,
  policies,
  states,
  applyEvent,
  externalEvents,
  requests,
} from '../../../test/support/maintenance/planner-arbitraries.ts';
import { actionText } from '../../../test/support/maintenance/planner.ts';
import { plan } from './plan.ts';

// By default, every run checks the same few cases. PLANNER_RUNS=100000 checks more, and different ones each time.
const SOAK = process.env['PLANNER_RUNS'];
const RUNS = SOAK === undefined ? { seed: 20_261_122, numRuns: 900 } : { numRuns: Number(SOAK) };

describe('for random clusters', () => {
  test('an action violates no invariant, and a plan without an action has a reason', () => {
    const seen = new Map<string, number>();
    fc.assert(
      fc.property(states, policies, requests, (state, policy, request) => {
        const result = plan(state, policy, request);
        seen.set(result.action?.kind ?? 'nothing', (seen.get(result.action?.kind ?? 'nothing') ?? 0) + 1);
        if (result.action === undefined) {
          expect(result.refusals).not.toEqual([]);
          expect(result.steps).toEqual([]);
          return;
        }
        expect(violatedInvariants({ state, policy, request, action: result.action })).toEqual([]);
        expect(result.complete).toBe(false);
        expect(result.steps[0]?.action).toEqual(result.action);
        expect(result.againMs ?? Infinity).toBeGreaterThan(state.nowMs);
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
        const result = plan(state, policy, request);
        expect(JSON.parse(JSON.stringify(result))).toEqual(
          JSON.parse(
            JSON.stringify(plan({ ...state, members: [...state.members].reverse(), alarms: [...state.alarms].reverse() }, policy, request)),
          ),
        );
      }),
      { ...RUNS, numRuns: Math.ceil(RUNS.numRuns / 3) },
    );
  });

  test('every round terminates and violates no invariant, even if the cluster changes', () => {
    const history = fc.array(fc.record({ surprise: externalEvents, which: fc.nat() }), { maxLength: 40 });
    fc.assert(
      fc.property(states, policies, requests, history, (start, policy, request, events) => {
        let state = start;
        let disruptions = 0;
        const done: string[] = [];
        for (const { surprise, which } of [...events, ...QUIET_EVENTS]) {
          if (surprise !== 'none') disruptions += 1;
          state = applyEvent(surprise, which, state);
          const { action } = plan(state, policy, request);
          // The round has finished. Another one may start after the next event.
          if (action === undefined) continue;
          done.push(actionText({ action })!);
          expect([violatedInvariants({ state, policy, request, action }), done.join(', ')]).toEqual([[], expect.anything()]);
          state = applyAction(action, state);
        }
        expect(plan(state, policy, request).action, done.join(', ')).toBeUndefined();
        // The bound allows one defragmentation per member, a leadership transfer, a compaction, the alarms, and
        // repeated steps after each event.
        expect(done.length, done.join(', ')).toBeLessThanOrEqual(2 * state.members.length + 6 + 4 * disruptions);
        expect(done.filter((each) => each.startsWith('defrag')).length, done.join(', ')).toBeLessThanOrEqual(state.members.length);
      }),
      { ...RUNS, numRuns: Math.ceil(RUNS.numRuns / 6) },
    );
  });
});

/** Enough steps for any round, if no other events happen. */
const QUIET_EVENTS = Array.from({ length: 30 }, () => ({ surprise: 'none', which: 0 }) as const);
