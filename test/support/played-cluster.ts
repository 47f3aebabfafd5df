/** A simulated cluster of plain objects for the maintenance steps. Every call succeeds unless a test overrides it. */
import type { ProgressEvent } from '../../src/context.ts';
import type { ClusterLock } from '../../src/etcd/cluster-lock.ts';
import type { ClusterState, MemberState, Policy } from '../../src/maintenance/planner/types.ts';
import { NO_PAST, pastOf, withChange, type Change } from '../../src/maintenance/record/entries.ts';
import type { RoundOptions } from '../../src/maintenance/round.ts';
import type { Pace, StepClient } from '../../src/maintenance/steps/setting.ts';
import type { Upkeep } from '../../src/etcd/upkeep.ts';
import type { MemberStatus } from '../../src/etcd/types.ts';
import { silentLogger } from '../../src/telemetry/logger.ts';
import { clusterOf, MIB, POLICY, ROUTINE } from './planner.ts';

/** No delay between probes, and long timeouts for busy hosts. Tests of a timeout set their own. */
const SWIFT: Pace = {
  pollMs: 1,
  tellMs: 2,
  alarmMs: 20_000,
  recoverMs: 20_000,
  deadMs: 20_000,
  leaderMs: 20_000,
  compactMs: 20_000,
  patienceMs: 20_000,
};

export interface Played {
  state: ClusterState;
  /** The calls to members, in order: `defrag 2a`, `move 1a>2a`, `compact 7`, `disarm 1a`, `put`. */
  readonly calls: string[];
  readonly notes: Change[];
  /** The logged errors. */
  readonly errors: string[];
  readonly progress: ProgressEvent[];
  /** Updates the state of one member. */
  change(id: string, changes: Partial<MemberState>): void;
  lead(id: string): void;
  /** Called before each probe. */
  onLook: (() => void) | undefined;
  onStatus: ((id: string) => void) | undefined;
  /** Replaces the call. Calling `well` performs the default, successful behavior. */
  onDefrag: ((id: string, well: () => void, signal: AbortSignal | undefined) => Promise<void>) | undefined;
  onMove: ((to: string, well: () => void) => Promise<void>) | undefined;
  onCompact: ((revision: bigint, well: () => void) => Promise<'compacted' | 'already'>) | undefined;
  onMemberCompact: ((id: string) => Promise<'compacted' | 'already'>) | undefined;
  onDisarm: ((id: string, well: () => void) => Promise<void>) | undefined;
  onPut: (() => Promise<void>) | undefined;
  confirm: ClusterLock['confirm'];
  round(
    changes?: Partial<Omit<RoundOptions, 'policy'>> & { readonly policy?: Partial<Policy>; readonly pace?: Partial<Pace> },
    signal?: AbortSignal,
  ): RoundOptions;
}

/** Simulates voters with almost no data in their databases. `m1` is the leader. */
export function playedCluster(members = 3, changes: Parameters<typeof clusterOf>[1] = {}): Played {
  const each = (): Partial<MemberState> => ({ dbSize: 20 * MIB, dbSizeInUse: 100_000 });
  let past = NO_PAST;
  const played: Played = {
    state: clusterOf(members, { each, ...changes }),
    calls: [],
    notes: [],
    errors: [],
    progress: [],
    change: (id, some) => {
      const list = played.state.members.map((member) => (member.id === id ? { ...member, ...some } : member));
      played.state = { ...played.state, members: list };
    },
    lead: (id) => {
      const list = played.state.members.map((member) => ({ ...member, leader: id, raftTerm: member.raftTerm + 1n }));
      played.state = { ...played.state, members: list };
    },
    onLook: undefined,
    onStatus: undefined,
    onDefrag: undefined,
    onMove: undefined,
    onCompact: undefined,
    onMemberCompact: undefined,
    onDisarm: undefined,
    onPut: undefined,
    confirm: async () => {},
    round: ({ pace, policy, ...some } = {}, signal = new AbortController().signal) => ({
      cluster: 'main',
      request: { ...ROUTINE, since: played.state.nowMs },
      policy: { ...POLICY, minFree: MIB, minGain: MIB, settleMs: 0, ...policy },
      lock: { confirm: (inner) => played.confirm(inner) },
      record: {
        note: async (change) => {
          played.notes.push(change);
          past = withChange(past, change);
          played.state = { ...played.state, past: pastOf(past) };
        },
        current: () => pastOf(past),
      },
      ...some,
      setting: {
        look: async (inner) => {
          inner.throwIfAborted();
          played.onLook?.();
          played.state = { ...played.state, nowMs: played.state.nowMs + 1 };
          return { state: played.state, notes: [] };
        },
        open: (endpoint) => clientOf(played, endpoint),
        upkeep: upkeepOf(played),
        keyPrefix: '/etcd-warden',
        events: {
          logger: { ...silentLogger, error: (_, message) => played.errors.push(message) },
          progress: (event) => played.progress.push(event),
        },
        signal,
        now: () => new Date(played.state.nowMs),
        pace: { ...SWIFT, ...pace },
      },
    }),
  };
  return played;
}

function clientOf(played: Played, endpoint: string): StepClient {
  const found = played.state.members.find((member) => member.endpoint === endpoint);
  if (found === undefined) throw new Error(`no member at ${endpoint}`);
  const { id } = found;
  const now = (): MemberState => played.state.members.find((member) => member.id === id)!;
  return {
    status: async () => {
      played.onStatus?.(id);
      const { leader } = now();
      const ids = { clusterId: BigInt(`0x${played.state.clusterId}`), memberId: BigInt(`0x${id}`), leader: BigInt(`0x${leader || '0'}`) };
      return ids as MemberStatus;
    },
    compact: async () => (await played.onMemberCompact?.(id)) ?? 'already',
    defragment: async (options) => {
      played.calls.push(`defrag ${id}`);
      const well = (): void => played.change(id, { dbSize: now().dbSizeInUse });
      if (played.onDefrag === undefined) well();
      else await played.onDefrag(id, well, options?.signal);
    },
    moveLeader: async (to) => {
      played.calls.push(`move ${id}>${to.toString(16)}`);
      const well = (): void => played.lead(to.toString(16));
      if (played.onMove === undefined) well();
      else await played.onMove(to.toString(16), well);
    },
    disarmNoSpace: async (memberId) => {
      const armed = memberId.toString(16);
      played.calls.push(`disarm ${armed}`);
      const well = (): void => {
        played.state = { ...played.state, alarms: played.state.alarms.filter((alarm) => alarm.memberId !== armed) };
      };
      if (played.onDisarm === undefined) well();
      else await played.onDisarm(armed, well);
    },
    close: () => {},
  };
}

function upkeepOf(played: Played): Pick<Upkeep, 'compact' | 'provePut'> {
  return {
    compact: async (revision) => {
      played.calls.push(`compact ${revision}`);
      const well = (): void => {
        played.state = { ...played.state, compactRevision: revision };
      };
      if (played.onCompact !== undefined) return played.onCompact(revision, well);
      well();
      return 'compacted';
    },
    provePut: async () => {
      played.calls.push('put');
      await played.onPut?.();
    },
  };
}
