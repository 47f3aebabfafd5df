import { asError } from '../../errors.ts';
import type { JobKind, JobResult } from '../jobs/registry.ts';

/** Collects how the jobs of one cluster ended. */
export class JobResults {
  readonly #ended: { readonly kind: JobKind; readonly result: unknown }[] = [];

  /** Waits for the job, and keeps its result or its error. Never rejects. */
  async collect(kind: JobKind, job: Promise<unknown>): Promise<void> {
    const result = await job.catch(asError);
    this.#ended.push({ kind, result });
  }

  /** Returns results and errors, oldest first. */
  all<Kind extends JobKind>(kind: Kind): (JobResult<Kind> | Error)[] {
    return this.#ended.filter((job) => job.kind === kind).map(({ result }) => result as JobResult<Kind> | Error);
  }

  last<Kind extends JobKind>(kind: Kind): JobResult<Kind> | Error | undefined {
    return this.all(kind).at(-1);
  }

  results<Kind extends JobKind>(kind: Kind): JobResult<Kind>[] {
    return this.all(kind).filter((result): result is JobResult<Kind> => !(result instanceof Error));
  }

  errors(kind: JobKind): Error[] {
    return this.all(kind).filter((result) => result instanceof Error);
  }
}
