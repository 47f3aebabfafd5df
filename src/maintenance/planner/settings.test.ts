/** What the options under `maintenance` may do to NOSPACE recovery, and how refusals name them. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { states } from '../../../test/support/maintenance/planner-arbitraries.ts';
import {
  actionText,
  clusterOf,
  defragRequest,
  DISARM,
  fullCluster,
  HOUR_MS,
  MIB,
  MINUTE_MS,
  POLICY,
  ROUTINE,
  rulesOf,
  stepsOf,
} from '../../../test/support/maintenance/planner.ts';
import { EMPTY_PAST, memberState, NOW_MS } from '../../../test/support/maintenance/plans.ts';
import { loadConfig } from '../../config/load/load.ts';
import { compactWithin } from './compaction-target.ts';
import { isBloatedLearner } from './defragmentation.ts';
import { plan, recoveryAdviceOf } from './plan.ts';
import { DEFAULT_THRESHOLDS } from './thresholds.ts';
import type { ClusterState, MemberState, Plan, Policy } from './types.ts';

const HALF: Policy = { ...POLICY, quotaShare: 0.5 };
const RUNS = { seed: 20_270_103, numRuns: 120 };

function percent(share: number): number {
  return Math.round((2048 * MIB * share) / 100);
}

function sized(file: number, inUse: number): () => Partial<MemberState> {
  return () => ({ dbSize: percent(file), dbSizeInUse: percent(inUse) });
}

/** Every member was defragmented to this share of its quota. */
function defragmentedTo(share: number, ageMs = 7 * HOUR_MS): ClusterState['past'] {
  const defrag = { atMs: NOW_MS - ageMs, tookMs: 1000, beforeBytes: percent(100), afterBytes: percent(share), inUseBytes: percent(share) };
  return { ...EMPTY_PAST, defrags: { '1a': defrag, '2a': defrag, '3a': defrag } };
}

function messagesOf({ refusals }: Plan): string {
  return refusals.map(({ message }) => message).join('\n');
}

test('the default thresholds are those of the configuration', () => {
  const { config } = loadConfig({ flags: {}, env: { HOME: '/home/user' }, uses: ['etcd'] });
  expect(Object.values(config.clusters)[0]?.maintenance).toMatchObject(DEFAULT_THRESHOLDS);
});

describe('with a quotaShare of 50 %, and live keys at 54 %', () => {
  const live = { keys: 1000, bytes: percent(54), whole: true };

  test('the recovery defragments and disarms, keeps the history that fits, and is advised', () => {
    const full = fullCluster(3, { each: sized(100, 60), live });
    expect(stepsOf(plan(full, HALF, ROUTINE))).toEqual(['defrag 2a', 'defrag 3a', 'move 1a>2a', 'defrag 1a', 'disarm 1a']);
    expect(recoveryAdviceOf(full, HALF)).toMatchObject({ kind: 'command', args: ['defrag', '--all', '--yes', '--no-coordinate'] });
  });

  test('disarm works', () => {
    expect(actionText(plan(fullCluster(3, { each: sized(54, 54), live }), HALF, DISARM))).toBe('disarm 1a');
  });

  test.each([1, 3])('a cluster of %i is not defragmented again before 80 %, and is not told to delete keys', (count) => {
    for (const file of [54, 60, 79]) {
      const result = plan(clusterOf(count, { each: sized(file, 54), past: defragmentedTo(54) }), HALF, ROUTINE);
      expect(result).toMatchObject({ action: undefined, complete: true });
      expect(messagesOf(result)).toContain('maintenance.quotaShare is 50 %');
      expect(JSON.stringify(result.refusals)).not.toContain('delete keys');
    }
  });

  test.each([
    ['the file reaches 80 %', sized(81, 54), defragmentedTo(54)],
    ['the data fits below the share again', sized(60, 45), defragmentedTo(54)],
    ['no defragmentation has shown that it does not help', sized(60, 54), EMPTY_PAST],
    ['the file is almost full, despite the cooldown', sized(96, 54), defragmentedTo(54, MINUTE_MS)],
  ])('a member is defragmented if %s', (_, each, past) => {
    expect(actionText(plan(clusterOf(3, { each, past }), HALF, ROUTINE))).toBe('defrag 2a');
  });

  test('a learner is reported only if it is in danger, or could get below the share', () => {
    const isReported = (file: number, inUse: number): boolean =>
      isBloatedLearner(memberState('m4', { voter: false, ...sized(file, inUse)() }), HALF);
    expect([isReported(60, 54), isReported(60, 45), isReported(85, 54)]).toEqual([false, true, true]);
  });
});

test('a higher quotaShare lets fuller members be disarmed', () => {
  const state = fullCluster(3, { each: sized(85, 85) });
  expect(rulesOf(plan(state, POLICY, DISARM))).toEqual(['above-threshold']);
  expect(actionText(plan(state, { ...POLICY, quotaShare: 0.9 }, DISARM))).toBe('disarm 1a');
});

test.each([
  ['configured', 'from maintenance.quota', 'its quota of 2.00 GiB (maintenance.quota)'],
  ['default', 'assumed from the largest database', 'an assumed quota of 2.00 GiB'],
] as const)('a refusal says that the quota has the source %s', (source, inRecovery, inDisarm) => {
  const each = (): Partial<MemberState> => ({ ...sized(100, 95)(), quota: { bytes: percent(100), source } });
  const state = fullCluster(3, { each, live: { keys: 1000, bytes: percent(95), whole: true } });
  expect(messagesOf(plan(state, POLICY, ROUTINE))).toContain(`(2.00 GiB, ${inRecovery})`);
  expect(messagesOf(plan(state, POLICY, DISARM))).toContain(inDisarm);
});

describe('for generated settings', () => {
  const sizes = fc.constantFrom(0, MIB, 500 * MIB, 100_000 * MIB);
  const durations = fc.constantFrom(0, MINUTE_MS, 24 * HOUR_MS);
  const shares = (max: number): fc.Arbitrary<number> => fc.integer({ min: 1, max }).map((share) => share / 100);
  /** The documentation of these options gives them no say under NOSPACE. */
  const routineSettings = fc.record({
    quotaShare: shares(80),
    freeShare: shares(99),
    minFree: sizes,
    minGain: sizes,
    cooldownMs: durations,
    restartQuietMs: fc.constantFrom(0, POLICY.restartQuietMs),
    compaction: fc.constantFrom('auto', 'on'),
    keep: fc.constantFrom({ revisions: 1 }, { revisions: 1e9 }, { ms: 1000 * HOUR_MS }),
  });
  const underNoSpace = fc.oneof(
    states.map((state): ClusterState => ({ ...state, alarms: [{ type: 'NOSPACE', memberId: state.members[0]!.id }] })),
    fc
      .record({ count: fc.constantFrom(1, 2, 3, 5), file: fc.integer({ min: 10, max: 101 }), inUse: shares(100), live: shares(100) })
      .map(({ count, file, inUse, live }) =>
        fullCluster(count, { each: sized(file, file * inUse), live: { keys: 1000, bytes: percent(file * inUse * live), whole: true } }),
      ),
  );

  test('those for routine work change no step of the recovery or of disarm, and no advice', () => {
    const requests = fc.constantFrom(ROUTINE, DISARM, defragRequest({ yes: true }));
    let disarms = 0;
    fc.assert(
      fc.property(underNoSpace, routineSettings, requests, fc.boolean(), (state, settings, request, isWindowSet) => {
        const policy = { ...POLICY, ...settings, binding: { ...POLICY.binding, compaction: true, keep: true } };
        const closed = { ...state, window: { configured: isWindowSet, open: false, nextMs: undefined } };
        const expected = stepsOf(plan({ ...closed, window: { ...closed.window, configured: false } }, POLICY, request));
        if (expected.includes('disarm 1a')) disarms += 1;
        // After the disarm, a routine round goes on with routine work.
        const untilDisarm = (steps: typeof expected): typeof expected => steps.slice(0, steps.indexOf('disarm 1a') + 1 || undefined);
        expect(untilDisarm(stepsOf(plan(closed, policy, request)))).toEqual(untilDisarm(expected));
        expect(recoveryAdviceOf(closed, policy).kind).toBe(recoveryAdviceOf(closed, POLICY).kind);
      }),
      RUNS,
    );
    expect(disarms).toBeGreaterThan(20);
  });

  const window = { cron: '0 3 * * *', timeZone: 'Asia/Shanghai', lengthMs: HOUR_MS };
  const binding = (option: keyof Policy['binding']): Policy['binding'] => ({ ...POLICY.binding, [option]: true });
  const restrictions: readonly (readonly [setting: Partial<Policy>, named: RegExp])[] = [
    [{ quotaShare: 0.99 }, /maintenance\.quotaShare is 99 %/],
    [{ freeShare: 0.99 }, /maintenance\.freeShare is 99 %/],
    [{ minFree: 4096 * MIB }, /maintenance\.minFree is 4\.00 GiB/],
    [{ minGain: 4096 * MIB }, /maintenance\.minGain is 4\.00 GiB/],
    [{ cooldownMs: 12 * HOUR_MS }, /maintenance\.cooldown is 12h/],
    [{ maxFreezeMs: 1 }, /maintenance\.maxFreeze is 1ms/],
    [{ restartQuietMs: 12 * HOUR_MS }, /maintenance\.restartQuiet is 12h/],
    [{ window }, /maintenance\.window is "0 3 \* \* \*" in Asia\/Shanghai/],
    [{ compaction: 'off', binding: binding('compaction') }, /maintenance\.compaction is off/],
    [{ keep: { revisions: 900_000 }, binding: binding('keep') }, /maintenance\.keep is 900000/],
    [{ binding: binding('allowSingleMember') }, /maintenance\.allowSingleMember is set to false/],
    [
      { emergencyKeep: { ms: 12 * HOUR_MS, revisions: 900_000 }, binding: binding('emergencyKeep') },
      /maintenance\.emergencyKeep \(12h\) and maintenance\.emergencyKeepRevisions \(900000\)/,
    ],
  ];
  const gauges = { ...memberState('m1').gauges!, startedMs: NOW_MS - HOUR_MS };
  const alarms = [{ type: 'NOSPACE', memberId: '1a' }] as const;
  const situations: readonly Partial<ClusterState>[] = [
    { compactRevision: 0n },
    { compactRevision: 50_000n },
    { compactRevision: 0n, alarms },
    { compactRevision: 50_000n, alarms, past: { ...EMPTY_PAST, disarmedMs: NOW_MS - MINUTE_MS } },
    // The members were just defragmented in vain.
    { compactRevision: 0n, alarms, past: defragmentedTo(100, 1) },
  ];
  const fills = [30, 60, 85, 96, 100].flatMap((file) => [0.2, 0.6, 1].map((inUse) => sized(file, file * inUse)));
  const maintainedByDefault = [1, 3]
    .flatMap((count) => fills.map((fill) => ({ count, fill })))
    .flatMap(({ count, fill }) =>
      situations.map((situation) =>
        clusterOf(count, {
          each: () => ({ ...fill(), version: '3.5.20', gauges }),
          revision: 50_000n,
          autoCompaction: 'off',
          marks: [{ timeMs: NOW_MS - 2 * HOUR_MS, revision: 40_000n }],
          past: defragmentedTo(10),
          ...situation,
        }),
      ),
    )
    .filter((state) => plan(state, POLICY, ROUTINE).action !== undefined);

  test.each(restrictions)('if %j stops a round that the defaults would run, a refusal names it', (setting, named) => {
    const closed = { configured: setting.window !== undefined, open: false, nextMs: undefined };
    const plans = maintainedByDefault.map((state) => plan({ ...state, window: closed }, { ...POLICY, ...setting }, ROUTINE));
    const stopped = plans.filter(({ action }) => action === undefined);
    expect(stopped).not.toEqual([]);
    for (const result of stopped) expect(messagesOf(result)).toMatch(named);
  });
});

test('an added limit only ever keeps more history', () => {
  const state = { ...clusterOf(1), revision: 50_000n, compactRevision: 0n };
  const targetWith = (minKeep: Policy['minKeep']): bigint | undefined => compactWithin({ revisions: 1000 }, minKeep, state).revision;
  expect([undefined, { revisions: 10 }, { revisions: 20_000 }].map(targetWith)).toEqual([49_000n, 49_000n, 30_000n]);
  expect(targetWith({ ms: 1000 * HOUR_MS })).toBeUndefined();
});
