/** Runs or plans one round of maintenance, for the daemon and for commands. */
import type { MaintenanceConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { usageError } from '../errors.ts';
import { voterFallbackAccess } from '../etcd/client/access.ts';
import { MemberClient } from '../etcd/client/member-client.ts';
import { type ClusterLock, withClusterLock } from '../etcd/coordination/cluster-lock.ts';
import { openCoordination } from '../etcd/coordination/coordination.ts';
import { maximum } from '../util/values.ts';
import { predictedPauseMs } from './planner/defrag-rate.ts';
import { plan } from './planner/plan.ts';
import { stepMsOf } from './planner/quota/depth.ts';
import { noticesOf, quotaWarningsOf } from './planner/quota/notices.ts';
import type { ClusterState, Plan, Policy, RoundRequest, Work } from './planner/types.ts';
import { changesAfterRound, changesBeforeRound, lastDoneOf } from './record-entries.ts';
import { type Prefetched, type RoundResources, withResources } from './resources.ts';
import { isWorthWaiting, type RoundOptions, runRound } from './round.ts';
import { DEFAULT_TIMINGS, type StepTimings } from './steps/step-context.ts';
import type { MaintainRequest, Observation, RoundResult } from './types.ts';

/** A cut pauses no member, and backups already tolerate the compactions of etcd and Kubernetes. */
const NO_LOCK: RoundOptions['lock'] = { confirm: () => Promise.resolve() };

/** The lock of a dead process expires after this time, or later if a long pause is predicted. */
const LOCK_TTL_SECONDS = 30;
/** The lease must outlast the longest pause, because a blocked leader does not renew leases. */
const TTL_FACTOR = 4;

export interface Timing {
  readonly timings: StepTimings;
  readonly leaseSeconds: number;
}

/**
 * @throws WardenError `usage` for an unknown member, `locked`, `interrupted`, or the reason why the cluster cannot be
 *   probed or locked. All later failures are reported in the result.
 */
export async function maintain(
  request: MaintainRequest,
  context: JobContext,
  timing: Partial<Timing> = {},
  prefetched: Pick<Prefetched, 'access'> = {},
): Promise<RoundResult> {
  return withResources(request, context, prefetched, async (resources) => {
    const { cluster, access, record } = resources;
    const planned = await probeAndPlan(request, context, resources);
    const { state: before, notes, caveats } = planned.observation;
    // If only learners are configured, start again through the voters, because a learner cannot grant the lock.
    const voters = prefetched.access === undefined ? voterFallbackAccess(access, before.members) : undefined;
    if (voters !== undefined) return maintain(request, context, timing, { access: voters });
    // Cuts can be seconds apart, and the scheduled rounds report the same.
    for (const note of notes) context.logger[request.work.kind === 'cut' ? 'debug' : 'warn']({ cluster: cluster.name }, note);

    for (const change of changesBeforeRound(request, before, planned)) await record.note(change, context.signal);
    const { result, after } = await runPlanned(request, planned, resources, context, timing);
    const hasActed = result.actions.length > 0;
    for (const change of hasActed ? changesAfterRound(request, after) : []) await record.note(change, context.signal);

    const notices = isAutomatic(request.work) ? noticesOf(before, after, planned.policy) : [];
    const cost = request.work.kind === 'cut' ? { stepMs: stepMsOf(after) } : {};
    return {
      ...result,
      last: lastDoneOf(record.current()),
      notices,
      caveats,
      quotaWarnings: quotaWarningsOf(after, planned.policy),
      ...cost,
    };
  });
}

interface Planned {
  readonly observation: Observation;
  readonly roundRequest: RoundRequest;
  readonly policy: Policy;
  readonly plan: Plan;
}

/** Runs what cannot wait without the lock, and then the rest with it. `after` is the state at the last probe. */
async function runPlanned(
  request: MaintainRequest,
  { observation, roundRequest, policy }: Planned,
  resources: RoundResources,
  context: JobContext,
  { timings = DEFAULT_TIMINGS, leaseSeconds = LOCK_TTL_SECONDS }: Partial<Timing>,
): Promise<{ readonly result: RoundResult; readonly after: ClusterState }> {
  const { cluster, access, maintenanceClient, record } = resources;
  let { state } = observation;
  const stepContext: RoundOptions['context'] = {
    async probe(signal) {
      const latest = await resources.probe(signal);
      state = latest.state;
      return latest;
    },
    open: (endpoint) => new MemberClient(access, endpoint),
    maintenanceClient,
    keyPrefix: cluster.keyPrefix,
    events: { logger: context.logger, progress: context.progress },
    signal: context.signal,
    now: context.now,
    timings,
    withoutDaemon: request.withoutDaemon,
  };

  async function run(work: RoundRequest): Promise<RoundResult> {
    const first = plan(state, policy, work);
    if (first.action === undefined && !isWorthWaiting(first))
      return { cluster: cluster.name, outcome: first.complete ? 'nothing' : 'refused', actions: [], plan: first, failure: undefined };
    const options = { cluster: cluster.name, request: work, policy, record, context: stepContext };
    if (work.kind === 'cut') return runRound({ ...options, lock: NO_LOCK, first: observation });
    return withLock(resources, state, { request, leaseSeconds }, context, (lock) => runRound({ ...options, lock }));
  }

  const cut = roundRequest.kind === 'routine' ? await run({ kind: 'cut', since: roundRequest.since }) : undefined;
  if (cut?.outcome === 'failed') return { result: cut, after: state };
  const rest = await run(roundRequest);
  const actions = [...(cut?.actions ?? []), ...rest.actions];
  const outcome = rest.outcome === 'nothing' && actions.length > 0 ? 'done' : rest.outcome;
  return { result: { ...rest, outcome, actions }, after: state };
}

function isAutomatic({ kind }: Work): boolean {
  return kind === 'routine' || kind === 'cut';
}

/**
 * Plans a round without taking the lock or changing anything.
 * @throws WardenError `usage` for an unknown member, or the reason why the cluster cannot be probed
 */
export async function previewMaintenance(
  request: MaintainRequest,
  context: JobContext,
  prefetched: Prefetched = {},
): Promise<{ readonly observation: Observation; readonly plan: Plan }> {
  return withResources(request, context, prefetched, (resources) => probeAndPlan(request, context, resources));
}

async function probeAndPlan(request: MaintainRequest, context: JobContext, { cluster, probe }: RoundResources): Promise<Planned> {
  context.progress({ step: 'look', message: 'probing the members' });
  const since = context.now().getTime();
  const observation = await probe(context.signal);
  const roundRequest = roundRequestOf(request.work, observation.state, since);
  const policy = policyOf(cluster.maintenance, !isAutomatic(request.work));
  return { observation, roundRequest, policy, plan: plan(observation.state, policy, roundRequest) };
}

/**
 * Marks explicitly set options as `binding`: they also limit NOSPACE recovery, which defaults must not delay.
 * @param manual an operator has confirmed the work, so only the flags of this command limit it
 */
export function policyOf(config: MaintenanceConfig, manual: boolean): Policy {
  const { compaction, emergencyKeep, allowSingleMember, settle, keep } = config.setBy;
  const binds = (setBy: typeof settle): boolean => setBy === 'flag' || (setBy === 'configuration' && !manual);
  const binding = {
    compaction: binds(compaction),
    emergencyKeep: binds(emergencyKeep),
    allowSingleMember: binds(allowSingleMember),
    settle: binds(settle),
    keep: binds(keep),
  };
  return { ...config, binding };
}

/** @throws WardenError `locked`, or the reason why etcd does not grant the lock */
async function withLock<T>(
  resources: RoundResources,
  state: ClusterState,
  { request: { elected, manual }, leaseSeconds }: { readonly request: MaintainRequest; readonly leaseSeconds: number },
  { logger, signal, progress }: JobContext,
  work: (lock: ClusterLock) => Promise<T>,
): Promise<T> {
  const { cluster, access } = resources;
  const { name, keyPrefix } = cluster;
  const clusterId = BigInt(`0x${state.clusterId}`);
  const coordination = cluster.coordinate ? openCoordination(access, { keyPrefix, clusterId, logger }) : undefined;
  try {
    const longestPauseMs = maximum([0, ...state.members.filter(({ reachable }) => reachable).map(predictedPauseMs)]);
    const ttlSeconds = Math.max(leaseSeconds, Math.ceil((TTL_FACTOR * longestPauseMs) / 1000));
    const purpose = `maintenance of ${name}`;
    const underNoSpace = hasNoSpaceAlarm(state);
    const options = { work: 'maintenance', purpose, elected, ttlSeconds, keyPrefix, logger, manual, underNoSpace, progress } as const;
    return await withClusterLock(coordination, options, signal, (lock) => {
      resources.lock = lock;
      return work(lock);
    });
  } finally {
    await coordination?.close();
  }
}

function roundRequestOf(work: Work, state: ClusterState, since: number): RoundRequest {
  const startedWithoutNoSpace = !hasNoSpaceAlarm(state);
  if (work.kind !== 'defrag' || work.members === 'all') return { ...work, since, startedWithoutNoSpace };
  return { ...work, since, startedWithoutNoSpace, members: work.members.map((given) => memberId(given, state)) };
}

function hasNoSpaceAlarm({ alarms }: ClusterState): boolean {
  return alarms.some(({ type }) => type === 'NOSPACE');
}

function memberId(given: string, { members }: ClusterState): string {
  const wanted = given.replace(/\/+$/, '');
  const withoutScheme = (url: string): string => url.replace(/^\w+:\/\//, '');
  const [only, ...others] = members.filter(
    ({ id, name, endpoint }) =>
      id === wanted.toLowerCase() || name === wanted || (endpoint !== '' && withoutScheme(endpoint) === withoutScheme(wanted)),
  );
  if (only !== undefined && others.length === 0) return only.id;
  const names = members.map(({ id, name }) => (name === id ? id : `${name} (${id})`)).join(', ');
  throw usageError(
    only === undefined ? `there is no member ${given}` : `several members have the name ${given}`,
    `the members are: ${names}`,
  );
}
