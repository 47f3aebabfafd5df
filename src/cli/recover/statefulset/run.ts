/** Prepares and runs the steps of a rebuild or an undo, and records each in the journal. */
import { asError, errorDetails, ERRORS, WardenError } from '../../../errors.ts';
import { partOf } from '../../../kubernetes/manifest-draft.ts';
import { type ProcedureOutcome, runProcedure } from '../../../member/procedure.ts';
import { isPaused, labelOf, setPaused } from '../../../recover/statefulset/gitops.ts';
import type { PodJournal } from '../../../recover/statefulset/journal.ts';
import type { PodRun, PodStep } from '../../../recover/statefulset/steps.ts';
import { type GitOps, gitOpsOf } from '../../../restore/plan/statefulset/gitops.ts';
import { crashPoint } from '../../../runtime/crash-points.ts';
import type { Examined } from './examine.ts';
import type { Session } from './session.ts';

export async function openRun(session: Session, pods: readonly Examined[]): Promise<PodRun & { readonly warnings: readonly string[] }> {
  const { kubectl, set, helpers, store, invocation } = session;
  const { signal, progress, now } = invocation.context;
  const gitOps: GitOps[] = [];
  const warnings: string[] = [];
  for (const each of gitOpsOf(set.object)) {
    const paused = await isPaused(kubectl, each, signal);
    if (paused === false) await setPaused(kubectl, each, true, signal, true);
    if (paused !== undefined) gitOps.push(each);
    else warnings.push(`${labelOf(each)} manages the StatefulSet, but cannot be read in this context: pause it first`);
  }
  if (set.isBitnami && partOf(set.container, 'lifecycle', 'preStop') !== undefined)
    warnings.push(
      'with a quorum, a pod of this chart removes its member when it stops. After `--undo`, `recover` may have to add them again',
    );
  return {
    kubectl,
    set,
    helpers,
    pods,
    gitOps,
    earlier: session.journal,
    signal,
    progress,
    now,
    save: (journal) => store.save(journal),
    warnings,
  };
}

/** Every failure says whether the pods are stopped, and how to go on. */
export async function perform(
  { store, invocation: { context }, set }: Session,
  journal: PodJournal,
  steps: readonly PodStep[],
): Promise<ProcedureOutcome> {
  const left = [...steps];
  const run = async ({ name, title, run: work }: PodStep): ReturnType<PodStep['run']> => {
    context.progress({ step: name, message: title });
    const notes = await work(journal);
    crashPoint(`recover-${name}`);
    journal.done.push(name);
    await store.save(journal);
    return notes;
  };
  const next = (): ReturnType<Parameters<typeof runProcedure>[0]['next']> => {
    const step = left.shift();
    return Promise.resolve(step && { kind: step.name, member: set.name, run: () => run(step) });
  };
  const isUndo = journal.state === 'undoing';
  try {
    await store.save(journal);
    const outcome = await runProcedure({ name: isUndo ? 'undo of the recovery' : 'recovery', next }, context);
    journal.state = isUndo ? 'undone' : 'finished';
    await store.save(journal);
    return outcome;
  } catch (error) {
    const { code, message, hint } = errorDetails(context.signal.aborted ? context.signal.reason : error);
    const state = stateAfter(journal, steps[steps.length - left.length - 1]?.name);
    const ways = isUndo
      ? 'Run `etcd-warden recover --undo` again to continue'
      : 'Run the same command again to continue, or `etcd-warden recover --undo` to go back';
    // Exit code 14 promises that nothing was changed.
    throw new WardenError(
      ERRORS[code].exit === ERRORS.refused.exit ? 'surprise' : code,
      `${message}; ${state}, and the recovery is unfinished`,
      {
        hint: [code === 'interrupted' ? undefined : hint, ways].filter(Boolean).join('. '),
        cause: asError(error).cause,
      },
    );
  }
}

/** @param failed the step that was running */
function stateAfter({ done, state }: PodJournal, failed: string | undefined): string {
  const [stop, start] = ['stop-etcd', 'start-etcd'].map((name) => (state === 'undoing' ? `undo-${name}` : name)) as [string, string];
  if (done.includes(start)) return 'the etcd pods were started';
  if (failed === stop || failed === start) return 'the etcd pods may be STOPPED';
  return done.includes(stop) ? 'the etcd pods are STOPPED' : 'this run has stopped no pod';
}
