/** Runs a command on one of several clusters, as if `--cluster` had named it. */
import type { PlannedCluster } from '../../all-clusters/plan.ts';
import type { CommandResult } from '../command.ts';
import type { CommandConfig } from '../lifecycle/configure.ts';
import { causeOf, invoke } from '../lifecycle/invoke.ts';
import type { Reporter } from '../lifecycle/reporter.ts';
import type { CommandRequest } from '../lifecycle/request.ts';
import { type CommandFailure, describeFailure } from '../output/failure.ts';

/** A command that covers all clusters. */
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

export type ClusterOutcome = Ending & {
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
export async function runOnCluster(run: WholeRun, { name, notRun }: PlannedCluster, screen: ClusterScreen): Promise<ClusterOutcome> {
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
    // One termination message covers all clusters.
    options: { ...options, terminationMessage: undefined },
  };
}

/** Returns the one line that says what has happened to a cluster. */
export function headlineOf(outcome: ClusterOutcome): string {
  if (outcome.kind === 'skipped') return `skipped, because ${outcome.reason}`;
  if (outcome.kind === 'failed') return outcome.failure.text.split('\n')[0]!.replace(/:$/, '');
  return outcome.result.summary?.line ?? `exit code ${outcome.exitCode}`;
}
