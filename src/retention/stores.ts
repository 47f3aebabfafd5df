/** Retention across the stores of a cluster: which backups a store should have, and which it gives up when it is short of space. */
import { maximum } from '../util/arrays.ts';
import { DAY_MS, HOUR_MS } from '../util/units.ts';
import { applyRetention } from './apply.ts';
import { describePolicy, isEmptyPolicy } from './rules.ts';
import type { ClusterPolicy, RetentionGeneration, RetentionInput, RetentionPolicy, RetentionVerdict } from './types.ts';

export function policyOn(policy: ClusterPolicy, store: string): RetentionPolicy {
  return policy.stores !== undefined && Object.hasOwn(policy.stores, store) ? policy.stores[store]! : policy;
}

/** Returns the rules of each store in words, or nothing if all stores follow the cluster. */
export function rulesByStore({ stores = {} }: ClusterPolicy): { readonly store: string; readonly rules: string }[] {
  return Object.entries(stores).map(([store, policy]) => ({ store, rules: describePolicy(policy) }));
}

/**
 * Returns the backups that a store would keep if it had all of them. A backup that the rules removed is never among
 * them, so nothing needs to record the removal. Guards that only postpone removals, such as an unaccepted generation or
 * a clock that was set back, do not apply: they would bring back everything.
 */
export function wantedBackups(input: Omit<RetentionInput, 'nowMs' | 'waits'>): ReadonlySet<string> {
  const verdicts = applyRetention({
    ...input,
    policy: { ...input.policy, maxRemovals: Infinity },
    nowMs: Infinity,
    generations: input.generations.map(asIfAccepted),
  });
  return new Set(verdicts.flatMap(({ id, action }) => (action === 'keep' ? id : [])));
}

function asIfAccepted(generation: RetentionGeneration): RetentionGeneration {
  return generation.state === 'unaccepted' ? { ...generation, state: 'active' } : generation;
}

/**
 * Returns what a store may remove when it is short of space, in order: the backups that no store needs, then those
 * that wait for another store. Each group starts with the oldest. The caller applies `maxRemovals`.
 */
export function expendableBackups(input: RetentionInput): RetentionVerdict[] {
  const verdicts = applyRetention({ ...input, policy: { ...input.policy, maxRemovals: Infinity } });
  const waiting = verdicts.filter(({ waitsFor }) => waitsFor !== undefined);
  return [...verdicts.filter(({ action }) => action === 'remove'), ...waiting];
}

/** An upper bound while backups continue. A rule counts only periods that have a backup. */
export function longestKeptMs(policy: RetentionPolicy, intervalMs = HOUR_MS): number {
  if (isEmptyPolicy(policy)) return Infinity;
  return maximum([policy.keepWithinMs, ...periodsOf(policy).map(([count, periodMs]) => count * Math.max(periodMs, intervalMs))]);
}

/** How far back the rules reach. The current period counts as the first. */
export function promisedAgeMs(policy: RetentionPolicy, intervalMs: number): number {
  return maximum([policy.keepWithinMs, ...periodsOf(policy).map(([count, periodMs]) => (count - 1) * Math.max(periodMs, intervalMs))]);
}

function periodsOf(policy: RetentionPolicy): readonly (readonly [count: number, periodMs: number])[] {
  return [
    [policy.keepLast, 0],
    [policy.keepHourly, HOUR_MS],
    [policy.keepDaily, DAY_MS],
    [policy.keepWeekly, 7 * DAY_MS],
    [policy.keepMonthly, 31 * DAY_MS],
    [policy.keepYearly, 366 * DAY_MS],
  ];
}
