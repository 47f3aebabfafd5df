/** Runs the steps that a journal has not recorded yet, with the runner of `member replace`. */
import { errorDetails, ERRORS, WardenError } from '../errors.ts';
import { type DueStep, type ProcedureOutcome, runProcedure, type StepNote } from '../member/procedure.ts';
import { crashPoint } from '../runtime/crash-points.ts';
import type { RecoverContext } from './context.ts';
import { controlKubelet } from '../platform/service/static-pods.ts';
import { serviceOf, START_TIMEOUT_MS, startClients, stopClients } from './host/service.ts';
import type { LocalMember } from './host/types.ts';
import { hasStoppedHost, type Journal, saveJournal } from './journal.ts';
import { waitForApiServer } from './kubeadm/api-server.ts';

export interface RecoveryStep {
  /** JSON and the journal contain it. A restore plan has the same name for the same step. */
  readonly name: string;
  /** In the imperative, for the question. */
  readonly title: string;
  /** It runs again if the process is killed before the journal has recorded it. */
  run(journal: Journal, context: RecoverContext): Promise<readonly StepNote[]>;
}

export function remainingOf(steps: readonly RecoveryStep[], journal: Pick<Journal, 'done'> | undefined): RecoveryStep[] {
  return steps.filter(({ name }) => journal?.done.includes(name) !== true);
}

/** @throws WardenError the error of a step; the same command resumes from that step */
export async function runSteps(steps: readonly RecoveryStep[], journal: Journal, context: RecoverContext): Promise<ProcedureOutcome> {
  await saveJournal(journal);
  const member = journal.member.name;
  const run = async (step: RecoveryStep): Promise<readonly StepNote[]> => {
    context.progress({ step: step.name, subject: member, message: step.title });
    const notes = await step.run(journal, context).catch((error: unknown) => {
      throw withResumeHint(error, journal);
    });
    crashPoint(`recover-${step.name}`);
    journal.done.push(step.name);
    await saveJournal(journal);
    return notes;
  };
  const next = (): Promise<DueStep<string> | undefined> => {
    const [step] = remainingOf(steps, journal);
    return Promise.resolve(step && { kind: step.name, member, run: () => run(step) });
  };
  return runProcedure({ name: journal.state === 'undoing' ? 'undo of the recovery' : 'recovery', next }, context);
}

/** Exit code 14 promises that nothing was changed, and the operator must learn that etcd is down. */
function withResumeHint(error: unknown, journal: Journal): unknown {
  if (!(error instanceof Error)) return error;
  const { code, hint } = errorDetails(error);
  const isStopped = journal.state === 'running' && hasStoppedHost(journal);
  if (hint !== undefined && (!isStopped || code === 'timeout')) return error;
  const next = `${isStopped ? 'The recovery on this host is unfinished: run' : 'Run'} the same command again to continue${isStopped ? ', or `etcd-warden recover --undo`' : ''}`;
  const changed = isStopped && ERRORS[code].exit === ERRORS.refused.exit ? 'surprise' : code;
  return new WardenError(changed, error.message, { hint: hint === undefined ? next : `${hint}. ${next}`, cause: error.cause });
}

/** @param prefix distinguishes the steps of an undo, which are in the same journal */
export function stopSteps({ label, pods, dependents }: LocalMember, prefix = ''): RecoveryStep[] {
  const clients: RecoveryStep = {
    name: `${prefix}stop-clients`,
    title: 'stop the control plane of this host',
    async run({ member }, { signal }) {
      await stopClients(member, signal);
      return [`stopped ${pods.join(', ')}`];
    },
  };
  const all = [label, ...dependents].join(', ');
  const etcd: RecoveryStep = {
    name: `${prefix}stop-etcd`,
    title: `stop ${all}`,
    async run({ member }, { signal }) {
      await serviceOf(member).stop(signal);
      return [`stopped ${all}`];
    },
  };
  return pods.length > 0 ? [clients, etcd] : [etcd];
}

export function startClientsSteps({ pods, dependents }: LocalMember, prefix = ''): RecoveryStep[] {
  const step: RecoveryStep = {
    name: `${prefix}start-clients`,
    title: `start ${pods.length > 0 ? 'the control plane of this host' : dependents.join(', ')}`,
    async run({ member }, { signal }) {
      await startClients(member, signal);
      return [`started ${[...pods, ...dependents].join(', ')}`];
    },
  };
  return pods.length + dependents.length > 0 ? [step] : [];
}

/** The kubelet may have listed its pods from an API server of the old cluster. Its restart restarts no pod. */
export function readySteps({ pods }: LocalMember): RecoveryStep[] {
  const step: RecoveryStep = {
    name: 'restart-kubelet',
    title: 'wait for the API server, and restart the kubelet',
    async run(_, { signal }) {
      await waitForApiServer({ timeoutMs: START_TIMEOUT_MS, signal });
      await controlKubelet('restart', signal);
      return ['the API server is ready, and the kubelet was restarted'];
    },
  };
  return pods.includes('kube-apiserver') ? [step] : [];
}
