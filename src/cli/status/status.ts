/** Implements `status`, for one cluster and for the overview of all clusters. */
import type { LoadedConfig } from '../../config/load/load.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { assessCluster, backupFaults, clusterFaults, type Assessment, type Fault } from '../../doctor/assessment/assess.ts';
import { idleDirectoriesOf } from '../../doctor/assessment/backups.ts';
import { type InterimReport, withReportDeadlines } from '../../doctor/interim-report.ts';
import { IN_DANGER } from '../../doctor/quota/evaluate.ts';
import { verdictOf, worst } from '../../doctor/report.ts';
import { WardenError } from '../../errors.ts';
import { readStartAdvice } from '../../init/installed-service.ts';
import { clusterOf } from '../../store/stores.ts';
import { count } from '../../util/words.ts';
import { formatAgo } from '../../util/units.ts';
import type { ClusterSummary, CommandResult } from '../command.ts';
import { chosenCluster } from '../selection.ts';
import { unhealthyMembers } from './cluster.ts';
import type { StatusInvocation } from './flags.ts';
import { clusterFactsOf, gatherStatus, type StatusFacts } from './gather.ts';
import { statusProblemsOf } from './problems.ts';
import { protectionJson } from './protection.ts';
import { overviewText, statusJson, type StatusReport, statusText } from './report.ts';
import { readDaemonView } from './schedule.ts';

/** Gathers the facts, assesses them and adds advice. Only the faults of `doctor/assessment/assess.ts` cause exit code 1. */
export async function status(invocation: StatusInvocation): Promise<CommandResult> {
  const { loaded, context, options } = invocation;
  if (options.watched === true || isOnlyWatched(loaded)) return (await import('./watched.ts')).watchedStatus(invocation);
  const cluster = clusterOf(loaded.config, chosenCluster(loaded));
  return withReportDeadlines(cluster, context, (interim) => clusterStatus(invocation, cluster, interim));
}

async function clusterStatus(invocation: StatusInvocation, cluster: ClusterConfig, interim: InterimReport): Promise<CommandResult> {
  const { loaded, context, options } = invocation;
  const facts = await gatherStatus(invocation, cluster, interim);
  const assessment = assessCluster(clusterFactsOf(facts), facts.nowMs);
  const report: StatusReport = {
    ...facts,
    assessment,
    faults: [...etcdFaults(assessment, facts), ...storeFaults(facts), ...backupFaults(assessment)],
    advice: await findAdvice(assessment, facts, context),
    largestWriter: await findLargestWriter(assessment, facts, context),
    daemon: await describeDaemon(loaded, facts, context),
    hasWatched: hasWatched(loaded),
    isVerbose: options.verbose === true,
  };
  return {
    exitCode: report.faults.length === 0 ? 0 : 1,
    json: statusJson(report),
    text: statusText(report),
    summary: statusSummaryOf(report),
  };
}

function etcdFaults(assessment: Assessment, { etcd }: StatusFacts): Fault[] {
  if (etcd.kind === 'unreachable') return clusterFaults(assessment, undefined, []);
  return clusterFaults(assessment, etcd.view, unhealthyMembers(etcd.report));
}

/** Reports why the backups could not be assessed. */
function storeFaults({ stores }: StatusFacts): Fault[] {
  if (stores.kind === 'unreadable') return [{ codes: ['store-missing', 'backups-unknown'], otherwise: unreadableText(stores.error) }];
  if (stores.kind === 'listed' && stores.firstSinceMs !== undefined) return [{ codes: [], otherwise: 'the first backup has not finished' }];
  return [];
}

/** A healthy cluster does not need the advice modules, and loading them takes a fifth of the run time. */
async function findAdvice({ findings }: Assessment, facts: StatusFacts, context: JobContext): Promise<StatusReport['advice']> {
  if (findings.length === 0) return { advised: [], steps: [], problems: [] };
  const { adviseStatus } = await import('./advice.ts');
  return adviseStatus(findings, facts, context);
}

async function findLargestWriter(
  { findings }: Assessment,
  facts: StatusFacts,
  context: JobContext,
): Promise<StatusReport['largestWriter']> {
  const { cluster, etcd, stores, maintenance } = facts;
  const isQuotaAtRisk = findings.some(({ code }) => IN_DANGER.has(code));
  if (etcd.kind !== 'probed' || !isQuotaAtRisk) return undefined;
  const name = stores.kind === 'listed' ? stores.catalog.cluster : undefined;
  const fromLiveKeys = maintenance instanceof Error ? undefined : maintenance.observation.state.live?.writer;
  const { reportLargestWriter } = await import('./largest-writer.ts');
  return reportLargestWriter({ cluster, view: etcd.view, name, fromLiveKeys }, context);
}

async function describeDaemon(
  loaded: LoadedConfig,
  { cluster, etcd, work }: StatusFacts,
  context: JobContext,
): Promise<StatusReport['daemon']> {
  const hasAlarm = etcd.kind === 'probed' && etcd.view.alarms.length > 0;
  const daemon = await readDaemonView(loaded, cluster, { work, hasAlarm }, context);
  return daemon && { ...daemon, startAdvice: await readStartAdvice(loaded.config.file) };
}

function isOnlyWatched({ config: { clusters, watched }, selected: { cluster } }: LoadedConfig): boolean {
  return watched !== undefined && (cluster === undefined ? Object.keys(clusters).length === 0 : !Object.hasOwn(clusters, cluster));
}

function hasWatched({ config: { watched }, selected: { cluster } }: LoadedConfig): boolean {
  return watched !== undefined && cluster === undefined;
}

function unreadableText(error: Error): string {
  return error instanceof WardenError && error.code === 'usage'
    ? `${error.message}, so the backups are unknown (--cluster-only ignores them)`
    : 'the stores have no backup';
}

/** The state is that of the worst thing that the details show, and the line names all of them. */
export function statusSummaryOf(report: StatusReport): ClusterSummary {
  const { advised } = report.advice;
  const { problems, otherFailures } = statusProblemsOf(report.advice.problems, report.faults);
  const headlinesWhere = (fails: boolean): string[] =>
    problems.filter(({ isFailure }) => isFailure === fails).map(({ headline }) => headline);
  const reasons = [...headlinesWhere(true), ...otherFailures];
  if (report.faults.length > 0)
    return { state: 'bad', line: [...reasons, report.daemon?.absence].filter(Boolean).join('; '), details: overviewText(report) };
  const [concerns, unknowns] = [[...headlinesWhere(false), ...concernsOf(report)], unknownsOf(report)];
  const state = worst([...advised.map(verdictOf), concerns.length > 0 ? 'warn' : 'ok', unknowns.length > 0 ? 'unknown' : 'ok']);
  return { state, line: [...concerns, ...unknowns].join('; ') || healthText(report), details: overviewText(report) };
}

/** These are no findings, because they are not overdue yet, or because only a command can see them. */
function concernsOf({ daemon, work, stores, maintenance }: StatusReport): string[] {
  const listed = stores.kind === 'listed' ? stores : undefined;
  const idle = listed === undefined ? [] : idleDirectoriesOf(listed.facts);
  const behind = listed?.inventory.stores.filter(({ store, missing }) => missing > 0 && !idle.includes(store)) ?? [];
  const drills = listed === undefined ? [] : protectionJson(listed.catalog).drills;
  return [
    daemon?.absence,
    daemon?.schedule.difference !== undefined && 'the daemon does not follow this configuration',
    work?.lock?.stuckWith !== undefined && 'the cluster lock is stuck',
    !(maintenance instanceof Error) && maintenance.observation.state.past.failure !== undefined && 'the last maintenance round failed',
    ...behind.map(({ store, missing }) => `store ${store} lacks ${count(missing, 'copy', 'copies')}`),
    ...drills.map(({ store, failure }) => failure !== undefined && `the drill of ${store} failed`),
  ].filter((concern) => typeof concern === 'string');
}

function unknownsOf({ work, stores, maintenance, disks }: StatusReport): string[] {
  const unlisted = stores.kind === 'listed' ? stores.catalog.unreachable : [];
  return [
    work?.error !== undefined && 'it is unknown whether a daemon is active',
    maintenance instanceof Error && 'the state of maintenance is unknown',
    disks.unchecked.length > 0 && "a member's disk was not checked",
    ...unlisted.map(({ store }) => `the backups in store ${store} are unknown`),
  ].filter((unknown) => unknown !== false);
}

function healthText({ etcd, stores, nowMs }: StatusReport): string {
  const view = etcd.kind === 'probed' ? etcd.view : undefined;
  const latest = stores.kind === 'listed' ? protectionJson(stores.catalog, view).latest : undefined;
  const facts = [
    view && count(view.members.length, 'member'),
    latest && `newest verified backup ${formatAgo(nowMs - Date.parse(latest.time))}`,
    stores.kind === 'off' && 'backups are off',
    stores.kind === 'skipped' && 'backups were not checked',
  ];
  return facts.filter(Boolean).join(', ');
}
