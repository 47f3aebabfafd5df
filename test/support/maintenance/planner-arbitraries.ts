/** Random clusters for the maintenance planner, with the effects of actions and external events. */
import fc from 'fast-check';
import { withoutPartitioned } from '../../../src/maintenance/planner/gates-members.ts';
import type { Action, ClusterState, MemberState, Policy, RoundRequest } from '../../../src/maintenance/planner/types.ts';
import { clusterOf, HOUR_MS, MIB, MINUTE_MS, POLICY } from './planner.ts';
import { NOW_MS } from './plans.ts';

function mostly<T>(usual: T, ...others: T[]): fc.Arbitrary<T> {
  return fc.oneof({ weight: 12, arbitrary: fc.constant(usual) }, { weight: 1, arbitrary: fc.constantFrom(usual, ...others) });
}

/** A time near now, often within an hour. Some are in the future, as after clock skew. */
const times = fc.oneof(
  { weight: 3, arbitrary: fc.constant(undefined) },
  { weight: 2, arbitrary: fc.integer({ min: -10 * HOUR_MS, max: 0 }).map((ms) => NOW_MS + ms) },
  { weight: 1, arbitrary: fc.integer({ min: -48 * HOUR_MS, max: 48 * HOUR_MS }).map((ms) => NOW_MS + ms) },
);

const versions = fc.oneof(
  { weight: 6, arbitrary: fc.constant('3.6.16') },
  { weight: 2, arbitrary: fc.constantFrom('3.4.23', '3.5.22', '3.6.4', '3.5.35', '3.7.3') },
  { weight: 1, arbitrary: fc.constantFrom('3.4.3', '3.5.2', '3.5.5', '', '4.0.0') },
);

const gauges = fc.oneof(
  { weight: 1, arbitrary: fc.constant(undefined) },
  {
    weight: 9,
    arbitrary: fc.record({
      snapshotStreams: mostly<number | undefined>(0, 1, undefined),
      hashCalls: fc.oneof({ weight: 60, arbitrary: fc.constant(0) }, { weight: 1, arbitrary: fc.constantFrom(1, undefined) }),
      defragInflight: mostly<boolean | undefined>(false, true, undefined),
      raftSnapshotInflight: mostly<boolean | undefined>(false, true, undefined),
      startedMs: mostly<number | undefined>(NOW_MS - 24 * HOUR_MS, NOW_MS - MINUTE_MS, undefined, NOW_MS + HOUR_MS),
    }),
  },
);

const sizes = fc
  .record({
    dbSize: fc.oneof(fc.integer({ min: 0, max: 2100 }), fc.constantFrom(0, 500, 1638, 1639, 2048)),
    share: fc.double({ min: 0, max: 1, noNaN: true }),
    quota: mostly<number | undefined>(2048, 500, 8192, undefined),
    source: mostly<'status' | 'default'>('status', 'default'),
    perSecond: fc.constantFrom(200e6, 200e6, 1e9, 20e6),
  })
  .map(({ dbSize, share, quota, source, perSecond }): Partial<MemberState> => ({
    dbSize: dbSize * MIB,
    dbSizeInUse: Math.floor(dbSize * share) * MIB,
    quota: { bytes: quota === undefined ? undefined : quota * MIB, source },
    rate: { bytesPerSecond: perSecond, learned: false },
  }));

const members = fc
  .record({
    sizes,
    gauges,
    version: versions,
    voter: mostly(true, false),
    reachable: mostly(true, false),
    absence: fc.constantFrom<Partial<MemberState>[]>({ silent: true }, { stopped: true }, {}),
    neverStarted: mostly(false, true),
    revision: fc.oneof({ weight: 60, arbitrary: fc.constant(50_000n) }, { weight: 1, arbitrary: fc.constant(49_990n) }),
    readMs: mostly<number | undefined>(3, undefined, 1500),
    behind: mostly(0n, 900n, 5000n),
    compacting: mostly(false, true),
    leads: mostly('same', 'none', 'self'),
    raftTerm: mostly(5n, 6n),
    partitionedMs: mostly<number | undefined>(undefined, 0, 30_000),
  })
  .map(({ sizes: own, behind, leads, absence, ...rest }): Partial<MemberState> & { leads: string; partitionedMs: number | undefined } => ({
    ...rest,
    ...own,
    // Metrics have their own address, which may respond even when the member does not.
    ...(rest.reachable
      ? { neverStarted: false }
      : { ...(rest.neverStarted ? {} : absence), readMs: undefined, version: '', dbSize: 0, dbSizeInUse: 0 }),
    raftIndex: 10_000n,
    raftAppliedIndex: 10_000n - behind,
    leads,
  }));

/** Clusters of one to seven members. Most have one or two problems. */
export const states: fc.Arbitrary<ClusterState> = fc
  .record({
    members: fc.oneof(
      { weight: 3, arbitrary: fc.array(members, { minLength: 3, maxLength: 3 }) },
      { weight: 2, arbitrary: fc.array(members, { minLength: 1, maxLength: 7 }) },
    ),
    leader: fc.nat(),
    noSpace: fc.array(fc.constantFrom('1a', '2a', '3a', 'dead', '0'), { maxLength: 3 }),
    isFull: fc.constantFrom(true, false, false),
    corrupt: mostly<string | undefined>(undefined, '0', '1a'),
    compactRevision: mostly<bigint | undefined>(100n, 49_000n, 0n, undefined),
    marks: fc.array(
      fc.record({ timeMs: fc.integer({ min: -3 * HOUR_MS, max: HOUR_MS }).map((ms) => NOW_MS + ms), revision: fc.bigInt(1n, 60_000n) }),
      { maxLength: 4 },
    ),
    kubernetes: fc.constantFrom(false, true, undefined),
    disagree: mostly(false, true),
    window: fc.constantFrom({ configured: false, open: false }, { configured: true, open: true }, { configured: true, open: false }),
    lock: fc.oneof(mostly<ClusterState['lock']['state']>('held', 'elsewhere', 'stuck', 'unasked'), fc.constant('without' as const)),
    compactedMs: times,
    disarmedMs: times,
    backup: fc.option(fc.record({ atMs: fc.constantFrom(NOW_MS - 60_000, NOW_MS - 24 * HOUR_MS), noSpace: fc.boolean() }), {
      nil: undefined,
    }),
    failure: mostly<number | undefined>(undefined, 1, 9),
    failedMs: times,
    defraggedMs: fc.array(times, { maxLength: 7 }),
  })
  .map((given): ClusterState => {
    const count = given.members.length;
    const leader = `${(given.leader % count) + 1}a`;
    const state = clusterOf(count, {
      each: (number) => {
        const { leads, partitionedMs, ...member } = given.members[number - 1]!;
        if (partitionedMs !== undefined) return { ...member, leader: '', readMs: undefined };
        return { ...member, leader: member.reachable !== true || leads === 'none' ? '' : leads === 'self' ? `${number}a` : leader };
      },
    });
    const defrags = given.defraggedMs.flatMap((atMs, index) =>
      atMs === undefined
        ? []
        : [[`${index + 1}a`, { atMs, tookMs: 1000, beforeBytes: 100 * MIB, afterBytes: 50 * MIB, inUseBytes: 50 * MIB }] as const],
    );
    return {
      ...state,
      members: withoutPartitioned(state.members, (id) => given.members[Number.parseInt(id, 10) - 1]!.partitionedMs ?? 0),
      alarms: [
        ...(given.isFull ? given.noSpace : []).map((memberId) => ({ type: 'NOSPACE', memberId }) as const),
        ...(given.corrupt === undefined ? [] : [{ type: 'CORRUPT', memberId: given.corrupt } as const]),
      ],
      revision: 50_000n,
      compactRevision: given.compactRevision,
      kubernetes: given.kubernetes,
      marks: [...given.marks].sort((a, b) => a.timeMs - b.timeMs),
      backup: given.backup && { ...given.backup, revision: 40_000n },
      disagreement: given.disagree ? { members: ['m1'], reason: 'proved' } : undefined,
      window: { ...given.window, nextMs: given.window.configured ? NOW_MS + HOUR_MS : undefined },
      lock: { state: given.lock, detail: undefined },
      past: {
        compaction: given.compactedMs === undefined ? undefined : { atMs: given.compactedMs, revision: 50n },
        defrags: Object.fromEntries(defrags),
        disarmedMs: given.disarmedMs,
        failure:
          given.failure === undefined || given.failedMs === undefined
            ? undefined
            : { atMs: given.failedMs, count: given.failure, rule: 'timeout', reason: 'no response' },
      },
    };
  });

export const policies: fc.Arbitrary<Policy> = fc.record({
  compaction: fc.constantFrom('auto', 'on', 'off'),
  keep: fc.constantFrom({ revisions: 1000 }, { revisions: 45_000 }, { ms: HOUR_MS }),
  emergencyKeep: fc.constantFrom(POLICY.emergencyKeep, { revisions: 1, ms: 0 }, { revisions: 1e6, ms: HOUR_MS }),
  binding: fc.record({
    compaction: fc.boolean(),
    emergencyKeep: mostly(false, true),
    allowSingleMember: mostly(false, true),
    settle: fc.constant(false),
    keep: fc.boolean(),
  }),
  quotaShare: fc.constantFrom(0.8, 0.5),
  freeShare: fc.constantFrom(0.45, 0.1),
  minFree: fc.constantFrom(200 * MIB, 0),
  minGain: fc.constantFrom(32 * MIB, 0),
  cooldownMs: fc.constantFrom(6 * HOUR_MS, 0),
  maxFreezeMs: fc.constantFrom(20_000, 1000),
  allowSingleMember: fc.boolean(),
  allowHazardousVersions: mostly(false, true),
  restartQuietMs: fc.constant(10 * MINUTE_MS),
  settleMs: fc.constant(0),
});

export const requests: fc.Arbitrary<RoundRequest> = fc.oneof(
  { weight: 4, arbitrary: fc.constant<RoundRequest>({ kind: 'routine', since: NOW_MS }) },
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant('defrag' as const),
      since: fc.constant(NOW_MS),
      members: fc.oneof(
        fc.constant('all' as const),
        fc.uniqueArray(fc.constantFrom('1a', '2a', '3a', 'beef'), { minLength: 1, maxLength: 2 }),
      ),
      worthwhile: mostly(false, true),
      degraded: fc.boolean(),
      yes: fc.boolean(),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('compact' as const),
      since: fc.constant(NOW_MS),
      keep: fc.constantFrom({ revisions: 0 }, { revisions: 500 }, { ms: HOUR_MS }),
      yes: fc.boolean(),
    }),
  },
  { weight: 1, arbitrary: fc.constant<RoundRequest>({ kind: 'cut', since: NOW_MS }) },
  { weight: 1, arbitrary: fc.constant<RoundRequest>({ kind: 'disarm', since: NOW_MS, yes: true }) },
);

/** Events that are not part of the plan. */
export type ExternalEvent =
  | 'none'
  | 'leader-moves'
  | 'down'
  | 'up'
  | 'grows'
  | 'full'
  | 'corrupt'
  | 'frozen'
  | 'thawed'
  | 'behind'
  | 'compacts'
  | 'clock-back'
  | 'clock-ahead';

export const externalEvents: fc.Arbitrary<ExternalEvent> = fc.oneof(
  { weight: 5, arbitrary: fc.constant<ExternalEvent>('none') },
  {
    weight: 1,
    arbitrary: fc.constantFrom<ExternalEvent[]>(
      'leader-moves',
      'down',
      'up',
      'grows',
      'full',
      'corrupt',
      'frozen',
      'thawed',
      'behind',
      'compacts',
      'clock-back',
      'clock-ahead',
    ),
  },
);

function changed(state: ClusterState, id: string, change: (member: MemberState) => Partial<MemberState>): ClusterState {
  return { ...state, members: state.members.map((member) => (member.id === id ? { ...member, ...change(member) } : member)) };
}

function withMembers(state: ClusterState, change: (member: MemberState) => Partial<MemberState>): ClusterState {
  return { ...state, members: state.members.map((member) => ({ ...member, ...change(member) })) };
}

/** Returns the state after a successful action. */
export function applyAction(action: Action, state: ClusterState): ClusterState {
  const atMs = state.nowMs + 10;
  const later = { ...state, nowMs: atMs + 10 };
  switch (action.kind) {
    case 'compact': {
      const revision = BigInt(action.revision);
      const compaction = { atMs, revision, ...(action.newest === true ? { newest: true as const } : {}) };
      const compacted = { ...later, compactRevision: revision, past: { ...state.past, compaction } };
      return withMembers(compacted, ({ dbSizeInUse, id }) => ({ dbSizeInUse: Math.floor(dbSizeInUse / 2), compacting: id === '2a' }));
    }
    // A stalled stream does not end.
    case 'await-snapshot':
      return { ...later, nowMs: state.nowMs + action.atMostMs };
    case 'await-compaction':
      return withMembers(later, () => ({ compacting: false }));
    case 'move-leader':
      return withMembers(later, ({ raftTerm, reachable }) => ({ leader: reachable ? action.to : '', raftTerm: raftTerm + 1n }));
    case 'defrag': {
      const { dbSize, dbSizeInUse } = state.members.find(({ id }) => id === action.member)!;
      const defrag = {
        atMs,
        tookMs: action.predictedMs,
        beforeBytes: dbSize,
        afterBytes: dbSizeInUse,
        inUseBytes: dbSizeInUse,
        revision: String(state.revision),
        ...(state.compactRevision === undefined ? {} : { compactRevision: String(state.compactRevision) }),
      };
      const past = { ...state.past, defrags: { ...state.past.defrags, [action.member]: defrag } };
      return changed({ ...later, past }, action.member, () => ({ dbSize: dbSizeInUse }));
    }
    case 'disarm': {
      const alarms = state.alarms.filter(({ type, memberId }) => type !== 'NOSPACE' || !action.members.includes(memberId));
      return { ...later, alarms, past: action.orphans ? state.past : { ...state.past, disarmedMs: atMs } };
    }
  }
}

/** `which` chooses the affected member. */
export function applyEvent(event: ExternalEvent, which: number, state: ClusterState): ClusterState {
  const { id } = state.members[which % state.members.length]!;
  switch (event) {
    case 'none':
      return state;
    case 'leader-moves':
      return withMembers(state, ({ reachable, raftTerm }) => ({ leader: reachable ? id : '', raftTerm: raftTerm + 1n }));
    case 'down':
      return changed(state, id, () => ({ reachable: false, readMs: undefined, gauges: undefined, leader: '' }));
    case 'up':
      return changed(state, id, () => ({
        reachable: true,
        stopped: false,
        neverStarted: false,
        readMs: 3,
        leader: state.members.find(({ reachable }) => reachable)?.leader ?? '',
        raftTerm: state.members.find(({ reachable }) => reachable)?.raftTerm ?? 5n,
      }));
    case 'grows':
      return withMembers(state, ({ dbSize }) => ({ dbSize: dbSize + 300 * MIB }));
    case 'full':
      return { ...state, alarms: [...state.alarms, { type: 'NOSPACE', memberId: id }] };
    case 'corrupt':
      return { ...state, alarms: [...state.alarms, { type: 'CORRUPT', memberId: id }] };
    case 'frozen':
      return changed(state, id, ({ gauges: current }) => ({
        reachable: false,
        readMs: undefined,
        leader: '',
        gauges: current === undefined ? undefined : { ...current, defragInflight: true },
      }));
    case 'thawed': {
      const other = state.members.find(({ reachable }) => reachable);
      return withMembers(state, ({ gauges: current, reachable, leader, raftTerm }) =>
        current?.defragInflight === true
          ? {
              reachable: true,
              readMs: 3,
              leader: other?.leader ?? '',
              raftTerm: other?.raftTerm ?? 5n,
              gauges: { ...current, defragInflight: false },
            }
          : { reachable, leader, raftTerm },
      );
    }
    case 'behind':
      return changed(state, id, () => ({ raftAppliedIndex: 0n }));
    case 'compacts':
      return changed(state, id, () => ({ compacting: true }));
    case 'clock-back':
      return { ...state, nowMs: state.nowMs - 3 * HOUR_MS };
    case 'clock-ahead':
      return { ...state, nowMs: state.nowMs + 26 * HOUR_MS };
  }
}
