/** The one runner of hosts and pods: runs the steps that a journal has not recorded yet, and records each. */
import type { JobContext } from '../../context.ts';
import { type DueStep, type ProcedureOutcome, runProcedure, type StepNote } from '../../member/procedure.ts';
import { crashPoint } from '../../util/runtime/crash-points.ts';
import type { RecoverContext } from '../context.ts';
import { WAITING_STEP } from '../decide/progress.ts';
import type { RecoveryStepName, RunProgress } from '../decide/types.ts';

export interface StepWork<Journal, Context = RecoverContext> {
  /** In the imperative, for the screen. */
  readonly title: string;
  /** It runs again if the process is killed before the journal has recorded it. */
  readonly run: (journal: Journal, context: Context) => Promise<readonly StepNote[]>;
}

export interface RecoveryStep<Journal, Context = RecoverContext> extends StepWork<Journal, Context> {
  readonly name: RecoveryStepName;
}

export interface RunTarget<Journal> {
  /** The member or the StatefulSet. */
  readonly name: string;
  readonly journal: Journal;
  readonly save: (journal: Journal) => Promise<void>;
}

/** Returns the steps that are not done yet, in this order. */
export function stepsOf<Name extends RecoveryStepName, Journal, Context = RecoverContext>(
  order: readonly Name[],
  work: Readonly<Record<NoInfer<Name>, StepWork<Journal, Context>>>,
  done: readonly RecoveryStepName[],
): RecoveryStep<Journal, Context>[] {
  return order.filter((name) => !done.includes(name)).map((name) => ({ name, ...work[name] }));
}

/** @throws WardenError the error of a step; the same command resumes from that step */
export async function runSteps<Journal extends RunProgress, Context extends Pick<JobContext, 'signal' | 'progress' | 'logger'>>(
  steps: readonly RecoveryStep<Journal, Context>[],
  { name: subject, journal, save }: RunTarget<Journal>,
  context: Context,
): Promise<ProcedureOutcome> {
  const run = async (step: RecoveryStep<Journal, Context>): Promise<readonly StepNote[]> => {
    context.progress({ step: step.name, subject, message: step.title });
    if (step.name !== WAITING_STEP && journal.wasStopped !== true) {
      journal.wasStopped = true;
      await save(journal);
    }
    const notes = await despiteHangup(() => step.run(journal, context), context.signal);
    crashPoint(`recover-${step.name}`);
    journal.done.push(step.name);
    await save(journal);
    return notes;
  };
  const next = (): Promise<DueStep<string> | undefined> => {
    const step = steps.find(({ name }) => !journal.done.includes(name));
    return Promise.resolve(step && { kind: step.name, member: subject, run: () => run(step) });
  };
  const isUndo = journal.state === 'undoing';
  await save(journal);
  const outcome = await runProcedure({ name: isUndo ? 'undo of the recovery' : 'recovery', next }, context);
  journal.state = isUndo ? 'undone' : 'finished';
  await save(journal);
  return outcome;
}

/** A terminal that closes sends SIGHUP to the whole process group, which also ends a `systemctl` that the work is waiting for. */
export async function despiteHangup<T>(work: () => Promise<T>, signal: AbortSignal): Promise<T> {
  let hangups = 0;
  const count = (): void => void hangups++;
  process.on('SIGHUP', count);
  try {
    for (;;) {
      const before = hangups;
      try {
        return await work();
      } catch (error) {
        if (hangups === before || signal.aborted) throw error;
      }
    }
  } finally {
    process.off('SIGHUP', count);
  }
}
