/** Advice for replacing a broken member, on a host or as a pod of a StatefulSet. */
import { argumentOf, labelOf } from '../../etcd/cluster/cluster-view.ts';
import { strayOf } from '../../etcd/cluster/voters.ts';
import { evaluateMemberData } from '../../etcd/hashkv/data-verdict.ts';
import type { Member } from '../../etcd/types.ts';
import { replaceGates } from '../../member/replace/gates.ts';
import { rancherReplacement } from '../../member/replace/platforms.ts';
import type { ReplaceState } from '../../member/replace/types.ts';
import { type MemberGate, refusedBy } from '../../member/rules.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { type MemberSetup, setupFor } from '../../platform/platform.ts';
import { setAsideClusterCommand } from '../../platform/shell-commands.ts';
import { podWithPeerUrl, VOLUME_PATH } from '../../platform/sidecar.ts';
import { kubectlFor } from '../../platform/statefulset/hosts.ts';
import { noteWith, type Step } from '../../step.ts';
import { and, described, loop, prefixed } from '../../util/script.ts';
import { locationOf } from '../rolling/command-builders.ts';
import { onlyVoterSteps, recoverPodsStep } from './recover.ts';
import { type AdviceFacts, withoutLock } from './types.ts';

/** @param why the reason for the replacement */
export function replaceSteps(member: Member, why: string, facts: AdviceFacts): readonly Step[] {
  const label = labelOf(member);
  const { host, warden } = facts;
  const where = locationOf(member);
  const rancher = host && PLATFORM_TABLE[host.platform].rancher;
  if (rancher !== undefined) return rancherReplacement(rancher, member, host?.rancherNode);
  if (host?.openshift === true) {
    const procedure = 'follow the OpenShift procedure for replacing an unhealthy etcd member';
    return [{ title: `replace ${label} with the procedure of its platform`, why, commands: [], notes: [procedure], decision: true }];
  }
  const restore = member.learner ? [] : onlyVoterSteps('only if its data is damaged', why, facts);
  if (restore.length > 0) return restore;
  const refusals = [false, true].map((degraded) => refusalsFor(member, facts, degraded));
  const refusal = refusals.every(({ length }) => length > 0) ? refusals[0]![0] : undefined;
  if (refusal !== undefined)
    return [{ title: `replace ${label} as soon as ${conditionOf(refusal)}`, why, where, commands: [], decision: true }];
  const args = [
    'member',
    'replace',
    argumentOf(member),
    ...(refusals[0]!.length > 0 ? ['--degraded'] : []),
    // The command compares the hashes again when it runs.
    '--yes',
    ...withoutLock(facts),
  ];
  if (host?.platform === 'statefulset') return podReplacement(member, args.slice(3), why, facts);
  const title = `replace ${label}: its data is moved aside, and it resyncs from the other members`;
  const answer = `"${label} was replaced"`;
  const local = host && localFlags(setupFor(host, member.name));
  if (local !== undefined) return [{ title, why, where, commands: [warden(...args, ...local)], answer }];
  return [
    {
      title: `stop member ${label} and rename its data directory; do not delete anything`,
      why,
      where,
      commands: [],
      decision: true,
    },
    {
      title,
      commands: [warden(...args, '--data-moved')],
      answer,
      notes: [`the command prints the settings for starting etcd on ${label}, and waits for it to start`],
    },
  ];
}

/** With these flags, the command stops and starts etcd itself. They are usually the same on all hosts. */
function localFlags(host: MemberSetup): readonly string[] | undefined {
  if (host.dataDir === undefined) return undefined;
  const data = ['--data-dir', host.dataDir, ...(host.walDir === undefined ? [] : ['--wal-dir', host.walDir])];
  if (host.platform === 'systemd') return [...data, '--unit', `${host.unit ?? 'etcd'}.service`];
  return host.manifest === undefined ? undefined : [...data, '--static-pod', host.manifest];
}

/** Returns the gates that would refuse `member replace`. */
function refusalsFor(member: Member, { view, hashes, recorded }: AdviceFacts, degraded: boolean): readonly MemberGate[] {
  if (view === undefined) return [];
  // A new member could copy wrong data.
  const { kind, wrong } = evaluateMemberData({ view, hashes, recorded });
  const differing = kind === 'named' ? wrong.map(({ id }) => id) : undefined;
  const state: ReplaceState = {
    name: labelOf(member),
    view,
    record: undefined,
    peerUrls: undefined,
    data: undefined,
    process: { peerPort: 'unknown', managed: undefined },
    dataMoved: false,
    checked: false,
  };
  return refusedBy(replaceGates(state, { healthy: false, degraded, evidence: { log: [], differing, managed: undefined, obstacles: [] } }));
}

function conditionOf({ rule, message }: MemberGate): string {
  switch (rule) {
    case 'no-quorum':
    case 'quorum-after':
      return 'a majority of the other members is healthy';
    case 'change-under-way':
      return `no other member is joining: ${message}`;
    default:
      return `this is resolved: ${message}`;
  }
}

// Advice for members that are pods of a StatefulSet.

export const KUBECTL_HOST = 'a host with kubectl';

export type PodToReplace = Pick<Member, 'peerUrls'> & Partial<Member>;

/** @returns undefined unless the member is a pod next to this sidecar */
export function podOf({ peerUrls }: PodToReplace, { sidecar }: AdviceFacts): string | undefined {
  return sidecar && podWithPeerUrl(sidecar.pod, peerUrls);
}

/** Runs an `etcd-warden ...` line in the sidecar of a pod. */
export function inSidecar(unit: string, pod: string, line: string, ...execFlags: readonly string[]): string {
  return `${execInSidecar(unit, pod, execFlags)} ${line}`;
}

function execInSidecar(unit: string, pod: string, execFlags: readonly string[] = []): string {
  return kubectlFor(unit, 'exec', ...execFlags, pod, '-c', 'etcd-warden', '--');
}

export function podReplacement(member: PodToReplace, flags: readonly string[], why: string, facts: AdviceFacts): Step[] {
  const { host, sidecar, view, warden } = facts;
  const unit = host?.unit ?? '/';
  const pod = podOf(member, facts);
  if (sidecar === undefined || pod === undefined) return manualReplacement({ id: 0n, name: '', ...member }, flags, why, facts);
  const kubectl = (...args: readonly string[]): string => kubectlFor(unit, ...args);
  // A workstation may lack `timeout`. If the pod does not start, the next command fails.
  const poll = loop('for _ in $(seq 600)', [and(`${inSidecar(unit, pod, 'etcd-warden --version')} 2>/dev/null`, 'break'), 'sleep 1']);
  const recreate = [kubectl('delete', 'pod', pod), described('Wait until the sidecar of the new pod runs.', poll)];
  const listed = view?.members.find((each) => each === member);
  const stray = view && listed && strayOf(listed, view);
  const moveData =
    stray && prefixed(`${execInSidecar(unit, pod)} /bin/busybox`, setAsideClusterCommand(`${VOLUME_PATH}/data`, stray.clusterId));
  // Kubernetes would delete the PVC of a running pod later, at its next restart.
  const isPending = `[ "$(${kubectl('get', 'pod', pod, '-o', 'jsonpath={.status.phase}')})" = Pending ]`;
  const lostVolumeNote = noteWith(
    'if the pod stays Pending because its volume or node is permanently lost, delete its PVC first',
    and(isPending, kubectl('delete', 'pvc', `data-${pod}`, '--wait=false')),
  );
  return [
    {
      title: `replace ${pod}: it gets a new member ID, and resyncs from the other members`,
      where: KUBECTL_HOST,
      why,
      commands: [
        // A new pod also has no restart backoff, which grows to five minutes.
        ...(member.reachable !== true ? recreate : []),
        ...(moveData === undefined ? [] : [moveData, ...recreate]),
        inSidecar(unit, pod, warden('member', 'replace', pod, ...flags)),
      ],
      answer: `"${pod} was replaced"`,
      notes: sidecar.volumes?.has(pod) ? [] : [lostVolumeNote],
    },
  ];
}

/** Only the operator knows how another chart starts its pods. */
function manualReplacement(
  member: Pick<Member, 'id' | 'name'>,
  flags: readonly string[],
  why: string,
  { warden, host }: AdviceFacts,
): Step[] {
  const label = labelOf(member);
  return [
    { ...recoverPodsStep(host?.unit ?? 'NAMESPACE/NAME', `replace ${label} with one command`), why },
    {
      title: `or make sure that the pod of ${label} starts with an empty data directory and --initial-cluster-state=existing`,
      commands: [],
      notes: ["in the chart's `sidecar` mode, run `etcd-warden doctor` in one of the pods instead: it prints all commands"],
      decision: true,
    },
    {
      title: `replace ${label}: it resyncs from the other members`,
      commands: [warden('member', 'replace', argumentOf(member), ...flags, '--data-moved', '--platform', 'plain')],
      answer: `"${label} was replaced"`,
    },
  ];
}
