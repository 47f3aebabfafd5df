/** Advice for replacing a broken member. */
import type { Member } from '../../etcd/types.ts';
import { argumentOf, labelOf } from '../../etcd/cluster/cluster-view.ts';
import { evaluateMemberData } from '../../etcd/hashkv/data-verdict.ts';
import { refusedBy, type MemberGate } from '../../member/rules.ts';
import { replaceGates } from '../../member/replace/gates.ts';
import { rancherReplacement } from '../../member/replace/platforms.ts';
import { type MemberSetup, setupFor } from '../../platform/platform.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import type { Step } from '../../step.ts';
import { locationOf } from '../rolling/command-builders.ts';
import { podReplacement } from './pods.ts';
import { onlyVoterSteps } from './recover.ts';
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
  return refusedBy(
    replaceGates(
      {
        name: labelOf(member),
        view,
        record: undefined,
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
