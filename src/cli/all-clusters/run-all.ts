/** Runs a command on every cluster of the configuration. */
import { workOnEach } from '../../all-clusters/pace.ts';
import { type Coverage, planClusters, type PlannedCluster } from '../../all-clusters/plan.ts';
import { worstExitCode } from '../../all-clusters/ranking.ts';
import { asError, ERRORS } from '../../errors.ts';
import { callOf } from '../lifecycle/configure.ts';
import { printNote } from '../output/terminal.ts';
import { writeTerminationMessage } from '../termination-message.ts';
import { type ClusterOutcome, headlineOf, runOnCluster, type WholeRun } from './outcome.ts';
import { eachView, jsonView, overviewView, type View } from './views.ts';

/**
 * @param onRefusal gets the error of a command line that cannot cover all clusters, before it is thrown
 * @returns the exit code of the worst cluster
 */
export async function runOnAllClusters(run: WholeRun, coverage: Coverage, onRefusal: (error: unknown) => Promise<void>): Promise<number> {
  const { request, config, reporter, signal } = run;
  let clusters: PlannedCluster[];
  try {
    clusters = planClusters(config.loaded, coverage, callOf(request).flags);
  } catch (error) {
    await onRefusal(error);
    throw error;
  }

  const view = viewOf(run, coverage);
  const showsProgress = coverage.load === 'heavy';
  const exitCodes: number[] = [];
  const failures: string[] = [];
  const reportProgress = (): void => {
    if (showsProgress) return;
    const awaited = clusters[exitCodes.length]?.name;
    if (awaited === undefined) return;
    reporter.progress.update({ step: 'ask', message: `querying cluster ${awaited}, ${exitCodes.length + 1} of ${clusters.length}` });
  };
  const work = (cluster: PlannedCluster): Promise<ClusterOutcome> => {
    view.begin?.(cluster.name);
    return runOnCluster(run, cluster, { err: (text) => view.note(cluster.name, text), showsProgress });
  };

  reportProgress();
  for await (const outcome of workOnEach(clusters, coverage.load, work)) {
    await view.add(outcome);
    exitCodes.push(outcome.exitCode);
    if (outcome.exitCode !== 0) failures.push(`cluster ${outcome.name}: ${headlineOf(outcome)}`);
    reportProgress();
  }
  reporter.endWork();
  await view.end();
  for (const { name, notRun } of clusters) if (notRun === undefined) reportWarnings(run, name);
  await reportFailures(run, failures);
  return signal.aborted ? ERRORS.interrupted.exit : worstExitCode(exitCodes);
}

function viewOf(run: WholeRun, { output, verdicts }: Coverage): View {
  const { request, config } = run;
  if (request.json) return jsonView(run);
  if (output === 'each') return eachView(run);
  const hasWatched = config.loaded.config.watched !== undefined;
  return overviewView(run, hasWatched && 'to see the other clusters in the stores: `etcd-warden status --watched`', verdicts);
}

/** Each of these warnings has the path of its option, which names the cluster. */
function reportWarnings({ config, reporter }: WholeRun, cluster: string): void {
  for (const warning of config.loaded.byCluster?.get(cluster)?.warnings ?? []) reporter.warn(warning);
}

async function reportFailures({ request: { options, output } }: WholeRun, failures: readonly string[]): Promise<void> {
  const path = options['terminationMessage'];
  if (typeof path !== 'string' || failures.length === 0) return;
  await writeTerminationMessage(path, failures).catch((error: unknown) => printNote(output, asError(error).message));
}
