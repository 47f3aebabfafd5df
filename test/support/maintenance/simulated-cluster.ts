/** A simulated cluster of plain objects for the maintenance steps. Every call succeeds unless a test overrides it. */
import type { ProgressEvent } from '../../../src/context.ts';
import type { ClusterLock } from '../../../src/etcd/coordination/cluster-lock.ts';
import type { ClusterState, MemberState, Policy } from '../../../src/maintenance/planner/types.ts';
import { EMPTY_HISTORY, historyOf, withChange, type Change } from '../../../src/maintenance/record-entries.ts';
import type { RoundOptions } from '../../../src/maintenance/round.ts';
import type { StepTimings, StepClient } from '../../../src/maintenance/steps/step-context.ts';
import type { MaintenanceClient } from '../../../src/etcd/kv/maintenance-client.ts';
import type { MemberStatus } from '../../../src/etcd/types.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { clusterOf, MIB, POLICY, ROUTINE } from './planner.ts';

/** No delay between probes, and long timeouts for busy hosts. Tests of a timeout set their own. */
const FAST_TIMING: StepTimings = {
  pollMs: 1,
  progressIntervalMs: 2,
  overdueMs: 20_000,
  recoverMs: 20_000,
  deadMs: 20_000,
  leaderMs: 20_000,
  compactMs: 20_000,
  obstacleTimeoutMs: 20_000,
};

export interface SimulatedCluster {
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
  onProbe: (() => void) | undefined;
  onRead: (() => void) | undefined;
  onStatus: ((id: string) => void) | undefined;
  /** Replaces the call. Calling `well` performs the default, successful behavior. */
  onDefrag: ((id: string, succeed: () => void, signal: AbortSignal | undefined) => Promise<void>) | undefined;
  onMove: ((to: string, succeed: () => void) => Promise<void>) | undefined;
  onCompact: ((revision: bigint, succeed: () => void) => Promise<'compacted' | 'already'>) | undefined;
  onMemberCompact: ((id: string) => Promise<'compacted' | 'already'>) | undefined;
  onDisarm: ((id: string, succeed: () => void) => Promise<void>) | undefined;
  onPut: (() => Promise<void>) | undefined;
  confirm: ClusterLock['confirm'];
  round(
    changes?: Partial<Omit<RoundOptions, 'policy'>> & { readonly policy?: Partial<Policy>; readonly pace?: Partial<StepTimings> },
    signal?: AbortSignal,
  ): RoundOptions;
}

/** Simulates voters with almost no data in their databases. `m1` is the leader. */
export function simulatedCluster(members = 3, changes: Parameters<typeof clusterOf>[1] = {}): SimulatedCluster {
  const each = (): Partial<MemberState> => ({ dbSize: 20 * MIB, dbSizeInUse: 100_000 });
  let past = EMPTY_HISTORY;
  const simulated: SimulatedCluster = {
    state: clusterOf(members, { each, ...changes }),
    calls: [],
    notes: [],
    errors: [],
    progress: [],
    change: (id, some) => {
      const list = simulated.state.members.map((member) => (member.id === id ? { ...member, ...some } : member));
      simulated.state = { ...simulated.state, members: list };
    },
    lead: (id) => {
      const list = simulated.state.members.map((member) => ({ ...member, leader: id, raftTerm: member.raftTerm + 1n }));
      simulated.state = { ...simulated.state, members: list };
    },
    onProbe: undefined,
    onRead: undefined,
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
      request: { ...ROUTINE, since: simulated.state.nowMs },
      policy: { ...POLICY, minFree: MIB, minGain: MIB, settleMs: 0, ...policy },
      lock: { confirm: (inner) => simulated.confirm(inner) },
      record: {
        note: async (change) => {
          simulated.notes.push(change);
          past = withChange(past, change);
          simulated.state = { ...simulated.state, past: historyOf(past) };
        },
        current: () => historyOf(past),
      },
      ...some,
      context: {
        probe: async (inner) => {
          inner.throwIfAborted();
          simulated.onProbe?.();
          simulated.state = { ...simulated.state, nowMs: simulated.state.nowMs + 1 };
          return { state: simulated.state, notes: [] };
        },
        open: (endpoint) => clientOf(simulated, endpoint),
        maintenanceClient: maintenanceClientOf(simulated),
        keyPrefix: '/etcd-warden',
        events: {
          logger: { ...silentLogger, error: (_, message) => simulated.errors.push(message) },
          progress: (event) => simulated.progress.push(event),
        },
        signal,
        now: () => new Date(simulated.state.nowMs),
        timings: { ...FAST_TIMING, ...pace },
      },
    }),
  };
  return simulated;
}

function clientOf(simulated: SimulatedCluster, endpoint: string): StepClient {
  const found = simulated.state.members.find((member) => member.endpoint === endpoint);
  if (found === undefined) throw new Error(`no member at ${endpoint}`);
  const { id } = found;
  const now = (): MemberState => simulated.state.members.find((member) => member.id === id)!;
  return {
    status: async () => {
      simulated.onStatus?.(id);
      const { leader } = now();
      const ids = {
        clusterId: BigInt(`0x${simulated.state.clusterId}`),
        memberId: BigInt(`0x${id}`),
        leader: BigInt(`0x${leader || '0'}`),
      };
      return ids as MemberStatus;
    },
    linearizableRead: async () => {
      simulated.onRead?.();
      return now().readMs ?? Promise.reject(new Error('no response'));
    },
    compact: async () => (await simulated.onMemberCompact?.(id)) ?? 'already',
    defragment: async (options) => {
      simulated.calls.push(`defrag ${id}`);
      const succeed = (): void => simulated.change(id, { dbSize: now().dbSizeInUse });
      if (simulated.onDefrag === undefined) succeed();
      else await simulated.onDefrag(id, succeed, options?.signal);
    },
    moveLeader: async (to) => {
      simulated.calls.push(`move ${id}>${to.toString(16)}`);
      const succeed = (): void => simulated.lead(to.toString(16));
      if (simulated.onMove === undefined) succeed();
      else await simulated.onMove(to.toString(16), succeed);
    },
    disarmNoSpace: async (memberId) => {
      const alarmMemberId = memberId.toString(16);
      simulated.calls.push(`disarm ${alarmMemberId}`);
      const succeed = (): void => {
        simulated.state = { ...simulated.state, alarms: simulated.state.alarms.filter((alarm) => alarm.memberId !== alarmMemberId) };
      };
      if (simulated.onDisarm === undefined) succeed();
      else await simulated.onDisarm(alarmMemberId, succeed);
    },
    close: () => {},
  };
}

function maintenanceClientOf(simulated: SimulatedCluster): Pick<MaintenanceClient, 'compact' | 'provePut'> {
  return {
    compact: async (revision) => {
      simulated.calls.push(`compact ${revision}`);
      const succeed = (): void => {
        simulated.state = { ...simulated.state, compactRevision: revision };
      };
      if (simulated.onCompact !== undefined) return simulated.onCompact(revision, succeed);
      succeed();
      return 'compacted';
    },
    provePut: async () => {
      simulated.calls.push('put');
      await simulated.onPut?.();
    },
  };
}
