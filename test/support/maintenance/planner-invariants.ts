/** Invariants that every plan must satisfy, written independently of the planner. Each checks one action against the cluster state. */
import type { Action, ClusterState, MemberState, Policy, RoundRequest } from '../../../src/maintenance/planner/types.ts';

export interface Case {
  readonly state: ClusterState;
  readonly policy: Policy;
  readonly request: RoundRequest;
  readonly action: Action;
}

type Invariant = (testCase: Case) => boolean;

/** Returns the names of the invariants that this action violates. */
export function violatedInvariants(testCase: Case): string[] {
  const { kind } = testCase.action;
  const invariants: Record<string, Invariant> = {
    ...ALWAYS,
    ...(kind === 'defrag' || kind === 'move-leader' ? PAUSING : {}),
    ...BY_KIND[kind],
  };
  return Object.entries(invariants).flatMap(([name, holds]) => (holds(testCase) ? [] : [name]));
}

function votersOf({ members }: ClusterState): MemberState[] {
  return members.filter(({ voter }) => voter);
}

/** Whether NOSPACE is active for a member of the cluster. */
function hasNoSpaceAlarm({ alarms, members }: ClusterState): boolean {
  return alarms.some(({ type, memberId }) => type === 'NOSPACE' && (memberId === '0' || members.some(({ id }) => id === memberId)));
}

function isNoSpaceRecovery({ state, request }: Case): boolean {
  return (
    hasNoSpaceAlarm(state) &&
    (request.kind === 'routine' || (request.kind === 'defrag' && request.members === 'all' && !request.worthwhile))
  );
}

function isDegraded(testCase: Case): boolean {
  const { request } = testCase;
  return (
    isNoSpaceRecovery(testCase) && ((request.kind === 'defrag' && request.degraded && request.yes) || mayRecoverWithoutVoters(testCase))
  );
}

/** The daemon may recover from NOSPACE while the processes of a minority are stopped, if a backup has all writes. */
function mayRecoverWithoutVoters({ state, request }: Case): boolean {
  const missing = votersOf(state).filter(({ reachable }) => !reachable);
  const isMinority = missing.length > 0 && 2 * missing.length < votersOf(state).length;
  if (request.kind !== 'routine' || !isMinority || missing.some(({ stopped, neverStarted }) => !stopped || neverStarted)) return false;
  const { backup, past } = state;
  return backup !== undefined && (backup.revision === state.revision || (backup.noSpace && backup.atMs > (past.disarmedMs ?? 0)));
}

function isConfirmed({ request }: Case): boolean {
  return request.kind === 'defrag' && request.yes;
}

function isHealthy({ members }: ClusterState, member: MemberState): boolean {
  const newest = members.filter(({ reachable }) => reachable).map(({ raftIndex }) => raftIndex);
  return member.reachable && member.readMs !== undefined && newest.every((index) => index - member.raftAppliedIndex <= 1000n);
}

/** An unknown quota is at least as large as the largest file that the cluster ever had. */
function quotaOf({ quota }: MemberState, { members, past }: ClusterState): number {
  if (quota.bytes === undefined) return Infinity;
  if (quota.source !== 'default') return quota.bytes;
  return Math.max(
    quota.bytes,
    ...members.map(({ dbSize }) => dbSize),
    ...Object.values(past.defrags).map(({ beforeBytes }) => beforeBytes),
  );
}

function isStreaming({ gauges }: MemberState): boolean {
  return (gauges?.snapshotStreams ?? 0) > 0;
}

function targetOf({ state, action }: Case): MemberState {
  const id = action.kind === 'defrag' ? action.member : action.kind === 'move-leader' ? action.from : '';
  return state.members.find((member) => member.id === id)!;
}

/** Whether the largest write, or a minute of growth, takes the file to its quota. */
function isOutOfRoom(testCase: Case): boolean {
  const { dbSize, quota } = targetOf(testCase);
  const { state } = testCase;
  const reserve = votersOf(state).length <= 2 ? 1.5 * 2 ** 20 + 60 * (state.fileBytesPerSecond ?? 0) : 0;
  return dbSize + reserve >= (quota.bytes ?? Infinity);
}

/** Whether the clients outlast a pause that is much longer than predicted, or the member cannot wait. */
function isBriefAndNearQuota(testCase: Case): boolean {
  const { state, policy, request } = testCase;
  const { dbSize, dbSizeInUse, rate, quota } = targetOf(testCase);
  const leaseMs = state.leases === undefined ? 2_000 : (state.leases.shortestTtlMs ?? Infinity) / 3;
  const deadlineMs = Math.min(leaseMs, state.kubernetes === false ? Infinity : 3_000);
  const isBrief = (rate.learned ? 2 : 5) * (dbSizeInUse / rate.bytesPerSecond) * 1000 <= deadlineMs;
  const isNear = dbSize >= policy.quotaShare * (quota.bytes ?? Infinity);
  return request.kind === 'routine' && isNear && (isBrief || isOutOfRoom(testCase));
}

/** Whether automatic maintenance may cut history, because a member has most of its quota in use. */
function isUnderPressure({ state, policy, request }: Case): boolean {
  const isFull = state.members.some(({ reachable, dbSizeInUse, quota }) => reachable && dbSizeInUse >= 0.75 * (quota.bytes ?? Infinity));
  return isFull && policy.compaction !== 'off' && (request.kind === 'routine' || request.kind === 'cut');
}

function isAlmostFull({ members }: ClusterState): boolean {
  return members.some(({ reachable, dbSizeInUse, quota }) => reachable && dbSizeInUse >= 0.97 * (quota.bytes ?? Infinity));
}

/** `major * 1e6 + minor * 1e3 + patch`. */
function number(version: string): number {
  const [major = 0, minor = 0, patch = 0] = version.split('.').map(Number);
  return major * 1e6 + minor * 1e3 + patch;
}

function lacksFixOf20271(version: string): boolean {
  const release = number(version);
  return release < 3_004_038 || (release >= 3_005_000 && release < 3_005_023) || (release >= 3_006_000 && release < 3_006_005);
}

const ALWAYS: Record<string, Invariant> = {
  'no action while CORRUPT is active': ({ state }) => !state.alarms.some(({ type }) => type === 'CORRUPT'),
  'no action while members disagree': ({ state }) => state.disagreement === undefined,
  'no action while another process holds the lock': ({ state }) => state.lock.state !== 'elsewhere',
  'no action but an urgent cut while a member is being defragmented': ({ state, action }) =>
    (['compact', 'await-compaction', 'await-snapshot'].includes(action.kind) && isAlmostFull(state) && !hasNoSpaceAlarm(state)) ||
    !state.members.some(({ gauges }) => gauges?.defragInflight === true),
  'no pause and no disarming while a member may be blocked': ({ state, action }) =>
    action.kind === 'compact' ||
    action.kind === 'await-compaction' ||
    action.kind === 'await-snapshot' ||
    (action.kind === 'disarm' && action.orphans) ||
    !votersOf(state).some(({ reachable, silent, gauges }) => !reachable && silent && gauges?.defragInflight !== false),
  'no action unless all voters report the same leader': ({ state }) => {
    const up = votersOf(state).filter(({ reachable }) => reachable);
    const named = new Set(up.map(({ leader, raftTerm }) => `${leader} ${raftTerm}`));
    return named.size === 1 && votersOf(state).some(({ id }) => id === up[0]!.leader);
  },
};

const PAUSING: Record<string, Invariant> = {
  'with a stuck lock only in NOSPACE recovery': (testCase) => testCase.state.lock.state !== 'stuck' || isNoSpaceRecovery(testCase),
  'never a learner': (testCase) => targetOf(testCase).voter,
  'never while another client reads a snapshot; in NOSPACE recovery, only on a different member': (testCase) =>
    (isNoSpaceRecovery(testCase) ? [targetOf(testCase)] : testCase.state.members).every((member) => !isStreaming(member)),
  'never while another client requests a hash': ({ state }) => !state.members.some(({ gauges }) => (gauges?.hashCalls ?? 0) > 0),
  'never while a raft snapshot is being sent': ({ state }) => !state.members.some(({ gauges }) => gauges?.raftSnapshotInflight === true),
  'never while a learner catches up, unless it has no data or is unreachable during NOSPACE recovery': (testCase) =>
    testCase.state.members.every(
      (member) =>
        member.voter ||
        member.neverStarted ||
        (!member.reachable && isNoSpaceRecovery(testCase)) ||
        isHealthy(testCase.state, { ...member, readMs: 0 }),
    ),
  'never while a member compacts': ({ state }) => !state.members.some(({ compacting }) => compacting),
  'every voter is healthy, except those that are down if that is confirmed': (testCase) =>
    votersOf(testCase.state).every((member) => isHealthy(testCase.state, member) || (!member.reachable && isDegraded(testCase))),
  'a majority remains, except with one or two voters and in degraded mode': (testCase) => {
    const voters = votersOf(testCase.state);
    if (voters.length <= 2)
      return (
        testCase.policy.allowSingleMember ||
        isConfirmed(testCase) ||
        ((isNoSpaceRecovery(testCase) || isBriefAndNearQuota(testCase)) && !testCase.policy.binding.allowSingleMember)
      );
    const left = voters.filter((member) => member.id !== targetOf(testCase).id && isHealthy(testCase.state, member)).length;
    return left > voters.length / 2 || isDegraded(testCase);
  },
  'never the whole cluster for free pages that as much history would refill': (testCase) => {
    const { state, policy, request } = testCase;
    const { dbSize, dbSizeInUse, quota } = targetOf(testCase);
    const isDefault = request.kind === 'routine' && !policy.allowSingleMember && policy.compaction !== 'off';
    if (!isDefault || votersOf(state).length > 2 || hasNoSpaceAlarm(state) || state.live === undefined) return true;
    const hasRevisions = state.revision - (state.compactRevision ?? 0n) >= 1000n;
    const refills = hasRevisions && dbSizeInUse - state.live.bytes >= dbSize - dbSizeInUse;
    return !refills || dbSize > 0.95 * (quota.bytes ?? Infinity) || isOutOfRoom(testCase);
  },
  'never on a release that damages data': (testCase) => {
    const release = number(targetOf(testCase).version);
    return testCase.policy.allowHazardousVersions || (release >= 3_004_004 && !(release >= 3_005_000 && release < 3_005_006));
  },
  'with #20271 only if that is known to be safe; in NOSPACE recovery, if every voter is up to date': (testCase) => {
    const { state, policy } = testCase;
    if (isNoSpaceRecovery(testCase) || state.members.length === 1) return true;
    return votersOf(state)
      .filter(({ version, reachable }) => reachable && lacksFixOf20271(version))
      .every(({ gauges }) => {
        const isKnown = gauges?.raftSnapshotInflight === false && gauges.startedMs !== undefined;
        if (gauges?.startedMs !== undefined && state.nowMs - gauges.startedMs < policy.restartQuietMs) return false;
        return isKnown || policy.allowHazardousVersions;
      });
  },
  'never longer than maxFreeze outside a window': (testCase) => {
    const { state, policy } = testCase;
    const { dbSizeInUse, rate } = targetOf(testCase);
    const isShort = Math.ceil((dbSizeInUse / rate.bytesPerSecond) * 1000) <= policy.maxFreezeMs;
    const isFull = isOutOfRoom(testCase);
    return isShort || (state.window.configured && state.window.open) || isConfirmed(testCase) || isNoSpaceRecovery(testCase) || isFull;
  },
  'by the daemon while a member is down: only briefly, and if the others have the same revision': (testCase) => {
    const { state, policy, request } = testCase;
    if (request.kind !== 'routine' || votersOf(state).every(({ reachable }) => reachable)) return true;
    const { dbSizeInUse, rate } = targetOf(testCase);
    const isShort = Math.ceil((dbSizeInUse / rate.bytesPerSecond) * 1000) <= policy.maxFreezeMs;
    const revisions = new Set(state.members.filter(({ reachable }) => reachable).map(({ revision }) => revision));
    return (isShort || (state.window.configured && state.window.open)) && revisions.size === 1;
  },
  'never twice in a round': (testCase) =>
    (testCase.state.past.defrags[targetOf(testCase).id]?.atMs ?? 0) < Math.min(testCase.request.since, testCase.state.nowMs),
  'never by the daemon during the backoff after a failure': ({ state, request }) => {
    const failure = state.past.failure;
    const minBackoffMs = hasNoSpaceAlarm(state) ? 60_000 : 5 * 60_000;
    return request.kind !== 'routine' || failure === undefined || Math.abs(state.nowMs - failure.atMs) >= minBackoffMs;
  },
};

const BY_KIND: Record<Action['kind'], Record<string, Invariant>> = {
  defrag: {
    'never a leader, unless it is the only voter': (testCase) => {
      const leads = testCase.state.members.some(({ reachable, leader }) => reachable && leader === targetOf(testCase).id);
      return leads === (testCase.action.kind === 'defrag' && testCase.action.leads) && (!leads || votersOf(testCase.state).length === 1);
    },
  },
  'move-leader': {
    'from the leader to another healthy voter': ({ state, action }) => {
      if (action.kind !== 'move-leader') return false;
      const to = votersOf(state).find(({ id }) => id === action.to);
      return to !== undefined && isHealthy(state, to) && action.to !== action.from && to.leader === action.from;
    },
  },
  compact: {
    'never backwards, and to the newest revision only in NOSPACE recovery': (testCase) => {
      const { state, action } = testCase;
      if (action.kind !== 'compact') return false;
      const revision = BigInt(action.revision);
      if (revision <= (state.compactRevision ?? 0n)) return false;
      return action.newest === true ? isNoSpaceRecovery(testCase) && revision === state.revision : revision < state.revision;
    },
    'with compaction off, only on request or down to emergencyKeep': ({ policy: { compaction, binding }, request }) =>
      compaction !== 'off' || !binding.compaction || binding.emergencyKeep || request.kind === 'compact',
    'to the newest revision only if necessary, if all members have it, and if emergencyKeep is not configured': (testCase) => {
      const { state, policy, action } = testCase;
      if (action.kind !== 'compact' || action.newest !== true) return true;
      const isTooFull = votersOf(state).some(
        ({ reachable, dbSizeInUse, quota }) =>
          reachable &&
          (quota.source === 'default' || (quota.bytes !== undefined && dbSizeInUse >= Math.max(0.8, policy.quotaShare) * quota.bytes)),
      );
      const revisions = new Set(state.members.filter(({ reachable }) => reachable).map(({ revision }) => revision));
      return isTooFull && revisions.size === 1 && !policy.binding.emergencyKeep && !state.members.some(({ compacting }) => compacting);
    },
    'in NOSPACE recovery, only after waiting up to two minutes for a snapshot reader': (testCase) => {
      const { state, request } = testCase;
      return (
        !isNoSpaceRecovery(testCase) ||
        state.nowMs >= request.since + 2 * 60_000 ||
        state.nowMs < request.since ||
        !votersOf(state).some(isStreaming)
      );
    },
    'the requested history is kept': (testCase) => {
      const { state, policy, request, action } = testCase;
      if (action.kind !== 'compact') return false;
      if (action.newest === true) return true;
      if (action.cut !== undefined && !policy.binding.emergencyKeep) return isUnderPressure(testCase);
      const keeps =
        request.kind === 'compact'
          ? [request.keep ?? policy.keep]
          : isNoSpaceRecovery(testCase) || action.cut !== undefined
            ? [{ revisions: policy.emergencyKeep.revisions }, { ms: policy.emergencyKeep.ms }]
            : [policy.keep];
      const revision = BigInt(action.revision);
      return keeps.some((keep) =>
        'revisions' in keep
          ? state.revision - revision >= BigInt(keep.revisions)
          : state.marks.some((mark) => mark.timeMs <= state.nowMs - keep.ms && mark.revision >= revision) &&
            !state.marks.some((mark) => mark.timeMs > state.nowMs - keep.ms && mark.revision < revision),
      );
    },
    'on Kubernetes only near the quota or on request': (testCase) =>
      isUnderPressure(testCase) ||
      testCase.state.kubernetes === false ||
      isNoSpaceRecovery(testCase) ||
      testCase.policy.compaction === 'on' ||
      (testCase.request.kind === 'compact' && testCase.request.yes),
  },
  'await-snapshot': {
    'a client is reading a snapshot, and the round is less than two minutes old': (testCase) => {
      const { state, request, action } = testCase;
      if (action.kind !== 'await-snapshot' || !(isNoSpaceRecovery(testCase) || isUnderPressure(testCase)) || action.members.length === 0)
        return false;
      const isBrief = action.atMostMs > 0 && state.nowMs + action.atMostMs <= request.since + 2 * 60_000;
      return isBrief && action.members.every((id) => state.members.some((member) => member.id === id && isStreaming(member)));
    },
  },
  'await-compaction': {
    'a member is compacting': ({ state, action }) =>
      action.kind === 'await-compaction' &&
      action.members.length > 0 &&
      action.members.every((id) => state.members.some((member) => member.id === id && member.compacting)),
  },
  disarm: {
    'only the NOSPACE alarm of a member, and never that of ID 0': ({ state, action }) =>
      action.kind === 'disarm' &&
      action.members.length > 0 &&
      action.members.every((id) => id !== '0' && state.alarms.some(({ type, memberId }) => type === 'NOSPACE' && memberId === id)),
    'orphans belong to no member, and other alarms do': ({ state, action }) =>
      action.kind === 'disarm' && action.members.every((id) => state.members.some((member) => member.id === id) !== action.orphans),
    'every member is below its threshold, or down if that is confirmed': (testCase) => {
      const { state, policy, action } = testCase;
      if (action.kind !== 'disarm' || action.orphans) return true;
      return state.members.every((member) =>
        member.reachable
          ? member.dbSize < Math.max(0.8, policy.quotaShare) * quotaOf(member, state)
          : member.neverStarted || !member.voter || isDegraded(testCase),
      );
    },
    'at most once an hour, unless it is confirmed, or half of every quota is free': ({ state, request, action }) =>
      action.kind === 'disarm' &&
      (action.orphans ||
        ('yes' in request && request.yes) ||
        state.past.disarmedMs === undefined ||
        state.members.every((member) => !member.reachable || member.dbSize <= quotaOf(member, state) / 2) ||
        Math.abs(state.nowMs - state.past.disarmedMs) >= 3_600_000),
  },
};
