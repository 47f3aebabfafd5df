/** Runs or plans one round of maintenance, for the daemon and for commands. */
import type { Catalog } from '../catalog/types.ts';
import type { ClusterConfig, MaintenanceConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { WardenError } from '../errors.ts';
import { accessOf, insteadOfLearners } from '../etcd/access.ts';
import { type ClusterLock, withClusterLock } from '../etcd/cluster-lock.ts';
import { openCoordination } from '../etcd/coordination.ts';
import { MemberClient } from '../etcd/member.ts';
import type { ClusterAccess, ClusterView } from '../etcd/types.ts';
import { openUpkeep, type Upkeep } from '../etcd/upkeep.ts';
import { clusterOf } from '../store/stores.ts';
import { openLook } from './observe/look.ts';
import { plan } from './planner/plan.ts';
import { predictedFreezeMs } from './planner/rate.ts';
import type { ClusterState, Plan, Policy, RoundRequest, Work } from './planner/types.ts';
import { lastOf } from './record/entries.ts';
import { openRecord, type MaintenanceRecordStore } from './record/maintenance-record.ts';
import { recordedRevision } from './recorded.ts';
import { marksOf, timesInStores } from './revision-times.ts';
import { mayPass, runRound } from './round.ts';
import { samplesFile } from './samples.ts';
import { PACE, type Pace } from './steps/setting.ts';
import type { RoundResult, Sight } from './types.ts';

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
  readonly byHand?: boolean;
}

export interface Timing {
  readonly pace: Pace;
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
  known: Pick<Known, 'access'> = {},
): Promise<RoundResult> {
  const { pace = PACE, leaseSeconds = LOCK_TTL_SECONDS } = timing;
  return withResources(request, context, known, async (resources) => {
    const { cluster, access, upkeep, record, look } = resources;
    const { sight, roundRequest, policy, plan: foreseen } = await preview(request, context, resources);
    const voters = known.access === undefined ? insteadOfLearners(access, sight.state.members) : undefined;
    if (voters !== undefined) return maintain(request, context, timing, { access: voters });
    for (const note of sight.notes) context.logger.warn({ cluster: cluster.name }, note);
    if (foreseen.action === undefined && !mayPass(foreseen)) {
      // Nothing to do, so do not take the lock.
      const outcome = foreseen.complete ? 'nothing' : 'refused';
      return { cluster: cluster.name, outcome, actions: [], plan: foreseen, last: lastOf(record.current()), failure: undefined };
    }
    const result = await withLock(resources, sight.state, { request, leaseSeconds }, context, (lock) =>
      runRound({
        cluster: cluster.name,
        request: roundRequest,
        policy,
        lock,
        record,
        setting: {
          look,
          open: (endpoint) => new MemberClient(access, endpoint),
          upkeep,
          keyPrefix: cluster.keyPrefix.replace(/\/+$/, ''),
          events: { logger: context.logger, progress: context.progress },
          signal: context.signal,
          now: context.now,
          pace,
        },
      }),
    );
    return { ...result, last: lastOf(record.current()) };
  });
}

/** Data that the caller has already fetched, so that members and stores are not queried twice. */
export interface Known {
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
  known: Known = {},
): Promise<{ readonly sight: Sight; readonly plan: Plan }> {
  return withResources(request, context, known, (resources) => preview(request, context, resources));
}

interface RoundResources {
  readonly cluster: ClusterConfig;
  readonly access: ClusterAccess;
  readonly upkeep: Upkeep;
  readonly record: MaintenanceRecordStore;
  readonly look: (signal: AbortSignal) => Promise<Sight>;
  lock: ClusterLock | undefined;
}

async function withResources<T>(
  { cluster: clusterName, elected }: MaintainRequest,
  context: JobContext,
  known: Known,
  work: (resources: RoundResources) => Promise<T>,
): Promise<T> {
  const { config, logger, signal, now } = context;
  const cluster = clusterOf(config, clusterName);
  const { name, keyPrefix } = cluster;
  const access = known.access ?? accessOf(cluster);
  const upkeep = openUpkeep(access, { keyPrefix });
  const record = openRecord({ name, stateDir: config.stateDir, keyPrefix, access, logger, now });
  let resources: RoundResources | undefined;
  try {
    const [stored, recorded, samples] = await Promise.all([
      timesInStores(cluster, context, known.catalog),
      recordedRevision(cluster, context),
      samplesFile(config.stateDir, name).read(),
      record.read(signal),
    ]);
    const observer = openLook({
      cluster,
      access,
      upkeep,
      first: known.view,
      past: (clusterId) => record.current(clusterId),
      marks: (clusterId) => marksOf(clusterId, stored.marks, samples),
      disagreement: () => stored.disagreement,
      lock: () => resources?.lock?.state ?? { state: 'unasked', detail: undefined, elected },
      now,
      logger,
    });
    // Live keys are counted only once per round, because counting reads the whole database.
    let live: Promise<ClusterState['live']> | undefined;
    const look = async (inner: AbortSignal): Promise<Sight> => {
      const { state, notes } = await observer.look(inner);
      if (state.alarms.some(({ type }) => type === 'NOSPACE'))
        live ??= import('./observe/live-data.ts').then(({ liveDataOf }) => liveDataOf(access, state, inner));
      const backup = stored.backup?.clusterId === state.clusterId ? stored.backup : undefined;
      return { notes: [...notes, ...stored.notes], state: { ...state, recorded, backup, live: await live } };
    };
    try {
      resources = { cluster, access, upkeep, record, look, lock: undefined };
      return await work(resources);
    } finally {
      observer.close();
    }
  } finally {
    record.close();
    upkeep.close();
  }
}

async function preview(
  request: MaintainRequest,
  context: JobContext,
  { cluster, look }: RoundResources,
): Promise<{ readonly sight: Sight; readonly roundRequest: RoundRequest; readonly policy: Policy; readonly plan: Plan }> {
  context.progress({ step: 'look', message: 'probing the members' });
  const since = context.now().getTime();
  const sight = await look(context.signal);
  const roundRequest = roundRequestOf(request.work, sight.state, since);
  const policy = policyOf(cluster.maintenance, request.work.kind !== 'routine');
  return { sight, roundRequest, policy, plan: plan(sight.state, policy, roundRequest) };
}

/** @param byHand an operator has confirmed the work, so only the flags of this command limit it */
export function policyOf(config: MaintenanceConfig, byHand: boolean): Policy {
  const { emergencyKeep, allowSingleMember, settle } = config.setBy;
  const binds = (setBy: typeof settle): boolean => setBy === 'flag' || (setBy === 'configuration' && !byHand);
  const binding = { emergencyKeep: binds(emergencyKeep), allowSingleMember: binds(allowSingleMember), settle: binds(settle) };
  return { ...config, binding };
}

/** @throws WardenError `locked`, or the reason why etcd does not grant the lock */
async function withLock<T>(
  resources: RoundResources,
  state: ClusterState,
  { request: { elected, byHand }, leaseSeconds }: { readonly request: MaintainRequest; readonly leaseSeconds: number },
  { logger, signal, progress }: JobContext,
  work: (lock: ClusterLock) => Promise<T>,
): Promise<T> {
  const { cluster, access } = resources;
  const { name, keyPrefix } = cluster;
  const clusterId = BigInt(`0x${state.clusterId}`);
  const coordination = cluster.coordinate ? openCoordination(access, { keyPrefix, clusterId, logger }) : undefined;
  try {
    const longestMs = Math.max(0, ...state.members.filter(({ reachable }) => reachable).map(predictedFreezeMs));
    const ttlSeconds = Math.max(leaseSeconds, Math.ceil((TTL_FACTOR * longestMs) / 1000));
    const purpose = `maintenance of ${name}`;
    const options = { work: 'maintenance', purpose, elected, ttlSeconds, keyPrefix, logger, byHand, progress } as const;
    return await withClusterLock(coordination, options, signal, (lock) => {
      resources.lock = lock;
      return work(lock);
    });
  } finally {
    await coordination?.close();
  }
}

function roundRequestOf(work: Work, state: ClusterState, since: number): RoundRequest {
  const unarmed = !state.alarms.some(({ type }) => type === 'NOSPACE');
  if (work.kind !== 'defrag' || work.members === 'all') return { ...work, since, unarmed };
  return { ...work, since, unarmed, members: work.members.map((given) => memberId(given, state)) };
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
