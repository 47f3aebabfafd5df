/** The registry of all background jobs. A new job needs an entry here, the module that does the work, and a result type. */
import { belowPrefix, splitClusterName } from '../../config/store-prefix.ts';
import { once } from 'node:events';
import type { DiscoveryOptions } from '../../backup/inventory/discovery.ts';
import type { InventoryRequest } from '../../backup/inventory/take-inventory.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import type { DoctorState } from '../../doctor/types.ts';
import type { DrillRequest } from '../../drill/drill.ts';
import { withHeadroom } from '../../platform/headroom/rule.ts';
import { clusterOf, withStores } from '../../store/stores.ts';
import type { Store } from '../../store/types.ts';
import type { ChangeLogLine } from '../../verify/change-log-result.ts';
import type { ChangeLogRequest } from '../../verify/verify-change-log.ts';
import type { VerifyLevel } from '../../verify/reread.ts';
import type { VerifyLine } from '../../verify/verify.ts';
import type { Succession } from '../../format/succession.ts';
import type { PruneOptions } from '../../backup/cleanup/prune.ts';
import type { BackupRequest } from '../../backup/take/backup-run.ts';
import type { MaintainRequest } from '../../maintenance/types.ts';

/** Each lane has its own concurrency limit, so a long job delays only the jobs in its own lane. */
export type Lane = 'backup' | 'maintenance' | 'cut' | 'heavy' | 'copy' | 'light' | 'doctor' | 'record' | 'unqueued';

interface Job {
  readonly lane: Lane;
  /** In each lane, the waiting job with the lowest number starts first. Heavy jobs share one, because a drill may always be due. */
  readonly order: number;
  /** The job locks its cluster in etcd, so no other exclusive job may run there at the same time. */
  readonly exclusive: boolean;
  /** Loads the implementation with `import()`, because the idle daemon holds this table in memory. */
  readonly run: (request: never, context: JobContext) => Promise<unknown>;
}

interface ClusterRequest {
  readonly cluster: string;
}

interface DoctorRequest extends ClusterRequest {
  readonly newestBackup: string | undefined;
  readonly memory: DoctorState | undefined;
}

interface DiscoveryRequest extends ClusterRequest, DiscoveryOptions {
  readonly cluster: typeof NO_CLUSTER;
}

interface ProbeRequest extends ClusterRequest {
  readonly cluster: typeof NO_CLUSTER;
  /** The directory of a local store. */
  readonly path: string;
}

/** The cluster name in the request of a job that is not for a particular cluster. */
export const NO_CLUSTER = '';

export const JOBS = {
  backup: {
    lane: 'backup',
    order: 0,
    exclusive: true,
    run: async (request: Omit<BackupRequest, 'caller' | 'stores' | 'afterLock' | 'prune'>, context) => {
      const { backUp } = await import('../../backup/backup.ts');
      return (await backUp({ ...request, caller: 'daemon' }, context)).result;
    },
  },
  maintain: {
    lane: 'maintenance',
    order: 0,
    exclusive: true,
    run: async (request: MaintainRequest, context) => (await import('../../maintenance/maintain.ts')).maintain(request, context),
  },
  /** Runs a cut, beside any other job. Metrics and the API show this older name. */
  trim: {
    lane: 'cut',
    order: 0,
    exclusive: false,
    run: async (request: MaintainRequest, context) => (await import('../../maintenance/maintain.ts')).maintain(request, context),
  },
  prove: {
    lane: 'heavy',
    order: 0,
    exclusive: true,
    run: (request: ClusterRequest, context) =>
      withClusterStores(request, context, async (stores, cluster) => {
        const { proveCluster } = await import('../../verify/proof/deferred.ts');
        return proveCluster(stores, cluster, context);
      }),
  },
  verify: {
    lane: 'heavy',
    order: 0,
    exclusive: false,
    run: verify,
  },
  'verify-changes': {
    lane: 'heavy',
    order: 0,
    exclusive: false,
    run: verifyChanges,
  },
  drill: {
    lane: 'heavy',
    order: 0,
    exclusive: false,
    run: async (request: DrillRequest, context) => (await import('../../drill/drill.ts')).drill(request, context),
  },
  index: {
    lane: 'heavy',
    order: 0,
    exclusive: false,
    run: (request: ClusterRequest, context) =>
      withClusterStores(request, context, async (stores, cluster) => {
        const [{ indexNewest }, { loadIdentities }] = await Promise.all([
          import('../../backup/key-index.ts'),
          import('../../archive/age/age.ts'),
        ]);
        return indexNewest(stores, cluster, await loadIdentities(cluster), context);
      }),
  },
  copy: {
    lane: 'copy',
    order: 0,
    exclusive: false,
    run: async ({ cluster }: ClusterRequest, context) =>
      (await import('../../backup/transfer/copy.ts')).copyMissing(clusterOf(context.config, cluster), context),
  },
  survey: {
    lane: 'light',
    order: 0,
    exclusive: false,
    run: (request: ClusterRequest & InventoryRequest, context) =>
      withClusterStores(request, context, async (stores, cluster) => {
        const { takeInventory } = await import('../../backup/inventory/take-inventory.ts');
        return takeInventory(stores, cluster, context, request);
      }),
  },
  prune: {
    lane: 'light',
    order: 1,
    exclusive: false,
    run: (request: ClusterRequest & Pick<PruneOptions, 'copying'>, context) =>
      withClusterStores(request, context, async (stores, { name, retention }) => {
        const [{ pruneCluster }, { catalogCache }] = await Promise.all([
          import('../../backup/cleanup/prune.ts'),
          import('../../catalog/load.ts'),
        ]);
        const options = { dryRun: false, cache: catalogCache(context.config), copying: request.copying };
        return pruneCluster(stores, name, retention, options, context);
      }),
  },
  sweep: {
    lane: 'light',
    order: 2,
    exclusive: false,
    run: (request: ClusterRequest, context) =>
      withClusterStores(request, context, async (stores, { name }) => {
        const { sweepStores } = await import('../../backup/cleanup/sweep.ts');
        // The hosts of a watched cluster sweep its stores themselves.
        return sweepStores(Object.hasOwn(context.config.clusters, name) ? stores : [], name, context);
      }),
  },
  /** Runs as long as the daemon is active for the cluster. */
  record: {
    lane: 'record',
    order: 0,
    exclusive: false,
    run: async (request: ClusterRequest, context) => {
      const [{ recordChanges }, { predictHashStallMs }] = await Promise.all([
        import('../../changes/recorder/record-job.ts'),
        import('../../etcd/hashkv/member-hash.ts'),
      ]);
      return recordChanges(request, context, predictHashStallMs);
    },
  },
  /** Runs on a standby. */
  deliver: {
    lane: 'copy',
    order: 1,
    exclusive: false,
    run: async (request: ClusterRequest, context) => (await import('../../changes/recorder/leftovers.ts')).deliverChanges(request, context),
  },
  join: {
    lane: 'heavy',
    order: 0,
    exclusive: false,
    run: async ({ cluster }: ClusterRequest, context) => {
      const [{ joinChanges }, { checkDeletedObjects }] = await Promise.all([
        import('../../changes/join/join.ts'),
        import('../../doctor/backups/deleted-objects.ts'),
      ]);
      const askOwner = () =>
        withClusterStores({ cluster }, context, async (stores) =>
          (await import('../../backup/cleanup/ask-owner.ts')).listAndAskOwner(stores, cluster, context),
        );
      return joinChanges(clusterOf(context.config, cluster), checkDeletedObjects, askOwner, context);
    },
  },
  doctor: {
    lane: 'doctor',
    order: 0,
    exclusive: false,
    run: async ({ cluster, ...options }: DoctorRequest, context) => {
      const [{ runDoctor }, { CHECKS }] = await Promise.all([import('../../doctor/run-checks.ts'), import('../../doctor/types.ts')]);
      // The daemon evaluates backups itself whenever something changes.
      const checks = CHECKS.filter((check) => check !== 'backups');
      return runDoctor(clusterOf(context.config, cluster), { ...options, by: 'schedule', checks }, context);
    },
  },
  /** Writes the succession records to the stores that lack them, and returns those of the stores. */
  succession: {
    lane: 'doctor',
    order: 0,
    exclusive: false,
    run: (request: ClusterRequest & { readonly records: readonly Succession[] }, context) =>
      withClusterStores(request, context, async (stores, { name }) => {
        const { listSuccessions, publishSuccessions } = await import('../../backup/succession/in-stores.ts');
        const outcomes = request.records.length === 0 ? [] : await publishSuccessions(stores, name, request.records, context);
        const failed = outcomes.flatMap(({ store, error }) => (error === undefined ? [] : [{ store, reason: error.message }]));
        return { records: (await listSuccessions(stores, name, context)).records, failed };
      }),
  },
  others: {
    lane: 'doctor',
    order: 1,
    exclusive: false,
    run: async (request: DiscoveryRequest, context) =>
      (await import('../../backup/inventory/discovery.ts')).discoverClusters(request, context),
  },
  /** Bypasses the queue. This is a process that hosts other jobs (process-pools.ts). */
  host: {
    lane: 'unqueued',
    order: 0,
    exclusive: false,
    run: async (_request: ClusterRequest, { signal }) => {
      if (!signal.aborted) await once(signal, 'abort');
    },
  },
  /** Bypasses the queue. It is started by hung-disks.ts. */
  probe: {
    lane: 'unqueued',
    order: 0,
    exclusive: false,
    run: async ({ path }: ProbeRequest, context) => (await import('../../store/local/probe.ts')).probeDisk(path, context),
  },
} satisfies Readonly<Record<string, Job>>;

export type JobKind = keyof typeof JOBS;

/** Names for messages. The kinds themselves are metric labels and API values, so they cannot change. */
const JOB_NAMES: Partial<Record<JobKind, string>> = {
  maintain: 'maintenance',
  prove: 'proof',
  survey: 'inventory',
  others: 'cluster discovery',
  record: 'change log recorder',
  deliver: 'change log upload',
  'verify-changes': 'change log verification',
  join: 'change log join',
  probe: 'disk probe',
  succession: 'succession record',
};

export function jobNameOf(kind: JobKind): string {
  return JOB_NAMES[kind] ?? kind;
}

/**
 * A job kind and its request, as the daemon sends them to the job's process. The kinds keep their names, because metrics
 * and the API show them as `verb`: `survey` takes an inventory, and `others` discovers clusters.
 */
export type JobRequest = { [V in JobKind]: { readonly kind: V; readonly request: Parameters<(typeof JOBS)[V]['run']>[0] } }[JobKind];

/** What the job sends back, as JSON. */
export type JobResult<V extends JobKind> = Awaited<ReturnType<(typeof JOBS)[V]['run']>>;

export function runJob(job: JobRequest, context: JobContext): Promise<unknown> {
  return withHeadroom(context.config, job.request.cluster, () => dispatch(job, context));
}

function dispatch({ kind, request }: JobRequest, context: JobContext): Promise<unknown> {
  // JobRequest pairs each job kind with its own request type, but TypeScript loses the pairing on destructuring.
  const run: (request: never, context: JobContext) => Promise<unknown> = JOBS[kind].run;
  const nested = splitClusterName(request.cluster);
  if (nested === undefined) return run(request as never, context);
  return run({ ...request, cluster: nested.cluster } as never, { ...context, config: belowPrefix(context.config, nested.prefix) });
}

function withClusterStores<Result>(
  { cluster: name }: ClusterRequest,
  { config, logger }: JobContext,
  work: (stores: Store[], cluster: ClusterConfig) => Promise<Result>,
): Promise<Result> {
  const cluster = clusterOf(config, name);
  return withStores(config, cluster.backup.stores, logger, (stores) => work(stores, cluster));
}

interface VerifyRequest extends ClusterRequest {
  readonly which: 'all' | readonly string[];
  readonly level: VerifyLevel;
  /** Verify the copies of this store only. */
  readonly store?: string;
}

function verify(request: VerifyRequest, context: JobContext): Promise<VerifyLine[]> {
  return withClusterStores(request, context, async (stores, cluster) => {
    const [{ loadIdentities }, { loadCatalog, SLOW_STORE_TIMEOUT_MS }, { verifyCopy }] = await Promise.all([
      import('../../archive/age/age.ts'),
      import('../../catalog/load.ts'),
      import('../../verify/verify.ts'),
    ]);
    const identities = await loadIdentities(cluster);
    const reread = request.which === 'all' ? [''] : request.which;
    const { backups } = await loadCatalog(stores, cluster.name, context, { timeoutMs: SLOW_STORE_TIMEOUT_MS, reread, isRecurring: true });
    const lines: VerifyLine[] = [];
    for (const store of stores.filter(({ name }) => request.store === undefined || request.store === name)) {
      for (const backup of backups) {
        const isHere = backup.copies.some((copy) => copy.store === store.name && copy.manifest === 'present');
        const isWanted = request.which === 'all' || request.which.includes(backup.id);
        if (isHere && isWanted) lines.push(await verifyCopy(backup, store, request.level, identities, context));
      }
    }
    return lines;
  });
}

function verifyChanges(
  request: ClusterRequest & Pick<ChangeLogRequest, 'level' | 'verified'>,
  context: JobContext,
): Promise<ChangeLogLine[]> {
  return withClusterStores(request, context, async (stores, cluster) => {
    const [{ loadIdentities }, { loadCatalog, SLOW_STORE_TIMEOUT_MS }, { verifyChangeLog }] = await Promise.all([
      import('../../archive/age/age.ts'),
      import('../../catalog/load.ts'),
      import('../../verify/verify-change-log.ts'),
    ]);
    const identities = await loadIdentities(cluster);
    // Any manifest may be that of a base backup, so none comes from the cache.
    const catalog = await loadCatalog(stores, cluster.name, context, { timeoutMs: SLOW_STORE_TIMEOUT_MS, reread: [''], isRecurring: true });
    return verifyChangeLog(stores, catalog, { ...request, identities, includesKnownDamage: false }, context);
  });
}
