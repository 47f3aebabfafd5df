/** The request for a backup, and the run that its phases fill. */
import type { GenerationAssignment, HistoryRequest } from '../../catalog/generations/assignment.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { accessOf } from '../../etcd/client/access.ts';
import type { ClusterLock } from '../../etcd/coordination/cluster-lock.ts';
import type { Coordination } from '../../etcd/coordination/coordination.ts';
import type { ClusterAccess, ClusterView } from '../../etcd/types.ts';
import type { BackupWarning, Warn } from '../../format/backup-warnings.ts';
import { clusterOf } from '../../store/stores.ts';
import type { Store } from '../../store/types.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { type Advice, type AdvisoryStep, runAdvisory } from '../advisory.ts';
import { Destinations } from './destinations.ts';
import type { BackupResult } from './manifest.ts';
import type { Relatives } from './succession.ts';

export interface BackupRequest extends HistoryRequest {
  /**
   * * `daemon`: a job of the daemon or of `run --once`. Later jobs remove leftovers, prune, and tidy the record of runs.
   * * `backup`: that command, typed or started by a timer. It does that work itself.
   * * `other-command`: one step of `init` or `recover`. It removes only leftovers.
   */
  readonly caller: 'daemon' | 'backup' | 'other-command';
  /** Stores that the caller has opened. By default, the backup opens those of the cluster. */
  readonly stores?: readonly Store[] | undefined;
  /** Runs under the lock, if etcd can grant it, and before anything is written. Its failure is that of the backup. */
  readonly afterLock?: (() => Promise<void>) | undefined;
  readonly label?: string | undefined;
  /** The scheduled time (RFC 3339). The backup is skipped if another daemon has already taken it. */
  readonly slot?: string | undefined;
  /**
   * Once one store has the backup, the other stores have until this deadline (RFC 3339). The daemon copies the backup
   * to them later. Without a deadline, the backup timeout applies.
   */
  readonly deadline?: string | undefined;
  /** The stores that would miss the deadline. They get an upload only if no other store accepts the backup. */
  readonly slowStores?: readonly string[] | undefined;
  /**
   * Which job builds the key index. `now` (default): this job, unless it has a deadline and would miss it. `later`: an
   * `index` job. Without a private key, only this job can index an encrypted backup, so it always does.
   */
  readonly index?: 'now' | 'later' | undefined;
  /** Apply retention after the backup. If a store is full, apply it before too, as the daemon's backups do. */
  readonly prune?: boolean | undefined;
  /** A manual backup waits until another process has finished its backup or other work on the members. */
  readonly manual?: boolean | undefined;
  /** The backup is meant to lack the encryption, signature or host files that earlier ones had. */
  readonly acceptLessProtection?: boolean | undefined;
  /** The backup of another process does not satisfy this request, because it may be encrypted with another key. */
  readonly needsOwnSnapshot?: boolean | undefined;
  /** `recover` takes this backup, so it may cross the kubelet's eviction thresholds. */
  readonly endsRecovery?: boolean | undefined;
}

export interface TakenBackup {
  readonly result: BackupResult;
  /** The earlier listing plus this backup. Undefined if retention needs a fresh listing. */
  readonly catalog?: Catalog | undefined;
}

/** The backup of one cluster. The phases fill it, and the caller reads it afterwards, also after a failure. */
export interface BackupRun {
  request: BackupRequest;
  /** The gate adds the recipients. */
  cluster: ClusterConfig;
  readonly access: ClusterAccess;
  /** All open stores of the cluster. After the gate, they refuse plain data if they must. */
  stores: readonly Store[];
  /** The stores that get this backup, and which of them have failed. */
  readonly destinations: Destinations;
  /** Its signal combines the next two. From the snapshot on, it also aborts if another process takes the lock. */
  context: JobContext;
  readonly callerSignal: AbortSignal;
  /** Aborts after `backup.timeout`. */
  readonly timeoutSignal: AbortSignal;
  readonly startedAt: Date;
  /** The start, as `performance.now()`. */
  readonly startedMs: number;
  /** The deadline of the request, in Unix milliseconds. It limits slow stores and the key index, not the backup. */
  readonly deadlineMs: number | undefined;
  /** The manifest and the result share this list, so the result also gets warnings that come after publishing. */
  readonly warnings: BackupWarning[];
  /** Logs a warning, and adds it to the list. A second attempt does not repeat a warning. */
  readonly warn: Warn;
  /** What the stores had before this backup. Undefined until they are listed. */
  listed: Catalog | undefined;
  /** The other clusters of a recovery. They need a backup even if this one fails. */
  relatives: Relatives;
  /** Set once the backup is published. Resolves when the key index is stored and the spool is removed, and never rejects. */
  indexing: Promise<void> | undefined;
}

/** The run, with its client for the cluster lock. */
export interface LockingRun extends BackupRun {
  /** Undefined if coordination is disabled. */
  readonly coordination: Coordination | undefined;
  readonly lock: ClusterLock;
}

/** The run, once it has decided to take a snapshot. */
export interface SnapshotRun extends LockingRun {
  readonly view: ClusterView;
  readonly catalog: Catalog;
  /** Preliminary, because it rests on the member statuses. The history check refines it with the snapshot's records. */
  readonly assignment: GenerationAssignment;
}

/** Starts the timeout. */
export function openRun(request: BackupRequest, stores: readonly Store[], context: JobContext): BackupRun {
  const { logger } = context;
  const cluster = clusterOf(context.config, request.cluster);
  const { backup } = cluster;
  const timeoutSignal = abortAfter(backup.timeoutMs);
  const targets = stores.filter(({ name }) => backup.baseStores?.includes(name) !== true);
  const warnings: BackupRun['warnings'] = [];
  return {
    request,
    cluster,
    access: accessOf(cluster),
    stores,
    destinations: new Destinations(targets, logger),
    context: { ...context, signal: AbortSignal.any([context.signal, timeoutSignal]) },
    callerSignal: context.signal,
    timeoutSignal,
    startedAt: context.now(),
    startedMs: performance.now(),
    deadlineMs: request.deadline === undefined ? undefined : Date.parse(request.deadline),
    warnings,
    warn(code, message) {
      if (warnings.some((known) => known.code === code && known.message === message)) return;
      warnings.push({ code, message });
      logger.warn({ code }, message);
    },
    listed: undefined,
    relatives: { endpoints: [], isSuperseded: false },
    indexing: undefined,
  };
}

/** The share of the remaining `backup.timeout` that one step may use. After a hung step, there must be time to publish. */
const MAX_TIME_SHARE = 0.25;

/** @throws only when the signal of the run aborts */
export async function advise<Step extends AdvisoryStep, Answer>(
  run: BackupRun,
  step: Step,
  work: (signal: AbortSignal) => Promise<Answer>,
): Promise<Advice<Step, Answer>> {
  const advice = await runAdvisory(step, { signal: run.context.signal, maxMs: MAX_TIME_SHARE * remainingMs(run) }, work);
  if (advice.kind === 'failed') run.warn(advice.warning.code, advice.warning.message);
  return advice;
}

/** Returns the time until `backup.timeout`. */
export function remainingMs({ cluster, startedMs }: BackupRun): number {
  return Math.max(0, startedMs + cluster.backup.timeoutMs - performance.now());
}
