/** Confirms and runs the repair of one pod, in a cluster that has a quorum. */
import { errorDetails, WardenError } from '../../../errors.ts';
import { partOf } from '../../../kubernetes/manifest-draft.ts';
import type { ProcedureOutcome } from '../../../member/procedure.ts';
import { conditionOf, readPodStates } from '../../../recover/statefulset/pod-state.ts';
import { createClaims, poll, recreatePod, releaseClaims, retainVolumes } from '../../../recover/statefulset/pods.ts';
import { command } from '../../../util/quote.ts';
import type { CommandResult } from '../../command.ts';
import { resultOf, type Screen } from '../call.ts';
import type { PodRepair } from './decide.ts';
import { decideOn, type Examined } from './examine.ts';
import { askAboutPods, checkNewClaims, needsNewClaim, placeOf, podsJson, podsText, retainedSteps, subjectOf } from './screen.ts';
import type { Session } from './session.ts';

const SCHEDULING_TIMEOUT_MS = 5 * 60_000;

export async function repairPod(session: Session, pods: readonly Examined[], pod: Examined, repair: PodRepair): Promise<CommandResult> {
  const { name, claim } = pod;
  const subject = subjectOf(session, repair.cluster, pod);
  const screen: Screen = {
    action: 'repair',
    headline: `Replace ${name} of cluster ${repair.cluster} in ${placeOf(session)}.`,
    facts: [
      ['found', [`cluster ${repair.clusterId} has a quorum`, podsText(pods)]],
      ['broken', repair.symptoms.length === 0 ? undefined : repair.symptoms],
    ],
    loss: repair.loss,
    warnings: [...repair.warnings, ...(await checkNewClaims(session, [pod]))],
    steps: [...(needsNewClaim(pod) ? [{ name: 'replace-claims', title: `create the PVC ${claim} anew` }] : []), ...repair.steps],
    json: { ...podsJson(session, pods), mustDeclareLost: pod.volume.kind === 'unknown' ? [name] : [] },
  };
  const answer = await askAboutPods(subject, screen, { what: `replace ${name}`, pods, touched: [pod] });
  if (!Array.isArray(answer)) return answer;
  const retained: string[] = [];
  const outcome = await replace(session, pods, pod, retained).catch((error: unknown) => {
    // A member that was removed cannot return, so a repair has no undo.
    const { code, message, hint = 'run the same command again to continue' } = errorDetails(error);
    throw new WardenError(code, `${message}; ${name} is not replaced yet`, { hint });
  });
  const others = pods.filter((other) => other !== pod && other.volume.kind !== 'data').map((other) => other.name);
  const again = {
    title: `repair ${others.join(', ')} too`,
    commands: [command('etcd-warden', 'recover', ...(session.invocation.context.flagsFor?.('recover') ?? []))],
  };
  return resultOf(subject, screen, outcome, {
    summary: `REPAIRED: ${name} was replaced, and is a member of cluster ${repair.clusterId} again.`,
    next: others.length === 0 ? [] : [again],
    later: retainedSteps(session, retained),
    kept: [],
    cleanUp: [],
    isPartial: false,
    json: { clusterId: repair.clusterId },
  });
}

async function replace(session: Session, pods: readonly Examined[], given: Examined, retained: string[]): Promise<ProcedureOutcome> {
  const { kubectl, set, helpers, invocation } = session;
  const pod = needsNewClaim(given) ? await renewClaim(session, given, retained) : given;
  // The rules are checked again, on the volume that the pod has now.
  const started = await decideOn(
    session,
    pod,
    pods.map((each) => (each === given ? pod : each)),
    true,
  );
  if (started.action !== 'repair') return { steps: [], warnings: [] };
  if (started.isFinished) return { steps: started.done, warnings: started.warnings };
  await helpers.close([pod]);
  // A new pod has no restart backoff. But the hook of some charts would remove the new member.
  if (partOf(set.container, 'lifecycle', 'preStop') === undefined) await recreatePod(kubectl, pod.member, invocation.context.signal);
  const rest = await helpers.run(await helpers.spare(pod.member), 'finishReplace', invocation.options.degraded === true);
  return { steps: [...started.done, ...rest.steps], warnings: rest.warnings };
}

/** The etcd pod comes first, because it decides where a new volume is created. */
async function renewClaim({ kubectl, set, helpers, invocation }: Session, pod: Examined, retained: string[]): Promise<Examined> {
  const { signal, progress } = invocation.context;
  progress({ step: 'replace-claims', message: `creating the PVC ${pod.claim} anew` });
  await helpers.close([pod], signal, '--wait=false');
  if (pod.volume.kind === 'unknown') {
    retained.push(...(await retainVolumes(kubectl, pod.claims, signal)));
    await releaseClaims(kubectl, pod, signal);
  }
  await createClaims(kubectl, set, pod.member, signal);
  let [state] = await readPodStates(kubectl, set, [pod.member], signal);
  const isScheduled = async (): Promise<boolean> => {
    [state] = await readPodStates(kubectl, set, [pod.member], signal);
    return state!.node !== undefined && state!.volume === undefined;
  };
  if (await poll(isScheduled, SCHEDULING_TIMEOUT_MS, signal)) return { ...state!, volume: { kind: 'empty' }, moved: [] };
  throw new WardenError(
    'timeout',
    `${pod.name} is not scheduled: ${conditionOf(state!.pod, 'PodScheduled', 'message') || 'it has no pod'}`,
  );
}
