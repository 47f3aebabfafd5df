/** Selects the clusters for `run --once`, and reports its result. */
import { storeWarningsOf } from '../../backup/inventory/limits.ts';
import type { LoadedConfig } from '../../config/load/load.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { exitCodeOf, hasFailed, type Part } from '../../daemon/once/parts.ts';
import { type ClusterReport, runOnce } from '../../daemon/once/run-once.ts';
import { unusedOptionsOf } from '../../daemon/once/unused-options.ts';
import { asError, errorDetails, ERRORS, explained, usageError } from '../../errors.ts';
import { clusterOf } from '../../store/stores.ts';
import { writeRunMetrics } from '../backup-metrics.ts';
import type { CommandResult, Invocation } from '../command.ts';
import { fields, indented, printable, type Text } from '../output/text.ts';
import { chosenCluster, requireStore } from '../selection.ts';
import { writeTerminationMessage } from '../report-files.ts';
import type { ONCE_FLAGS } from './flags.ts';
import { pushAll } from '../../util/values.ts';
import { clusterText } from '../../util/names.ts';

type OnceInvocation = Invocation<typeof ONCE_FLAGS>;

const OUTCOME_LABELS: Readonly<Record<Part['outcome'], string>> = {
  done: 'done',
  nothing: 'nothing to do',
  off: 'off',
  failed: 'FAILED',
  refused: 'REFUSED',
};

/** All five parts must fit into the 4096 bytes of a termination message. */
const MAX_REASON_LENGTH = 700;

export async function runOnceCommand(invocation: OnceInvocation): Promise<CommandResult> {
  const { loaded, context, inPod = false } = invocation;
  let reports: readonly ClusterReport[];
  try {
    const clusters = selectClusters(invocation);
    const clusterNames = clusters.map(({ name }) => name);
    const unused = unusedOptionsOf(optionsInUse(loaded), clusterNames);
    if (unused.length > 0) context.logger.warn({ options: unused }, 'these options need the daemon; a single run does not act on them');
    reports = await runOnce({ clusters, inPod }, context);
  } catch (error) {
    await reportFailure(asError(error), invocation);
    throw error;
  }

  // With --metrics-file, there is one cluster.
  const metricsError = await writeMetrics(reports[0]!, invocation);
  const metricsFailures = metricsError === undefined ? [] : [`METRICS FAILED: ${explained(metricsError)}`];
  let exitCode = exitCodeOf(reports.flatMap(({ parts }) => parts));
  if (exitCode === 0 && metricsError !== undefined) exitCode = ERRORS['metrics-unwritten'].exit;
  if (exitCode !== 0) await reportFailure([...reports.flatMap(failureLinesOf), ...metricsFailures], invocation);
  return {
    exitCode,
    json: {
      outcome: exitCode === 0 ? 'done' : 'failed',
      clusters: reports.map(clusterJson),
      metricsError: metricsError && errorDetails(metricsError),
    },
    text: [reports.map(clusterReportText), metricsFailures],
  };
}

function selectClusters({ loaded, options }: OnceInvocation): ClusterConfig[] {
  const configured = Object.values(loaded.config.clusters);
  const wantsOne = loaded.selected.cluster !== undefined || options.metricsFile !== undefined;
  const clusters = configured.length > 1 && !wantsOne ? configured : [clusterOf(loaded.config, chosenCluster(loaded))];
  for (const cluster of clusters) if (cluster.backup.enabled) requireStore(cluster);
  if (!clusters.some(({ backup, maintenance }) => backup.enabled || maintenance.enabled))
    throw usageError('there is nothing to do: backups and maintenance are both disabled', 'set backup.enabled or maintenance.enabled');
  return clusters;
}

/** Returns the options that the user has set to something other than off. */
function optionsInUse({ entries }: LoadedConfig): string[] {
  const isOff = (value: unknown): boolean => value === undefined || value === false || value === 'off';
  return entries.filter(({ origin, value }) => origin.kind !== 'default' && !isOff(value)).map(({ path }) => path);
}

async function reportFailure(failure: Error | readonly string[], { options, context }: OnceInvocation): Promise<void> {
  if (options.terminationMessage === undefined) return;
  await writeTerminationMessage(options.terminationMessage, failure).catch((error: unknown) =>
    context.logger.warn({ error: asError(error) }, 'cannot write the termination message'),
  );
}

async function writeMetrics(report: ClusterReport, { options, context }: OnceInvocation): Promise<Error | undefined> {
  if (options.metricsFile === undefined) return undefined;
  const error = await writeRunMetrics(options.metricsFile, report.cluster, { ...report, exitCode: exitCodeOf(report.parts) }, context);
  if (error !== undefined) context.logger.error({ error }, 'cannot write the metrics file');
  return error;
}

/** A backup that succeeded is named too, because that is the first question about a failed Job. */
function failureLinesOf({ cluster, parts }: ClusterReport): string[] {
  const failures = parts.filter(hasFailed);
  if (failures.length === 0) return [];
  const goodBackup = parts.filter(({ part, outcome }) => part === 'backup' && outcome === 'done');
  return [...failures, ...goodBackup].map(({ part, outcome, messages }) => {
    const reason = printable(messages.join('; ')).slice(0, MAX_REASON_LENGTH);
    return `${clusterText(cluster.name)}: ${part} ${outcome}: ${reason}`;
  });
}

function clusterJson({ cluster, parts, backup }: ClusterReport): unknown {
  return { cluster: cluster.name, parts, backup: backup instanceof Error ? undefined : backup };
}

function clusterReportText({ cluster, parts, backup, diskFindings, gaps }: ClusterReport): Text {
  const rows = parts.map(({ part, outcome, messages }): [string, Text] => {
    const label = OUTCOME_LABELS[outcome];
    return [part, messages.length === 0 ? label : messages.map((message, index) => (index === 0 ? `${label}: ${message}` : message))];
  });
  const warnings = backup === undefined || backup instanceof Error ? [] : storeWarningsOf(backup).map(({ message }) => message);
  pushAll(warnings, [...diskFindings.map(({ measured, remedy }) => `${measured}. ${remedy}`), ...gaps]);
  if (warnings.length > 0) rows.push(['warning', warnings]);
  const isIdle = parts.every(({ outcome }) => outcome === 'nothing' || outcome === 'off');
  const success = isIdle ? OUTCOME_LABELS.nothing : OUTCOME_LABELS.done;
  return [`cluster ${cluster.name}: ${parts.some(hasFailed) ? OUTCOME_LABELS.failed : success}`, indented(fields(rows), 2)];
}
