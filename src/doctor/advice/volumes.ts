/** Corrects the findings about missing members with what their pods report. A pod is not started like a service. */
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import type { Step } from '../../step.ts';
import { remedyWithNote } from '../../telemetry/findings/remedy.ts';
import { kubectlFor } from '../../platform/statefulset/hosts.ts';
import { volumeFile } from '../../platform/sidecar.ts';
import { command } from '../../util/quote.ts';
import { mayBeDown } from '../assessment/outage.ts';
import type { Finding } from '../types.ts';
import { restoreSteps } from './recover.ts';
import { inSidecar, KUBECTL_HOST, podOf, podReplacement, replaceSteps } from './replace.ts';
import { type AdviceFacts, withoutLock } from './types.ts';

const NO_UPGRADE =
  'never upgrade the Helm release or change the StatefulSet while a member is down: Kubernetes would restart a healthy pod, which can lose quorum';

const ABSENCE_CODES: ReadonlySet<Finding['code']> = new Set(['no-spare-member', 'member-down', 'member-unstarted']);

/** @param finding has the steps for members on hosts */
export function withPodAdvice(finding: Finding, facts: AdviceFacts): Finding {
  const { code } = finding;
  if (facts.host?.platform !== 'statefulset') return finding;
  if (code === 'endpoint-silent') return removedMember(finding, facts);
  if (!mayBeDown(finding) && !ABSENCE_CODES.has(code)) return finding;
  const advised = mayBeDown(finding) ? lostQuorum(finding, facts) : absence(finding, facts);
  const [first, ...others] = advised.steps ?? [];
  return first === undefined ? advised : { ...advised, steps: [{ ...first, notes: [...(first.notes ?? []), NO_UPGRADE] }, ...others] };
}

function isEmpty(pod: string | undefined, { sidecar }: AdviceFacts): boolean {
  return sidecar?.volumes?.get(pod ?? '')?.data === 'none';
}

function causeOf(pods: readonly string[]): string {
  const claims = pods.map((pod) => `data-${pod}`).join(', ');
  return pods.length === 1
    ? `the volume of ${pods[0]} has no etcd data: the PVC ${claims} was lost or replaced`
    : `the volumes of ${pods.join(', ')} have no etcd data: the PVCs ${claims} were lost or replaced`;
}

function absence(finding: Finding, facts: AdviceFacts): Finding {
  const named = finding.subject?.split(', ') ?? [];
  const missing = (facts.view?.members ?? []).filter((member) => named.includes(labelOf(member)));
  const pods = missing.flatMap((member) => {
    const pod = podOf(member, facts);
    return pod === undefined || member.reachable ? [] : [{ member, pod }];
  });
  if (pods.length === 0 || pods.length < missing.length) return finding;
  const steps = pods.flatMap(({ member, pod }): readonly Step[] => {
    if (!member.started) return resumeReplacement(member.peerUrls, `${pod} was added as a member, but has never been started`, facts);
    if (isEmpty(pod, facts)) return replaceSteps(member, causeOf([pod]), facts);
    const replacement = replaceSteps(member, '', facts).map((step, index) => ({
      ...step,
      title: index === 0 ? `only if the data of ${pod} is lost or damaged: ${step.title}` : `then ${step.title}`,
      why: undefined,
      decision: true,
    }));
    return [inspectStep(pod, facts), ...replacement];
  });
  const empty = pods.filter(({ member, pod }) => member.started && isEmpty(pod, facts)).map(({ pod }) => pod);
  if (empty.length === 0) return { ...finding, steps };
  return {
    ...finding,
    measured: `${causeOf(empty)}; ${finding.measured}`,
    ...remedyWithNote(
      `Replace ${empty.join(', ')}: a member cannot start without its data.`,
      'Do not restart any other member until this is fixed.',
    ),
    steps,
  };
}

/** A pod that is not in the member list is left over from an interrupted replacement. */
function removedMember(finding: Finding, facts: AdviceFacts): Finding {
  const [pod, peerUrl] = [...(facts.sidecar?.pod.peerUrls ?? [])].find(([name]) => finding.subject?.includes(`//${name}.`)) ?? [];
  if (peerUrl === undefined || facts.view?.members.some(({ peerUrls }) => peerUrls.includes(peerUrl)) !== false) return finding;
  return {
    ...finding,
    ...remedyWithNote(`Add ${pod} again.`, 'Do not restart any other member until this is fixed.'),
    steps: resumeReplacement([peerUrl], `${pod} is not in the member list`, facts),
  };
}

function resumeReplacement(peerUrls: readonly string[], why: string, facts: AdviceFacts): Step[] {
  return podReplacement({ peerUrls }, ['--peer-urls', peerUrls.join(','), '--yes', ...withoutLock(facts)], why, facts);
}

function lostQuorum(finding: Finding, facts: AdviceFacts): Finding {
  const { sidecar, view, host } = facts;
  if (sidecar === undefined) return finding;
  const pods = [...sidecar.pod.peerUrls.keys()];
  const empty = pods.filter((pod) => isEmpty(pod, facts));
  const running = (view?.members ?? []).flatMap((member) =>
    member.reachable || member.presence === 'connected' ? (podOf(member, facts) ?? []) : [],
  );
  const stopped = pods.filter((pod) => !empty.includes(pod) && !running.includes(pod));
  if (empty.length === 0 && running.length * 2 > pods.length) return finding;
  const isMajorityLost = empty.length * 2 >= pods.length;
  const why = 'too few members have data to form a quorum';
  const retitled = (title: string): Step[] =>
    restoreSteps(facts).map((step, index) => (index === 0 ? { ...step, title, why } : { ...step, title: 'or restore it manually' }));
  const restore = isMajorityLost ? retitled('recover the cluster') : restoreSteps(facts);
  const { dataDir } = sidecar.pod;
  if (empty.length === pods.length && dataDir !== undefined) {
    const [first = ''] = pods;
    const unit = host?.unit ?? '/';
    const create: Step = {
      title: 'or, if the cluster is new or you do not need its data: create an empty cluster',
      why: 'the pods do this automatically if all stores respond and have no backups of the cluster',
      where: KUBECTL_HOST,
      commands: [inSidecar(unit, first, command('/bin/busybox', 'touch', volumeFile(dataDir, 'consent')))],
      decision: true,
    };
    const cause = 'no volume has etcd data: the cluster is new, or all its PVCs were lost';
    const restoreIfOld = retitled('if the cluster has existed before: recover it');
    return { ...finding, measured: `${cause}; ${finding.measured}`, steps: [...restoreIfOld, create] };
  }
  const steps = [...(isMajorityLost ? [] : stopped.map((pod) => inspectStep(pod, facts))), ...restore];
  return empty.length === 0 ? { ...finding, steps } : { ...finding, measured: `${causeOf(empty)}; ${finding.measured}`, steps };
}

function inspectStep(pod: string, { host, sidecar, warden }: AdviceFacts): Step {
  const unit = host?.unit ?? '/';
  const common = { where: KUBECTL_HOST, decision: true };
  const diagnose = `${kubectlFor(unit, 'logs', pod, '-c', 'etcd')} | ${inSidecar(unit, sidecar?.pod.name ?? pod, warden('doctor', '--log', '-'), '-i')}`;
  if (sidecar?.volumes?.has(pod) === true)
    return {
      ...common,
      title: `find out why etcd on ${pod} exits`,
      why: 'the pod is running, but its etcd does not respond',
      commands: [diagnose],
    };
  return {
    ...common,
    title: `get the pod ${pod} running: it keeps its data`,
    why: `${pod} does not respond`,
    commands: [kubectlFor(unit, 'describe', 'pod', pod)],
    notes: [`if its etcd container keeps restarting, check the log\n${diagnose}`],
  };
}
