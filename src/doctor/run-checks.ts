/** Runs the doctor on a cluster: one probe, two metrics samples, and then all checks concurrently. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { accessOf } from '../etcd/client/access.ts';
import { asError } from '../errors.ts';
import { interruption } from '../etcd/client/call-errors.ts';
import { probeHealth } from '../etcd/cluster/write-probe.ts';
import type { ClusterView } from '../etcd/types.ts';
import { statusesOf } from '../etcd/cluster/cluster-view.ts';
import { reportMaintenance, type MaintenanceReport } from '../maintenance/status.ts';
import { advise } from './advice.ts';
import { nextSteps } from './urgency.ts';
import { collectAdviceFacts, collectBackupFacts, collectDataFacts } from './advice/facts.ts';
import { checkForRollback } from './backups/left-behind.ts';
import { backups } from './checks/backups.ts';
import { certificates } from './checks/certificates.ts';
import { leadership } from './checks/leadership.ts';
import { members } from './checks/members.ts';
import { loadQuotaCatalog, quota } from './checks/quota.ts';
import { upgrade } from './checks/upgrade.ts';
import { readHolders } from './holders.ts';
import { examineHost, type HostReport } from './host/examine.ts';
import { type InterimReport, withReportDeadlines } from './interim-report.ts';
import { readMetricsSamples } from './metrics-sample.ts';
import { verdictOf, worst } from './report.ts';
import { emptyView, checkUnreachableCluster } from './unreachable-cluster.ts';
import { listChangeLog, storedSource } from './stored-backups.ts';
import type { DoctorCheck, CheckName, CheckReport, DoctorRun, DoctorState, CheckContext } from './types.ts';
import { parseTarget, requireUpgrade } from './upgrade/releases.ts';
import { isMajorityDown } from '../etcd/cluster/voters.ts';
import { assessStored } from '../backup/succession/with-catalog.ts';
import type { SuccessionState } from '../backup/succession/verdict.ts';
import { assessChecks } from './assessment/assess.ts';
import { isOutage } from './assessment/outage.ts';
import { uncheckedCodesOf } from './assessment/unchecked.ts';
import { pushAll } from '../util/values.ts';
import { clusterText } from '../util/names.ts';

const ALL_CHECKS: readonly DoctorCheck[] = [leadership, members, quota, certificates, upgrade, backups];

export interface DoctorOptions extends Pick<CheckContext, 'by'> {
  readonly checks: readonly CheckName[];
  readonly upgradeTo?: string | undefined;
  readonly newestBackup?: string | undefined;
  /** The state of the previous doctor run. Without it, the metrics are sampled twice now. */
  readonly memory?: DoctorState | undefined;
  /** The interval between the two metrics samples. */
  readonly sampleIntervalMs?: number | undefined;
}

/** Long enough for several heartbeats and commits, and short enough for interactive use. */
const SAMPLE_INTERVAL_MS = 5_000;

/**
 * @throws WardenError if etcd-warden cannot connect with these settings (`login-failed`, `tls-failed`, ...), or `usage`
 *   for an invalid `upgradeTo`
 */
export async function runDoctor(cluster: ClusterConfig, options: DoctorOptions, context: JobContext): Promise<DoctorRun> {
  return withReportDeadlines(cluster, context, (interim) => runChecks(cluster, options, context, interim));
}

async function runChecks(cluster: ClusterConfig, options: DoctorOptions, context: JobContext, interim: InterimReport): Promise<DoctorRun> {
  const { signal, logger, progress } = context;
  const { memory: previousState, by, upgradeTo, newestBackup } = options;
  const access = accessOf(cluster);
  const checks = ALL_CHECKS.filter(({ name }) => options.checks.includes(name));
  const stored = storedSource(cluster, context);
  const probedAtMs = context.now().getTime();
  const firstRunMs = Math.min(previousState?.firstRunMs ?? probedAtMs, probedAtMs);
  const state: DoctorState = { learned: { ...previousState?.learned }, compared: previousState?.compared, firstRunMs };
  const shared = { cluster, access, by, upgradeTo, newestBackup, stored, state, context, probedAtMs };
  const examine = async (view: ClusterView | undefined): Promise<HostReport> =>
    options.checks.includes('host')
      ? interim.addHost(examineHost(cluster, view, async () => (await stored.read())?.catalog, signal))
      : { causes: [], gaps: [] };
  let maintenance: Promise<MaintenanceReport> | undefined;
  const checkContextOf = (view: ClusterView, samples: CheckContext['samples']): CheckContext => ({
    ...shared,
    view,
    samples,
    maintenance: () =>
      (maintenance ??= reportMaintenance(cluster, context, { view, catalog: loadQuotaCatalog({ by, stored, cluster, view }) })),
  });
  const finish = async (reports: readonly CheckReport[], host: HostReport, checkContext: CheckContext): Promise<DoctorRun> => ({
    cluster: cluster.name,
    atMs: context.now().getTime(),
    ...(await withAdvice(assessChecks(reports, host, checkContext), checkContext)),
    ...uncheckedBy(reports, checkContext.view),
    memory: state,
  });
  try {
    progress({ step: 'look', message: `probing the members of ${clusterText(cluster.name)}` });
    // A manual run always needs the backups. Their timeout must not start after that of the members.
    if (by === 'operator') stored.read().catch(() => undefined);
    const view = await interim.addProbe(probeHealth(access, { signal, logger, reads: true }).catch(asError));
    signal.throwIfAborted();
    if (view instanceof Error) {
      const checkContext = checkContextOf(emptyView(cluster.name), new Map());
      const host = await examine(undefined);
      return await finish(await checkUnreachableCluster(checkContext, view, checks, host.causes.length > 0), host, checkContext);
    }
    if (upgradeTo !== undefined)
      requireUpgrade(
        parseTarget(upgradeTo),
        statusesOf(view).map(({ version }) => version),
      );
    const [samples, succession, host, work] = await Promise.all([
      sampleMetrics(cluster, view, options, context),
      assessRecoveries({ ...shared, view }),
      examine(view),
      by === 'operator' && cluster.coordinate ? readHolders(cluster, view, context) : undefined,
    ]);
    state.figures = Object.fromEntries([...samples].map(([id, [, last]]) => [id, last]));
    const checkContext = { ...checkContextOf(view, samples), succession };
    const reports = await Promise.all(checks.map((check) => check.run(checkContext)));
    if (by === 'schedule') pushAll(reports, await checkForRollback(checkContext));
    const daemon = work && { ...work, hasAlarm: view.alarms.length > 0 };
    return { ...(await finish(reports, host, checkContext)), daemon };
  } finally {
    await stored.close();
  }
}

function uncheckedBy(reports: readonly CheckReport[], view: ClusterView): Pick<DoctorRun, 'unchecked' | 'unprobed'> {
  const unprobed = uncheckedCodesOf(view.members.length === 0 ? undefined : view);
  return { unprobed, unchecked: [...unprobed, ...reports.flatMap(({ unchecked = [] }) => unchecked)] };
}

/** A scheduled run lists the stores only if the advice depends on them. */
async function assessRecoveries(subject: Pick<CheckContext, 'by' | 'cluster' | 'view' | 'stored' | 'context'>): Promise<SuccessionState> {
  const { by, cluster, view, stored, context } = subject;
  const withoutStores = by === 'operator' || view.strays.length > 0 ? undefined : await assessStored(cluster, view, undefined, context);
  // Only the backups show whether the cluster has regained its size before.
  if (withoutStores !== undefined && withoutStores.voters === undefined) return withoutStores;
  const backups = await stored.read().catch(() => undefined);
  return assessStored(cluster, view, backups?.catalog, context, () => listChangeLog(backups, context.signal));
}

/** Attaches steps to the findings, and orders the steps. */
async function withAdvice(reports: readonly CheckReport[], checkContext: CheckContext): Promise<Pick<DoctorRun, 'checks' | 'steps'>> {
  const findings = reports.flatMap((report) => report.findings);
  const known = { ...(await collectBackupFacts(checkContext)), ...(await collectDataFacts(checkContext, findings)) };
  const facts = await collectAdviceFacts(checkContext, findings, known);
  const checks = reports.map((report): CheckReport => {
    const advised = advise(report.findings, facts, findings.some(isOutage));
    // Findings that were dropped for lack of quorum cannot be evaluated now.
    const verdict = advised.length === report.findings.length ? report.verdict : worst([...advised.map(verdictOf), 'unknown']);
    return { ...report, verdict, findings: advised };
  });
  return { checks, steps: nextSteps(checks.flatMap((report) => report.findings)) };
}

/** Samples the metrics of the members: twice if there is no earlier sample. */
async function sampleMetrics(
  cluster: ClusterConfig,
  view: ClusterView,
  { memory, sampleIntervalMs = SAMPLE_INTERVAL_MS }: DoctorOptions,
  { signal, progress }: JobContext,
): Promise<CheckContext['samples']> {
  const first = memory?.figures ?? (await readMetricsSamples(cluster, view, signal));
  // While a majority is down, the findings that need an interval are not reported.
  if (memory?.figures === undefined && !isMajorityDown(view) && Object.keys(first).length > 0) {
    progress({ step: 'measure', message: `sampling the metrics of the members for ${Math.round(sampleIntervalMs / 1000)} s` });
    await sleep(sampleIntervalMs, undefined, { signal }).catch(() => {
      throw interruption(signal, 'the doctor run');
    });
  }
  const last = await readMetricsSamples(cluster, view, signal);
  return new Map(Object.entries(last).map(([id, samples]) => [id, [first[id] ?? samples, samples]]));
}
