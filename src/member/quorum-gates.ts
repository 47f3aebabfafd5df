/** Rules about quorum and unhealthy members. */
import { knownQuorum, QUORUM_UNKNOWN } from '../etcd/cluster/quorum.ts';
import type { ClusterView, Member } from '../etcd/types.ts';
import { argumentOf, labelOf } from '../etcd/cluster/cluster-view.ts';
import { memberText } from '../util/names.ts';
import { command } from '../util/quote.ts';
import { type Change, gate, type MemberGate } from './rules.ts';
import { countText, healthyOf, majority, votersOf, isHealthy } from '../etcd/cluster/voters.ts';
import { BLOCKED_HINT, isHang, isUnknown, REACH_HINT, reachHint, unknownText } from '../etcd/cluster/presence.ts';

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
  return [
    gate(
      'member-down',
      'refused',
      reasons.join('; '),
      first === undefined ? { hint: REACH_HINT } : { member: labelOf(first), hint: reachHint(first) },
    ),
  ];
}

export function quorumRecoveryHint({ cluster }: Pick<ClusterView, 'cluster'>): string {
  return (
    'first start the stopped members, which loses no data. ' +
    `If they are lost, \`${command('etcd-warden', 'recover', '--cluster', cluster)}\` brings the cluster back from the newest data that remains. ` +
    `Without kubeadm or systemd, \`${command('etcd-warden', 'recover', '--plan', '--cluster', cluster)}\` prints every step`
  );
}

export function quorumAfterGate(view: ClusterView, change: Change): MemberGate[] {
  const voters = votersOf(view).length;
  const healthy = healthyOf(view).length;
  if (change.kind === 'remove') {
    const { member } = change;
    const label = labelOf(member);
    if (member.learner) return [gate('quorum-after', 'passed', `${memberText(label)} is a learner and does not vote`)];
    const left = healthy - Number(isHealthy(member));
    if (voters === 1 || (left === 0 && isHealthy(member)))
      return [
        gate(
          'last-voter',
          'refused',
          `${memberText(label)} is the only voter${voters === 1 ? '' : ' that responds'}: the cluster cannot work without it`,
          {
            member: label,
            hint:
              voters === 1
                ? 'add another member first, and wait until it is a voter; to shut down the cluster, stop etcd on this member'
                : 'start the other members first',
          },
        ),
      ];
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

export function inProgressGates(view: ClusterView, change: Change, isPossible: ChangePredicate): MemberGate[] {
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

export function corruptGate(view: ClusterView, change: Change): MemberGate {
  const corrupt = view.alarms.filter(({ type }) => type === 'CORRUPT');
  if (corrupt.length === 0) return gate('corrupt-alarm', 'passed', 'no CORRUPT alarm is active');
  const nameOf = (id: bigint): string => labelOf(view.members.find((one) => one.id === id) ?? { id, name: '' });
  const names = corrupt.map(({ memberId }) => (memberId === 0n ? 'an unnamed member' : nameOf(memberId))).join(', ');
  // Removing the corrupt member is the fix.
  const removesCorruptMember =
    change.kind === 'remove' && corrupt.every(({ memberId }) => memberId === change.member.id || memberId === 0n);
  if (removesCorruptMember) return gate('corrupt-alarm', 'warned', `the CORRUPT alarm is active for ${names}`);
  return gate(
    'corrupt-alarm',
    'refused',
    `the CORRUPT alarm is active for ${names}, so it is unclear which members have the correct data`,
    {
      hint: 'find the correct data with `etcd-warden verify` and `etcd-warden status`, then replace the corrupt member with `etcd-warden member replace`',
    },
  );
}
