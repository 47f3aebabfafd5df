/**
 * Checks after each probe whether a predecessor or successor runs beside the cluster, and spreads what it learns to
 * both clusters and the stores. It also starts a backup once the cluster has been restored.
 */
import type { BackupInventory } from '../../backup/inventory/inventory.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { evaluateSuccession } from '../../doctor/members/succession.ts';
import type { Finding } from '../../doctor/types.ts';
import { asError, WardenError } from '../../errors.ts';
import { statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { isKnownTo, mergeSuccessions, type Succession } from '../../format/succession.ts';
import type { AssessOptions } from '../../backup/succession/assess.ts';
import type { SuccessionState } from '../../backup/succession/verdict.ts';
import { FINDINGS } from '../../telemetry/findings/findings.ts';
import type { BackupSchedule } from './backup-schedule.ts';
import type { ClusterContext } from './context.ts';
import { isActive } from './leader-election.ts';
import type { PostBackupTasks } from './post-backup/tasks.ts';

export type Assess = (
  cluster: ClusterConfig,
  view: ClusterView,
  options: Omit<AssessOptions, 'keyPrefix'>,
  signal: AbortSignal,
) => Promise<SuccessionState>;

/** No operator is waiting, and a slow member that is missed would resolve an alert until the next probe. */
const CONTACT_TIMEOUT_MS = 10_000;

/** Loads the etcd client on first use, as the probe does. */
export const assessWithClient: Assess = async (cluster, view, options, signal) => {
  const [{ assessSuccession, informSides }, { accessOf }] = await Promise.all([
    import('../../backup/succession/assess.ts'),
    import('../../etcd/client/access.ts'),
  ]);
  const { keyPrefix, coordinate } = cluster;
  const settings = { ...options, keyPrefix, contactMs: CONTACT_TIMEOUT_MS };
  const state = await assessSuccession(accessOf(cluster), view, settings, { signal, now: () => new Date() });
  // Without coordination, the daemon writes no keys. A write that fails is repeated after the next probe.
  if (coordinate) void informSides(accessOf(cluster), state, { keyPrefix, signal }).catch(() => undefined);
  return state;
};

export interface SuccessionStatus {
  readonly state: SuccessionState;
  readonly findings: readonly Finding[];
}

export interface MonitorContext extends ClusterContext {
  /** If undefined, the monitor does nothing. */
  readonly assess: Assess | undefined;
  readonly postBackupTasks: Pick<PostBackupTasks, 'stored' | 'inventoryDue' | 'requireInventory'>;
  readonly schedule: Pick<BackupSchedule, 'backupNow' | 'status'>;
}

/** The status page makes the daemon probe more often, but the stores are read only this often. */
const STORES_INTERVAL_MS = 45_000;
const BACKUP_RETRY_MS = 5 * 60_000;
/** A backup that is more recent than this may have data that is newer than the probe. */
const BACKUP_OVERLAP_MS = 2 * 60_000;

export class SuccessionMonitor {
  readonly #context: MonitorContext;
  #config: ClusterConfig;
  #view: { readonly view: ClusterView; readonly atMs: number } | undefined;
  #status: SuccessionStatus | undefined;
  /** The records that any store had, and those that all stores have. */
  #stored: readonly Succession[] = [];
  #published: readonly Succession[] = [];
  /** What the last assessment knew from the stores. */
  #assessedWith = '';
  #isDue = false;
  #assessing: Promise<void> | undefined;
  #syncing: Promise<void> | undefined;
  /** This time and `retryMs` are on the monotonic clock. */
  #syncedMs = -Infinity;
  /** The restore for which a backup is being taken, or was. */
  #restore: { readonly key: string; retryMs: number; checkedWith?: string } | undefined;

  constructor(config: ClusterConfig, context: MonitorContext) {
    this.#config = config;
    this.#context = context;
  }

  configure(config: ClusterConfig): void {
    this.#config = config;
  }

  /** Discards what is known about the stores, because they have changed. */
  reset(): void {
    this.#stored = [];
    this.#published = [];
  }

  /** Undefined before the first probe. */
  get status(): SuccessionStatus | undefined {
    return this.#status;
  }

  /** The ID of the running cluster, if it took part in a recovery. Only its own backups count for it then. */
  get relatedClusterId(): string | undefined {
    const state = this.#status?.state;
    return state === undefined || state.records.length === 0 ? undefined : state.clusterId;
  }

  onView(view: ClusterView): void {
    const { assess, clock, wake } = this.#context;
    if (assess === undefined) return;
    const clusterId = hex(view.clusterId);
    // Until this cluster is assessed, no other cluster is known to be unrelated to it.
    if (this.#status?.state.clusterId !== clusterId)
      this.#status = { state: { clusterId, records: [], uncertain: [], sides: [], uninformed: [], unrelated: [] }, findings: [] };
    this.#view = { view, atMs: clock.now() };
    this.#assess();
    wake();
  }

  tick(): void {
    if (this.#view === undefined || this.#context.stopping.aborted) return;
    if (JSON.stringify(this.#knownFromStores(this.#view.view)) !== this.#assessedWith) this.#assess();
    if (this.#assessing === undefined) this.#backUpAfterRestore(this.#view.view, this.#view.atMs);
  }

  async close(): Promise<void> {
    await Promise.all([this.#assessing, this.#syncing]);
  }

  #knownFromStores({ clusterId }: ClusterView): Omit<AssessOptions, 'keyPrefix'> {
    const { successions = [], restored, votersReached, acceptedIds } = this.#context.postBackupTasks.stored.inventory ?? {};
    const votersBefore = restored?.clusterId === hex(clusterId) ? restored.votersBefore : undefined;
    return { stored: mergeSuccessions([...this.#stored, ...successions]), votersBefore, votersReached, acceptedIds };
  }

  /** If an assessment is running, one more follows it. */
  #assess(): void {
    const { logger, stopping, wake } = this.#context;
    this.#isDue = true;
    this.#assessing ??= this.#assessWhileDue()
      .catch((error: unknown) =>
        logger[stopping.aborted ? 'debug' : 'error']({ error: asError(error) }, 'cannot check for a second cluster'),
      )
      .finally(() => {
        this.#assessing = undefined;
        wake();
      });
  }

  async #assessWhileDue(): Promise<void> {
    const { assess, logger, postBackupTasks, stopping } = this.#context;
    if (assess === undefined) return;
    while (this.#isDue && this.#view !== undefined) {
      this.#isDue = false;
      const { view } = this.#view;
      const known = this.#knownFromStores(view);
      this.#assessedWith = JSON.stringify(known);
      const before = this.#status?.state.records ?? [];
      // A contest stays on record, even if no side or store could be told yet.
      const state = await assess(this.#config, view, { ...known, stored: [...known.stored, ...before] }, stopping);
      const findings = evaluateSuccession(state, this.#config.backup.stores.length > 0);
      for (const { code, measured } of findings.filter((each) => this.#status?.findings.some((old) => old.code === each.code) !== true))
        logger[FINDINGS[code].verdict === 'bad' ? 'error' : 'warn']({ code, measured }, FINDINGS[code].title);
      this.#status = { state, findings };
      const hasNews = state.records.some((each) => !isKnownTo(before, each));
      if (hasNews) postBackupTasks.requireInventory();
      this.#syncWithStores(view, this.#status, hasNews);
    }
  }

  /** A cluster in which all is well does not poll the stores. It learns from its own key, and from each inventory. */
  #syncWithStores(view: ClusterView, { state: { records }, findings }: SuccessionStatus, hasNews: boolean): void {
    const { clock, logger, queue, wake } = this.#context;
    const isDisturbed =
      findings.some(({ code }) => FINDINGS[code].urgent === true) ||
      view.members.some(({ started, reachable, presence }) => started && !reachable && presence !== 'connected');
    const isNeeded = isDisturbed || records.some((each) => !isKnownTo(this.#published, each));
    const isDue = hasNews || clock.monotonicMs() - this.#syncedMs >= STORES_INTERVAL_MS;
    if (!isNeeded || !isDue || this.#syncing !== undefined || this.#config.backup.stores.length === 0) return;
    this.#syncedMs = clock.monotonicMs();
    this.#syncing = queue.submit({ kind: 'succession', request: { cluster: this.#config.name, records } }).done.then((result) => {
      this.#syncing = undefined;
      if (result instanceof WardenError) return logger.debug({ error: result }, 'cannot read the succession records in the stores');
      for (const { store, reason } of result.failed) logger.warn({ store, reason }, 'cannot write the record of a recovery to the store');
      if (result.failed.length === 0) this.#published = records;
      this.#stored = mergeSuccessions([...this.#stored, ...result.records]);
      wake();
    });
  }

  #backUpAfterRestore(view: ClusterView, viewMs: number): void {
    const { clock, leadership, logger, postBackupTasks, schedule } = this.#context;
    const head = postBackupTasks.stored.inventory?.head;
    if (head === undefined || !isActive(leadership()) || this.#config.backup.schedule.cron === undefined) return;
    if (!view.quorum || !isRestoredSince(head, view, viewMs)) return;
    const key = `${head.id} ${hex(view.clusterId)}`;
    if (this.#restore?.key !== key) this.#restore = { key, retryMs: -Infinity };
    const restore = this.#restore;
    const newestId = postBackupTasks.stored.newest?.id ?? '';
    if (restore.retryMs < Infinity && restore.checkedWith !== newestId) {
      restore.checkedWith = newestId;
      // The restore or the schedule may have taken a backup since the inventory.
      postBackupTasks.requireInventory();
    }
    if (postBackupTasks.inventoryDue || schedule.status().running !== undefined || clock.monotonicMs() < restore.retryMs) return;
    restore.retryMs = Infinity;
    logger.info({}, 'taking a backup, because the cluster was restored');
    void schedule.backupNow().job.done.then((result) => {
      if (result instanceof WardenError) restore.retryMs = clock.monotonicMs() + BACKUP_RETRY_MS;
    });
  }
}

/** A restore with the old token keeps the cluster ID, but takes the revision or the raft term back. */
function isRestoredSince(head: NonNullable<BackupInventory['head']>, view: ClusterView, viewMs: number): boolean {
  if (head.clusterId !== hex(view.clusterId)) return true;
  const isBehind = statusesOf(view).every(({ revision, raftTerm }) => revision < BigInt(head.revision) || raftTerm < BigInt(head.raftTerm));
  return isBehind && Date.parse(head.time) + BACKUP_OVERLAP_MS < viewMs;
}
