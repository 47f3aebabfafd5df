/** Checks the rules before a member is removed for replacement. */
import { hex } from '../../etcd/ids.ts';
import type { ClusterView, Member } from '../../etcd/types.ts';
import { labelOf, nameInOtherCase } from '../../etcd/cluster/cluster-view.ts';
import type { DetectedPlatform } from '../../platform/platform.ts';
import { command } from '../../util/quote.ts';
import { isPossible, pendingGates, quorumGate, quorumRecoveryHint, reachGates } from '../gates.ts';
import { gate, type MemberGate } from '../rules.ts';
import { countText, hasMajority, isHealthy, isUnknown, reachHint, unknownText, votersOf } from '../../etcd/cluster/voters.ts';
import { symptomsOf, missingDataText, type Evidence } from './diagnose.ts';
import { settingsProblems } from './start-config.ts';
import { expectedSettingsOf, joinRoleOf, nameOf, type Subject, subjectOf } from './next-step.ts';
import type { ReplaceState } from './types.ts';
import { memberText } from '../../util/names.ts';

export interface GateOptions {
  readonly healthy: boolean;
  /** Continue even though another member is also broken, as long as a majority remains. */
  readonly degraded: boolean;
  readonly evidence: Evidence;
}

export function replaceGates(state: ReplaceState, options: GateOptions): MemberGate[] {
  const { view } = state;
  const subject = subjectOf(state);
  const target = subject.old ?? subject.fresh;
  const unreached = reachGates(view, target);
  const others = view.members.filter((member) => member.id !== target?.id);
  // With --degraded, the rules below count unknown members as down.
  if (unreached.length > 0 && !(options.degraded && hasMajority(others) && target?.id !== view.leader)) return unreached;
  // The other rules would wrongly report the intended member as another broken member.
  if (isUnlisted(subject)) return [unknownGate(state)];
  return [
    ...nameGates(state),
    quorumGate(view),
    ...dataGates(state, subject, options.evidence),
    ...brokenGates(state, subject, options),
    ...(target === undefined ? [] : corruptGates(view, target, options)),
    downGate(view, others, subject, options),
    ...quorumAfterGates(view, others, subject),
    ...pendingGates(view, others, isPossible, {
      more: ({ peerUrls }) => `; if it replaces this member, add ${command('--peer-urls', peerUrls.join(','))}`,
    }),
    ...joiningGates(state, subject),
    ...localAccessGates(state, subject, options.evidence),
    ...settingsGates(state, subject, options.evidence),
  ];
}

/** The OpenShift etcd operator would undo manual changes. RKE2 and k3s have their own procedure; see platforms.ts. */
export function openShiftGates({ openshift }: Pick<DetectedPlatform, 'openshift'>): MemberGate[] {
  if (openshift !== true) return [];
  return [
    gate('managed', 'refused', 'this host runs OpenShift, whose etcd operator adds and removes members', {
      hint: 'use the OpenShift procedure for replacing an unhealthy etcd member. If this etcd does not belong to OpenShift, add --platform',
    }),
  ];
}

function isUnlisted({ old, fresh, peerUrls }: Subject): boolean {
  return old === undefined && fresh === undefined && peerUrls === undefined;
}

function unknownGate({ name, view: { members } }: ReplaceState): MemberGate {
  const near = nameInOtherCase(members, name);
  const hint = 'if it has already been removed, give `member replace` its peer URLs: --peer-urls https://HOST:2380';
  const message = `the cluster has no member ${name}; its members are ${members.map(labelOf).toSorted().join(', ')}`;
  return gate('unknown-member', 'refused', message, { hint: near === undefined ? hint : `did you mean ${near}? Otherwise, ${hint}` });
}

function nameGates({ name, view: { members }, record }: ReplaceState): MemberGate[] {
  const same = members.filter((member) => member.name === name);
  if (same.length < 2 || record !== undefined) return [];
  const message = `${same.length} members have the name ${name}: ${same.map(({ id }) => hex(id)).join(', ')}`;
  return [gate('name-ambiguous', 'refused', message, { hint: 'use the ID of the broken member instead of its name' })];
}

/** On the wrong host, or with the directory of a different cluster, this command would stop a healthy member and move its data aside. */
function dataGates(state: ReplaceState, { old, fresh }: Subject, { managed, otherDataDir }: Evidence): MemberGate[] {
  const { data, view, process } = state;
  const name = nameOf(state);
  const hint = `run this command on the host of ${name}, or \`member replace\` without --data-dir, --unit and --static-pod`;
  if (managed?.name !== undefined && managed.name !== name)
    return [gate('wrong-data', 'refused', `${managed.where} runs ${managed.name}, not ${name}`, { member: managed.name, hint })];
  if (otherDataDir !== undefined)
    return [
      gate('wrong-data', 'refused', `${managed?.where} starts etcd with ${otherDataDir} on this host, not with ${data?.dataDir}`, {
        hint: `use ${command('--data-dir', otherDataDir)}, or the unit or static pod of ${name}`,
      }),
    ];
  const identity = data?.identity;
  if (data === undefined || identity?.kind !== 'known') return [];
  if (identity.clusterId !== view.clusterId) {
    // A broken member can have such data if it was started as a new cluster or restored on its own. But then it is not
    // running in this cluster.
    const runs = (old ?? fresh)?.reachable === true;
    const isElsewhere = data.usedBy !== undefined && process.peerPort === 'refused';
    if (!runs && !isElsewhere) return [];
    const why = runs ? `and ${name} is running with different data` : `and the etcd that uses it is not at the peer address of ${name}`;
    const message = `${data.dataDir} belongs to cluster ${hex(identity.clusterId)}, not to ${hex(view.clusterId)}, ${why}`;
    const other = `specify the data directory of ${name}, and its own unit or static pod`;
    return [
      gate('wrong-data', 'refused', message, {
        hint: runs ? other : `${other}. If this is the correct directory, stop the etcd that uses it, and run the same command again`,
      }),
    ];
  }
  const owner = view.members.find(({ id }) => id === identity.memberId);
  if (owner === undefined || owner === old || owner === fresh)
    return [gate('wrong-data', 'passed', `${data.dataDir} does not belong to another member`)];
  const member = labelOf(owner);
  return [gate('wrong-data', 'refused', `${data.dataDir} contains the data of ${member}, not of ${name}`, { member, hint })];
}

/** A member that was started as a new cluster looks healthy if only its own endpoint is given. */
const SINGLE_MEMBER_HINT =
  'if it belongs to a larger cluster, it was started as a new cluster: point --endpoints at a member of the larger cluster instead';

function brokenGates(state: ReplaceState, { old }: Subject, { healthy, evidence }: GateOptions): MemberGate[] {
  const { data, view } = state;
  // After the removal, this check no longer applies.
  if (old === undefined) return [];
  const symptoms = symptomsOf(old, state, evidence);
  const label = labelOf(old);
  if (symptoms.length === 0 && !healthy && isUnknown(old, view))
    return [
      gate('not-broken', 'refused', `${label} ${unknownText(old)}`, {
        hint: `${reachHint(old)}. If you know that the member is lost, add --healthy to \`member replace\``,
      }),
    ];
  if (symptoms.length > 0 && symptoms.every(({ code }) => code === 'down'))
    return [
      gate('not-broken', 'warned', `${label} is unreachable, but its data may be intact`, {
        hint: 'if its etcd process or its host is merely stopped, start it instead: that is faster, because it keeps its data',
      }),
    ];
  if (symptoms.length > 0)
    return [gate('not-broken', 'passed', `${label} is broken: ${symptoms.map(({ message }) => message).join('; ')}`)];
  if (healthy) return [gate('not-broken', 'overridden', `nothing is wrong with ${label}; \`member replace --healthy\` allows this`)];
  const [message, hint] =
    evidence.uncertainty !== undefined
      ? [
          `cannot determine whether the data of ${label} is wrong: ${evidence.uncertainty}`,
          "start any stopped members, so that a majority can agree. If you know that this member's data is wrong, add --healthy to `member replace`",
        ]
      : view.members.length === 1
        ? [`${label} is the only member of its cluster, and it responds`, SINGLE_MEMBER_HINT]
        : data?.data === 'none'
          ? [
              `${label} responds, but ${missingDataText(data)}`,
              `use the data directory of ${label} on its own host; if this is the correct directory and it was emptied while etcd was running, add --healthy to \`member replace\``,
            ]
          : [
              `nothing is wrong with ${label}: it responds, keeps up with the other members, and its data is not known to differ`,
              'to replace it anyway, for example for a new disk, add --healthy to `member replace`; until it has rejoined, the cluster tolerates one less failure',
            ];
  return [gate('not-broken', 'refused', message, { hint })];
}

/** Refuses a replacement in which the new member could copy corrupt data. */
function corruptGates(view: ClusterView, target: Member, { evidence: { differing, uncertainty }, healthy }: GateOptions): MemberGate[] {
  const { alarms, members, divergence } = view;
  if (divergence !== undefined && uncertainty !== undefined && !healthy) {
    const hint = `take a backup, which compares the members with the backed-up history. If you know that the data of ${labelOf(target)} is wrong, add --healthy to \`member replace\``;
    return [gate('corrupt-elsewhere', 'refused', `it is unclear which members have the correct data: ${uncertainty}`, { hint })];
  }
  const corrupt = alarms.filter(({ type }) => type === 'CORRUPT').map(({ memberId }) => memberId);
  // Hashes are more reliable than an alarm, which an operator may have raised manually.
  const wrong = differing ?? corrupt;
  const suspects = members.filter(({ id }) => id !== target.id && wrong.includes(id)).map(labelOf);
  // Of several wrong members, one has to be replaced first. A new member gets its data from the leader.
  const isOutvoted = wrong.length * 2 <= view.voters;
  const isOneOfSeveral = differing?.includes(target.id) === true && isOutvoted && view.leader !== undefined && !wrong.includes(view.leader);
  const corruptElsewhere = gate('corrupt-elsewhere', 'refused', `the data of ${suspects.join(', ')} may be corrupt`, {
    hint: isOutvoted
      ? `replace ${suspects[0]} instead: a new member could copy its data`
      : 'a new member could copy that data, so restore the cluster: `etcd-warden doctor` prints the steps',
  });
  return [
    ...(suspects.length === 0 || isOneOfSeveral ? [] : [corruptElsewhere]),
    ...(corrupt.includes(0n)
      ? [gate('corrupt-alarm', 'warned', 'the CORRUPT alarm names no member (etcd 3.4.23+ and 3.5.7+); the hashes show which one differs')]
      : []),
  ];
}

function downGate(view: ClusterView, others: readonly Member[], { fresh }: Subject, { degraded }: GateOptions): MemberGate {
  const broken = others.filter(
    (member) => member.started && member.id !== fresh?.id && (member.learner ? !member.reachable : !isHealthy(member)),
  );
  if (broken.length === 0) return gate('member-down', 'passed', 'all other members respond');
  const message = `other members are broken too: ${broken.map((member) => `${labelOf(member)} (${member.error?.message ?? 'no response'})`).join(', ')}`;
  if (degraded) return gate('member-down', 'overridden', `${message}; --degraded was given`);
  return gate('member-down', 'refused', message, {
    hint: hasMajority(others)
      ? 'start them if they are merely stopped. Or add --degraded to replace them one at a time: a majority remains, but no further member may fail'
      : quorumRecoveryHint(view),
  });
}

function quorumAfterGates(view: ClusterView, others: readonly Member[], { old }: Subject): MemberGate[] {
  if (old === undefined || old.learner) return [];
  const voters = votersOf({ members: others });
  if (voters.length === 0) {
    const restore = `\`${command('etcd-warden', 'recover', '--cluster', view.cluster)}\``;
    return [
      gate('quorum-after', 'refused', `${memberText(labelOf(old))} is the only voter: no other member has its data`, {
        hint: `${SINGLE_MEMBER_HINT}. If it has always been the only member, restore it: ${restore}. If it still responds, you can add another member first: \`etcd-warden member add\``,
      }),
    ];
  }
  const message = `without this member, ${countText(voters.filter(isHealthy).length, voters.length)}`;
  return [gate('quorum-after', hasMajority(others) ? 'passed' : 'refused', message, { hint: quorumRecoveryHint(view) })];
}

function joiningGates(state: ReplaceState, subject: Subject): MemberGate[] {
  if (subject.fresh !== undefined) return [];
  const { as, why, warning } = joinRoleOf(state, subject);
  const message = `it rejoins as a ${as}: ${why}`;
  return [warning === undefined ? gate('version-hazard', 'passed', message) : gate('version-hazard', 'warned', `${message}; ${warning}`)];
}

/**
 * Checks that this command can stop the process and move the data. Otherwise the cluster would lack a member after the
 * removal until an operator does it.
 */
function localAccessGates(
  { data, process }: ReplaceState,
  { old }: Subject,
  { obstacles, managed, freshStartObstacle, joinObstacle }: Evidence,
): MemberGate[] {
  if (joinObstacle !== undefined) return [gate('start-settings', 'refused', joinObstacle.message, { hint: joinObstacle.hint })];
  if (old === undefined || data === undefined) return [];
  const refusals =
    freshStartObstacle === undefined
      ? []
      : [gate('out-of-reach', 'refused', freshStartObstacle.message, { hint: freshStartObstacle.hint })];
  if (process.managed === undefined) return refusals;
  const where = managed?.where ?? 'the unit or static pod';
  const foreignProcess =
    process.managed === 'stopped' && data.usedBy !== undefined
      ? [`${where} is stopped, but another process is running: ${data.usedBy}`]
      : [];
  const found = [...foreignProcess, ...obstacles];
  if (found.length > 0)
    refusals.push(
      gate('out-of-reach', 'refused', found.join('; '), {
        hint: 'run this command as root, and specify the unit or static pod that runs this etcd. Without --unit and --static-pod, `member replace` prints the manual steps',
      }),
    );
  return refusals.length > 0 ? refusals : [gate('out-of-reach', 'passed', 'its process can be stopped, and its data moved')];
}

/** Otherwise the command would remove the member, and only then find that it cannot start it again. */
function settingsGates(state: ReplaceState, { fresh }: Subject, { edit, managed }: Evidence): MemberGate[] {
  const expected = expectedSettingsOf(state);
  if (edit === undefined || expected === undefined) return [];
  const { paths, failure, isManual = false } = edit;
  if (failure === undefined) {
    const outcome = paths.length === 0 ? 'its settings need no change' : `its settings can be changed in ${paths.join(', ')}`;
    return [gate('start-settings', 'passed', outcome)];
  }
  const fix = [failure, ...(managed === undefined ? [] : settingsProblems(managed, expected))].join('; ');
  if (isManual || fresh !== undefined)
    return [gate('start-settings', 'warned', fix, { hint: `fix that manually: ${expected.name} will not be started until then` })];
  const hint =
    'fix that manually, or run `member replace` without --unit, --environment-file and --static-pod, and follow the manual steps';
  return [gate('start-settings', 'refused', fix, { hint })];
}
