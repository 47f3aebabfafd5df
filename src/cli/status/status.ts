import { reviewLimits } from '../../backup/inventory/inventory.ts';
import { foreignHistoryReason } from '../../backup/take/generation.ts';
import { loadCatalog, SLOW_STORE_TIMEOUT_MS } from '../../catalog/load.ts';
import { maxAgeFor } from '../../catalog/backup-interval.ts';
import type { Catalog } from '../../catalog/types.ts';
import { type ClusterChanges, readChangesAndBases } from '../../changes/cluster-changes.ts';
import { windowJson } from '../../changes/recovery-window.ts';
import { promisedWindow } from '../../changes/store-bases.ts';
import type { LoadedConfig } from '../../config/load/load.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { asError, WardenError } from '../../errors.ts';
import { examineHost } from '../../doctor/host/examine.ts';
import { deferToCauses, withPeerFacts } from '../../doctor/host/symptoms.ts';
import { IN_DANGER } from '../../doctor/quota/evaluate.ts';
import { evaluateStuckProcesses } from '../../doctor/stuck-processes.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { probeWrites } from '../../etcd/cluster/write-probe.ts';
import { QUORUM_UNKNOWN } from '../../etcd/cluster/quorum.ts';
import { readStartAdvice } from '../../init/installed-service.ts';
import { quotaForecastOf, reportMaintenance } from '../../maintenance/status.ts';
import { hiddenBackupsFinding } from '../../doctor/backups/hidden-backups.ts';
import type { Finding } from '../../doctor/types.ts';
import { findHidden } from '../hidden-backups.ts';
import { readStuckProcesses } from '../../store/local/stuck-processes.ts';
import { stepJson } from '../../step.ts';
import { clusterOf, withStores } from '../../store/stores.ts';
import { catalogJson } from '../output/backups.ts';
import { hintLine } from '../output/hint.ts';
import { nullable } from '../output/json.ts';
import { nextRuns, nextRunsText } from '../output/next-runs.ts';
import { colored, labelled, type Text } from '../output/text.ts';
import { changeLogNotes, windowText } from '../output/recovery-window.ts';
import { chosenCluster, resolveCluster, requireStore } from '../selection.ts';
import type { CommandResult } from '../command.ts';
import type { StatusInvocation } from './flags.ts';
import { type ClusterReport, clusterText, readLeaderChanges, reportCluster, unhealthyMembers } from './cluster.ts';
import { describeWork, firstBackupSince, readHolders, workText } from './holders.ts';
import { findingsJson, findingsText, type Fault } from './findings-text.ts';
import { backupFindings, clusterFindings, quotaFindings } from './findings.ts';
import { maintenanceJson, maintenanceText } from './maintenance.ts';
import { protectionFaults, protectionOf, protectionText } from './protection.ts';
import type { Member } from '../../etcd/types.ts';
import { withSuccessions } from '../../catalog/assemble.ts';
import { deferToSuccession, evaluateSuccession } from '../../doctor/members/succession.ts';
import { assessStored } from '../../succession/with-catalog.ts';
import { FINDINGS } from '../../telemetry/findings/findings.ts';
import { sicknessOf } from '../../doctor/members/sickness.ts';

/** If the members or the stores cannot be read, the result still contains the other parts. */
export async function status(invocation: StatusInvocation): Promise<CommandResult> {
  const { loaded, context, options } = invocation;
  if (options.watched === true || isOnlyWatched(loaded)) return (await import('./watched.ts')).watchedStatus(invocation);
  const cluster = clusterOf(loaded.config, chosenCluster(loaded));
  const startedMs = context.now().getTime();
  const isBackupsOff = !cluster.backup.enabled && loaded.selected.from.length === 0;
  // Both requests are shared, so that each member and each store is queried only once.
  const probing = probeCluster(accessOf(cluster), { signal: context.signal, logger: context.logger, reads: true });
  const listing = options.clusterOnly === true || isBackupsOff ? undefined : listStores(invocation, cluster);
  const listedBackups = listing?.then((both) => both.catalog);
  // Maintenance may finish before it awaits the backups. A failure is reported below.
  listedBackups?.catch(() => undefined);
  const isScheduled = hasSchedule(loaded, cluster);
  const [view, host, maintenance, listed, work] = await Promise.all([
    probing.then((probed) => probeWrites(accessOf(cluster), probed, context.signal)).catch(asError),
    probing.catch(() => undefined).then((probed) => examineHost(cluster, probed, () => listedBackups, context.signal)),
    probing.then((probed) => reportMaintenance(cluster, context, { view: probed, catalog: listedBackups })).catch(asError),
    listing?.catch(asError),
    cluster.coordinate
      ? probing.then(
          (probed) => readHolders(cluster, probed, context),
          () => undefined,
        )
      : undefined,
  ]);
  const catalog = listed instanceof Error ? listed : listed?.catalog;
  context.signal.throwIfAborted();
  const now = context.now();
  const nowMs = now.getTime();
  const leaderChanges = await readLeaderChanges(loaded.config.stateDir, cluster.name, nowMs);
  const report = view instanceof Error ? view : reportCluster(view, maintenance, leaderChanges);
  const stored = catalog === undefined || catalog instanceof Error ? undefined : catalog;
  const succession = view instanceof Error ? undefined : await assessStored(cluster, view, stored, context);
  const backups = stored && withSuccessions(stored, succession?.records ?? []);
  const recoveries = succession === undefined ? [] : evaluateSuccession(succession, cluster.backup.stores.length > 0);
  const changeLog = listed instanceof Error ? undefined : listed?.changes;
  const maxAgeMs = maxAgeFor(cluster.backup, backups?.backups ?? []);
  const window = backups && changeLog && promisedWindow(backups, changeLog, nowMs);
  const protection = backups && protectionOf(backups, view instanceof Error ? undefined : view);
  const foreign = backups === undefined || view instanceof Error ? undefined : foreignHistoryReason(backups, view, startedMs);
  const forecast = maintenance instanceof Error ? undefined : quotaForecastOf(maintenance, backups, nowMs);
  const schedule = isScheduled ? nextRuns(cluster, now) : undefined;
  const startAdvice = isScheduled ? await readStartAdvice(loaded.config.file) : undefined;
  // Without a configuration file, only the backups provide the cluster name.
  const name = backups?.cluster ?? cluster.name;
  const firstSinceMs = protection?.backups === 0 && work !== undefined ? firstBackupSince(work, nowMs) : undefined;
  const hidden = listed instanceof Error ? [] : (listed?.hidden ?? []);
  const sick = view instanceof Error ? [] : sicknessOf(view);
  const faults = [
    ...sick.map(({ code, measured }) => ({ codes: [code], otherwise: measured })),
    ...host.causes.map(({ code, measured }) => ({ codes: [code], otherwise: measured })),
    ...(hidden.length === 0 ? [] : [{ codes: ['backups-hidden'], otherwise: 'backups were deleted' } as const]),
    ...recoveries.flatMap(({ code, measured }) => (FINDINGS[code].verdict === 'bad' ? [{ codes: [code], otherwise: measured }] : [])),
    ...clusterFaults(report, view instanceof Error ? [] : view.members),
    ...(protection === undefined ? [] : protectionFaults(protection, maxAgeMs, nowMs, firstSinceMs)),
    ...(foreign === undefined ? [] : [{ codes: [], otherwise: 'the backups do not belong to this cluster' }]),
    ...(catalog instanceof Error ? [{ codes: [], otherwise: unreadableText(catalog) }] : []),
  ];
  const { limits, notes: keyNotes } = backups === undefined ? { limits: [], notes: [] } : await reviewLimits(backups, cluster, context);
  const drillsEnabled = loaded.config.file !== undefined && cluster.drill.schedule.cron !== undefined;
  // A healthy cluster does not need these modules, and loading them takes a fifth of the run time.
  const memberFindings =
    view instanceof Error
      ? (await (await import('../../doctor/unreachable-cluster.ts')).diagnoseProbeError(cluster, view, context)).map((finding) =>
          withPeerFacts(finding, host),
        )
      : clusterFindings(view);
  const found = [
    ...recoveries,
    ...evaluateStuckProcesses(await readStuckProcesses(loaded.config.stateDir, nowMs), nowMs),
    ...memberFindings,
    ...hidden,
    ...(maintenance instanceof Error ? [] : quotaFindings(maintenance, cluster.maintenance, forecast)),
    ...(backups === undefined || protection === undefined
      ? []
      : backupFindings(backups, protection, cluster, {
          drillsEnabled,
          limits,
          foreign,
          nowMs,
          maxAgeMs,
          clusterId: succession?.clusterId,
        }).filter(({ code }) => firstSinceMs === undefined || code !== 'no-backup')),
  ];
  const explained = [...host.causes, ...deferToCauses(found, host.causes)];
  const findings = view instanceof Error ? explained : deferToSuccession(explained, view, succession);
  const { advised, steps } =
    findings.length === 0
      ? { advised: [], steps: [] }
      : await (
          await import('./advice.ts')
        ).adviseStatus(findings, {
          cluster,
          name,
          view,
          unreachable: view instanceof Error && memberFindings.length + host.causes.length === 0 ? view : undefined,
          context,
          maintenance,
          catalog: backups,
          segments: changeLog?.segments ?? [],
          recorded: protection?.disagreement,
        });
  const isQuotaAtRisk = !(view instanceof Error) && findings.some(({ code }) => IN_DANGER.has(code));
  const liveWriter = maintenance instanceof Error ? undefined : maintenance.observation.state.live?.writer;
  const writer = isQuotaAtRisk
    ? await (
        await import('./largest-writer.ts')
      ).reportLargestWriter({ cluster, view, name: backups?.cluster, fromLiveKeys: liveWriter }, context)
    : undefined;
  return {
    exitCode: faults.length === 0 ? 0 : 1,
    json: {
      cluster: name,
      etcd: report instanceof Error ? { error: report.message } : { cluster: name, ...report },
      maintenance: maintenanceJson(maintenance, forecast),
      ...(writer && { largestWriter: writer.json }),
      backupsEnabled: cluster.backup.enabled,
      schedule: schedule ?? null,
      work: work && nullable(describeWork(work)),
      protection:
        catalog instanceof Error
          ? { error: catalog.message }
          : backups && {
              ...protection,
              ...(window && { window: windowJson(window) }),
              ...(firstSinceMs === undefined ? {} : { firstSince: new Date(firstSinceMs).toISOString() }),
              maxAgeMs,
              ...catalogJson(backups),
            },
      findings: findingsJson(advised),
      steps: steps.map(stepJson),
    },
    text: [
      sick.map(({ code, measured }) => colored('red', `${FINDINGS[code].title.toUpperCase()}: ${measured}`)),
      labelled(
        'cause',
        host.causes.map(({ measured }) => measured),
      ),
      labelled('note', host.gaps),
      report instanceof Error
        ? errorText(`cluster ${name}`, report)
        : [clusterText(report, maintenance, name, nowMs), report.quorum === true && ['', maintenanceText(maintenance, forecast, nowMs)]],
      writer?.text,
      '',
      isBackupsOff && 'backups: off (backup.enabled is false)',
      catalog instanceof Error
        ? errorText('backups', catalog)
        : protection &&
          protectionText(protection, backups, {
            maxAgeMs,
            nowMs,
            foreign,
            firstSinceMs,
            isLimited: sick.length > 0 || limits.some(({ code }) => code !== 'backup-unproved' && code !== 'backups-dropped'),
          }),
      labelled('note', keyNotes),
      labelled(
        'warning',
        hidden.map(({ measured }) => measured),
      ),
      windowText(window),
      labelled('note', backups === undefined ? [] : changeLogNotes(backups, changeLog, nowMs)),
      // If there is no backup yet, the daemon does not wait for the scheduled time.
      schedule && protection?.backups === 0 && firstSinceMs === undefined && 'the daemon takes the first backup as soon as it starts',
      schedule && nextRunsText(schedule),
      work && workText(work, startAdvice, cluster.backup.enabled),
      // Checking the watched clusters takes seconds, so only the command is suggested.
      hasWatched(loaded) && 'to see the other clusters in the stores: `etcd-warden status --watched`',
      findingsText(advised, faults, steps),
    ],
  };
}

function isOnlyWatched({ config: { clusters, watched }, selected: { cluster } }: LoadedConfig): boolean {
  return watched !== undefined && (cluster === undefined ? Object.keys(clusters).length === 0 : !Object.hasOwn(clusters, cluster));
}

function hasWatched({ config: { watched }, selected: { cluster } }: LoadedConfig): boolean {
  return watched !== undefined && cluster === undefined;
}

function errorText(subject: string, error: Error): Text {
  return [`${subject}: ${error.message}`, error instanceof WardenError && error.hint !== undefined && hintLine(error.hint)];
}

/** Without a configuration file, no daemon follows the default schedule. */
function hasSchedule({ config, origins }: LoadedConfig, { name }: ClusterConfig): boolean {
  const given = ['schedule', 'timeZone'].some((option) => origins[`clusters.${name}.backup.${option}`]?.kind !== 'default');
  return config.file !== undefined || given;
}

async function listStores(
  invocation: StatusInvocation,
  cluster: ClusterConfig,
): Promise<{ readonly catalog: Catalog; readonly changes: ClusterChanges | undefined; readonly hidden: readonly Finding[] }> {
  const { loaded, context } = invocation;
  requireStore(cluster);
  return withStores(loaded.config, cluster.backup.stores, context.logger, async (stores) => {
    const name = loaded.config.file === undefined ? await resolveCluster(invocation, stores) : cluster.name;
    const catalog = await loadCatalog(stores, name, context, { timeoutMs: SLOW_STORE_TIMEOUT_MS });
    const [listed, hidden] = await Promise.all([readChangesAndBases(stores, catalog, context), findHidden(invocation, stores, catalog)]);
    return { ...listed, hidden: hidden.map(hiddenBackupsFinding) };
  });
}

/** The finding for a member can be more specific than "unhealthy". */
const UNHEALTHY_CODES = ['member-down', 'no-spare-member', 'foreign-member', 'removed-member', 'endpoint-silent'] as const;

function clusterFaults(report: ClusterReport | Error, members: readonly Member[]): Fault[] {
  if (report instanceof Error) return [{ codes: ['no-quorum'], otherwise: 'the members cannot be queried' }];
  const { quorum, alarms } = report;
  const namesWith = (presence: Member['presence']): string[] => members.flatMap((one) => (one.presence === presence ? [one.name] : []));
  const [connected, unknown] = [namesWith('connected'), namesWith('unknown')];
  const faulty = unhealthyMembers(report).filter((name) => !connected.includes(name));
  const unhealthy = faulty.filter((name) => !unknown.includes(name));
  const unreached = faulty.filter((name) => unknown.includes(name));
  const hasAlarm = (type: string): boolean => alarms.some((alarm) => alarm.type === type);
  return [
    ...(quorum === null ? [{ codes: [], otherwise: QUORUM_UNKNOWN }] : []),
    ...(quorum === false ? [{ codes: ['no-quorum'], otherwise: 'no quorum' } as const] : []),
    ...(hasAlarm('CORRUPT') ? [{ codes: ['corrupt-alarm'], otherwise: 'the CORRUPT alarm is active' } as const] : []),
    ...(hasAlarm('NOSPACE') ? [{ codes: ['no-space'], otherwise: 'the NOSPACE alarm is active' } as const] : []),
    ...(unreached.length === 0 ? [] : [{ codes: [], otherwise: `${unreached.join(', ')} cannot be queried from this host` }]),
    ...(unhealthy.length === 0 ? [] : [{ codes: UNHEALTHY_CODES, otherwise: `unhealthy members: ${unhealthy.join(', ')}` }]),
  ];
}

function unreadableText(error: Error): string {
  return error instanceof WardenError && error.code === 'usage'
    ? `${error.message}, so the backups are unknown (--cluster-only ignores them)`
    : 'the stores cannot be read';
}
