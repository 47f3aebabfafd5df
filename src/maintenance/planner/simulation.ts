/** Simulates the cluster state after a step, for dry runs. Real rounds probe the cluster instead. */
import { predictedPauseMs } from './defrag-rate.ts';
import { safeLimitOf, sizesOf, wouldFill } from './thresholds.ts';
import type { Action, ClusterState, MemberState, MaintenanceHistory, Policy } from './types.ts';
import { pastCutOf } from './quota/cut-result.ts';
import { leastBytesOf } from './live-data.ts';

/** Each step advances the clock, so that steps of this round can be distinguished from earlier ones. */
const STEP_MS = 1;

export function simulateStep(action: Action, before: ClusterState, policy: Policy): ClusterState {
  const atMs = before.nowMs + STEP_MS;
  const { past, alarms } = before;
  const state = { ...before, nowMs: atMs };
  const withMembers = (change: (member: MemberState) => MemberState): ClusterState => ({ ...state, members: state.members.map(change) });
  switch (action.kind) {
    case 'compact': {
      const revision = BigInt(action.revision);
      const compaction = { atMs, revision, ...(action.newest === true ? { newest: true as const } : {}) };
      const { cut } = action;
      if (cut !== undefined) {
        const after = withMembers((member) => ({ ...member, dbSizeInUse: Math.min(member.dbSizeInUse, cut.targetBytes) }));
        return { ...after, compactRevision: revision, past: { ...past, compaction, cut: pastCutOf(cut, revision, before, after) } };
      }
      const isNoSpaceActive = alarms.some(({ type }) => type === 'NOSPACE');
      return {
        ...withMembers((member) => (isNoSpaceActive ? compacted(member, before, policy) : member)),
        compactRevision: revision,
        past: { ...past, compaction },
      };
    }
    case 'await-snapshot':
      return withMembers((member) => ({ ...member, gauges: member.gauges && { ...member.gauges, snapshotStreams: 0 } }));
    case 'await-compaction':
      return withMembers((member) => ({ ...member, compacting: false }));
    case 'move-leader':
      return withMembers((member) => ({ ...member, leader: action.to, raftTerm: member.raftTerm + 1n }));
    case 'defrag':
      return {
        ...withMembers((member) => (member.id === action.member ? defragmented(member, before, policy) : member)),
        nowMs: atMs + action.predictedMs,
        past: { ...past, defrags: { ...past.defrags, ...defragEntry(action.member, atMs, before.members) } },
      };
    case 'disarm':
      return {
        ...state,
        alarms: alarms.filter(({ type, memberId }) => type !== 'NOSPACE' || !action.members.includes(memberId)),
        past: action.orphans ? past : { ...past, disarmedMs: atMs },
      };
  }
}

/** Assumes that a compaction frees enough space, unless the live keys alone are too large. */
function compacted(member: MemberState, { live }: ClusterState, policy: Policy): MemberState {
  const { quota, dbSizeInUse } = member;
  const liveBytes = live === undefined ? 0 : leastBytesOf(live);
  const disk = member.disk && { disk: { ...member.disk, copyBytes: Math.min(dbSizeInUse, liveBytes) } };
  const limit = safeLimitOf(policy);
  if (quota.bytes === undefined || !wouldFill(dbSizeInUse, sizesOf(member), limit)) return { ...member, ...disk };
  return { ...member, ...disk, dbSizeInUse: Math.max(liveBytes, Math.ceil(quota.bytes * limit.quotaShare) - 1) };
}

/** Under NOSPACE, a member can overreport its bytes in use, so more space may be reclaimed. */
function defragmented(member: MemberState, state: ClusterState, policy: Policy): MemberState {
  const isNoSpaceActive = state.alarms.some(({ type }) => type === 'NOSPACE');
  const { dbSizeInUse } = isNoSpaceActive ? compacted(member, state, policy) : member;
  return { ...member, dbSize: dbSizeInUse, dbSizeInUse };
}

function defragEntry(id: string, atMs: number, members: readonly MemberState[]): MaintenanceHistory['defrags'] {
  const member = members.find((each) => each.id === id);
  if (member === undefined) return {};
  const { dbSize, dbSizeInUse } = member;
  return { [id]: { atMs, tookMs: predictedPauseMs(member), beforeBytes: dbSize, afterBytes: dbSizeInUse, inUseBytes: dbSizeInUse } };
}
