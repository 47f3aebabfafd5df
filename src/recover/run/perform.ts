/** Runs the confirmed steps of a recovery or a repair on this host, and keeps its journal. */
import type { DataPaths } from '../../data-dir/data-dir.ts';
import { errorDetails } from '../../errors.ts';
import type { ProcedureOutcome } from '../../member/procedure.ts';
import type { ReplaceTask } from '../../member/replace/replace.ts';
import type { LossAccount } from '../../restore/loss/account/types.ts';
import { saveWarningsOf } from '../../restore/loss/save-command.ts';
import { maximum } from '../../util/values.ts';
import type { RecoverContext } from '../context.ts';
import { hasStoppedHost } from '../decide/progress.ts';
import { checkHost } from '../host/local-member.ts';
import type { LocalMember } from '../host/types.ts';
import { retireJournal, type SavedJournal, saveJournal } from '../journal.ts';
import { gathered, type Readings } from '../plan.ts';
import type { Replacement } from '../repair.ts';
import { describeEtcdState, HostStateError, withHostState } from '../steps.ts';
import { despiteHangup, type RecoveryStep, runSteps } from './runner.ts';

/** One run of `recover` on this host, after its decision. */
export interface HostRun {
  readonly context: RecoverContext;
  /** As it is now. */
  readonly member: LocalMember;
  /** Of the last recovery or join on this host. */
  readonly journal: SavedJournal | undefined;
  /** The binary of a bare process, or a copy of a container's. */
  readonly ownEtcd?: string | undefined;
  readonly readings: Readings;
  readonly stepProgress: RecoverContext['progress'];
}

/** What each mode has for its screen. Nothing has been changed yet. */
export interface PreparedRun {
  readonly loss: LossAccount;
  readonly steps: readonly { readonly name: string; readonly title: string }[];
}

/**
 * Runs the steps that are left. A new journal replaces that of the last run.
 * A failure leaves the finished steps in place, so that the same command can resume. `--undo` reverts them.
 * @param loss what the operator has seen
 */
export async function perform<Journal extends SavedJournal>(
  { context, journal: last, stepProgress }: HostRun,
  journal: Journal,
  steps: readonly RecoveryStep<Journal>[],
  loss: LossAccount,
): Promise<ProcedureOutcome> {
  if (last !== undefined && last !== journal) {
    journal.wasStopped = hasStoppedHost(last);
    await retireJournal(last);
  }
  journal.loss = loss;
  journal.flags ??= context.flagsFor?.(['recover']);
  const target = { name: journal.member.name, journal, save: saveJournal };
  return runSteps(steps, target, { ...context, progress: stepProgress }).catch(async (error: unknown) => {
    throw await withHostState(error, journal.member, journal, true);
  });
}

/**
 * Adds the command that saves the writes which only the moved data has. It is no note of a step, because a resume skips
 * the steps that are done.
 */
export function withSaveCommand(
  outcome: ProcedureOutcome,
  loss: LossAccount,
  moved: DataPaths | undefined,
  keptData = 'the recovered data',
): ProcedureOutcome {
  return { ...outcome, warnings: [...outcome.warnings, ...saveWarningsOf(loss.givenUp, moved, keptData)] };
}

/** The caller closes the task. */
export async function prepareRepair(host: HostRun): Promise<Replacement & { readonly warnings: readonly string[] }> {
  const { context, member, journal, readings } = host;
  const { request, task } = gathered(readings, 'replacement');
  const { quorum, memberResponses } = gathered(readings, 'situation');
  const sizes = (quorum?.view.members ?? []).map(({ status }) => status?.dbSize ?? 0);
  const warnings = await checkHost(member, { joins: true, databaseBytes: maximum([0, ...sizes]), memberResponses }, context).catch(
    async (error: unknown) => {
      await task.close();
      throw error;
    },
  );
  const run: ReplaceTask['run'] = async (events) => {
    const outcome = await despiteHangup(() => task.run(events), context.signal).catch(async (error: unknown) => {
      // A member that was removed cannot return, so a repair has no undo.
      const { code, message, hint = 'run the same command again to continue' } = errorDetails(error);
      throw new HostStateError(code, `${message}; ${await describeEtcdState(member)}`, { hint, cause: error });
    });
    // The member of the last run is gone, so that run cannot be undone any more.
    if (journal !== undefined) await retireJournal(journal);
    return outcome;
  };
  return { request, task: { ...task, run }, warnings };
}
