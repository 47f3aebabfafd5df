/** Writes the files that report on an unattended run, if it fails before its backup starts. Nobody reads its output. */
import { parseArgs } from 'node:util';
import { UNNAMED_CLUSTER } from '../config/options/cluster.ts';
import { ConfigError } from '../config/load/problems.ts';
import { asError } from '../errors.ts';
import { NAME } from '../format/object-keys.ts';
import { type Output, printNote } from './output/terminal.ts';

interface ReportFlags {
  readonly metricsFile?: string | undefined;
  readonly terminationMessage?: string | undefined;
  readonly cluster?: string | undefined;
}

/** Finds the flags even in a command line that is invalid. */
export function reportFlagsOf(argv: readonly string[], env: NodeJS.ProcessEnv): ReportFlags {
  const valueOf = (name: string): string | undefined => {
    // Each flag is parsed alone, so that one without a value cannot swallow another.
    const value = parseArgs({ args: argv, options: { [name]: { type: 'string' } }, strict: false }).values[name];
    return typeof value === 'string' && !value.startsWith('-') ? value : undefined;
  };
  return {
    metricsFile: valueOf('metrics-file'),
    terminationMessage: valueOf('termination-message'),
    cluster: valueOf('cluster') ?? env['ETCD_WARDEN_CLUSTER'],
  };
}

/** Never rejects, because the failure itself matters more. */
export async function recordEarlyFailure(
  failure: Error,
  { metricsFile, terminationMessage, cluster }: ReportFlags,
  output: Output,
): Promise<void> {
  const note = (thrown: unknown): void => printNote(output, asError(thrown).message);
  if (terminationMessage !== undefined) {
    const { writeTerminationMessage } = await import('./report-files.ts');
    await writeTerminationMessage(terminationMessage, failure).catch(note);
  }
  if (metricsFile !== undefined) {
    const { writeEarlyFailureMetrics } = await import('./backup-metrics.ts');
    await writeEarlyFailureMetrics(metricsFile, likelyClusterOf(cluster, failure), failure).catch(note);
  }
}

function likelyClusterOf(selected: string | undefined, failure: Error): string {
  const problems = failure instanceof ConfigError ? failure.problems : [];
  const withProblems = problems.map(({ path }) => /^clusters\.([^.]+)/.exec(path)?.[1]);
  return [selected, ...withProblems].find((name) => name !== undefined && NAME.test(name)) ?? UNNAMED_CLUSTER;
}
