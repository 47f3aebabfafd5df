/** Runs a procedure of several steps. The next step is always derived anew, so the same command resumes after an interruption. */
import type { JobContext } from '../context.ts';
import { WardenError } from '../errors.ts';
import type { Logger } from '../telemetry/logger.ts';
import { pushAll } from '../util/values.ts';
import { memberText } from '../util/names.ts';

export interface StepDone<Kind extends string = string> {
  readonly step: Kind;
  readonly message: string;
  readonly tookMs: number;
}

/** A warning is repeated in the result of the procedure. */
export type StepNote = string | { readonly warning: string };

export interface DueStep<Kind extends string> {
  readonly kind: Kind;
  readonly member: string;
  /** @returns what was done */
  run(): Promise<readonly StepNote[]>;
}

export interface Procedure<Kind extends string> {
  /** Completes `during the ... of m1`. */
  readonly name: string;
  /** @returns undefined if nothing is left to do */
  next(): Promise<DueStep<Kind> | undefined>;
}

export interface ProcedureOutcome<Kind extends string = string> {
  readonly steps: readonly StepDone<Kind>[];
  readonly warnings: readonly string[];
}

const MAX_STEP_ATTEMPTS = 3;

/** @throws WardenError the error of a step; the same command resumes from that step */
export async function runProcedure<Kind extends string>(
  procedure: Procedure<Kind>,
  { signal, progress, logger }: Pick<JobContext, 'signal' | 'progress'> & { readonly logger: Logger },
  onStep?: (step: StepDone<Kind>) => void,
): Promise<ProcedureOutcome<Kind>> {
  const steps: StepDone<Kind>[] = [];
  const warnings: string[] = [];
  for (;;) {
    const due = await procedure.next();
    if (due === undefined) return { steps, warnings };
    const { kind, member } = due;
    if (steps.filter(({ step }) => step === kind).length >= MAX_STEP_ATTEMPTS)
      throw new WardenError('surprise', `the step ${kind} was completed ${MAX_STEP_ATTEMPTS} times, and is due again`, {
        hint: 'another process or operator is undoing it: check the member list, and what starts etcd on that member',
      });
    const started = performance.now();
    const notes = await due.run().catch((error: unknown) => {
      throw signal.aborted ? interrupted(signal.reason, `the ${procedure.name} of ${memberText(member)}`) : error;
    });
    // A step without a result had nothing to do.
    if (notes.length === 0) continue;
    const message = notes.map((note) => (typeof note === 'string' ? note : note.warning)).join('; ');
    const newWarnings = notes.flatMap((note) => (typeof note === 'string' ? [] : [note.warning]));
    pushAll(warnings, newWarnings);
    const done = { step: kind, message, tookMs: Math.round(performance.now() - started) };
    steps.push(done);
    logger.info({ member, step: kind, tookMs: done.tookMs }, message);
    progress({ step: kind, subject: member, message, finished: true });
    onStep?.(done);
  }
}

function interrupted(reason: unknown, what: string): WardenError {
  const stopped = reason instanceof Error ? reason.message : 'stopped';
  return new WardenError('interrupted', `${stopped} during ${what}`, { hint: 'run the same command again to continue', cause: reason });
}
