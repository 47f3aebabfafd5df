/** Runs the confirmed steps on this host, and keeps its journal. */
import type { DataPaths } from '../../data-dir/data-dir.ts';
import type { LossAccount } from '../../restore/loss/account/types.ts';
import type { ProcedureOutcome } from '../../member/procedure.ts';
import { saveWarningsOf } from '../../restore/loss/copies.ts';
import type { RecoverContext } from '../context.ts';
import { hasStoppedHost } from '../decide/progress.ts';
import type { LocalMember } from '../host/types.ts';
import { retireJournal, type SavedJournal, saveJournal } from '../journal.ts';
import type { Readings } from '../plan.ts';
import { withHostState } from '../steps.ts';
import { type RecoveryStep, runSteps } from './runner.ts';

/** One run of `recover` on this host, after its decision. */
export interface HostRun {
  readonly context: RecoverContext;
  /** As it is now. */
  readonly member: LocalMember;
  /** Of the last recovery or join on this host. */
  readonly journal: SavedJournal | undefined;
  readonly readings: Readings;
  /** Receives the progress of the steps. */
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
