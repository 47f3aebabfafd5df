/** Advice for replacing a broken member. */
import type { Member } from '../../etcd/types.ts';
import { labelOf } from '../../etcd/view.ts';
import { judgeData } from '../../etcd/wrong-data.ts';
import { refusedBy, type MemberGate } from '../../member/rules.ts';
import { replaceGates } from '../../member/replace/gates.ts';
import { rancherReplacement } from '../../member/replace/rancher.ts';
import { TABLE } from '../../platform/table.ts';
import type { Step } from '../../step.ts';
import { placeOf } from '../rolling/access.ts';
import { type AdviceFacts, withoutLock } from './types.ts';

const MANIFEST = '/etc/kubernetes/manifests/etcd.yaml';

/** @param why the reason for the replacement */
export function replaceSteps(member: Member, why: string, facts: AdviceFacts): readonly Step[] {
  const label = labelOf(member);
  const { machine, warden } = facts;
  const where = placeOf(member);
  const rancher = machine && TABLE[machine.platform].rancher;
  if (rancher !== undefined) return rancherReplacement(rancher, label);
  if (machine?.openshift === true) {
    const procedure = 'follow the OpenShift procedure for replacing an unhealthy etcd member';
    return [{ title: `replace ${label} with the procedure of its platform`, why, commands: [], notes: [procedure], decision: true }];
  }
  const tried = [false, true].map((degraded) => refusalsFor(member, facts, degraded));
  const refusal = tried.every(({ length }) => length > 0) ? tried[0]![0] : undefined;
  if (refusal !== undefined)
    return [{ title: `replace ${label} as soon as ${conditionOf(refusal)}`, why, where, commands: [], decision: true }];
  const words = [
    'member',
    'replace',
    label,
    ...(tried[0]!.length > 0 ? ['--degraded'] : []),
    // The command compares the hashes again when it runs.
    '--yes',
    ...withoutLock(facts),
  ];
  const title = `replace ${label}: its data is moved aside, and it resyncs from the other members`;
  const answer = `"${label} was replaced"`;
  const local = localFlags(facts);
  if (local !== undefined) return [{ title, why, where, commands: [warden(...words, ...local)], answer }];
  return [
    {
      title: `stop etcd on ${label} and rename its data directory; do not delete anything`,
      why,
      where,
      commands: [],
      decision: true,
    },
    {
      title,
      commands: [warden(...words, '--data-moved')],
      answer,
      notes: [`the command prints the settings for starting etcd on ${label}, and waits for it to start`],
    },
  ];
}

/** With these flags, the command stops and starts etcd itself. They are usually the same on all hosts. */
function localFlags({ machine }: AdviceFacts): readonly string[] | undefined {
  if (machine?.dataDir === undefined) return undefined;
  const data = ['--data-dir', machine.dataDir, ...(machine.walDir === undefined ? [] : ['--wal-dir', machine.walDir])];
  if (machine.platform === 'systemd') return [...data, '--unit', `${machine.unit ?? 'etcd'}.service`];
  return machine.platform === 'kubeadm' ? [...data, '--static-pod', MANIFEST] : undefined;
}

/** Returns the gates that would refuse `member replace`. */
function refusalsFor(member: Member, { view, hashes, recorded }: AdviceFacts, degraded: boolean): readonly MemberGate[] {
  if (view === undefined) return [];
  // A new member could copy wrong data.
  const { kind, wrong } = judgeData({ view, hashes, recorded });
  const differing = kind === 'named' ? wrong.map(({ id }) => id) : undefined;
  return refusedBy(
    replaceGates(
      {
        name: labelOf(member),
        view,
        note: undefined,
        peerUrls: undefined,
        data: undefined,
        process: { peerPort: 'unknown', managed: undefined },
        dataMoved: false,
        checked: false,
      },
      { healthy: false, degraded, evidence: { log: [], differing, managed: undefined, obstacles: [] } },
    ),
  );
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
