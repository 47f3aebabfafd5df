/** Runs a command on every cluster of the configuration, or every name in its stores, and prints the outcomes. */
import { workOnEach } from '../../all-clusters/pace.ts';
import { type Coverage, planClusters, type PlannedCluster, planNames } from '../../all-clusters/plan.ts';
import { type ClusterState, worstExitCode, worstFirst } from '../../all-clusters/ranking.ts';
import { asError, ERRORS } from '../../errors.ts';
import { HeartbeatRound } from '../../notify/heartbeat-round.ts';
import type { CommandResult } from '../command.ts';
import { callOf, type CommandConfig } from '../lifecycle/configure.ts';
import { causeOf, invoke } from '../lifecycle/invoke.ts';
import type { Reporter } from '../lifecycle/reporter.ts';
import type { CommandRequest } from '../lifecycle/request.ts';
import { type CommandFailure, describeFailure } from '../output/failure.ts';
import { jsonText } from '../output/json.ts';
import { type Column, table } from '../output/table.ts';
import { printNote } from '../output/terminal.ts';
import { colored, type Text } from '../output/text.ts';
import { writeTerminationMessage } from '../report-files.ts';

/**
 * @param onRefusal gets the error of a command line that cannot cover all clusters, before it is thrown
 * @returns the exit code of the worst cluster
 */
export async function runOnAllClusters(run: WholeRun, coverage: Coverage, onRefusal: (error: unknown) => Promise<void>): Promise<number> {
  const { request, config } = run;
  let clusters: PlannedCluster[];
  try {
    clusters = planClusters(config.loaded, coverage, callOf(request).flags);
  } catch (error) {
    await onRefusal(error);
    throw error;
  }
  return runOnEach(run, coverage, clusters);
}

/** @returns the exit code of the worst name */
export function runOnAllNames(run: WholeRun, coverage: Coverage, names: readonly string[]): Promise<number> {
  return runOnEach(run, coverage, planNames(names, coverage, callOf(run.request).flags));
}

async function runOnEach(run: WholeRun, coverage: Coverage, clusters: readonly PlannedCluster[]): Promise<number> {
  const { config, reporter, signal } = run;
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
  const heartbeats = new HeartbeatRound(
    clusters.flatMap(({ name, notRun }) => (notRun === undefined ? (config.loaded.config.clusters[name] ?? []) : [])),
  );
  const shared = { ...run, config: { ...config, heartbeats } };
  const work = (cluster: PlannedCluster): Promise<ClusterOutcome> => {
    view.begin?.(cluster.name);
    return runOnCluster(shared, cluster, { err: (text) => view.note(cluster.name, text), showsProgress });
  };

  reportProgress();
  for await (const outcome of workOnEach(clusters, coverage.load, work)) {
    await view.add(outcome);
    outcome.reporter.releaseNotes();
    exitCodes.push(outcome.exitCode);
    if (outcome.exitCode !== 0) failures.push(`cluster ${outcome.name}: ${headlineOf(outcome)}`);
    reportProgress();
  }
  reporter.endWork();
  await view.end();
  reporter.releaseNotes();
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

// Runs a command on one of several clusters, as if `--cluster` had named it.

export interface WholeRun {
  readonly request: CommandRequest;
  readonly config: CommandConfig;
  readonly reporter: Reporter;
  readonly signal: AbortSignal;
}

type Ending =
  | { readonly kind: 'finished'; readonly result: CommandResult }
  | { readonly kind: 'failed'; readonly failure: CommandFailure }
  | { readonly kind: 'skipped'; readonly reason: string };

type ClusterOutcome = Ending & {
  readonly name: string;
  readonly exitCode: number;
  /** Its suggested commands name the cluster. */
  readonly reporter: Reporter;
};

/** Where the notes and the progress of a cluster go. */
export interface ClusterScreen {
  readonly err: (text: string) => void;
  readonly showsProgress: boolean;
}

/** Never rejects, because a cluster that fails must cost only itself. */
async function runOnCluster(run: WholeRun, { name, notRun }: PlannedCluster, screen: ClusterScreen): Promise<ClusterOutcome> {
  const { request, signal } = run;
  const config = narrowTo(run.config, name);
  const reporter = await run.reporter.forCluster(config, screen);
  if (notRun !== undefined) return { kind: 'skipped', reason: notRun, name, exitCode: 0, reporter };
  try {
    signal.throwIfAborted();
    const error = config.loaded.byCluster?.get(name)?.error;
    if (error !== undefined) throw error;
    reporter.reportWaiting();
    const result = await invoke(request, config, reporter, signal);
    return { kind: 'finished', result, name, exitCode: result.exitCode ?? 0, reporter };
  } catch (error) {
    const failure = describeFailure(causeOf(error, signal));
    return { kind: 'failed', failure, name, exitCode: failure.exitCode, reporter };
  } finally {
    reporter.endWork();
  }
}

function narrowTo(config: CommandConfig, cluster: string): CommandConfig {
  const { loaded, options } = config;
  const warnings = [...loaded.warnings, ...(loaded.byCluster?.get(cluster)?.warnings ?? [])];
  return {
    ...config,
    loaded: { ...loaded, warnings, selected: { ...loaded.selected, cluster } },
    // One termination message covers all clusters. Without a file, suggested commands repeat only flags.
    options: { ...options, terminationMessage: undefined, ...(loaded.config.file === undefined && { cluster }) },
  };
}

/** Returns the one line that says what has happened to a cluster. */
function headlineOf(outcome: ClusterOutcome): string {
  if (outcome.kind === 'skipped') return `skipped, because ${outcome.reason}`;
  if (outcome.kind === 'failed') return outcome.failure.text.split('\n')[0]!.replace(/:$/, '');
  return outcome.result.summary?.line ?? `exit code ${outcome.exitCode}`;
}

// The three ways to print a command that covers all clusters. Each keeps only what it prints later.

interface View {
  /** Called before the work on a cluster starts. */
  begin?(name: string): void;
  /** Takes a warning or a note that the command prints while it works. */
  note(name: string, text: string): void;
  add(outcome: ClusterOutcome): void | Promise<void>;
  end(): void | Promise<void>;
}

function printClusterNote({ reporter }: WholeRun, name: string, text: string): void {
  reporter.progress.note(`cluster ${name}: ${text}`);
}

function headingOf(name: string): string {
  return `== cluster ${name}`;
}

/** Streams the document that docs/reference/json.md describes. */
function jsonView(run: WholeRun): View {
  const output = run.reporter.commandOutput();
  let separator = '{\n  "clusters": [';
  return {
    note: (name, text) => printClusterNote(run, name, text),
    async add(outcome) {
      const entry = jsonText({ cluster: outcome.name, exitCode: outcome.exitCode, ...documentOf(outcome) });
      await output.write(`${separator}\n    ${entry.replaceAll('\n', '\n    ')}`);
      separator = ',';
    },
    end: () => output.write('\n  ]\n}\n'),
  };
}

function documentOf(outcome: ClusterOutcome): object {
  if (outcome.kind === 'skipped') return { notRun: outcome.reason };
  return (outcome.kind === 'failed' ? outcome.failure.json : outcome.result.json) as object;
}

/** Prints the whole output of each cluster as soon as it is done, and then names those that failed. */
function eachView(run: WholeRun): View {
  const { output } = run.request;
  const failed: { readonly name: string; readonly exitCode: number }[] = [];
  let total = 0;
  /** After a signal, the remaining clusters appear only in the last line. */
  let isStarted = false;
  return {
    begin(name) {
      isStarted = !run.signal.aborted;
      if (isStarted) output.out(`${total === 0 ? '' : '\n'}${headingOf(name)}`);
    },
    note: (name, text) => printClusterNote(run, name, text),
    add(outcome) {
      const { name, exitCode, reporter } = outcome;
      total += 1;
      if (exitCode !== 0) failed.push({ name, exitCode });
      if (!isStarted) return;
      if (outcome.kind === 'failed') reporter.printFailure(outcome.failure);
      else output.out(reporter.render(outcome.kind === 'skipped' ? headlineOf(outcome) : outcome.result.text));
    },
    end() {
      if (failed.length === 0) return;
      const groups = Map.groupBy(worstFirst(failed.map((each) => ({ ...each, state: 'bad' }))), ({ exitCode }) => exitCode);
      const parts = Array.from(groups, ([exitCode, group]) => `${group.map(({ name }) => name).join(', ')} (${exitText(exitCode)})`);
      output.err(`${output.style('red', 'error:')} ${failed.length} of ${total} clusters did not succeed: ${parts.join('; ')}`);
    },
  };
}

function exitText(exitCode: number): string {
  return exitCode === ERRORS.interrupted.exit ? 'interrupted' : `exit code ${exitCode}`;
}

interface Row {
  readonly name: string;
  readonly exitCode: number;
  readonly state: ClusterState;
  readonly label: string;
  readonly line: string;
  /** Already rendered, so that the facts behind it can be freed. */
  readonly details: string;
}

const COLUMNS: readonly Column<Row>[] = [
  { title: 'CLUSTER', value: 'name' },
  { title: 'STATE', value: 'label' },
  { title: 'SUMMARY', wrap: true, value: 'line' },
];

const COLORS = { bad: 'red', warn: 'yellow', unknown: 'yellow', ok: 'green' } as const;

/** Prints a line for each cluster, the worst first. Details and notes follow. */
function overviewView(run: WholeRun, footer: Text, verdicts: Coverage['verdicts']): View {
  const { reporter, request } = run;
  const rows: Row[] = [];
  const notes: (readonly [name: string, text: string])[] = [];
  return {
    note: (name, text) => void notes.push([name, text]),
    add: (outcome) => void rows.push(rowOf(outcome, verdicts)),
    end() {
      const sorted = worstFirst(rows);
      request.output.out(reporter.render([table(COLUMNS, sorted), footer]));
      for (const { name, state, details } of sorted.filter((row) => row.details !== '')) {
        const heading = headingOf(name);
        request.output.out(`\n${reporter.render(colored(COLORS[state], heading, heading))}\n${details}`);
      }
      for (const [name, text] of notes) printClusterNote(run, name, text);
    },
  };
}

function rowOf(outcome: ClusterOutcome, verdicts: Coverage['verdicts']): Row {
  const { name, exitCode, reporter } = outcome;
  const line = headlineOf(outcome);
  const row = (state: ClusterState, details = ''): Row => ({ name, exitCode, line, state, label: verdicts?.[state] ?? state, details });
  if (outcome.kind === 'skipped') return { ...row('ok'), label: 'skipped' };
  if (exitCode === ERRORS.interrupted.exit) return row('unknown');
  if (outcome.kind === 'failed')
    return row(verdicts === undefined ? 'bad' : 'unknown', `error: ${reporter.suggestions.addFlags(outcome.failure.text)}`);
  const { summary, text } = outcome.result;
  const state = summary?.state ?? (exitCode === 0 ? 'ok' : 'bad');
  return row(state, state === 'ok' && verdicts === undefined ? '' : reporter.render(summary?.details ?? text));
}
