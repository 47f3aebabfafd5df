/** Replaces a member in a loop: probe, derive the next step, and execute it. */
import { WardenError } from '../../errors.ts';
import { stopIfRefused } from '../rules.ts';
import { executeStep } from './actions.ts';
import { nextStep } from './next-step.ts';
import { doneText } from './step-text.ts';
import { nameOf } from './subject.ts';
import type { StepContext } from './step-context.ts';
import type { ReplaceState, StepKind } from './types.ts';

export interface StepDone {
  readonly step: StepKind;
  readonly message: string;
  readonly tookMs: number;
}

export interface ReplaceOutcome {
  readonly steps: readonly StepDone[];
  readonly warnings: readonly string[];
  readonly state: ReplaceState;
}

const MAX_STEP_ATTEMPTS = 3;

/** @throws WardenError the error of a step; the same command resumes from that step */
export async function runReplace(run: StepContext, onStep: (step: StepDone) => void): Promise<ReplaceOutcome> {
  const { signal } = run.context;
  const steps: StepDone[] = [];
  const warnings: string[] = [];
  for (;;) {
    const state = await run.probe(signal);
    const step = nextStep(state);
    const name = nameOf(state);
    const gates = run.gates(state);
    if (step === undefined) {
      stopIfRefused(gates);
      throw new WardenError('member-missing', `the peer URLs of ${name} are unknown`, { hint: 'add --peer-urls' });
    }
    if (step.kind === 'done') {
      await run.recordStore.clear(signal);
      return { steps, warnings, state };
    }
    // After the removal, the remaining steps only repair the cluster.
    const changesList = step.kind === 'move-leader' || step.kind === 'remove' || step.kind === 'add';
    stopIfRefused(gates.filter(({ rule }) => changesList || rule === 'wrong-data'));
    if (steps.filter((one) => one.step === step.kind).length >= MAX_STEP_ATTEMPTS)
      throw new WardenError('surprise', `the step ${step.kind} was completed ${MAX_STEP_ATTEMPTS} times, and is due again`, {
        hint: 'another process or operator is undoing it: check the member list, and what starts etcd on that member',
      });
    const started = performance.now();
    const notes = await executeStep(step, state, run).catch((error: unknown) => {
      throw signal.aborted ? interrupted(signal.reason, name) : error;
    });
    const message = [doneText(step, name), ...notes.map((note) => (typeof note === 'string' ? note : note.warning))].join('; ');
    warnings.push(...notes.flatMap((note) => (typeof note === 'string' ? [] : [note.warning])));
    const done: StepDone = { step: step.kind, message, tookMs: Math.round(performance.now() - started) };
    steps.push(done);
    run.logger.info({ member: name, step: step.kind, tookMs: done.tookMs }, message);
    run.context.progress({ step: step.kind, subject: name, message, finished: true });
    onStep(done);
  }
}

function interrupted(reason: unknown, name: string): WardenError {
  const stopped = reason instanceof Error ? reason.message : 'stopped';
  return new WardenError('interrupted', `${stopped} during the replacement of ${name}`, {
    hint: 'run the same command again to continue',
    cause: reason,
  });
}
