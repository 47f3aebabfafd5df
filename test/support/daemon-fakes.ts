/** Fakes for daemon tests: a clock, jobs and configurations. */
import type { BackupResult } from '../../src/backup/backup.ts';
import { loadConfig } from '../../src/config/load/load.ts';
import type { ClusterConfig, Config, MaintenanceConfig } from '../../src/config/types.ts';
import type { ProgressEvent } from '../../src/context.ts';
import type { Clock } from '../../src/daemon/clock.ts';
import type { ClusterContext } from '../../src/daemon/cluster/context.ts';
import { ClusterController, type ClusterStatus } from '../../src/daemon/cluster/controller.ts';
import { JobQueue } from '../../src/daemon/jobs/queue.ts';
import type { JobRequest, JobResult, JobKind } from '../../src/daemon/jobs/registry.ts';
import type { StoreWait } from '../../src/daemon/jobs/store-wait.ts';
import { type ElectionState, type LeadershipState, NO_CANDIDACY } from '../../src/daemon/cluster/leader-election.ts';
import type { BackupInventory } from '../../src/backup/inventory/inventory.ts';
import { WardenError } from '../../src/errors.ts';
import type { Logger } from '../../src/telemetry/logger.ts';
import { createMetrics } from '../../src/telemetry/metrics.ts';

export interface FakeClock extends Clock {
  /** Wakes sleepers in order and lets their work run until it needs more time. */
  advance(ms: number): Promise<void>;
  /** Changes only the wall clock. */
  jump(ms: number): void;
}

export function fakeClock(startMs: number): FakeClock {
  let wall = startMs;
  let monotonic = 0;
  const sleepers = new Set<{ at: number; wake: () => void }>();
  return {
    now: () => wall,
    monotonicMs: () => monotonic,
    sleep(ms, signal) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const sleeper = { at: monotonic + Math.max(0, ms), wake: resolve };
      sleepers.add(sleeper);
      if (signal.aborted) resolve();
      signal.addEventListener('abort', () => resolve(), { once: true });
      return promise.finally(() => sleepers.delete(sleeper));
    },
    async advance(ms) {
      const end = monotonic + ms;
      await settle();
      for (;;) {
        const next = [...sleepers].sort((a, b) => a.at - b.at)[0];
        if (next === undefined || next.at > end) break;
        wall += next.at - monotonic;
        monotonic = next.at;
        next.wake();
        await settle();
      }
      wall += end - monotonic;
      monotonic = end;
      await settle();
    },
    jump: (ms) => (wall += ms),
  };
}

/** Waits until all code that needs no more fake time has run. Reading a small file can be slow on a busy host. */
export async function settle(): Promise<void> {
  for (let quiet = 0; quiet < 12; quiet += 1) {
    await new Promise((resolve) => setImmediate(resolve));
    if (process.getActiveResourcesInfo().some((name) => name.startsWith('FSReq') || name === 'CloseReq')) quiet = 0;
  }
}

export interface FakeJob {
  readonly job: JobRequest;
  readonly signal: AbortSignal;
  readonly yieldSignal: AbortSignal;
  progress(event: ProgressEvent): void;
  /** Reports that the job is blocked on a hung disk. */
  stuck(): void;
  /** Reports that the job only waits for stores, or no longer does. */
  waits(wait: StoreWait | undefined): void;
  resolve(result: unknown): void;
  reject(error: Error): void;
}

/** The job never returns a result. */
export const NEVER = Symbol('never');

/** A job finishes when the test settles it, or immediately with the result of `auto`. */
export function fakeJobs(auto: (job: JobRequest) => unknown = () => undefined) {
  const started: FakeJob[] = [];
  const run = (
    job: JobRequest,
    hooks: {
      signal: AbortSignal;
      yieldSignal?: AbortSignal;
      progress?: (event: ProgressEvent) => void;
      stuck?: () => void;
      waits?: (wait: StoreWait | undefined) => void;
    },
  ): Promise<unknown> => {
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    const { signal, yieldSignal = signal } = hooks;
    started.push({
      job,
      signal,
      yieldSignal,
      progress: (event) => hooks.progress?.(event),
      stuck: () => hooks.stuck?.(),
      waits: (wait) => hooks.waits?.(wait),
      resolve,
      reject,
    });
    hooks.signal.addEventListener('abort', () => reject(hooks.signal.reason as Error), { once: true });
    try {
      const result = auto(job);
      if (result !== undefined && result !== NEVER) resolve(result);
    } catch (error) {
      reject(error);
    }
    return promise;
  };
  const jobKinds = (): string[] => started.map(({ job }) => job.kind);
  return { run, started, kinds: jobKinds, backups: () => started.filter(({ job }) => job.kind === 'backup') };
}

/** The context passed to the parts of a cluster runner. This daemon is the active one unless the test changes that. */
export function fakeContext(startMs: number, auto?: (job: JobRequest, clock: FakeClock) => unknown) {
  const clock = fakeClock(startMs);
  const jobs = fakeJobs((job) => auto?.(job, clock));
  const metrics = createMetrics();
  const { logger, lines, logged } = recordingLogger();
  const queue = new JobQueue(jobs.run, clock, metrics);
  const stopping = new AbortController();
  let leadership: LeadershipState | undefined = { role: 'leader' };
  let wakes = 0;
  const context: ClusterContext = {
    queue,
    clock,
    logger,
    metrics,
    leadership: () => leadership,
    random: () => 0.5,
    wake: () => (wakes += 1),
    stopping: stopping.signal,
  };
  return {
    context,
    clock,
    jobs,
    queue,
    metrics,
    lines,
    logged,
    lead: (state: LeadershipState | undefined) => (leadership = state),
    stop: () => stopping.abort(),
    wakes: () => wakes,
  };
}

/** Results of jobs that find nothing to do. */
export const EMPTY: { readonly [V in JobKind]?: JobResult<V> } = {
  prune: { cluster: 'prod', dryRun: false, lines: [], skipped: [], remarks: [] },
  sweep: { removed: [], failed: [] },
  prove: { cluster: 'prod', lines: [] },
  index: [],
  copy: [],
  join: [],
  deliver: { waiting: 0 },
  verify: [],
  'verify-changes': [],
  drill: [],
  others: { clusters: [], failed: {}, empty: [], isCut: false },
  doctor: { cluster: 'prod', atMs: 0, checks: [], memory: { learned: {} } },
};

/** Runs a cluster runner with a scheduler around it. Inventory jobs and post-backup tasks succeed automatically. */
export async function runCluster(
  stateDir: string,
  options: {
    answer?: (job: JobRequest, clock: FakeClock) => unknown;
    config?: ClusterConfig;
    newestMs?: number;
    elected?: boolean;
    startMs: number;
    storeIds?: () => readonly string[];
  },
) {
  const { context, clock, jobs, queue, metrics, lines, logged } = fakeContext(options.startMs, (job, now) => {
    const result = options.answer?.(job, now);
    if (result !== undefined) return result;
    if (job.kind === 'survey') return inventoryResult(options.newestMs ?? options.startMs - 30 * 60_000);
    return EMPTY[job.kind];
  });
  const stop = new AbortController();
  let wake = new AbortController();
  let probes = 0;
  let lead: (state: ElectionState) => void = () => {};
  const runner = new ClusterController(
    options.config ?? clusterConfig(),
    stateDir,
    {
      ...context,
      wake: () => wake.abort(),
      startLeadership: (_cluster, _logger, onChange) => {
        lead = onChange;
        if (options.elected !== false) onChange({ role: 'leader' });
        return NO_CANDIDACY;
      },
      observe: () => {
        probes += 1;
        return Promise.reject(new Error('no member responds'));
      },
      readQuota: () => Promise.reject(new Error('no member responds')),
      openStatusClient: undefined,
    },
    options.storeIds,
  );
  await runner.open();
  const loop = (async (): Promise<void> => {
    while (!stop.signal.aborted) {
      wake = new AbortController();
      const at = Math.min(runner.tick(), clock.now() + 30_000);
      await clock.sleep(Math.max(10, at - clock.now()), AbortSignal.any([stop.signal, wake.signal]));
    }
  })();
  await settle();
  return {
    runner,
    clock,
    queue,
    jobs,
    lines,
    logged,
    lead: (state: ElectionState) => lead(state),
    /** Returns how often the runner probed the members. */
    scans: () => probes,
    metric: async (name: string, labels = ''): Promise<number | undefined> => {
      const line = (await metrics.text()).split('\n').find((one) => one.startsWith(`${name}{`) && one.includes(labels));
      return line === undefined ? undefined : Number(line.split(' ').at(-1));
    },
    close: async () => {
      stop.abort();
      for (const { reject } of jobs.started) reject(new WardenError('interrupted', 'test over'));
      await Promise.all([queue.close(), runner.close(), loop]);
    },
  };
}

/** A cluster with a backup at `newestMs` and nothing else to report. */
export function clusterStatus(newestMs: number | undefined, part: Partial<ClusterStatus> = {}): ClusterStatus {
  const { newest, newestComplete, unaccepted, proof } = inventoryResult(newestMs);
  return {
    cluster: 'prod',
    leadership: { role: 'leader' },
    maxAgeMs: 3 * 3_600_000,
    nextSlotMs: undefined,
    running: undefined,
    newest,
    newestComplete,
    inventory: inventoryResult(),
    unaccepted,
    disagreement: proof.disagreement,
    consecutiveFailures: 0,
    lastError: undefined,
    maintenance: { enabled: true, signals: undefined, running: undefined, nextMs: undefined, last: undefined, error: undefined },
    drills: { enabled: true, maxAgeMs: 3_600_000, nextMs: undefined, running: undefined, stores: [] },
    observation: undefined,
    forecast: undefined,
    doctorRun: undefined,
    leaderChanges: { hour: 0, day: 0, newest: undefined },
    protectionSince: undefined,
    ...part,
  };
}

export function backupResult(part: Partial<BackupResult> = {}): BackupResult {
  return {
    outcome: 'complete',
    id: '20261122T120000000Z-aaaaaa',
    cluster: 'prod',
    revision: '42',
    compactRevision: '1',
    plainBytes: 1000,
    storedBytes: 100,
    durationMs: 0,
    member: 'm1',
    role: 'leader',
    encrypted: false,
    signed: false,
    stores: [{ store: 'local', outcome: 'stored' }],
    warnings: [],
    ...part,
  };
}

export function inventoryResult(newestMs?: number, part: Partial<BackupInventory> = {}): BackupInventory {
  const newest =
    newestMs === undefined
      ? undefined
      : { id: 'x', timeMs: newestMs, revision: '42', plainBytes: 1000, storedBytes: 100, suspect: undefined };
  return {
    backups: { complete: newest === undefined ? 0 : 1, partial: 0, damaged: 0 },
    newest,
    newestComplete: newest,
    oldestMs: newestMs,
    unbrokenMs: newestMs,
    days: [],
    stores: [{ store: 'local', newestVerifiedMs: newestMs, missing: 0 }],
    unaccepted: undefined,
    verification: { due: [], sound: [], lastMs: undefined, failed: [] },
    drills: [],
    proof: { newestProvedMs: newestMs, wanting: [], disagreement: undefined },
    ...part,
  };
}

const { clusters, ...defaults } = loadConfig({ flags: { endpoints: 'http://127.0.0.1:2379' }, env: {}, uses: [] }).config;
const cluster = clusters['default']!;
const OFF = { cron: undefined, timeZone: 'UTC', jitterMs: 0 };

/** Returns the defaults, with maintenance disabled. */
export function maintenanceConfig(part: Partial<MaintenanceConfig> = {}): MaintenanceConfig {
  return { ...cluster.maintenance, enabled: false, ...part };
}

export function clusterConfig(
  part: Partial<Omit<ClusterConfig, 'backup'>> & { backup?: Partial<ClusterConfig['backup']> } = {},
): ClusterConfig {
  return {
    ...cluster,
    name: 'prod',
    hasGivenEndpoints: false,
    dialTimeoutMs: 1000,
    requestTimeoutMs: 1000,
    streamIdleTimeoutMs: 1000,
    coordinate: false,
    index: { enabled: false },
    doctor: { schedule: OFF },
    verify: { ...cluster.verify, schedule: OFF },
    drill: { ...cluster.drill, schedule: OFF },
    maintenance: maintenanceConfig(),
    retention: { ...cluster.retention, keepLast: 3, maxRemovals: 10 },
    ...part,
    backup: {
      ...cluster.backup,
      stores: ['local'],
      maxAgeMs: 3 * 3_600_000,
      isAgeKnown: true,
      retries: 2,
      retryDelayMs: 60_000,
      timeoutMs: 3_600_000,
      catchUpMs: 2 * 3_600_000,
      filesStores: ['local'],
      ...part.backup,
    },
  };
}

export function daemonConfig(stateDir: string, clusters: readonly ClusterConfig[] = [clusterConfig()], part: Partial<Config> = {}): Config {
  return {
    ...defaults,
    clusters: Object.fromEntries(clusters.map((each) => [each.name, each])),
    stores: { local: { type: 'local', name: 'local', path: stateDir } },
    stateDir,
    log: { level: 'info', format: 'json' },
    http: { listen: '127.0.0.1:0', details: 'loopback', runbookUrl: undefined },
    daemon: { graceMs: 10_000, heavyJobs: 1, sweepAgeMs: 3_600_000 },
    ...part,
  };
}

/** A logger that records its lines. */
export function recordingLogger(): {
  logger: Logger;
  lines: { level: string; message: string; fields: Readonly<Record<string, unknown>> }[];
  logged: (part: string) => boolean;
} {
  const lines: { level: string; message: string; fields: Readonly<Record<string, unknown>> }[] = [];
  const make = (bound: Readonly<Record<string, unknown>>): Logger => {
    const log = (level: string) => (fields: Readonly<Record<string, unknown>>, message: string) =>
      void lines.push({ level, message, fields: { ...bound, ...fields } });
    return {
      debug: log('debug'),
      info: log('info'),
      warn: log('warn'),
      error: log('error'),
      child: (fields) => make({ ...bound, ...fields }),
    };
  };
  return { logger: make({}), lines, logged: (part) => lines.some(({ message }) => message.includes(part)) };
}
