import type { MemberStatus, ClusterView, Member } from '../../../src/etcd/types.ts';
/** Cluster views for tests of pure membership code: three healthy etcd 3.6 voters, plus whatever a test overrides. */

export const CLUSTER = 0xc1n;

export interface MemberOverrides {
  readonly name?: string;
  readonly learner?: boolean;
  readonly peerUrls?: readonly string[];
  readonly version?: string;
  readonly downgradeTarget?: string;
  readonly lag?: bigint;
  /** The leader in the member's status; 0n if it has none. */
  readonly leader?: bigint;
  /** `healthy` serves reads. `deaf` responds only to Status. `down` was started but does not respond. `unstarted` was never started. */
  readonly is?: 'healthy' | 'deaf' | 'down' | 'unstarted';
}

export function memberView(
  id: bigint,
  { name = `m${id}`, learner = false, is = 'healthy', lag = 0n, ...overrides }: MemberOverrides = {},
): Member {
  const responds = is === 'healthy' || is === 'deaf';
  const host = `10.0.0.${id}`;
  const status: MemberStatus = {
    endpoint: `http://${host}:2379`,
    clusterId: CLUSTER,
    memberId: id,
    name,
    role: learner ? 'learner' : id === 1n ? 'leader' : 'follower',
    leader: overrides.leader ?? 1n,
    version: overrides.version ?? '3.6.16',
    storageVersion: undefined,
    downgradeTarget: overrides.downgradeTarget,
    dbSize: 1_000_000,
    dbSizeInUse: 900_000,
    dbSizeQuota: undefined,
    raftIndex: 5_000n,
    raftAppliedIndex: 5_000n - lag,
    raftTerm: 2n,
    revision: 100n,
    alarms: [],
  };
  return {
    id,
    name: is === 'unstarted' ? '' : name,
    peerUrls: overrides.peerUrls ?? [`http://${host}:2380`],
    clientUrls: is === 'unstarted' ? [] : [status.endpoint],
    learner,
    started: is !== 'unstarted',
    reachable: responds,
    status: responds ? status : undefined,
    endpoint: responds ? status.endpoint : undefined,
    askedAt: is === 'unstarted' ? undefined : status.endpoint,
    error: is === 'healthy' ? undefined : { code: 'unreachable', message: `${name} is ${is}` },
    readMs: is === 'healthy' && !learner ? 1 : undefined,
    lag: responds ? lag : undefined,
  };
}

export function clusterViewOf(members: readonly Member[], part: Partial<ClusterView> = {}): ClusterView {
  const voters = members.filter(({ learner }) => !learner);
  const healthy = voters.filter(({ readMs }) => readMs !== undefined).length;
  return {
    cluster: 'prod',
    clusterId: CLUSTER,
    members,
    quorum: healthy > voters.length / 2,
    voters: voters.length,
    leader: 1n,
    listed: 'quorum',
    alarms: [],
    strays: [],
    silent: [],
    notes: [],
    ...part,
  };
}

/** Builds a member that responds with this status, or an unreachable member if there is none. */
export function memberOf(status: MemberStatus | undefined, { name = status?.name ?? '', endpoint = status?.endpoint ?? '' } = {}): Member {
  return {
    id: status?.memberId ?? 99n,
    name,
    peerUrls: [],
    clientUrls: [endpoint],
    learner: status?.role === 'learner',
    started: true,
    reachable: status !== undefined,
    status,
    endpoint: status?.endpoint,
    askedAt: endpoint,
    error: status === undefined ? { code: 'unreachable', message: 'refused' } : undefined,
    readMs: undefined,
    lag: 0n,
  };
}

/** Builds the view of a cluster whose members respond with these statuses. */
export function viewOfStatuses(statuses: readonly MemberStatus[], part: Partial<ClusterView> = {}): ClusterView {
  const alarms = new Map(statuses.flatMap((one) => one.alarms).map((alarm) => [`${alarm.type} ${alarm.memberId}`, alarm]));
  return clusterViewOf(
    statuses.map((status) => memberOf(status)),
    { clusterId: statuses[0]?.clusterId ?? 0n, quorum: true, alarms: [...alarms.values()], ...part },
  );
}
