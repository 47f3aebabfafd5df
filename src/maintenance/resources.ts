/** Opens what a round needs: the clients, the maintenance record, and a probe that gathers all facts for the planner. */
import type { Catalog } from '../catalog/types.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { accessOf } from '../etcd/client/access.ts';
import { isMajorityDown } from '../etcd/cluster/voters.ts';
import type { ClusterLock } from '../etcd/coordination/cluster-lock.ts';
import { openMaintenanceClient, type MaintenanceClient } from '../etcd/kv/maintenance-client.ts';
import type { ClusterAccess, ClusterView } from '../etcd/types.ts';
import { clusterOf } from '../store/stores.ts';
import { caveatsOf } from './observe/caveats.ts';
import { diskReader } from './observe/disks.ts';
import { openObserver } from './observe/observer.ts';
import { needsHistorySize } from './planner/free-pages.ts';
import { growthSinceLastRun } from './planner/quota/growth.ts';
import { needsLiveCount } from './planner/quota/pressure.ts';
import { withRecordSizes } from './planner/record-size.ts';
import type { ClusterState, Growth } from './planner/types.ts';
import { openRecord, type MaintenanceRecordStore } from './record/maintenance-record.ts';
import { recentGrowthOf } from './recent-growth.ts';
import { readRecordedRevision } from './recorded-revision.ts';
import { marksOf, readStoredTimes } from './revision-times.ts';
import { samplesFile } from './samples.ts';
import type { MaintainRequest, Observation } from './types.ts';

/** Clients keep filling the database, so a cut hardly waits for the stores. */
const CUT_STORE_TIMEOUT_MS = 2_000;

/** Data that the caller has already fetched, so that members and stores are not queried twice. */
export interface Prefetched {
  /** This view must come from a probe that included reads. */
  readonly view?: ClusterView;
  readonly catalog?: Promise<Catalog> | undefined;
  /** Defaults to the configured access. */
  readonly access?: ClusterAccess;
}

export interface RoundResources {
  readonly cluster: ClusterConfig;
  readonly access: ClusterAccess;
  readonly maintenanceClient: MaintenanceClient;
  readonly record: MaintenanceRecordStore;
  readonly probe: (signal: AbortSignal) => Promise<Observation>;
  lock: ClusterLock | undefined;
}

export async function withResources<T>(
  request: MaintainRequest,
  context: JobContext,
  prefetched: Prefetched,
  work: (resources: RoundResources) => Promise<T>,
): Promise<T> {
  const { config, logger, signal, now } = context;
  const { fileBytesPerSecond } = request;
  const { kind } = request.work;
  const storeTimeoutMs = kind === 'cut' ? CUT_STORE_TIMEOUT_MS : undefined;
  const cluster = clusterOf(config, request.cluster);
  const { name, keyPrefix } = cluster;
  const access = prefetched.access ?? accessOf(cluster);
  const maintenanceClient = openMaintenanceClient(access, { keyPrefix });
  const record = openRecord({ name, stateDir: config.stateDir, keyPrefix, access, logger, now });
  let resources: RoundResources | undefined;
  try {
    const [stored, recorded, samples] = await Promise.all([
      readStoredTimes(cluster, context, prefetched.catalog, storeTimeoutMs),
      readRecordedRevision(cluster, context, storeTimeoutMs),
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
      growth: growthReaderOf(request),
      partitionedMs: request.partitionedMs,
      readDisks: kind === 'cut' ? undefined : diskReader(cluster, config),
      defragments: kind === 'defrag',
      lock: () => resources?.lock?.state ?? { state: 'unasked', detail: undefined },
      now,
      logger,
    });
    // The daemon reports the growth of a file only if that is about to reach the quota.
    const isUrgent = kind === 'cut' || fileBytesPerSecond !== undefined;
    // Live keys are counted only once per round, because counting reads the whole database.
    let live: Promise<ClusterState['live']> | undefined;
    const probe = async (inner: AbortSignal): Promise<Observation> => {
      const { state, notes } = await observer.probe(inner);
      const recentGrowth = recentGrowthOf(samples, state);
      const isCounted = request.countsLiveData === true || needsLiveCount({ ...state, growth: state.growth ?? recentGrowth });
      const mayKeepFreePages = kind === 'routine' && needsHistorySize(state, cluster.maintenance);
      if (isCounted || mayKeepFreePages) live ??= countLiveData(access, state, isUrgent, inner);
      const backup = stored.backup?.clusterId === state.clusterId ? stored.backup : undefined;
      const details = { recentGrowth, fileBytesPerSecond, recorded, backup, backupsOff: !cluster.backup.enabled, live: await live };
      const caveats = caveatsOf(state.members, cluster.maintenance.metrics.url);
      return { notes: [...notes, ...stored.notes], caveats, state: withRecordSizes({ ...state, ...details }) };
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

async function countLiveData(
  access: ClusterAccess,
  state: ClusterState,
  isUrgent: boolean,
  signal: AbortSignal,
): Promise<ClusterState['live']> {
  const { measureLiveData, CUT_SCAN_LIMITS } = await import('./observe/live-data.ts');
  return measureLiveData(access, state, signal, isUrgent ? CUT_SCAN_LIMITS : undefined);
}

/** A timer's growth is measured at the first probe, before the round has changed the sizes. */
function growthReaderOf({ growth, withoutDaemon }: MaintainRequest): (state: ClusterState) => Growth | undefined {
  if (withoutDaemon !== true) return () => growth;
  let first: ClusterState | undefined;
  return (state) => {
    first ??= state;
    return growthSinceLastRun(first);
  };
}
