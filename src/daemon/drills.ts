/** Runs restore drills on a schedule, with one job per store so that other clusters get a turn. */
import type { ClusterConfig } from '../config/types.ts';
import { asError, WardenError } from '../errors.ts';
import type { DrillLine } from '../restore/drill/drill.ts';
import { failedDrill, isByDesign, overdueMs, type DrillSurvey, type SurveyedDrill } from '../verify/drill-survey.ts';
import type { ClusterContext } from './cluster-context.ts';
import { worksHere } from './leadership.ts';
import { ScheduledWork } from './scheduled-work.ts';
import type { DrillMemory, StateFile } from './state-files.ts';
import type { SurveyResult } from '../backup/survey.ts';

export interface DrillContext extends ClusterContext {
  /** Retention may remove a backup along with its drill records, so the daemon persists them. */
  readonly memory: StateFile<DrillMemory>;
}

/** Times are in Unix milliseconds. */
export interface DrillStatus {
  /** Whether there is a schedule. */
  readonly enabled: boolean;
  readonly maxAgeMs: number;
  readonly nextMs: number | undefined;
  /** The store whose drill is queued or running. */
  readonly running: string | undefined;
  /** In configuration order. */
  readonly stores: readonly DrillSurvey[];
}

export class Drills {
  readonly #context: DrillContext;
  readonly #work: ScheduledWork;
  #config: ClusterConfig;
  #known = new Map<string, DrillSurvey>();
  #lastSurvey: SurveyResult | undefined;
  #running: string | undefined;
  #saving: Promise<void> = Promise.resolve();

  constructor(config: ClusterConfig, context: DrillContext) {
    this.#context = context;
    this.#config = config;
    this.#work = new ScheduledWork(config.drill.schedule, context, () => {
      this.#running = undefined;
      context.wake();
    });
  }

  /** Loads the saved state. Call this before the first tick. */
  async open(): Promise<void> {
    const { memory, problem } = await this.#context.memory.read();
    this.#known = new Map(memory);
    if (problem !== undefined)
      this.#context.logger.warn(
        { reason: problem, error: problem },
        'cannot load the drill state; the daemon reads earlier drill results from the stores',
      );
  }

  configure(config: ClusterConfig): void {
    for (const store of this.#config.backup.stores)
      this.#context.metrics.remove('etcd_warden_drill_overdue', { cluster: config.name, store });
    this.#config = config;
    this.#work.configure(config.drill.schedule);
  }

  /** Starts the drills that are due. A missed slot is caught up once. @returns when to call this again */
  tick(nowMs: number, survey: SurveyResult | undefined): number {
    this.#learn(survey, nowMs);
    this.#measure(nowMs);
    return this.#work.tick(nowMs, (slotMs) => {
      if (survey === undefined || slotMs === undefined || !worksHere(this.#context.leadership())) return undefined;
      const due = this.#dueSince(slotMs, nowMs, survey);
      return due.length === 0 ? undefined : () => this.#drill(due);
    });
  }

  status(): DrillStatus {
    const { drill, backup } = this.#config;
    return {
      enabled: this.#work.isScheduled,
      maxAgeMs: drill.maxAgeMs,
      nextMs: this.#work.nextMs(this.#context.clock.now()),
      running: this.#running,
      stores: backup.stores.map((store) => this.#known.get(store) ?? nothingKnown(store)),
    };
  }

  async close(): Promise<void> {
    await this.#work.close();
    await this.#saving;
  }

  /** Returns the stores that had a backup at the time of the slot, and no drill since. */
  #dueSince(slotMs: number, nowMs: number, survey: SurveyResult): string[] {
    return survey.stores.flatMap(({ store, newestVerifiedMs, error }) => {
      if (newestVerifiedMs === undefined || error !== undefined || !this.#config.backup.stores.includes(store)) return [];
      const { firstMs = -Infinity, last } = this.#known.get(store) ?? {};
      // A drill dated in the future comes from a wrong clock, so it does not count.
      const isDone = last !== undefined && last.atMs >= slotMs && last.atMs <= nowMs;
      return firstMs <= slotMs && !isDone ? [store] : [];
    });
  }

  async #drill(stores: readonly string[]): Promise<void> {
    const { queue, clock, metrics, stopping } = this.#context;
    const cluster = this.#config.name;
    for (const store of stores) {
      if (stopping.aborted) return;
      this.#running = store;
      const job = queue.submit({ verb: 'drill', request: { cluster, stores: [store] } });
      const result = await job.done;
      const atMs = clock.now();
      const isError = result instanceof WardenError;
      if (isError && result.code === 'interrupted') return;
      // The job could not remove the restored data, which is the whole database in plain text.
      if (isError && (result.code === 'job-crashed' || result.code === 'job-stalled'))
        await queue.submit({ verb: 'sweep', request: { cluster } }).done;
      const { store: _, ...drill }: DrillLine & { readonly atMs: number } = isError
        ? { store, atMs, outcome: 'inconclusive', reason: result.message }
        : { ...result[0]!, atMs };
      const startedMs = queue.get(job.id)?.startedAtMs;
      if (startedMs !== undefined) metrics.set('etcd_warden_drill_duration_seconds', { cluster, store }, (atMs - startedMs) / 1000);
      metrics.add('etcd_warden_drills_total', { cluster, store, outcome: drill.outcome });
      this.#log(store, drill);
      const found = {
        ...nothingKnown(store),
        last: drill,
        ...(drill.outcome === 'ok' ? { sound: drill } : {}),
        ...(drill.outcome === 'failed' ? { failed: drill } : {}),
      };
      this.#merge(found, atMs);
      this.#save();
      this.#measure(atMs);
    }
  }

  #log(store: string, drill: SurveyedDrill): void {
    const { logger } = this.#context;
    const { outcome, atMs: _, ...rest } = drill;
    const fields = { store, ...rest, ...(outcome === 'ok' ? {} : { error: { code: rest.code, message: rest.reason ?? outcome } }) };
    if (outcome === 'failed') logger.error(fields, 'drill failed: a restore from this store would not reproduce the data of the backup');
    else if (isByDesign(rest))
      logger.info(fields, 'drill skipped by design: the data in this store must first be restored from the archive tier');
    else if (outcome === 'inconclusive') logger.warn(fields, 'the drill could not run; it will be retried at the next slot');
    else if (rest.reason !== undefined) logger.warn(fields, 'drill succeeded, but it checked less than configured');
    else logger.info(fields, 'drill succeeded');
  }

  #learn(survey: SurveyResult | undefined, nowMs: number): void {
    if (survey === undefined || survey === this.#lastSurvey) return;
    this.#lastSurvey = survey;
    const before = JSON.stringify([...this.#known.values()]);
    for (const entry of survey.drills) this.#merge(entry, nowMs);
    if (JSON.stringify([...this.#known.values()]) !== before) this.#save();
  }

  #merge(entry: DrillSurvey, nowMs: number): void {
    this.#known.set(entry.store, merged(this.#known.get(entry.store) ?? entry, entry, nowMs));
  }

  #measure(nowMs: number): void {
    const { metrics } = this.#context;
    const cluster = this.#config.name;
    const { enabled, maxAgeMs, stores } = this.status();
    for (const entry of stores) {
      const { store, last, sound } = entry;
      if (enabled) metrics.set('etcd_warden_drill_overdue', { cluster, store }, overdueMs(entry, maxAgeMs, nowMs) === undefined ? 0 : 1);
      if (last !== undefined) metrics.set('etcd_warden_drill_failed', { cluster, store }, failedDrill(entry) === undefined ? 0 : 1);
      if (sound === undefined) continue;
      const { level = 'offline', atMs, recoveryMs } = sound;
      metrics.set('etcd_warden_drill_last_success_timestamp_seconds', { cluster, store, level }, atMs / 1000);
      if (recoveryMs !== undefined) metrics.set('etcd_warden_drill_recovery_seconds', { cluster, store }, recoveryMs / 1000);
    }
  }

  #save(): void {
    const { logger, memory } = this.#context;
    this.#saving = this.#saving
      .then(() => memory.write(this.#known))
      .catch((error: unknown) =>
        logger.warn({ error: asError(error) }, 'cannot save the drill results; after a restart, the daemon will read the stores instead'),
      );
  }
}

function nothingKnown(store: string): DrillSurvey {
  return { store, firstMs: undefined, last: undefined, sound: undefined, failed: undefined };
}

/**
 * Keeps the newer of each pair of drills, and the older first backup. A drill dated in the future comes from a wrong
 * clock, so any other drill counts as newer.
 */
export function merged(a: DrillSurvey, b: DrillSurvey, nowMs: number): DrillSurvey {
  const newer = (one: SurveyedDrill | undefined, other: SurveyedDrill | undefined): SurveyedDrill | undefined => {
    if (one === undefined || other === undefined) return one ?? other;
    const isAhead = one.atMs > nowMs;
    if (isAhead !== other.atMs > nowMs) return isAhead ? other : one;
    return other.atMs > one.atMs ? other : one;
  };
  return {
    store: a.store,
    firstMs: a.firstMs === undefined || b.firstMs === undefined ? (a.firstMs ?? b.firstMs) : Math.min(a.firstMs, b.firstMs),
    last: newer(a.last, b.last),
    sound: newer(a.sound, b.sound),
    failed: newer(a.failed, b.failed),
  };
}
