/**
 * Checks a membership change against the rules. etcd's own strict reconfiguration check counts the members that are
 * connected to the member that receives the request. These rules count the voters that have just served a linearizable
 * read, and allow one change at a time.
 */
import { argumentOf, knownQuorum, labelOf, QUORUM_UNKNOWN } from '../etcd/cluster/cluster-view.ts';
import { areLocal } from '../etcd/cluster/peer-urls.ts';
import {
  BLOCKED_HINT,
  countText,
  healthyOf,
  isHang,
  isHealthy,
  isUnknown,
  majority,
  MAX_LAG,
  REACH_HINT,
  reachHint,
  unknownText,
  votersOf,
} from '../etcd/cluster/voters.ts';
import { hex } from '../etcd/ids.ts';
import { bugAffecting } from '../etcd/known-bugs.ts';
import type { ClusterView, Member } from '../etcd/types.ts';
import { memberText } from '../util/names.ts';
import { count } from '../util/words.ts';
import { command } from '../util/quote.ts';
import { type Addition, type Change, chooseJoinRole, gate, type MemberGate, refusedBy } from './rules.ts';

/** Evaluates all rules for a change, in display order. */
export function gatesFor(view: ClusterView, change: Change): MemberGate[] {
  const unreached = reachGates(view, change.kind === 'add' ? undefined : change.member);
  if (unreached.length > 0) return unreached;
  return [
    quorumGate(view),
    ...quorumAfterGate(view, change),
    downGate(view, change, isPossible),
    ...inProgressGates(view, change, isPossible),
    corruptGate(view, change),
    ...(change.kind === 'add' ? addGates(view, change) : []),
    ...(change.kind === 'remove' ? removeGates(view, change.member) : []),
    ...(change.kind === 'promote' ? promoteGates(view, change.member) : []),
    ...evenGate(view, change),
  ];
}

/** Returns true if no rule currently refuses this change. Hints suggest only such changes. */
export function isPossible(view: ClusterView, kind: 'remove' | 'promote', member: Member): boolean {
  return refusedBy(gatesFor(view, { kind, member })).length === 0;
}

function addGates(view: ClusterView, change: Addition): MemberGate[] {
  const { name, peerUrls, busy } = change;
  const sameName = view.members.find((member) => member.name === name);
  const owners = view.members.filter((member) => member.peerUrls.some((url) => peerUrls.includes(url)));
  // A response from a member's own peer URL comes from that member.
  const foreignProcesses = busy.filter(({ url }) => !owners.some((owner) => owner.peerUrls.includes(url)));
  const schemes = new Set(view.members.flatMap((member) => member.peerUrls.map(schemeOf)));
  return [
    sameName === undefined
      ? gate('name-taken', 'passed', `no member is named ${name}`)
      : gate('name-taken', 'refused', `${name} is already a member (${hex(sameName.id)}, ${sameName.peerUrls.join(', ')})`, {
          member: name,
          hint: 'choose a different name; to bring this member back, use `etcd-warden member replace`',
        }),
    ...(owners.length === 0 ? [gate('peer-url-taken', 'passed', `no member has the peer URL ${peerUrls.join(', ')}`)] : []),
    ...owners.map((owner) =>
      gate('peer-url-taken', 'refused', `${labelOf(owner)} has the peer URL ${owner.peerUrls.join(', ')}`, {
        member: labelOf(owner),
        hint: 'if that member no longer exists, remove it first; to bring it back, use `etcd-warden member replace`',
      }),
    ),
    ...(foreignProcesses.length === 0 && owners.length === 0 ? [gate('peer-url-busy', 'passed', 'nothing listens at the peer URL')] : []),
    ...foreignProcesses.map(({ url, clusterId }) => {
      const what =
        clusterId === undefined
          ? 'a process is accepting connections'
          : clusterId === view.clusterId
            ? 'an etcd process of this cluster that is not in the member list is running'
            : `an etcd process of a different cluster (${hex(clusterId)}) is running`;
      return gate('peer-url-busy', 'refused', `${what} at ${url}`, {
        hint: 'stop the process and move its data directory aside: it can never join with old data',
      });
    }),
    ...localGates(view, peerUrls),
    ...peerUrls
      .filter((url) => schemes.size > 0 && !schemes.has(schemeOf(url)))
      .map((url) =>
        gate('peer-url-scheme', 'warned', `${url} uses ${schemeOf(url)}, but the other members use ${[...schemes].join(' and ')}`),
      ),
    ...managedGates(view),
    ...joiningGates(view, change),
  ];
}

/** A new member finds the other members by their peer URLs. On a different host, a loopback URL points to the new member itself. */
function localGates({ members }: ClusterView, peerUrls: readonly string[]): MemberGate[] {
  const local = members.filter((member) => areLocal(member.peerUrls));
  if (local.length === 0) return [gate('peer-url-local', 'passed', 'no member has a loopback address as its peer URL')];
  if (areLocal(peerUrls)) return [gate('peer-url-local', 'passed', 'all members are on this host')];
  return local.map((member) => {
    const label = labelOf(member);
    const urls = member.peerUrls.join(', ');
    const wanted = member.peerUrls[0]?.replace(/^(\w+:\/\/).*(:\d+)$/, '$1HOST$2');
    const message = `${memberText(label)} has the peer URL ${urls}, which a new member on another host cannot reach`;
    const hint = `\`${command('etcdctl', 'member', 'update', hex(member.id), `--peer-urls=${wanted}`)}\`, where HOST is the address of ${memberText(label)}; its etcd must also listen on that address (--listen-peer-urls)`;
    return gate('peer-url-local', 'refused', message, { member: label, hint });
  });
}

/** RKE2 and k3s name a member after its host, followed by eight hex digits. */
function managedGates({ members }: ClusterView): MemberGate[] {
  const named = members.filter(({ started }) => started);
  if (named.length === 0 || !named.every(({ name }) => /-[0-9a-f]{8}$/.test(name))) return [];
  const message = `the member names look like those of RKE2 or k3s (${named[0]!.name}), which add and remove members themselves`;
  return [gate('managed', 'warned', message, { hint: 'on RKE2 and k3s, join a server node instead, which adds its own member' })];
}

function joiningGates(view: ClusterView, { name, learner, forced }: Addition): MemberGate[] {
  const joining = chooseJoinRole(view.members);
  if (learner) {
    const safe = gate('voter-untried', 'passed', `${name} does not vote until it has caught up`);
    if (joining.as === 'voter')
      return [safe, gate('version-hazard', 'refused', joining.why, { hint: 'upgrade first, or add the member as a voter with --voter' })];
    return joining.warning === undefined ? [safe] : [safe, gate('version-hazard', 'warned', joining.warning)];
  }
  const voters = votersOf(view).length;
  const needed = majority(voters + 1);
  const faultTolerance = healthyOf(view).length - needed;
  const consequence =
    faultTolerance < 0
      ? `the cluster accepts neither reads nor writes, because ${needed} of ${voters + 1} voters are needed`
      : `${needed} of ${voters + 1} voters are needed, so ${faultTolerance === 0 ? 'none' : faultTolerance} of the other voters may fail`;
  const verdict = faultTolerance >= 0 ? 'warned' : forced ? 'overridden' : 'refused';
  const hint = 'without --voter the member is added as a learner, which is safe, and promoted later';
  const untried = gate('voter-untried', verdict, `until ${name} is running, ${consequence}`, forced ? { hint } : {});
  return forced ? [untried] : [untried, gate('version-hazard', 'warned', `added directly as a voter: ${joining.why}`)];
}

function removeGates(view: ClusterView, member: Member): MemberGate[] {
  const label = labelOf(member);
  const old = view.members.filter(({ status }) => status !== undefined && bugAffecting('upgrade', status.version) !== undefined);
  return [
    view.leader === member.id
      ? gate('leader-leaves', 'warned', `${memberText(label)} is the leader, so leadership is transferred first`, { member: label })
      : gate('leader-leaves', 'passed', `${memberText(label)} is not the leader`, { member: label }),
    ...(isUnknown(member, view) ? [gate('member-down', 'warned', `${memberText(label)} ${unknownText(member)}`, { member: label })] : []),
    ...(old.length === 0
      ? []
      : [gate('version-hazard', 'warned', `${old.map(labelOf).join(', ')}: ${bugAffecting('upgrade', old[0]!.status!.version)}`)]),
  ];
}

function promoteGates(view: ClusterView, member: Member): MemberGate[] {
  const label = labelOf(member);
  const about = { member: label };
  if (!member.learner)
    return [gate('not-learner', 'refused', `${memberText(label)} is already a voter`, { ...about, hint: 'no promotion is needed' })];
  if (isUnknown(member, view))
    return [gate('not-started', 'refused', `${memberText(label)} ${unknownText(member)}`, { ...about, hint: reachHint(member) })];
  if (!member.started || !member.reachable) {
    const message = member.started
      ? `${memberText(label)} does not respond: ${member.error?.message ?? ''}`
      : `${memberText(label)} has never been started`;
    return [
      gate('not-started', 'refused', message, { ...about, hint: 'start it first: a voter that is not running counts as a failed member' }),
    ];
  }
  const lag = member.lag ?? 0n;
  const leaderless = member.status?.leader === 0n;
  const { as, why, warning } = chooseJoinRole(view.members);
  const hazard = as === 'voter' ? why : warning;
  return [
    gate('not-started', 'passed', `${memberText(label)} is running`, about),
    gate(
      'not-caught-up',
      lag <= MAX_LAG && !leaderless ? 'passed' : 'refused',
      leaderless ? `${memberText(label)} has no leader` : `${memberText(label)} is ${count(lag, 'raft entry', 'raft entries')} behind`,
      { ...about, hint: 'wait until it has caught up; `etcd-warden member list` shows its progress' },
    ),
    ...(hazard === undefined ? [] : [gate('version-hazard', 'warned', hazard)]),
  ];
}

function evenGate(view: ClusterView, change: Change): MemberGate[] {
  const now = votersOf(view).length;
  const grows = change.kind === 'add' || (change.kind === 'promote' && change.member.learner);
  const shrinks = change.kind === 'remove' && !change.member.learner;
  const after = now + Number(grows) - Number(shrinks);
  if (after === now || after === 0 || after % 2 === 1) return [];
  const more = shrinks ? 'remove or add another member' : 'add another member';
  return [gate('even-voters', 'warned', `${after} voters tolerate no more failures than ${after - 1}: ${more} soon`)];
}

function schemeOf(url: string): string {
  return url.slice(0, url.indexOf(':'));
}

// Rules about quorum and unhealthy members.

export function quorumGate(view: ClusterView): MemberGate {
  const counted = countText(healthyOf(view).length, votersOf(view).length);
  if (!view.quorum && knownQuorum(view) === undefined)
    return gate('no-quorum', 'refused', QUORUM_UNKNOWN, { hint: 'specify a voter with --endpoints' });
  return view.quorum
    ? gate('no-quorum', 'passed', counted)
    : gate('no-quorum', 'refused', `${counted}: the cluster accepts no changes`, { hint: quorumRecoveryHint(view) });
}

/**
 * Refuses a change while the cluster has quorum, but this host cannot tell the state of other voters. The other rules
 * would count them as down, and advise starting them.
 * @param subject the member that the change is about
 */
export function reachGates(view: ClusterView, subject: Member | undefined): MemberGate[] {
  if (!view.quorum) return [];
  // Leadership can only be transferred at the leader.
  const unknown = votersOf(view).filter((member) => isUnknown(member, view) && (member.id !== subject?.id || member.id === view.leader));
  const [first] = unknown;
  const proxied =
    view.members.find(({ status }) => status?.balanced === true)?.endpoint ?? (view.listed === 'quorum' ? undefined : view.proxy?.endpoint);
  const reasons = [
    ...(proxied === undefined ? [] : [`${proxied} is a proxy or load balancer, which hides the state of the members`]),
    ...unknown.map((member) => `${labelOf(member)} ${unknownText(member)}`),
  ];
  if (reasons.length === 0) return [];
  const details = first === undefined ? { hint: REACH_HINT } : { member: labelOf(first), hint: reachHint(first) };
  return [gate('member-down', 'refused', reasons.join('; '), details)];
}

export function quorumRecoveryHint({ cluster }: Pick<ClusterView, 'cluster'>): string {
  return (
    'first start the stopped members, which loses no data. ' +
    `If they are lost, \`${command('etcd-warden', 'recover', '--cluster', cluster)}\` brings the cluster back from the newest data that remains`
  );
}

function quorumAfterGate(view: ClusterView, change: Change): MemberGate[] {
  const voters = votersOf(view).length;
  const healthy = healthyOf(view).length;
  if (change.kind === 'remove') {
    const { member } = change;
    const label = labelOf(member);
    if (member.learner) return [gate('quorum-after', 'passed', `${memberText(label)} is a learner and does not vote`)];
    const left = healthy - Number(isHealthy(member));
    if (voters === 1 || (left === 0 && isHealthy(member))) {
      const message = `${memberText(label)} is the only voter${voters === 1 ? '' : ' that responds'}: the cluster cannot work without it`;
      return [
        gate('last-voter', 'refused', message, {
          member: label,
          hint:
            voters === 1
              ? 'add another member first, and wait until it is a voter; to shut down the cluster, stop etcd on this member'
              : 'start the other members first',
        }),
      ];
    }
    return [resultingQuorumGate(left, voters - 1, view.quorum ? 'first remove or replace a member that is down' : undefined)];
  }
  // The rule `voter-untried` covers a new voter, because --voter may allow it.
  if (change.kind === 'add') return change.learner ? [resultingQuorumGate(healthy, voters)] : [];
  return change.member.learner ? [resultingQuorumGate(healthy + 1, voters + 1)] : [];
}

function resultingQuorumGate(healthy: number, voters: number, hint = 'bring back the members that are down'): MemberGate {
  return gate('quorum-after', healthy >= majority(voters) ? 'passed' : 'refused', `after the change, ${countText(healthy, voters)}`, {
    hint,
  });
}

/** Every voter must respond, except a voter that is being removed because it is down. */
export function downGate(view: ClusterView, change: Change, isPossible: ChangePredicate): MemberGate {
  const removed = change.kind === 'remove' ? change.member : undefined;
  // Without quorum no member serves reads, so only unreachable members count.
  const down = votersOf(view).filter(
    (member) => member.id !== removed?.id && member.started && !isHealthy(member) && (view.quorum || !member.reachable),
  );
  const [first] = down;
  if (first === undefined) return gate('member-down', 'passed', 'all other voters respond');
  const why = down.map((member) => `${labelOf(member)}: ${member.error?.message ?? 'it does not serve linearizable reads'}`).join('; ');
  // Removing a member that is down helps, however many members are down. So does an additional voter, which `quorum-after` counts.
  if (change.kind === 'promote' || (removed !== undefined && (removed.learner || !isHealthy(removed))))
    return gate('member-down', 'warned', `other voters are down too: ${why}`, { member: labelOf(first) });
  const etcd =
    change.kind === 'add'
      ? '. etcd itself rejects adding a member to three voters while one is down, and before 3.5.30 to any number of voters (etcd #21640)'
      : '';
  return gate('member-down', 'refused', why, {
    member: labelOf(first),
    hint: () => {
      // A replacement is refused while another member is also down.
      const replace = view.quorum && down.length === 1 ? ', replace it (`etcd-warden member replace`)' : '';
      const remove = isPossible(view, 'remove', first) ? ', or remove it first' : '';
      const start = !first.reachable && isHang(first.error) ? `${BLOCKED_HINT}. Otherwise, restart it` : 'start it';
      return first.error?.hint ?? `${start}${replace}${remove}${etcd}`;
    },
  });
}

/** Returns true if no rule refuses the change. */
export type ChangePredicate = (view: ClusterView, kind: 'remove' | 'promote', member: Member) => boolean;

function inProgressGates(view: ClusterView, change: Change, isPossible: ChangePredicate): MemberGate[] {
  const subject = change.kind === 'add' ? undefined : change.member;
  // Removing a member that is down still helps.
  const helps = change.kind === 'remove' && change.member.readMs === undefined;
  const others = view.members.filter(({ id }) => id !== subject?.id);
  return pendingGates(view, others, isPossible, { isHarmless: ({ started }) => (started ? change.kind !== 'add' : helps) });
}

/**
 * etcd itself allows only one learner, and counts members that have never started.
 * @param options.more returns an additional remedy for the hint
 */
export function pendingGates(
  view: ClusterView,
  others: readonly Member[],
  isPossible: ChangePredicate,
  options: { readonly isHarmless?: (member: Member) => boolean; readonly more?: (member: Member) => string },
): MemberGate[] {
  const pending = others.filter(({ started, learner }) => !started || learner);
  if (pending.length === 0) return [gate('change-under-way', 'passed', 'no other membership change is in progress')];
  const flags = view.alarms.some(({ type }) => type === 'NOSPACE') ? ['--no-coordinate'] : [];
  return pending.map((member) => {
    const label = labelOf(member);
    const message = member.started
      ? `${memberText(label)} is a learner that has not been promoted yet`
      : `${memberText(label)} (${member.peerUrls.join(', ')}) was added, but has never been started`;
    const hint = (): string => {
      const commands = (['promote', 'remove'] as const)
        .filter((kind) => isPossible(view, kind, member))
        .map((kind) => `\`${command('etcd-warden', 'member', kind, argumentOf(member), ...flags)}\``);
      const remedies = [member.started ? 'wait until it has caught up' : 'start it', ...commands].join(', or ');
      return `${remedies}${member.started ? ': etcd allows one learner (since 3.6 more with --max-learners)' : (options.more?.(member) ?? '')}`;
    };
    return gate('change-under-way', options.isHarmless?.(member) === true ? 'warned' : 'refused', message, { member: label, hint });
  });
}

function corruptGate(view: ClusterView, change: Change): MemberGate {
  const corrupt = view.alarms.filter(({ type }) => type === 'CORRUPT');
  if (corrupt.length === 0) return gate('corrupt-alarm', 'passed', 'no CORRUPT alarm is active');
  const nameOf = (id: bigint): string => labelOf(view.members.find((one) => one.id === id) ?? { id, name: '' });
  const names = corrupt.map(({ memberId }) => (memberId === 0n ? 'an unnamed member' : nameOf(memberId))).join(', ');
  // Removing the corrupt member is the fix.
  const removesCorruptMember =
    change.kind === 'remove' && corrupt.every(({ memberId }) => memberId === change.member.id || memberId === 0n);
  if (removesCorruptMember) return gate('corrupt-alarm', 'warned', `the CORRUPT alarm is active for ${names}`);
  const message = `the CORRUPT alarm is active for ${names}, so it is unclear which members have the correct data`;
  return gate('corrupt-alarm', 'refused', message, {
    hint: 'find the correct data with `etcd-warden verify` and `etcd-warden status`, then replace the corrupt member with `etcd-warden member replace`',
  });
}
