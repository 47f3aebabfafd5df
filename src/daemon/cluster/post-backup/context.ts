/** What the post-backup tasks share: their context, and how they run a job. */
import type { ClusterConfig } from '../../../config/types.ts';
import { WardenError, withRetryNote } from '../../../errors.ts';
import type { StoreNote } from '../../../store/types.ts';
import type { JobKind, JobRequest, JobResult } from '../../jobs/registry.ts';
import type { ClusterContext } from '../context.ts';

export interface TaskContext extends ClusterContext {
  /** A reload may change the configuration between two jobs. */
  readonly config: () => ClusterConfig;
  /** Logs each note about a store once, whichever task finds it. */
  readonly logNotes: (notes: readonly StoreNote[]) => void;
}

export function taskContextOf(context: ClusterContext, config: () => ClusterConfig): TaskContext {
  const logged = new Set<string>();
  const logNotes: TaskContext['logNotes'] = (notes) => {
    for (const { code, message } of notes) {
      if (!logged.has(message)) context.logger.warn({ code }, message);
      logged.add(message);
    }
  };
  return { ...context, config, logNotes };
}

/** Runs a job and logs its failure. @returns undefined if the job failed */
export async function runTaskJob<V extends JobKind>(
  { queue, logger }: ClusterContext,
  job: JobRequest & { readonly kind: V },
  onError?: (error: WardenError) => void,
): Promise<JobResult<V> | undefined> {
  const result = await queue.submit<V>(job).done;
  if (!(result instanceof WardenError)) return result;
  onError?.(result);
  if (result.code !== 'interrupted')
    logger.warn(
      { verb: job.kind, error: result },
      withRetryNote('a post-backup task failed', 'it will be retried, at the latest after the next backup', result),
    );
  return undefined;
}
