import type { LoadedConfig } from '../../config/load/load.ts';
import type { JobContext } from '../../context.ts';
import { assessCluster, type Assessment } from '../../doctor/assessment/assess.ts';
import { backupFaults, clusterFaults, type Fault } from '../../doctor/assessment/faults.ts';
import { IN_DANGER } from '../../doctor/quota/evaluate.ts';
import { WardenError } from '../../errors.ts';
import { readStartAdvice } from '../../init/installed-service.ts';
import { clusterOf } from '../../store/stores.ts';
import type { CommandResult } from '../command.ts';
import { chosenCluster } from '../selection.ts';
import { unhealthyMembers } from './cluster.ts';
import type { StatusInvocation } from './flags.ts';
import { clusterFactsOf, gatherStatus, type StatusFacts } from './gather.ts';
import { statusJson, type StatusReport, statusText } from './report.ts';
import { readDaemonView } from './schedule.ts';
import { statusSummaryOf } from './summary.ts';

/** Gathers the facts, assesses them and adds advice. Only the faults of `doctor/assessment/faults.ts` cause exit code 1. */
export async function status(invocation: StatusInvocation): Promise<CommandResult> {
  const { loaded, context, options } = invocation;
  if (options.watched === true || isOnlyWatched(loaded)) return (await import('./watched.ts')).watchedStatus(invocation);

  const facts = await gatherStatus(invocation, clusterOf(loaded.config, chosenCluster(loaded)));
  const assessment = assessCluster(clusterFactsOf(facts), facts.nowMs);
  const report: StatusReport = {
    ...facts,
    assessment,
    faults: [...etcdFaults(assessment, facts), ...storeFaults(assessment, facts)],
    advice: await findAdvice(assessment, facts, context),
    largestWriter: await findLargestWriter(assessment, facts, context),
    daemon: await describeDaemon(loaded, facts, context),
    hasWatched: hasWatched(loaded),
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

function storeFaults(assessment: Assessment, { stores, nowMs }: StatusFacts): Fault[] {
  if (stores.kind === 'unreadable') return [{ codes: ['store-missing', 'backups-unknown'], otherwise: unreadableText(stores.error) }];
  if (stores.kind === 'listed' && stores.firstSinceMs !== undefined) return [{ codes: [], otherwise: 'the first backup has not finished' }];
  return backupFaults(assessment, nowMs);
}

/** A healthy cluster does not need the advice modules, and loading them takes a fifth of the run time. */
async function findAdvice({ findings }: Assessment, facts: StatusFacts, context: JobContext): Promise<StatusReport['advice']> {
  if (findings.length === 0) return { advised: [], steps: [] };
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
