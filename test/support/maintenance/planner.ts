/** Policies, requests and clusters for tests of the maintenance planner. */
import type { ClusterState, MemberState, Plan, Policy, Refusal, Rule, RoundRequest } from '../../../src/maintenance/planner/types.ts';
import { clusterState, memberState, NOW_MS } from './plans.ts';

export const MIB = 1024 * 1024;
export const MINUTE_MS = 60_000;
export const HOUR_MS = 3_600_000;

/** The configuration defaults. */
export const POLICY: Policy = {
  compaction: 'auto',
  keep: { ms: HOUR_MS },
  emergencyKeep: { revisions: 10_000, ms: 10 * MINUTE_MS },
  binding: { compaction: false, emergencyKeep: false, allowSingleMember: false, settle: false, keep: false },
  quotaShare: 0.8,
  freeShare: 0.45,
  minFree: 100 * MIB,
  minGain: 32 * MIB,
  cooldownMs: 6 * HOUR_MS,
  maxFreezeMs: 20_000,
  allowSingleMember: false,
  allowHazardousVersions: false,
  restartQuietMs: 10 * MINUTE_MS,
  settleMs: 30_000,
};

export const ROUTINE: RoundRequest = { kind: 'routine', since: NOW_MS };
export const DISARM: RoundRequest = { kind: 'disarm', since: NOW_MS, yes: true };

export function defragRequest(changes: Partial<RoundRequest & { kind: 'defrag' }> = {}): RoundRequest & { kind: 'defrag' } {
  return { kind: 'defrag', since: NOW_MS, members: 'all', worthwhile: false, degraded: false, yes: false, ...changes };
}

export function compactRequest(keep: Policy['keep'], yes = true): RoundRequest {
  return { kind: 'compact', since: NOW_MS, keep, yes };
}

/** A member with little free space that is far below its quota. */
export const TIDY: Partial<MemberState> = { dbSize: 320 * MIB, dbSizeInUse: 300 * MIB };

/**
 * Builds members `m1` (ID `1a`, the leader), `m2` and so on, all worth defragmenting. `each` overrides a member by its
 * number, starting at 1.
 */
export function clusterOf(
  count: number,
  { each = () => ({}), ...changes }: Partial<ClusterState> & { each?: (number: number) => Partial<MemberState> } = {},
): ClusterState {
  const members = Array.from({ length: count }, (_, index) => memberState(`m${index + 1}`, each(index + 1)));
  return clusterState(members, { lock: { state: 'held', detail: undefined }, compactRevision: 4900n, ...changes });
}

/** NOSPACE is active. Every member is above its quota, and half of the data is history. */
export function fullCluster(count: number, { each = () => ({}), ...changes }: Parameters<typeof clusterOf>[1] = {}): ClusterState {
  return clusterOf(count, {
    each: (number) => ({ dbSize: 2050 * MIB, dbSizeInUse: 1000 * MIB, ...each(number) }),
    alarms: [{ type: 'NOSPACE', memberId: '1a' }],
    lock: { state: 'without', detail: undefined },
    ...changes,
  });
}

/** Returns the refusals except `etcd-compacts`, which every routine round has in these tests. */
export function reasonsOf({ refusals }: Pick<Plan, 'refusals'>): Refusal[] {
  return refusals.filter(({ rule }) => rule !== 'etcd-compacts');
}

/** Returns the distinct rules that refuse, in order. */
export function rulesOf(made: Pick<Plan, 'refusals'>): Rule[] {
  return [...new Set(reasonsOf(made).map(({ rule }) => rule))];
}

export function verdictOf({ gates }: Pick<Plan, 'gates'>, rule: Rule): string | undefined {
  return gates.find((gate) => gate.rule === rule)?.verdict;
}

/** The action of a plan as text: `defrag 2a`, `move 1a>3a`, `compact 4000`. */
export function actionText({ action }: Pick<Plan, 'action'>): string | undefined {
  switch (action?.kind) {
    case undefined:
      return undefined;
    case 'compact':
      return `compact ${action.revision}`;
    case 'await-snapshot':
      return `await snapshot ${action.members.join(' ')}`;
    case 'await-compaction':
      return `await ${action.members.join(' ')}`;
    case 'move-leader':
      return `move ${action.from}>${action.to}`;
    case 'defrag':
      return `defrag ${action.member}${action.leads ? ' leading' : ''}`;
    case 'disarm':
      return `disarm ${action.members.join(' ')}${action.orphans ? ' orphans' : ''}`;
  }
}

export function stepsOf({ steps }: Pick<Plan, 'steps'>): (string | undefined)[] {
  return steps.map(({ action }) => actionText({ action }));
}
