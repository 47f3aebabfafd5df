/** Adapts a plan to old members that get no restored data: they stay stopped. A clone's original is left alone. */
import type { ListedVoter, MemberAddresses } from '../../etcd/cluster/address-probes.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { memberLocation } from '../../step.ts';
import { hostOf } from '../../util/net/host.ts';
import { plural } from '../../util/words.ts';
import { compareNames } from '../../util/values.ts';
import { previousInitialCluster } from '../build/targets.ts';
import { command, EACH_MEMBER_HOST, whereOf } from './step.ts';
import type { MemberPlan, PlanInput, PlanStep, PlanStepName } from './types.ts';

export function omittedMemberWarnings({ replacement }: PlanInput): string[] {
  if (replacement === undefined || replacement.omitted.length === 0) return [];
  const { members, omitted } = replacement;
  const them = plural(omitted.length, 'it', 'them');
  const risk = `${namesOf(omitted)} of the old cluster MUST STAY STOPPED: this restore leaves ${them} out, so clients would get the old data from ${them}`;
  const hasVoters = omitted.some(({ isLearner }) => !isLearner);
  const all = hasVoters ? previousInitialCluster(members) : undefined;
  return [all === undefined ? risk : `${risk}. To restore all members, use \`${command('--initial-cluster', all)}\``];
}

export function formerMemberWarnings(input: PlanInput): string[] {
  const former = formerMembersOf(input);
  if (former.length === 0) return [];
  return [`this plan does not restore ${namesOf(former)} of the backup. Do not start their old data: it can form a second cluster`];
}

/**
 * Returns the members that only the backup lists. An earlier attempt may have left them stopped, with a quorum of old data.
 * They get no stop command, because their hosts may have another use by now.
 */
function formerMembersOf({ oldMembers = [], replacement, cluster }: PlanInput): MemberAddresses[] {
  const { members = [], original = [] } = replacement ?? {};
  const replacedUrls = new Set(members.flatMap(({ peerUrls }) => peerUrls));
  const isReplaced = ({ peerUrls }: MemberAddresses): boolean => peerUrls.some((url) => replacedUrls.has(url));
  const isInPlace = original.length === 0 && oldMembers.some(isReplaced);
  if (!isInPlace) return [];
  const currentNames = new Set([...members, ...cluster.members].map(({ name }) => name));
  return oldMembers.filter((member) => member.name !== '' && !isReplaced(member) && !currentNames.has(member.name));
}

export function withOldMembers(steps: readonly PlanStep[], input: PlanInput, members: readonly MemberPlan[]): readonly PlanStep[] {
  const { omitted = [], original = [] } = input.replacement ?? {};
  const hasOtherMembers = omitted.length + original.length + formerMembersOf(input).length > 0;
  if (!hasOtherMembers) return steps;
  return steps.flatMap((each) => {
    const stops = each.name === 'stop-etcd' ? omitted.map((member) => stopOmitted(each, member, input)) : [];
    const own = onRestoredHosts(each, input, members);
    return [...stops, original.length === 0 ? own : sparingOriginal(own, original)];
  });
}

function locationOf({ name, peerUrls }: ListedVoter): string {
  return memberLocation(name, hostOf(peerUrls[0] ?? ''));
}

function stopOmitted(stop: PlanStep, member: ListedVoter, { platform, omittedUnits = {} }: PlanInput): PlanStep {
  const unit = omittedUnits[member.name];
  return {
    ...stop,
    name: 'stop-others',
    title: 'stop the members that are not restored, and keep them stopped',
    why: 'they would serve the old data next to the new cluster. With a quorum of their own, they would also accept writes',
    where: locationOf(member),
    member: member.name,
    commands: unit === undefined ? stop.commands : PLATFORM_TABLE[platform].stop(unit).commands,
    notes: [...stop.notes, 'a reboot must not start it either. If its host is unreachable, keep that host off. See docs/guides/members.md'],
  };
}

/** Names the hosts, because "each member" could also mean the old ones. */
function onRestoredHosts(planned: PlanStep, { platform }: PlanInput, members: readonly MemberPlan[]): PlanStep {
  // On kubeadm, each API server uses the etcd of its own host.
  const needsOwnEtcd = platform === 'kubeadm' && planned.name === 'start-clients' && planned.commands.length > 0;
  if (planned.where !== EACH_MEMBER_HOST && !needsOwnEtcd) return planned;
  const [only, another] = members;
  if (only !== undefined && another === undefined) return { ...planned, where: whereOf(only), member: only.name };
  return { ...planned, where: `each restored member's host (${namesOf(members)})` };
}

const INTERRUPTING: ReadonlySet<PlanStepName> = new Set(['stop-clients', 'stop-etcd', 'restart-logins', 'restart-caches']);

function sparingOriginal(planned: PlanStep, original: readonly MemberAddresses[]): PlanStep {
  if (!INTERRUPTING.has(planned.name)) return planned;
  const urls = original.flatMap(({ peerUrls }) => peerUrls).join(', ');
  return {
    ...planned,
    title: planned.name === 'stop-etcd' ? 'stop any etcd that uses the addresses or directories of the new members' : planned.title,
    notes: [...planned.notes, `this is not for the cluster at ${urls} or its clients: it keeps running beside the restored one`],
  };
}

/**
 * For a host on which etcd runs. A clone with its own directory and port must not take over the original's unit or pod.
 * Without them, the restored member is no clone, and replaces that etcd.
 */
export function besideOriginal(input: PlanInput): PlanInput {
  const { cluster, targets, replacement, apiServer } = input;
  const { original = [], members: replaced = [] } = replacement ?? {};
  const local = targets.filter(({ here }) => here === true);
  const usedPorts = new Set(original.flatMap(({ peerUrls }) => peerUrls.map(portOf)));
  const hasOwnPorts = cluster.members.every(({ peerUrls }) => !peerUrls.some((url) => usedPorts.has(portOf(url))));
  const hasOwnDirectories = local.every(({ movedFrom }) => movedFrom !== undefined);
  const isNewClone = original.length > 0 && replaced.length === 0;
  if (!isNewClone || local.length === 0) return input;
  if (!hasOwnPorts || !hasOwnDirectories) return { ...input, replacement: undefined, takesOverOriginal: true };
  return {
    ...input,
    platform: 'plain',
    platformReason: 'the etcd on this host keeps running, and the restored cluster gets other ports and directories',
    apiServer: apiServer && { usesThisEtcd: false, uses: apiServer.usesThisEtcd ? 'the original' : apiServer.uses },
    targets: targets.map(({ member, dataDir, walDir, here, occupied }) => ({
      member,
      dataDir,
      walDir,
      here,
      occupied,
      clientUrls: undefined,
    })),
  };
}

function portOf(url: string): string {
  return url.slice(url.lastIndexOf(':') + 1);
}

function namesOf(members: readonly { readonly name: string }[]): string {
  const names = members.map(({ name }) => name);
  return names.toSorted(compareNames).join(', ');
}
