/**
 * A cluster that is known only from its backups: it is not configured, and this daemon has no access to its etcd. With
 * `watch`, its backups are evaluated, verified and drilled like those of a configured cluster.
 */
import type { OtherCluster, SurveyedCluster } from '../backup/found-clusters.ts';
import type { SurveyResult } from '../backup/survey.ts';
import type { ClusterConfig, Config } from '../config/types.ts';
import { newer } from './chores.ts';
import type { ClusterContext } from './cluster-context.ts';
import type { ClusterStatus } from './cluster-runner.ts';
import { Drills } from './drills.ts';
import { recordSurvey } from './job-metrics.ts';
import { Protection, protectionMemoryFile } from './protection.ts';
import { drillMemoryFile } from './state-files.ts';
import { Verification } from './verification.ts';

interface Duties {
  readonly verification: Verification;
  readonly drills: Drills;
  readonly protection: Protection;
}

/** Once its stores have not been listed for this long, a cluster that had recent backups is not reported as overdue. */
const BLIND_MS = 45 * 60_000;

export class FoundCluster {
  readonly #name: string;
  readonly #context: ClusterContext;
  readonly #stopping = new AbortController();
  /** When the cluster was discovered. This daemon could not verify or drill its backups before that. */
  readonly #foundMs: number;
  #file: string | undefined;
  /** Undefined without `watch`. */
  #config: ClusterConfig | undefined;
  #duties: Duties | undefined;
  #seen: SurveyedCluster;
  #seenMs: number;
  /** The inventory for the schedules, adjusted so that the time allowed for the first drill starts at discovery. */
  #survey: SurveyResult;

  constructor(seen: SurveyedCluster, context: Omit<ClusterContext, 'leadership' | 'stopping'>) {
    this.#name = seen.name;
    this.#context = { ...context, leadership: () => ({ role: 'watcher' }), stopping: this.#stopping.signal };
    this.#seen = seen;
    this.#foundMs = context.clock.now();
    this.#seenMs = this.#foundMs;
    this.#survey = since(this.#foundMs, seen.survey);
  }

  get isDismissed(): boolean {
    return this.#seen.dismissed === true;
  }

  async configure({ watched, stateDir, file }: Pick<Config, 'watched' | 'stateDir' | 'file'>): Promise<void> {
    this.#file = file;
    const before = this.#config;
    this.#config = watched && this.#settings(watched);
    if (this.#config === undefined) {
      await this.#end();
      return;
    }
    if (before !== undefined && this.#duties !== undefined) {
      const { verification, drills } = this.#duties;
      for (const part of [verification, drills]) part.configure(this.#config);
      return;
    }
    const context = this.#context;
    const duties = {
      verification: new Verification(this.#config, context, () => {}),
      drills: new Drills(this.#config, { ...context, memory: drillMemoryFile(stateDir, this.#name) }),
      protection: new Protection({ ...context, memory: protectionMemoryFile(stateDir, this.#name) }),
    };
    await Promise.all([duties.drills.open(), duties.protection.open()]);
    this.#duties = duties;
    this.#measure();
  }

  /**
   * Applies the result of a scan of the stores.
   * @param failed the names of stores that were not listed completely
   */
  learn({ survey, ...found }: OtherCluster, failed: readonly string[]): void {
    // A store that was not listed may have newer backups.
    if (!this.#seen.survey.stores.some(({ store }) => failed.includes(store))) this.#seenMs = this.#context.clock.now();
    if (survey === undefined) {
      this.#seen = { ...this.#seen, ...found };
      return;
    }
    const stores = this.#seen.survey.stores.map(({ store }) => store);
    this.#seen = { ...found, survey: withFailed(this.#seen.survey, survey, failed) };
    this.#survey = since(this.#foundMs, this.#seen.survey);
    if (this.#config === undefined) return;
    const settings = this.#settings(this.#config);
    if (settings.backup.stores.join() !== stores.join()) {
      this.#config = settings;
      this.#duties?.drills.configure(settings);
    }
    this.#measure();
  }

  /** Starts the work that is due. */
  tick(nowMs: number): void {
    if (this.#duties === undefined || this.isDismissed) return;
    const { verification, drills, protection } = this.#duties;
    verification.tick(nowMs, this.#survey);
    drills.tick(nowMs, this.#survey);
    protection.tick(this.status(nowMs), nowMs);
    const { metrics } = this.#context;
    const [labels, maxAgeMs] = [{ cluster: this.#name }, this.#maxAgeMs(nowMs)];
    // Another daemon may export its own limit, which must then take effect.
    if (maxAgeMs === Infinity) metrics.remove('etcd_warden_backup_max_age_seconds', labels);
    else metrics.set('etcd_warden_backup_max_age_seconds', labels, maxAgeMs / 1000);
  }

  status(nowMs: number): ClusterStatus {
    const { survey } = this.#seen;
    const { newest, newestComplete, unaccepted, proof } = survey;
    return {
      cluster: this.#name,
      isFound: true,
      file: this.#file,
      leadership: this.#duties === undefined ? undefined : { role: 'watcher' },
      maxAgeMs: this.#maxAgeMs(nowMs),
      nextSlotMs: undefined,
      running: undefined,
      consecutiveFailures: 0,
      lastError: undefined,
      survey,
      newest,
      newestComplete,
      unaccepted,
      disagreement: proof.disagreement,
      maintenance: { enabled: false, signals: undefined, running: undefined, nextMs: undefined, last: undefined, error: undefined },
      drills: this.#duties?.drills.status() ?? {
        enabled: false,
        maxAgeMs: Infinity,
        nextMs: undefined,
        running: undefined,
        stores: survey.drills,
      },
      observation: undefined,
      forecast: undefined,
      examination: undefined,
      leaderChanges: { hour: 0, day: 0, newest: undefined },
      protectionSinceMs: this.#duties?.protection.sinceMs,
    };
  }

  async close(): Promise<void> {
    this.#stopping.abort();
    await this.#end();
  }

  async #end(): Promise<void> {
    const duties = this.#duties;
    this.#duties = undefined;
    await Promise.all(Object.values(duties ?? {}).map((part: Duties[keyof Duties]) => part.close()));
  }

  /** Without `watch`, there is no age limit. */
  #maxAgeMs(nowMs: number): number {
    const { maxAgeMs = Infinity, newestComplete } = this.#seen.survey;
    if (this.#duties === undefined) return Infinity;
    // While its stores cannot be read, they may contain new backups.
    const wasSilent = newestComplete === undefined || this.#seenMs - newestComplete.timeMs > maxAgeMs;
    return wasSilent || nowMs - this.#seenMs <= BLIND_MS ? maxAgeMs : Infinity;
  }

  /** The cluster's stores are those that contain its backups. */
  #settings(watched: ClusterConfig): ClusterConfig {
    const stores = this.#seen.survey.stores.map(({ store }) => store);
    return { ...watched, name: this.#name, backup: { ...watched.backup, stores } };
  }

  #measure(): void {
    const { metrics } = this.#context;
    const cluster = this.#name;
    if (this.isDismissed) metrics.forgetCluster(cluster);
    if (this.#duties === undefined || this.isDismissed) return;
    const { survey } = this.#seen;
    const { sound } = survey.verification;
    // Another daemon may have verified the backups until it stopped. This daemon can be overdue only with its own verifications.
    const own = this.#config?.verify.schedule.cron === undefined ? [] : sound.filter(({ atMs }) => atMs >= this.#foundMs);
    recordSurvey(metrics, cluster, { ...survey, verification: { ...survey.verification, sound: own } }, survey.newestComplete?.timeMs);
    metrics.set('etcd_warden_leader', { cluster }, 1);
  }
}

function since(foundMs: number, survey: SurveyResult): SurveyResult {
  return { ...survey, drills: survey.drills.map((drill) => ({ ...drill, firstMs: drill.firstMs && Math.max(drill.firstMs, foundMs) })) };
}

/** A store that was not listed may have newer backups than the others. */
function withFailed(before: SurveyResult, now: SurveyResult, failed: readonly string[]): SurveyResult {
  const lost = before.stores.filter(({ store }) => failed.includes(store) && now.stores.every((each) => each.store !== store));
  if (lost.length === 0) return now;
  return {
    ...now,
    stores: [...now.stores, ...lost],
    newest: newer(before.newest, now.newest),
    newestComplete: newer(before.newestComplete, now.newestComplete),
  };
}
