/** Runs all scheduled work for one cluster, and monitors its members. */
import type { ClusterConfig } from '../../config/types.ts';
import type { FailedProbe, RecordingFacts } from '../../doctor/assessment/facts.ts';
import type { DoctorRun } from '../../doctor/types.ts';
import { asError } from '../../errors.ts';
import type { DaemonSettings } from '../../etcd/coordination/leased-key.ts';
import { unrepaired } from '../../etcd/hashkv/recorded-difference.ts';
import { samplesFile } from '../../maintenance/samples.ts';
import type { UnsentProblems } from '../../notify/types.ts';
import { minimum } from '../../util/values.ts';
import { BackupSchedule, type ScheduleStatus } from './backup-schedule.ts';
import type { StoredBackups } from './post-backup/stored-backups.ts';
import { PostBackupTasks } from './post-backup/tasks.ts';
import type { ClusterContext } from './context.ts';
import { DrillSchedule, type DrillStatus } from './drill-schedule.ts';
import type { ElectionCounter } from '../raft-election-counter.ts';
import { DoctorSchedule } from './doctor-schedule.ts';
import { Handover } from './handover.ts';
import { BACKUP_METRICS } from './job-metrics.ts';
import type { Submitted } from '../jobs/queue.ts';
import { LeaderChanges, leaderHistoryFile, type LeaderCounts } from './raft-leader-changes.ts';
import {
  type Candidacy,
  type ElectionState,
  isActive,
  type LeadershipState,
  NO_CANDIDACY,
  type StartLeadership,
} from './leader-election.ts';
import { MaintenanceSchedule, type MaintenanceStatus } from './maintenance-schedule.ts';
import { type ProtectionState, ProtectionTracker, protectionStateFile } from './protection-tracker.ts';
import { type Observation, type Observe, Observer, type QuotaForecast, type ReadQuota } from './observer.ts';
import { CutSchedule, type OpenStatusClient } from './cut-schedule.ts';
import { RecorderSupervisor } from './recorder-supervisor.ts';
import { Repair } from './repair.ts';
import { ServedSlots } from './slots.ts';
import { drillStateFile, slotStateFile, type StoreIds } from './state-files.ts';
import { VerificationSchedule } from './verification-schedule.ts';
import { type Assess, SuccessionMonitor, type SuccessionStatus } from './succession-monitor.ts';
import { recordAttempt } from '../../backup/failures.ts';
import { sandboxOf } from '../../platform/sandbox.ts';
import { policyOn } from '../../retention/apply.ts';
import { describePolicy } from '../../retention/rules.ts';
import { saveRunNote } from './run-notes.ts';

export interface ControllerPorts extends Omit<ClusterContext, 'leadership' | 'stopping'> {
  readonly startLeadership: StartLeadership;
  readonly observe: Observe;
  readonly readQuota: ReadQuota;
  readonly openStatusClient?: OpenStatusClient | undefined;
  readonly electionCounter?: ElectionCounter | undefined;
  readonly assess?: Assess | undefined;
}

/** The input for readiness, the API, notifications and `systemctl status`. */
export interface ClusterStatus extends ScheduleStatus, StoredBackups {
  readonly cluster: string;
  /** Set if the cluster was discovered in a store and is not configured. See cluster-discovery.ts. */
  readonly isDiscovered?: true;
  /** The configuration file, for suggested commands. Set only with `isDiscovered`. */
  readonly file?: string | undefined;
  /** `backup.enabled` is false, so nothing is known or reported about backups. */
  readonly backupsOff?: boolean;
  readonly leadership: LeadershipState | undefined;
  readonly lastPruneMs?: number | undefined;
  readonly maintenance: MaintenanceStatus;
  readonly drills: DrillStatus;
  /** Undefined without `changes.keep`. */
  readonly recording?: RecordingFacts | undefined;
  readonly observation: Observation | undefined;
  readonly failedProbe?: FailedProbe | undefined;
  readonly forecast: QuotaForecast | undefined;
  /** Undefined before the first doctor run, and after a failed run. */
  readonly doctorRun: DoctorRun | undefined;
  /** When the next doctor run starts. The current time while one is running. */
  readonly nextDoctorRunMs?: number | undefined;
  readonly leaderChanges: LeaderCounts;
  /** Undefined while no member responds. */
  readonly succession?: SuccessionStatus | undefined;
  /** When the backups last changed between healthy and unhealthy. */
  readonly protectionSince: ProtectionState | undefined;
}

export class ClusterController {
  readonly #ports: ControllerPorts;
  readonly #stopping = new AbortController();
  readonly #postBackupTasks: PostBackupTasks;
  readonly #schedule: BackupSchedule;
  readonly #servedSlots: ServedSlots;
  readonly #repair: Repair;
  readonly #handover: Handover;
  readonly #verification: VerificationSchedule;
  readonly #drills: DrillSchedule;
  readonly #recording: RecorderSupervisor;
  readonly #maintenance: MaintenanceSchedule;
  readonly #cuts: CutSchedule;
  readonly #leaders: LeaderChanges;
  readonly #observer: Observer;
  readonly #doctorRuns: DoctorSchedule;
  readonly #protection: ProtectionTracker;
  readonly #succession: SuccessionMonitor;
  #config: ClusterConfig;
  /** A reload has switched backups off. Their last jobs may still set metrics, which would raise alerts. */
  #hadBackups = false;
  #loadedFile: Pick<DaemonSettings, 'file' | 'digest'> = { file: undefined, digest: undefined };
  #publishSettings: ((settings: DaemonSettings) => void) | undefined;
  #leadership: LeadershipState | undefined;
  #candidacy: Candidacy = NO_CANDIDACY;

  constructor(config: ClusterConfig, stateDir: string, ports: ControllerPorts, storeIds?: StoreIds) {
    const { name } = config;
    const context: ClusterContext = { ...ports, leadership: () => this.#leadership, stopping: this.#stopping.signal };
    this.#ports = ports;
    this.#config = config;
    this.#postBackupTasks = new PostBackupTasks(
      config,
      context,
      () => this.#succession.relatedClusterId,
      () => this.#recording.uploaded,
    );
    this.#schedule = new BackupSchedule(config, {
      ...context,
      postBackupTasks: this.#postBackupTasks,
      stateFile: slotStateFile(stateDir, name, storeIds),
      saveAttempt: (error) =>
        recordAttempt({ stateDir, cluster: name, atMs: ports.clock.now(), isService: sandboxOf() === 'service', error }, ports.logger),
      saveRunNote: (note) => saveRunNote(note, this.#config, { stateDir, storeIds, logger: ports.logger }),
      onNoSpace: () => void this.observe(),
      lastServedMs: () => this.#servedSlots.lastServedMs,
    });
    this.#servedSlots = new ServedSlots({
      ...context,
      readLastServedMs: (signal) => this.#candidacy.readLastServedMs(signal),
      hasFailed: () => this.#schedule.hasFailed,
    });
    this.#repair = new Repair(config, { ...context, postBackupTasks: this.#postBackupTasks, schedule: this.#schedule });
    this.#handover = new Handover(name, {
      ...context,
      postBackupTasks: this.#postBackupTasks,
      schedule: this.#schedule,
      observation: () => this.#observer.observation,
      recordsChanges: () => this.#config.backup.enabled && this.#config.changes.keepMs !== undefined,
      yieldToStandby: () => {
        this.#schedule.onYield();
        this.#recording.onYield();
        this.#candidacy.yieldToStandby();
      },
    });
    this.#verification = new VerificationSchedule(config, context, () => this.#postBackupTasks.start());
    this.#drills = new DrillSchedule(config, { ...context, stateFile: drillStateFile(stateDir, name, storeIds) });
    this.#recording = new RecorderSupervisor(config, context, {
      backupNow: () => this.#schedule.backupNow(),
      changed: () => this.#postBackupTasks.start(),
    });
    // The forecast restarts after a defragmentation, so it needs a sample immediately.
    this.#maintenance = new MaintenanceSchedule(
      config,
      { ...context, partitionedMs: () => this.#observer.partitionedMs },
      () => void this.#observer.probe(true),
      () => this.#schedule.backupNow().job.done,
    );
    this.#cuts = new CutSchedule(config, {
      ...context,
      probe: (sample) => this.#observer.probe(sample),
      membersDisagree: () => this.#disagreement !== undefined,
      notices: this.#maintenance.notices,
      openStatusClient: ports.openStatusClient,
    });
    this.#leaders = new LeaderChanges(name, {
      ...context,
      stateFile: leaderHistoryFile(stateDir, name),
      movedMs: () => this.#maintenance.leaderMovedMs,
      countChanges: ports.electionCounter?.(() => this.#config, this.#stopping.signal),
    });
    this.#doctorRuns = new DoctorSchedule(config, context);
    this.#protection = new ProtectionTracker({ ...context, state: protectionStateFile(stateDir, name, storeIds) });
    this.#succession = new SuccessionMonitor(config, {
      ...context,
      assess: ports.assess,
      postBackupTasks: this.#postBackupTasks,
      schedule: this.#schedule,
    });
    this.#observer = new Observer(config, {
      ...context,
      observe: ports.observe,
      readQuota: ports.readQuota,
      samples: samplesFile(stateDir, name),
      onSignals: (signals) => {
        this.#maintenance.onSignals(signals);
        this.#doctorRuns.onSignals(signals);
      },
      onView: (view) => {
        const { observation } = this.#observer;
        if (observation !== undefined) this.#cuts.onObservation(observation);
        this.#leaders.observe(view);
        this.#succession.onView(view);
        this.#doctorRuns.onView(view);
      },
    });
  }

  /** Call this before the first tick. */
  async open(): Promise<void> {
    await this.#schedule.open();
    await this.#drills.open();
    await Promise.all([this.#leaders.open(), this.#protection.open()]);
    this.#campaign();
  }

  /**
   * Applies a reloaded configuration. Running jobs keep their old configuration.
   * @param storesChanged whether the locations of the cluster's stores have changed
   * @param settingsChanged whether a setting or a secret of the cluster or of its stores has changed
   */
  async configure(config: ClusterConfig, { storesChanged = false, settingsChanged = true } = {}): Promise<void> {
    const accessChanged = accessKey(config) !== accessKey(this.#config);
    const backupsSwitched = config.backup.enabled !== this.#config.backup.enabled;
    if (accessChanged) await this.resign();
    if (backupsSwitched) this.#hadBackups = !config.backup.enabled;
    this.#config = config;
    const parts = [
      this.#schedule,
      this.#postBackupTasks,
      this.#repair,
      this.#verification,
      this.#drills,
      this.#maintenance,
      this.#cuts,
      this.#observer,
      this.#doctorRuns,
      this.#succession,
    ];
    for (const part of parts) part.configure(config);
    this.#recording.configure(config, settingsChanged);
    if (storesChanged) {
      this.#schedule.reset();
      this.#postBackupTasks.reset();
      this.#succession.reset();
    }
    if (accessChanged || backupsSwitched) this.#doctorRuns.reset();
    if (accessChanged) this.#campaign();
  }

  /** Shows `status` which configuration is in effect. */
  onConfigLoaded(file: string | undefined, digest: string | undefined): void {
    this.#loadedFile = { file, digest };
    this.#publishSettings?.(this.#settings);
  }

  /**
   * Starts all work that is due. Never throws: a bug in one part must not stop the other parts or other clusters.
   * @returns when to call this again
   */
  tick(): number {
    const nowMs = this.#ports.clock.now();
    const stored = (): StoredBackups => this.#postBackupTasks.stored;
    const isDecided = this.#leadership !== undefined;
    if (this.#hadBackups) this.#ports.metrics.forgetCluster(this.#config.name, BACKUP_METRICS);
    const parts: Readonly<Record<string, () => number | void>> = {
      quota: () => this.#cuts.tick(nowMs),
      chores: () => (isDecided ? this.#postBackupTasks.tick(nowMs) : Infinity),
      backups: () => (isDecided ? this.#schedule.tick(nowMs) : Infinity),
      servedSlots: () => this.#servedSlots.tick(),
      repair: () => this.#repair.tick(nowMs),
      protection: () => this.#protection.tick(this.status(), nowMs),
      succession: () => this.#succession.tick(),
      verification: () => this.#verification.tick(nowMs, stored().inventory),
      drills: () => this.#drills.tick(nowMs, stored().inventory),
      recording: () => {
        this.#recording.followGeneration(stored().inventory?.generationId);
        return this.#recording.tick(nowMs);
      },
      maintenance: () => this.#maintenance.tick(nowMs),
      examinations: () => this.#doctorRuns.tick(nowMs, stored()),
    };
    return minimum(
      Object.entries(parts).map(([part, tick]) => {
        try {
          return tick() ?? Infinity;
        } catch (error) {
          this.#ports.logger.error(
            { part, error: asError(error) },
            'unexpected error in a task for this cluster; all other tasks continue',
          );
          return Infinity;
        }
      }),
    );
  }

  /**
   * Takes a backup, does the other work that is due, and waits for all of it. `run --once` calls this instead of `open`
   * and `tick`. A failed job does not stop the others.
   */
  async runOnce(): Promise<void> {
    this.#leadership = { role: 'alone', reason: 'a single run relies on the cluster lock' };
    this.#postBackupTasks.limitCopies();
    await this.#leaders.open();
    await this.observe();

    // The quota comes first, so that it never waits for a failing store, or for the pages that a snapshot holds.
    await this.#cuts.runIfDue();
    const isRecovery = this.#maintenance.status().signals?.noSpace === true;
    if (isRecovery) await this.#maintenance.runNow();

    if (this.#config.backup.enabled) await this.#schedule.runNow();

    // With a member down, the recovery has waited for this backup.
    const needsRound = !isRecovery || this.#maintenance.awaitsBackup;
    await Promise.all([needsRound ? this.#maintenance.runNow() : undefined, this.#finishStoreTasks()]);

    // The status must show the cluster after this work.
    await this.observe();
    await this.#succession.close();
  }

  /** The end of a backup starts the post-backup tasks. So does the end of a verification, to replace damaged copies. */
  async #finishStoreTasks(): Promise<void> {
    await this.#postBackupTasks.settled();
    this.#verification.tick(this.#ports.clock.now(), this.#postBackupTasks.stored.inventory);
    await this.#verification.close();
    await this.#postBackupTasks.settled();
  }

  /** Never rejects. */
  observe(): Promise<void> {
    return this.#observer.probe();
  }

  onStoreRecovered(store: string): void {
    if (this.#config.backup.stores.includes(store)) this.#postBackupTasks.start();
    if (this.#config.changes.stores.includes(store)) this.#recording.restart('a store is responding again');
  }

  backupNow(): { joined: boolean; job: Submitted<'backup'> } {
    return this.#schedule.backupNow();
  }

  status(): ClusterStatus {
    return {
      cluster: this.#config.name,
      backupsOff: !this.#config.backup.enabled,
      leadership: this.#leadership,
      ...this.#schedule.status(),
      ...this.#postBackupTasks.stored,
      lastPruneMs: this.#postBackupTasks.lastPruneMs,
      disagreement: this.#disagreement,
      maintenance: this.#maintenance.status(),
      drills: this.#drills.status(),
      recording: this.#recording.status(),
      observation: this.#observer.observation,
      failedProbe: this.#observer.failedProbe,
      forecast: this.#observer.forecast,
      doctorRun: this.#doctorRuns.last,
      nextDoctorRunMs: this.#doctorRuns.nextMs,
      leaderChanges: this.#leaders.counts(),
      succession: this.#observer.observation && this.#succession.status,
      protectionSince: this.#protection.state,
    };
  }

  yieldIfFailing(unsent: () => UnsentProblems): void {
    this.#handover.yieldIfFailing(unsent);
  }

  /** Lets a standby take over immediately. */
  async resign(): Promise<void> {
    await this.#candidacy.resign();
  }

  /** Starts no new work, and waits for the running jobs. */
  async close(): Promise<void> {
    this.#stopping.abort();
    const parts = [
      this.#schedule,
      this.#postBackupTasks,
      this.#verification,
      this.#drills,
      this.#recording,
      this.#maintenance,
      this.#cuts,
      this.#doctorRuns,
      this.#succession,
    ];
    await Promise.all([...parts, this.#leaders, this.#protection].map((part) => part.close()));
  }

  get #disagreement(): StoredBackups['disagreement'] {
    return unrepaired(this.#postBackupTasks.stored.disagreement, this.#observer.observation?.view);
  }

  #campaign(): void {
    const { logger, startLeadership } = this.#ports;
    const followSettings = (publish: (settings: DaemonSettings) => void): void => {
      this.#publishSettings = publish;
      publish(this.#settings);
    };
    const beforeTakeover = (signal: AbortSignal): Promise<void> => this.#handover.beforeTakeover(signal);
    this.#candidacy = startLeadership(this.#config, logger, (state) => this.#setRole(state), followSettings, beforeTakeover);
  }

  get #settings(): DaemonSettings {
    const { backup, retention } = this.#config;
    const { cron, timeZone } = backup.schedule;
    const rules = backup.stores.map((store) => [store, describePolicy(policyOn(retention, store))] as const);
    const prunes = cron !== undefined && rules.length > 0;
    return { cron, timeZone, ...this.#loadedFile, retention: prunes ? Object.fromEntries(rules) : undefined };
  }

  #setRole(state: ElectionState): void {
    const { logger, metrics, wake } = this.#ports;
    const cluster = this.#config.name;
    // While this daemon was a standby, the active daemon took backups.
    if (isActive(state) && !isActive(this.#leadership)) this.#postBackupTasks.requireInventory();
    if (state.role === 'leader') this.#handover.onElected();
    this.#leadership = state;
    metrics.set('etcd_warden_leader', { cluster }, isActive(state) ? 1 : 0);
    metrics.set('etcd_warden_coordinated', { cluster }, state.role === 'alone' ? 0 : 1);
    const work = this.#config.backup.enabled ? 'takes the backups' : 'maintains the cluster';
    if (state.role === 'leader') logger.info({}, `elected: this daemon ${work}`);
    else if (state.role === 'standby') logger.info({ leader: state.leader }, `standby: another daemon ${work}`);
    else logger.warn({ reason: state.reason }, `no leader election: this daemon ${work} without coordination`);
    if (state.role === 'standby' && state.otherRetention !== undefined)
      logger.warn({ reason: state.otherRetention }, 'the active daemon has other retention rules');
    // NOSPACE prevents elections, and a newly active daemon must know the alarms.
    void this.observe();
    wake();
  }
}

/** Changes whenever the cluster, or the etcd user for the election, may be different. */
function accessKey(cluster: ClusterConfig): string {
  const { endpoints, tls, user, password, coordinate, keyPrefix, dialTimeoutMs, requestTimeoutMs, discover } = cluster;
  return JSON.stringify([endpoints, tls, user, password?.origin, coordinate, keyPrefix, dialTimeoutMs, requestTimeoutMs, discover]);
}
