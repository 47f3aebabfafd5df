/** Replaces a member in a loop: probe, derive the next step, and execute it. */
import { WardenError } from '../../errors.ts';
import { type DueStep, type ProcedureOutcome, runProcedure, type StepDone } from '../procedure.ts';
import { stopIfRefused } from '../rules.ts';
import { executeStep } from './actions.ts';
import { nextStep } from './next-step.ts';
import { doneText } from './step-text.ts';
import { nameOf } from './subject.ts';
import type { StepContext } from './step-context.ts';
import type { ReplaceState, StepKind } from './types.ts';

export interface ReplaceOutcome extends ProcedureOutcome<StepKind> {
  readonly state: ReplaceState;
}

/** @throws WardenError the error of a step; the same command resumes from that step */
export async function runReplace(run: StepContext, onStep: (step: StepDone<StepKind>) => void): Promise<ReplaceOutcome> {
  const { signal } = run.context;
  let last: ReplaceState | undefined;
  async function next(): Promise<DueStep<StepKind> | undefined> {
    const state = (last = await run.probe(signal));
    const step = nextStep(state);
    const member = nameOf(state);
    const gates = run.gates(state);
    if (step === undefined) {
      stopIfRefused(gates);
      throw new WardenError('member-missing', `the peer URLs of ${member} are unknown`, { hint: 'add --peer-urls to `member replace`' });
    }
    if (step.kind === 'done') return undefined;
    // After the removal, the remaining steps only repair the cluster.
    const changesList = step.kind === 'move-leader' || step.kind === 'remove' || step.kind === 'add';
    stopIfRefused(gates.filter(({ rule }) => changesList || rule === 'wrong-data'));
    return { kind: step.kind, member, run: async () => [doneText(step, member), ...(await executeStep(step, state, run))] };
  }
  const outcome = await runProcedure({ name: 'replacement', next }, { ...run.context, logger: run.logger }, onStep);
  await run.recordStore.clear(signal);
  return { ...outcome, state: last! };
}
