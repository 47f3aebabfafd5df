/** Shows and confirms the repair of one pod, in a cluster that has a quorum. */
import type { SetRepair } from '../../../recover/decide/pods/types.ts';
import { needsNewPvc } from '../../../recover/decide/pods/volumes.ts';
import { checkNewPvcs } from '../../../recover/statefulset/permissions.ts';
import { podNamed, verdictOf } from '../../../recover/statefulset/plan.ts';
import { abandonedByRepair, repairPod } from '../../../recover/statefulset/repair.ts';
import { command } from '../../../util/quote.ts';
import type { CommandResult } from '../../command.ts';
import { resultOf, type Screen } from '../call.ts';
import { saveWarningsOf } from './export.ts';
import { confirmPlan, placeOf, podsJson, podsText, retainedSteps, type SetCall, subjectOf } from './screen.ts';

export async function repair(call: SetCall, plan: SetRepair): Promise<CommandResult> {
  const { invocation, session, readings } = call;
  const { pods } = readings;
  const pod = podNamed(plan.member, pods);
  const { name, claim } = pod;
  const { cluster, clusterId, symptoms, warnings, steps, underWay } = verdictOf(plan, readings);
  const subject = subjectOf(call, cluster, name);
  const screen: Screen = {
    action: 'repair',
    headline: `Replace ${name} of cluster ${cluster} in ${placeOf(session)}.`,
    facts: [
      ['found', [`cluster ${clusterId} has a quorum`, podsText(pods)]],
      ['broken', symptoms.length === 0 ? undefined : symptoms],
    ],
    loss: plan.loss,
    warnings: [...warnings, ...(await checkNewPvcs(session, [pod]))],
    steps: [...(needsNewPvc(pod) ? [{ name: 'replace-claims', title: `create the PVC ${claim} anew` }] : []), ...steps],
    json: { ...podsJson(session, pods), mustDeclareLost: pod.volume.kind === 'unknown' ? [name] : [] },
  };
  const answer = await confirmPlan(call, plan, { what: `replace ${name}`, subject, screen });
  if (answer.kind === 'dry-run') return answer.result;

  const repaired = await repairPod(session, pod, pods, answer.loss);
  const toSave = saveWarningsOf(invocation, abandonedByRepair(repaired, claim, plan.loss, underWay));
  const outcome = { ...repaired, warnings: [...repaired.warnings, ...toSave] };
  const others = pods.filter((other) => other !== pod && other.volume.kind !== 'data').map((other) => other.name);
  const again = {
    title: `repair ${others.join(', ')} too`,
    commands: [command('etcd-warden', 'recover', ...(invocation.context.flagsFor?.(['recover']) ?? []))],
  };
  return resultOf(subject, screen, outcome, {
    summary: `REPAIRED: ${name} was replaced, and is a member of cluster ${clusterId} again.`,
    next: others.length === 0 ? [] : [again],
    later: retainedSteps(session, outcome.retained),
    kept: [],
    cleanUp: [],
    isPartial: false,
    json: { clusterId },
  });
}
