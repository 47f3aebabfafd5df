/** Runs an advisory step of a backup, and turns its failure into a warning. */
import { type Advice, type AdvisoryStep, runAdvisory } from '../advisory.ts';
import type { BackupRun } from './backup-run.ts';

/** The share of the remaining `backup.timeout` that one step may use. After a hung step, there must be time to publish. */
const MAX_TIME_SHARE = 0.25;

/** @throws only when the signal of the run aborts */
export async function advise<Step extends AdvisoryStep, Answer>(
  run: BackupRun,
  step: Step,
  work: (signal: AbortSignal) => Promise<Answer>,
): Promise<Advice<Step, Answer>> {
  const advice = await runAdvisory(step, { signal: run.context.signal, maxMs: MAX_TIME_SHARE * remainingMs(run) }, work);
  if (advice.kind === 'failed') run.warn(advice.warning.code, advice.warning.message);
  return advice;
}

/** Returns the time until `backup.timeout`. */
export function remainingMs({ cluster, startedMs }: BackupRun): number {
  return Math.max(0, startedMs + cluster.backup.timeoutMs - performance.now());
}
