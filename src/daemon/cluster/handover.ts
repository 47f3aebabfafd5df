/**
 * Passes the active role to a standby if this daemon cannot back up. An error rarely shows whether other hosts have it
 * too, and the standbys are not known. So the active daemon releases its lease, and each standby decides for itself.
 */
import type { UnsentProblems } from '../../notify/types.ts';
import { HOUR_MS } from '../../util/units.ts';
import type { JobKind } from '../jobs/registry.ts';
import type { BackupSchedule } from './backup-schedule.ts';
import type { ClusterContext } from './context.ts';
import type { Observation } from './observer.ts';
import type { PostBackupTasks } from './post-backup/tasks.ts';

const MIN_FAILURES = 3;
const MIN_YIELD_INTERVAL_MS = HOUR_MS;
/** Two polls of the election. */
const FAILED_STANDBY_DELAY_MS = 10_000;
const LISTING_POLL_INTERVAL_MS = 100;
/** A running backup may still succeed, and maintenance must end where it began. */
const BLOCKING_JOBS: ReadonlySet<JobKind> = new Set<JobKind>(['backup', 'maintain', 'trim']);

interface HandoverContext extends ClusterContext {
  readonly schedule: Pick<BackupSchedule, 'status' | 'failureTimesMs'>;
  readonly postBackupTasks: Pick<PostBackupTasks, 'stored' | 'requireInventory' | 'start'>;
  readonly observation: () => Observation | undefined;
  readonly recordsChanges: () => boolean;
  readonly yieldToStandby: () => void;
}

export class Handover {
  readonly #cluster: string;
  readonly #context: HandoverContext;
  /** The last failure before this daemon was elected, in Unix milliseconds. */
  #earlierFailureMs: number | undefined;
  /** `atMs` is on the monotonic clock. `newestId` names the newest backup at that time. */
  #lastYield: { readonly atMs: number; readonly newestId: string | undefined } | undefined;

  constructor(cluster: string, context: HandoverContext) {
    this.#cluster = cluster;
    this.#context = context;
  }

  onElected(): void {
    this.#earlierFailureMs = this.#context.schedule.failureTimesMs.at(-1);
  }

  yieldIfFailing(unsent: () => UnsentProblems): void {
    const { clock, leadership, logger, postBackupTasks, schedule, yieldToStandby } = this.#context;
    if (leadership()?.role !== 'leader' || !this.#isFailing) return;
    const atMs = clock.monotonicMs();
    const hasYieldedRecently = this.#lastYield !== undefined && atMs - this.#lastYield.atMs < MIN_YIELD_INTERVAL_MS;
    if (hasYieldedRecently || !this.#isClusterQuiet || this.#mustNotifyFirst(unsent())) return;

    this.#lastYield = { atMs, newestId: postBackupTasks.stored.newest?.id };
    const { consecutiveFailures: failures, lastError } = schedule.status();
    logger.warn({ failures, reason: lastError?.message }, 'backups keep failing here, so this daemon yields to a standby, if there is one');
    yieldToStandby();
  }

  /** Lets a better candidate go first. */
  async beforeTakeover(signal: AbortSignal): Promise<void> {
    const { clock, recordsChanges, schedule } = this.#context;
    // Without this delay, two broken hosts could pass the role back and forth while a third is healthy.
    if (schedule.failureTimesMs.length >= MIN_FAILURES) await clock.sleep(FAILED_STANDBY_DELAY_MS, signal);
    // During a store outage, only the daemon that was recording knows where the change log continues.
    if (recordsChanges()) await this.#waitForListing(signal);
  }

  /** Whether attempts have failed repeatedly since the newest backup in any store, and at least once since the election. */
  get #isFailing(): boolean {
    const { clock, postBackupTasks, schedule } = this.#context;
    const { newest } = postBackupTasks.stored;
    // A backup dated in the future comes from a wrong clock.
    const isBackedUpSince = (timeMs: number): boolean => newest !== undefined && newest.timeMs > timeMs && newest.timeMs <= clock.now();
    const failures = schedule.failureTimesMs.filter((timeMs) => !isBackedUpSince(timeMs));
    return failures.length >= MIN_FAILURES && failures.at(-1) !== this.#earlierFailureMs;
  }

  get #isClusterQuiet(): boolean {
    const { observation, queue, schedule } = this.#context;
    // Under an alarm, etcd grants no new lease, and NOSPACE recovery needs the elected daemon.
    const hasAlarm = (observation()?.alarms.length ?? 0) > 0;
    const isLockedElsewhere = schedule.status().lastError?.code === 'locked';
    const jobs = queue.list().filter(({ cluster, endedAtMs }) => cluster === this.#cluster && endedAtMs === undefined);
    return !hasAlarm && !isLockedElsewhere && !jobs.some(({ kind }) => BLOCKING_JOBS.has(kind));
  }

  /** A standby starts no notification. Each handover also restarts the long delay, so hourly ones must wait for it. */
  #mustNotifyFirst(unsent: UnsentProblems): boolean {
    const { newest } = this.#context.postBackupTasks.stored;
    const wasLastYieldInVain = this.#lastYield !== undefined && this.#lastYield.newestId === newest?.id;
    return unsent === 'prompt' || (unsent === 'transient' && wasLastYieldInVain);
  }

  /** Resolves when a new listing has reached a store, or when the signal aborts. */
  async #waitForListing(signal: AbortSignal): Promise<void> {
    const { clock, postBackupTasks } = this.#context;
    const before = postBackupTasks.stored.inventory;
    postBackupTasks.requireInventory();
    postBackupTasks.start();
    while (!signal.aborted) {
      const { inventory, listingError } = postBackupTasks.stored;
      const isNew = inventory !== undefined && inventory !== before && listingError === undefined;
      if (isNew && inventory.stores.some(({ error }) => error === undefined)) return;
      await clock.sleep(LISTING_POLL_INTERVAL_MS, signal);
    }
  }
}
