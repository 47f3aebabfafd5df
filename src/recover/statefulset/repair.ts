/** Replaces the member of one pod, in a cluster that has a quorum. As on a host, the cluster keeps the progress. */
import { errorDetails, WardenError } from '../../errors.ts';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import type { LossAccount } from '../../restore/loss/account/types.ts';
import type { ProcedureOutcome } from '../../member/procedure.ts';
import { isOnReadableDisk } from '../decide/pods/loss.ts';
import { needsNewPvc } from '../decide/pods/volumes.ts';
import type { AbandonedData } from './export.ts';
import { examinedOf, openHelper, readVerdictInput } from './plan.ts';
import { conditionOf, type ExaminedPod, type PodState, readPodStates } from './pod-state.ts';
import { createPvcs, recreatePod, releaseClaims, retainVolumes, waitUntil } from './pods.ts';
import type { Session } from './session.ts';
import { whileStarting } from './start-watch.ts';

const SCHEDULING_TIMEOUT_MS = 5 * 60_000;
const CONTINUE = 'run the same command again to continue';

interface Replaced extends ProcedureOutcome {
  /** Where the old data is, if it can be read. */
  readonly setAside: DataPaths | undefined;
}

export interface Repaired extends Replaced {
  /** The PersistentVolumes of a lost member, which were released but not deleted. */
  readonly retained: readonly string[];
}

/** @param loss the account that the operator has seen */
export async function repairPod(session: Session, pod: ExaminedPod, pods: readonly ExaminedPod[], loss: LossAccount): Promise<Repaired> {
  const repaired = await replaceOnUsableVolume(session, pod, pods, loss).catch((error: unknown) => {
    // A member that was removed cannot return, so a repair has no undo.
    const { code, message, hint = CONTINUE } = errorDetails(error);
    throw new WardenError(code, `${message}; ${pod.name} is not replaced yet`, { hint: code === 'interrupted' ? CONTINUE : hint });
  });
  // A member of the last recovery is gone, so that cannot be undone any more.
  if (session.journal !== undefined) await session.store.retire(session.journal);
  return repaired;
}

/** @param isResumed an earlier run may have moved the data, which the account of this one then lacks */
export function abandonedByRepair({ setAside }: Repaired, claim: string, loss: LossAccount, isResumed: boolean): AbandonedData[] {
  const writes = loss.givenUp.find(isOnReadableDisk);
  const mayHaveWrites = writes !== undefined || isResumed;
  if (setAside === undefined || !mayHaveWrites) return [];
  return [{ ...setAside, claim, certainty: writes?.certainty ?? 'unknown' }];
}

async function replaceOnUsableVolume(
  session: Session,
  given: ExaminedPod,
  pods: readonly ExaminedPod[],
  loss: LossAccount,
): Promise<Repaired> {
  if (!needsNewPvc(given)) return { ...(await replace(session, given, pods, loss)), retained: [] };
  const retained = await renewPvc(session, given);
  const pod = await waitUntilScheduled(session, given);
  const current = pods.map((each) => (each === given ? pod : each));
  return { ...(await replace(session, pod, current, loss)), retained };
}

async function replace(session: Session, pod: ExaminedPod, pods: readonly ExaminedPod[], loss: LossAccount): Promise<Replaced> {
  const { kubectl, set, helpers, signal } = session;
  // The rules are checked again, on the volume that the pod has now.
  const input = await readVerdictInput(session, pod, pods, []);
  const helper = await openHelper(session, pod);
  const started = await helpers.run(helper, 'startReplace', { ...input, loss });
  const setAside = await helpers.run(helper, 'locateReplacedData', {});
  if (started.isFinished) return { steps: started.steps, warnings: started.warnings, setAside };

  await helpers.close([pod]);
  // A new pod has no restart backoff. But the hook of some charts would remove the new member.
  if (set.container.lifecycle?.preStop === undefined) await recreatePod(kubectl, pod.member, signal);
  const spare = await helpers.spare(pod.member);
  const rest = await whileStarting(session, [pod.member], (watched) => helpers.run(spare, 'finishReplace', loss, watched));
  return { steps: [...started.steps, ...rest.steps], warnings: rest.warnings, setAside };
}

/** @returns the PersistentVolumes that are kept */
async function renewPvc({ kubectl, set, helpers, signal, progress }: Session, pod: ExaminedPod): Promise<string[]> {
  progress({ step: 'replace-claims', message: `creating the PVC ${pod.claim} anew` });
  await helpers.close([pod], signal, '--wait=false');
  const isLost = pod.volume.kind === 'unknown';
  const retained = isLost ? await retainVolumes(kubectl, pod.claims, signal) : [];
  if (isLost) await releaseClaims(kubectl, pod, signal);
  await createPvcs(kubectl, set, pod.member, signal);
  return retained;
}

/** The etcd pod comes before its helper, because it decides where a new volume is created. */
async function waitUntilScheduled(
  { kubectl, set, timeoutMs = SCHEDULING_TIMEOUT_MS, signal }: Session,
  pod: ExaminedPod,
): Promise<ExaminedPod> {
  let state: PodState = pod;
  const isScheduled = async (): Promise<boolean> => {
    [state = pod] = await readPodStates(kubectl, set, [pod.member], signal);
    return state.node !== undefined && state.volume === undefined;
  };
  if (await waitUntil(isScheduled, timeoutMs, signal)) return examinedOf(state, { volume: { kind: 'empty' }, moved: [] });
  const reason = conditionOf(state.pod, 'PodScheduled', 'message') || 'it has no pod';
  throw new WardenError('timeout', `${pod.name} is not scheduled: ${reason}`);
}
