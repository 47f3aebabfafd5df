/** Runs or plans one round of maintenance, for the daemon and for commands. */
import type { Catalog } from '../catalog/types.ts';
import type { ClusterConfig, MaintenanceConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { WardenError } from '../errors.ts';
import { accessOf, voterFallbackAccess } from '../etcd/client/access.ts';
import { type ClusterLock, withClusterLock } from '../etcd/coordination/cluster-lock.ts';
import { openCoordination } from '../etcd/coordination/coordination.ts';
import { MemberClient } from '../etcd/client/member-client.ts';
import type { ClusterAccess, ClusterView } from '../etcd/types.ts';
import { openMaintenanceClient, type MaintenanceClient } from '../etcd/kv/maintenance-client.ts';
import { clusterOf } from '../store/stores.ts';
import { openObserver } from './observe/observer.ts';
import { plan } from './planner/plan.ts';
import { predictedPauseMs } from './planner/defrag-rate.ts';
import type { ClusterState, Plan, Policy, RoundRequest, Work } from './planner/types.ts';
import { lastDoneOf } from './record/entries.ts';
import { openRecord, type MaintenanceRecordStore } from './record/maintenance-record.ts';
import { readRecordedRevision } from './recorded-revision.ts';
import { marksOf, readStoredTimes } from './revision-times.ts';
import { isWorthWaiting, runRound } from './round.ts';
import { samplesFile } from './samples.ts';
import { DEFAULT_TIMINGS, type StepTimings } from './steps/step-context.ts';
import type { RoundResult, Observation } from './types.ts';
import { isMajorityDown } from '../etcd/cluster/presence.ts';
import { diskReader } from './observe/disks.ts';

/** The lock of a dead process expires after this time, or later if a long pause is predicted. */
const LOCK_TTL_SECONDS = 30;
/** The lease must outlast the longest pause, because a blocked leader does not renew leases. */
const TTL_FACTOR = 4;

export interface MaintainRequest {
  readonly cluster: string;
  /** Members can be given by name, ID or endpoint. */
  readonly work: Work;
  /** The active daemon may act without the lock, which etcd does not grant under NOSPACE. */
  readonly elected: boolean;
  /** A manually started command waits until another process has finished its work. */
  readonly manual?: boolean;
  /** No daemon samples the cluster, so the round records the current revision. Later rounds then know its age. */
  readonly withoutDaemon?: boolean;
}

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
  const { timings = DEFAULT_TIMINGS, leaseSeconds = LOCK_TTL_SECONDS } = timing;
  return withResources(request, context, prefetched, async (resources) => {
    const { cluster, access, maintenanceClient, record, probe } = resources;
    const { observation, roundRequest, policy, plan: initialPlan } = await probeAndPlan(request, context, resources);
    // If only learners are configured, start again through the voters, because a learner cannot grant the lock.
    const voters = prefetched.access === undefined ? voterFallbackAccess(access, observation.state.members) : undefined;
    if (voters !== undefined) return maintain(request, context, timing, { access: voters });
    for (const note of observation.notes) context.logger.warn({ cluster: cluster.name }, note);
    const { nowMs: timeMs, revision } = observation.state;
    if (request.withoutDaemon === true && servesReads(observation.state))
      await record.note({ kind: 'observed', mark: { timeMs, revision } }, context.signal);
    if (initialPlan.action === undefined && !isWorthWaiting(initialPlan)) {
      // Nothing to do, so do not take the lock.
      const outcome = initialPlan.complete ? 'nothing' : 'refused';
      return { cluster: cluster.name, outcome, actions: [], plan: initialPlan, last: lastDoneOf(record.current()), failure: undefined };
    }
    const result = await withLock(resources, observation.state, { request, leaseSeconds }, context, (lock) =>
      runRound({
        cluster: cluster.name,
        request: roundRequest,
        policy,
        lock,
        record,
        context: {
          probe,
          open: (endpoint) => new MemberClient(access, endpoint),
          maintenanceClient,
          keyPrefix: cluster.keyPrefix.replace(/\/+$/, ''),
          events: { logger: context.logger, progress: context.progress },
          signal: context.signal,
          now: context.now,
          timings,
        },
      }),
    );
    return { ...result, last: lastDoneOf(record.current()) };
  });
}

/** Data that the caller has already fetched, so that members and stores are not queried twice. */
export interface Prefetched {
  /** This view must come from a probe that included reads. */
  readonly view?: ClusterView;
  readonly catalog?: Promise<Catalog> | undefined;
  /** Defaults to the configured access. */
  readonly access?: ClusterAccess;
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

interface RoundResources {
  readonly cluster: ClusterConfig;
  readonly access: ClusterAccess;
  readonly maintenanceClient: MaintenanceClient;
  readonly record: MaintenanceRecordStore;
  readonly probe: (signal: AbortSignal) => Promise<Observation>;
  lock: ClusterLock | undefined;
}

async function withResources<T>(
  { cluster: clusterName, elected, work: { kind } }: MaintainRequest,
  context: JobContext,
  prefetched: Prefetched,
  work: (resources: RoundResources) => Promise<T>,
): Promise<T> {
  const { config, logger, signal, now } = context;
  const cluster = clusterOf(config, clusterName);
  const { name, keyPrefix } = cluster;
  const access = prefetched.access ?? accessOf(cluster);
  const maintenanceClient = openMaintenanceClient(access, { keyPrefix });
  const record = openRecord({ name, stateDir: config.stateDir, keyPrefix, access, logger, now });
  let resources: RoundResources | undefined;
  try {
    const [stored, recorded, samples] = await Promise.all([
      readStoredTimes(cluster, context, prefetched.catalog),
      readRecordedRevision(cluster, context),
      samplesFile(config.stateDir, name).read(),
      record.read(signal, { fileOnly: prefetched.view !== undefined && isMajorityDown(prefetched.view) }),
    ]);
    const observer = openObserver({
      cluster,
      access,
      maintenanceClient,
      first: prefetched.view,
      past: (clusterId) => record.current(clusterId),
      marks: (clusterId) => marksOf(clusterId, stored.marks, samples, record.current(clusterId).marks),
      disagreement: () => stored.disagreement,
      readDisks: diskReader(cluster, config),
      defragments: kind === 'defrag',
      lock: () => resources?.lock?.state ?? { state: 'unasked', detail: undefined, elected },
      now,
      logger,
    });
    // Live keys are counted only once per round, because counting reads the whole database.
    let live: Promise<ClusterState['live']> | undefined;
    const probe = async (inner: AbortSignal): Promise<Observation> => {
      const { state, notes } = await observer.probe(inner);
      if (state.alarms.some(({ type }) => type === 'NOSPACE'))
        live ??= import('./observe/live-data.ts').then(({ measureLiveData }) => measureLiveData(access, state, inner));
      const backup = stored.backup?.clusterId === state.clusterId ? stored.backup : undefined;
      return {
        notes: [...notes, ...stored.notes],
        state: { ...state, recorded, backup, backupsOff: !cluster.backup.enabled, live: await live },
      };
    };
    try {
      resources = { cluster, access, maintenanceClient, record, probe, lock: undefined };
      return await work(resources);
    } finally {
      observer.close();
    }
  } finally {
    record.close();
    maintenanceClient.close();
  }
}

async function probeAndPlan(
  request: MaintainRequest,
  context: JobContext,
  { cluster, probe }: RoundResources,
): Promise<{ readonly observation: Observation; readonly roundRequest: RoundRequest; readonly policy: Policy; readonly plan: Plan }> {
  context.progress({ step: 'look', message: 'probing the members' });
  const since = context.now().getTime();
  const observation = await probe(context.signal);
  const roundRequest = roundRequestOf(request.work, observation.state, since);
  const policy = policyOf(cluster.maintenance, request.work.kind !== 'routine');
  return { observation, roundRequest, policy, plan: plan(observation.state, policy, roundRequest) };
}

/**
 * Marks explicitly set options as `binding`: they also limit NOSPACE recovery, which defaults must not delay.
 * @param manual an operator has confirmed the work, so only the flags of this command limit it
 */
export function policyOf(config: MaintenanceConfig, manual: boolean): Policy {
  const { emergencyKeep, allowSingleMember, settle } = config.setBy;
  const binds = (setBy: typeof settle): boolean => setBy === 'flag' || (setBy === 'configuration' && !manual);
  const binding = { emergencyKeep: binds(emergencyKeep), allowSingleMember: binds(allowSingleMember), settle: binds(settle) };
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
    const longestPauseMs = Math.max(0, ...state.members.filter(({ reachable }) => reachable).map(predictedPauseMs));
    const ttlSeconds = Math.max(leaseSeconds, Math.ceil((TTL_FACTOR * longestPauseMs) / 1000));
    const purpose = `maintenance of ${name}`;
    const options = { work: 'maintenance', purpose, elected, ttlSeconds, keyPrefix, logger, manual, progress } as const;
    return await withClusterLock(coordination, options, signal, (lock) => {
      resources.lock = lock;
      return work(lock);
    });
  } finally {
    await coordination?.close();
  }
}

/** The revision of a member without quorum may be far behind, which would look like a rollback. */
function servesReads({ members }: ClusterState): boolean {
  return members.some(({ readMs }) => readMs !== undefined);
}

function roundRequestOf(work: Work, state: ClusterState, since: number): RoundRequest {
  const startedWithoutNoSpace = !state.alarms.some(({ type }) => type === 'NOSPACE');
  if (work.kind !== 'defrag' || work.members === 'all') return { ...work, since, startedWithoutNoSpace };
  return { ...work, since, startedWithoutNoSpace, members: work.members.map((given) => memberId(given, state)) };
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
  throw new WardenError('usage', only === undefined ? `there is no member ${given}` : `several members have the name ${given}`, {
    hint: `the members are: ${names}`,
  });
}
