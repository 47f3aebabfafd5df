/** The daemon's lifecycle: it starts, serves HTTP requests, reloads its configuration, and shuts down. */
import { mkdir } from 'node:fs/promises';
import { resolve } from 'node:path';
import { withKnownMembers } from '../config/known-members.ts';
import type { Config } from '../config/types.ts';
import { asError, WardenError } from '../errors.ts';
import { formatAddress } from '../http/address.ts';
import { Listeners } from '../http/listener-manager.ts';
import type { PageModel } from '../http/page/model.ts';
import type { ApiSource, ProbeSource, ReadyReport } from '../http/types.ts';
import { fetchFiringAlerts } from '../notify/firing-alerts.ts';
import { withDoctorFlags } from '../notify/next-step.ts';
import { detectHost, senderOf, withHost } from '../notify/sent-notice.ts';
import { Notifier } from '../notify/notifier.ts';
import { byKey } from '../notify/planner.ts';
import { send } from '../notify/send.ts';
import { sandboxOf } from '../platform/sandbox.ts';
import type { Finding } from '../doctor/types.ts';
import { detectSidecarPod, type SidecarPod } from '../platform/sidecar.ts';
import { FINDINGS } from '../telemetry/findings/findings.ts';
import { refuseUntrustedLinks } from '../util/links.ts';
import { withDiskTimeout, registerDisk } from '../disk/disk-timeout.ts';
import type { Logger } from '../telemetry/logger.ts';
import { createMetrics, type Metrics } from '../telemetry/metrics.ts';
import { BinaryReplaced, STALL_TIMEOUT_MS } from './jobs/child-process.ts';
import { systemClock, type Clock } from './clock.ts';
import type { ClusterStatus } from './cluster/controller.ts';
import { Advisor, findingsOf } from './status/findings.ts';
import { createElectionCounter, type ElectionCounter } from './raft-election-counter.ts';
import { conditionsOf, isCheckedByStandby } from './status/conditions.ts';
import { FindingMetrics } from './status/finding-metrics.ts';
import { uncheckedIn } from './status/unchecked.ts';
import { type AbandonedJobs, createHangTrackers, type DiskMonitor, type ProbeDisk } from './jobs/hung-disks.ts';
import { isListing, readiness, SCHEDULER_STUCK_MS, statusText } from './status/readiness.ts';
import { JobQueue, type JobExecutor } from './jobs/queue.ts';
import { startLeadership, isActive, type StartLeadership } from './cluster/leader-election.ts';
import { MountedFiles } from './mounted-files.ts';
import { Endings } from './notified/endings.ts';
import type { RecordClient } from './notified/record-keeper.ts';
import { ClusterDiscovery } from './cluster/cluster-discovery.ts';
import { pageModel } from './status/page-model.ts';
import { type Observe, observeWithClient, type ReadQuota, readQuotaFromMetrics } from './cluster/observer.ts';
import { openStatusClient, type OpenStatusClient } from './cluster/cut-schedule.ts';
import { createDiskProbe, createJobExecutor, type HangTrackers } from './jobs/executor.ts';
import { openReloadReply, type ReloadReply } from './reload-reply.ts';
import { Scheduler } from './scheduler.ts';
import {
  reloadingNow,
  reportStatus,
  statusLine,
  type SystemdStatus,
  systemdNotifier,
  type SystemdNotifier,
  withRefusedReload,
} from './systemd.ts';
import { jobJson, statusJson } from './status/api-json.ts';
import { type Assess, assessWithClient } from './cluster/succession-monitor.ts';

export interface DaemonOptions {
  readonly config: Config;
  /** Re-reads the configuration. Rejects if it has errors. */
  readonly reload: () => Promise<Config>;
  readonly lastFileDigest?: () => string | undefined;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  readonly version: string;
  /** Called when the listeners are open and the schedules are running. */
  readonly onReady?: (addresses: { readonly probes: string | undefined; readonly api: string | undefined }) => void;
  /** Tests replace these. */
  readonly ports?: Partial<DaemonPorts>;
}

export interface DaemonPorts {
  readonly clock: Clock;
  readonly createExecutor: (config: () => Config, logger: Logger, hanging: HangTrackers) => JobExecutor;
  readonly probe: (config: () => Config, logger: Logger) => ProbeDisk;
  readonly startLeadership: StartLeadership;
  readonly observe: Observe;
  readonly readQuota: ReadQuota;
  /** If undefined, sizes are known only from the probes of all members. */
  readonly openStatusClient: OpenStatusClient | undefined;
  /** If undefined, each probe counts at most one election. */
  readonly electionCounter: ElectionCounter | undefined;
  /** If undefined, the daemon does not check for a second cluster. */
  readonly assess: Assess | undefined;
  readonly notifier: SystemdNotifier;
  readonly send: typeof send;
  readonly fetchFiringAlerts: typeof fetchFiringAlerts;
  readonly loadRecordClient: () => Promise<RecordClient>;
  readonly random: () => number;
  readonly openReloadReply: () => Promise<ReloadReply | undefined>;
  /** Calls `reload` on every SIGHUP. @returns a function that removes the handler */
  readonly onHangup: (reload: () => void) => () => void;
}

/** If the disk hangs for this long, the daemon starts without its state directory. */
const STATE_DIRECTORY_TIMEOUT_MS = 20_000;
/** How often the listeners re-read their certificate and token, and the daemon checks for replaced files. */
const REFRESH_INTERVAL_MS = 60_000;
/** Running jobs may use this share of the grace period before the daemon stops them. */
const FINISH_SHARE = 0.5;

/**
 * Runs until the signal aborts.
 * @throws WardenError `config-invalid` or `address-unusable`, before any work starts; `failed` after the binary is
 *   upgraded or mounted files are replaced, so that a supervisor restarts the daemon
 */
export async function runDaemon(options: DaemonOptions): Promise<void> {
  const replaced = new AbortController();
  const signal = AbortSignal.any([options.signal, replaced.signal]);
  await new Daemon({ ...options, signal }, (error) => replaced.abort(error)).run();
  if (!options.signal.aborted) replaced.signal.throwIfAborted();
}

class Daemon {
  readonly #options: DaemonOptions;
  readonly #logger: Logger;
  readonly #metrics: Metrics = createMetrics();
  readonly #ports: DaemonPorts;
  readonly #disks: DiskMonitor;
  readonly #abandonedJobs: AbandonedJobs;
  readonly #queue: JobQueue;
  readonly #listeners: Listeners;
  readonly #notifications: Notifier;
  readonly #endings: Endings;
  readonly #scheduler: Scheduler;
  readonly #discovery: ClusterDiscovery;
  readonly #advisor: Advisor;
  readonly #findingMetrics = new FindingMetrics(this.#metrics);
  readonly #host = detectHost();
  readonly #mountedFiles = new MountedFiles();
  /** Set if the daemon runs in an etcd pod of the chart. */
  readonly #pod: SidecarPod | undefined;
  readonly #exit: (error: WardenError) => void;
  #config: Config;
  #loadedMs: number;
  #reloading: Promise<void> = Promise.resolve();
  #refusal: string | undefined;

  /** @param exit called when the daemon must be restarted to continue */
  constructor(options: DaemonOptions, exit: (error: WardenError) => void) {
    const { config, logger, signal } = options;
    this.#exit = exit;
    this.#options = options;
    this.#logger = logger;
    this.#config = config;
    this.#pod = detectSidecarPod();
    this.#ports = {
      clock: systemClock,
      createExecutor: createJobExecutor,
      probe: createDiskProbe,
      startLeadership,
      observe: observeWithClient,
      readQuota: readQuotaFromMetrics,
      openStatusClient,
      electionCounter: createElectionCounter,
      assess: assessWithClient,
      notifier: systemdNotifier(process.env, logger),
      send,
      fetchFiringAlerts,
      loadRecordClient: () => import('./notified/etcd-records.ts'),
      random: Math.random,
      openReloadReply,
      onHangup: (reload) => {
        process.on('SIGHUP', reload);
        return () => process.off('SIGHUP', reload);
      },
      ...options.ports,
    };
    const { clock } = this.#ports;
    const metrics = this.#metrics;
    registerDisk(config.stateDir);
    const current = (): Config => this.#config;
    const hanging = createHangTrackers({
      clock,
      logger,
      metrics,
      stateDir: config.stateDir,
      probe: this.#ports.probe(current, logger),
      onStoreRecovered: (store) => this.#scheduler.onStoreRecovered(store),
    });
    this.#abandonedJobs = hanging.abandonedJobs;
    this.#disks = hanging.disks;
    const executor = this.#ports.createExecutor(current, logger, hanging);
    this.#loadedMs = clock.now();
    const run: JobExecutor = (job, hooks) =>
      executor(job, hooks).catch((error: unknown) => {
        if (error instanceof BinaryReplaced) exit(error);
        throw error;
      });
    this.#queue = new JobQueue(run, clock, metrics);
    this.#scheduler = new Scheduler({ ...this.#ports, queue: this.#queue, logger, metrics });
    const wake = (): void => this.#scheduler.wake();
    this.#discovery = new ClusterDiscovery({ ...this.#ports, queue: this.#queue, logger, metrics, wake });
    this.#listeners = new Listeners({ probes: this.#probeSource(), api: this.#apiSource() }, logger);
    this.#advisor = new Advisor(logger, signal);
    const inPod = sandboxOf() === 'pod';
    const identity = { host: this.#host, inPod, sender: senderOf(inPod) };
    this.#endings = new Endings(config, { ...this.#ports, ...identity, logger, stateDir: config.stateDir, wake });
    this.#notifications = new Notifier(config.notify, {
      ...this.#ports,
      logger,
      metrics,
      signal,
      sender: this.#host.label,
      record: this.#endings,
    });
  }

  async run(): Promise<void> {
    const { clock, onHangup, notifier } = this.#ports;
    const { signal, version, onReady } = this.#options;
    await this.#listeners.apply(this.#config);
    // A reload during startup waits until all clusters are initialized.
    const started = Promise.withResolvers<void>();
    this.#reloading = started.promise;
    const removeHangup = onHangup(() => this.#hangup());
    const refreshing = setInterval(() => {
      void this.#listeners.refresh();
      void this.#checkMounts();
    }, REFRESH_INTERVAL_MS);
    try {
      this.#metrics.set('etcd_warden_build_info', { version, node: process.versions.node }, 1);
      await this.#abandonedJobs.tick();
      if (this.#pod !== undefined) await (await import('./sidecar.ts')).startSidecar(this.#pod, this.#options);
      await this.#apply(this.#config);
      started.resolve();
      const [probes, api] = (['probes', 'api'] as const).map((name) => {
        const address = this.#listeners.address(name);
        return address && formatAddress(address);
      });
      this.#logger.info({ version, clusters: Object.keys(this.#config.clusters), probes, api }, 'etcd-warden is running');
      await notifier.send('READY=1', statusLine('started'));
      onReady?.({ probes, api });
      const reporting = reportStatus(notifier, clock, () => this.#systemdStatus(), signal);
      await this.#scheduler.run(signal, () => this.#report());
      await this.#stop();
      await reporting;
    } finally {
      clearInterval(refreshing);
      removeHangup();
      await this.#listeners.close();
    }
  }

  #report(): void {
    this.#disks.tick();
    void this.#abandonedJobs.tick();
    const configured = this.#scheduler.statuses();
    this.#discovery.tick(configured.every(({ inventory, backupsOff }) => inventory !== undefined || backupsOff === true));
    const statuses = [...configured, ...this.#discovery.watched()];
    const ready = this.#ready(statuses);
    const roles = new Map([
      ...statuses.map(({ cluster, leadership }) => [cluster, isActive(leadership) ? 'active' : 'standby'] as const),
      // The problems of a dismissed cluster are resolved. They have not passed to another daemon.
      ...this.#discovery.dismissed.map((cluster) => [cluster, 'active'] as const),
    ]);
    const findings = new Map(statuses.map((status) => [status.cluster, this.#findingsOf(status)]));
    const advised = statuses.map((status) => [status.cluster, this.#advise(findings.get(status.cluster) ?? [], status)] as const);
    const { isFirstScanPending } = this.#discovery;
    const found = byKey(conditionsOf(statuses, ready, Object.fromEntries(advised), { isFirstScanPending }));
    const conditions = withDoctorFlags(withHost([...found.values()], this.#host, this.#config), this.#config);
    const isUnchecked = this.#uncheckedIn(statuses);
    this.#endings.update({ statuses: configured, conditions, isUnchecked });
    this.#notifications.update({ conditions, roles, isCheckedByStandby, isUnchecked });
    // Only now does the notifier know the latest failure.
    for (const { cluster } of configured) this.#scheduler.get(cluster)?.yieldIfFailing(() => this.#notifications.unsentOf(cluster));
  }

  /** Runs for each scrape, so that the alerts match /readyz even while the scheduler is stuck. */
  #exportHealth(): void {
    const statuses = this.#statuses();
    const ready = this.#ready(statuses);
    const findings = statuses.map((status) => [status.cluster, this.#findingsOf(status)] as const);
    this.#findingMetrics.update(new Map([...findings, ['', ownFindings(ready)]]), this.#uncheckedIn(statuses));
    this.#metrics.set('etcd_warden_ready', {}, ready.ready ? 1 : 0);
  }

  #uncheckedIn(statuses: readonly ClusterStatus[]): ReturnType<typeof uncheckedIn> {
    const { isFirstScanPending } = this.#discovery;
    return uncheckedIn(statuses, {
      clusters: this.#config.clusters,
      isFirstScanPending,
      isDiskProbePending: this.#disks.isFirstProbePending,
    });
  }

  /** A bug in the evaluation must not stop the backups. */
  #findingsOf(status: ClusterStatus): readonly Finding[] {
    try {
      return findingsOf(status, this.#ports.clock.now());
    } catch (error) {
      this.#logger.error({ cluster: status.cluster, error: asError(error) }, 'unexpected error while evaluating the state of a cluster');
      return [];
    }
  }

  #hangup(): void {
    if (this.#options.signal.aborted) return;
    this.#reloading = this.#reloading
      .then(() => this.#reload())
      .catch((error: unknown) => this.#logger.error({ error: asError(error) }, 'unexpected error during the reload'));
  }

  /** If the new configuration has errors, nothing changes. */
  async #reload(): Promise<void> {
    const { notifier } = this.#ports;
    const reply = await this.#ports.openReloadReply();
    await notifier.send(...reloadingNow());
    try {
      const config = await this.#options.reload();
      this.#requireSameState(config);
      await this.#listeners.apply(config);
      this.#notifications.configure(config.notify);
      this.#loadedMs = this.#ports.clock.now();
      await this.#apply(config);
      this.#refusal = undefined;
      this.#logger.info({ clusters: Object.keys(config.clusters) }, 'the configuration was reloaded');
    } catch (thrown) {
      this.#metrics.set('etcd_warden_config_reload_failed', {}, 1);
      const error = asError(thrown);
      this.#refusal = error.message;
      const problems = 'problems' in error ? error.problems : undefined;
      this.#logger.error({ error, problems }, 'the new configuration is refused; the old one stays in effect');
    }
    if (!this.#options.signal.aborted) await notifier.send('READY=1', statusLine(this.#systemdStatus().text));
    await reply?.(this.#refusal);
  }

  /**
   * The state directory holds the state of the schedules, drills and local stores. If it were split over two
   * directories, they would contradict each other.
   */
  #requireSameState({ stateDir, log }: Config): void {
    const before = this.#config;
    if (resolve(stateDir) !== resolve(before.stateDir))
      throw new WardenError('config-invalid', `stateDir cannot change from ${before.stateDir} to ${stateDir} while the daemon runs`, {
        hint: "move the directory if you want to keep the daemon's state, then restart the daemon",
      });
    if (log.level !== before.log.level || log.format !== before.log.format)
      this.#logger.warn({ ...log }, 'changes to log.level and log.format require a restart');
  }

  async #apply(loaded: Config): Promise<void> {
    const config = withKnownMembers(loaded);
    const { stateDir, daemon } = config;
    this.#config = config;
    try {
      const create = (): Promise<unknown> => refuseUntrustedLinks(stateDir).then(() => mkdir(stateDir, { recursive: true, mode: 0o700 }));
      await withDiskTimeout(stateDir, create, { timeoutMs: STATE_DIRECTORY_TIMEOUT_MS });
    } catch (error) {
      this.#logger.warn(
        { error: asError(error) },
        'cannot create the state directory; after a restart, the daemon will read the stores instead',
      );
    }
    this.#queue.setHeavyLimit(daemon.heavyJobs);
    this.#queue.setStores(config);
    this.#disks.configure(config.stores);
    await this.#discovery.configure(config);
    await this.#scheduler.apply(config, this.#options.lastFileDigest?.());
    this.#endings.configure(config);
    this.#metrics.set('etcd_warden_config_loaded_timestamp_seconds', {}, this.#loadedMs / 1000);
    this.#metrics.set('etcd_warden_config_reload_failed', {}, 0);
    // Records the baseline before the daemon is ready, so that a file that is replaced later is detected.
    await this.#checkMounts();
  }

  async #checkMounts(): Promise<void> {
    const { signal } = this.#options;
    try {
      const reason = await this.#mountedFiles.check(Object.values(this.#config.clusters), signal);
      if (reason !== undefined && !signal.aborted) this.#exit(reason);
    } catch (error) {
      this.#logger.warn({ error: asError(error) }, 'cannot determine whether the node has replaced its certificates');
    }
  }

  async #stop(): Promise<void> {
    const { clock, notifier } = this.#ports;
    const { graceMs } = this.#config.daemon;
    const { running } = this.#queue;
    this.#logger.info({ running, graceMs }, 'stopping');
    void notifier.send('STOPPING=1', statusLine(running > 0 ? 'stopping; waiting for running jobs' : 'stopping'));
    this.#disks.close();
    const ended = new AbortController();
    const closed = Promise.all([this.#queue.close(), this.#scheduler.close(), this.#discovery.close()]).finally(() => ended.abort());
    await clock.sleep(graceMs * FINISH_SHARE, ended.signal);
    if (!ended.signal.aborted) {
      this.#logger.warn({ running: this.#queue.running }, 'stopping the running jobs, because half of the grace period has elapsed');
      this.#queue.stop('the daemon is shutting down');
    }
    await Promise.all([closed, this.#endings.close()]);
    // Resign only now, because a standby could not start while a job here still holds the cluster lock.
    await this.#scheduler.resign();
    await this.#reloading;
    this.#logger.info({}, 'stopped');
  }

  #systemdStatus(): SystemdStatus {
    const sinceTickMs = this.#scheduler.sinceTickMs();
    // The daemon kills a stalled job after STALL_TIMEOUT_MS. If the job is still running, the daemon itself is stuck.
    const isHealthy = sinceTickMs < SCHEDULER_STUCK_MS && this.#queue.maxIdleMs() < STALL_TIMEOUT_MS + SCHEDULER_STUCK_MS;
    if (!isHealthy)
      this.#logger.error({ sinceTickMs }, 'the daemon is making no progress, so it has stopped notifying the systemd watchdog');
    const statuses = this.#statuses();
    const text = withRefusedReload(statusText(statuses, this.#ready(), this.#ports.clock.now()), this.#refusal);
    return { isHealthy, text, isTransient: statuses.some(isListing) };
  }

  #probeSource(): ProbeSource {
    const pod = this.#pod;
    return {
      volume: pod && (async () => (await import('../platform/sidecar.ts')).readVolume(pod)),
      ready: () => this.#ready(),
      metrics: async () => {
        this.#exportHealth();
        return { contentType: this.#metrics.contentType, body: await this.#metrics.text() };
      },
      page: () => this.#page(),
      onPageViewed: () => this.#scheduler.onPageViewed(),
    };
  }

  #page(): PageModel {
    const configured = this.#scheduler.statuses();
    return pageModel({
      version: this.#options.version,
      nowMs: this.#ports.clock.now(),
      findings: ownFindings(this.#ready([...configured, ...this.#discovery.watched()])),
      clusters: [...configured, ...this.#discovery.statuses()],
      starting: this.#pendingClusters().length > 0,
      runbookUrl: this.#config.http.runbookUrl,
      watching: this.#config.watch,
      dismissed: this.#discovery.dismissed,
      jobs: this.#queue.list(),
      advise: this.#advise,
    });
  }

  readonly #advise = (findings: readonly Finding[], status: ClusterStatus): readonly Finding[] =>
    this.#advisor.advise(findings, status, this.#config);

  #apiSource(): ApiSource {
    const { signal, version } = this.#options;
    return {
      get stopping() {
        return signal.aborted;
      },
      startBackup: (name) => {
        const controller = this.#scheduler.get(name);
        // The listeners open before the clusters are initialized.
        if (controller === undefined) return { outcome: Object.hasOwn(this.#config.clusters, name) ? 'starting' : 'unknown-cluster' };
        if (signal.aborted) return { outcome: 'stopping' };
        if (controller.status().backupsOff === true) return { outcome: 'backups-off' };
        const { joined, job } = controller.backupNow();
        this.#logger.info({ cluster: name, job: job.id, joined }, 'a backup was requested through the API');
        return { outcome: joined ? 'joined' : 'started', job: job.id };
      },
      job: (id) => {
        const view = this.#queue.get(id);
        return view && jobJson(view);
      },
      status: () =>
        statusJson({
          version,
          configLoadedMs: this.#loadedMs,
          ready: this.#ready(),
          clusters: this.#statuses(),
          jobs: this.#queue.list(),
          stuck: this.#abandonedJobs.known,
        }),
    };
  }

  /** Returns the status of all clusters that this daemon is responsible for. */
  #statuses(): ClusterStatus[] {
    return [...this.#scheduler.statuses(), ...this.#discovery.watched()];
  }

  #pendingClusters(): string[] {
    return Object.keys(this.#config.clusters).filter((name) => this.#scheduler.get(name) === undefined);
  }

  #ready(statuses = this.#statuses()): ReadyReport {
    return readiness(statuses, {
      nowMs: this.#ports.clock.now(),
      sinceTickMs: this.#scheduler.sinceTickMs(),
      stopping: this.#options.signal.aborted,
      stuck: this.#abandonedJobs.known,
      pending: this.#pendingClusters().filter((name) => this.#config.clusters[name]!.backup.enabled),
      discoveryFindings: this.#discovery.findings(this.#config),
      advise: this.#advise,
    });
  }
}

function ownFindings({ reasons }: ReadyReport): Finding[] {
  return reasons.flatMap(({ cluster, code, message }) =>
    cluster === undefined && Object.hasOwn(FINDINGS, code) ? [{ code: code as Finding['code'], measured: message }] : [],
  );
}
