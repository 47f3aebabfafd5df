/** Warns of a plan for members that are gone: it stops what is left, and never reaches a quorum. Pure. */
import type { ListedVoter } from '../../etcd/cluster/address-probes.ts';
import { majority } from '../../etcd/cluster/voters.ts';
import { hex } from '../../etcd/ids.ts';
import { command } from '../../util/quote.ts';
import { plural } from '../../util/words.ts';
import type { RunningMembers } from '../running-members.ts';

export interface MemberPresence {
  readonly planned: readonly (ListedVoter & { readonly here: boolean })[];
  /** The members in the data. Other planned members are on new hosts, where no etcd is expected. */
  readonly old: readonly ListedVoter[];
  /** The cluster of the data and its other generations, in hexadecimal. */
  readonly clusterIds: readonly string[];
  readonly found: Pick<RunningMembers, 'peers' | 'endpoints'>;
  /** The member that a later backup of this cluster came from. */
  readonly later: { readonly backup: string; readonly member: string } | undefined;
}

export function absentMemberWarnings({ planned, old, clusterIds, found, later }: MemberPresence): string[] {
  const kept = planned.filter((member) => old.some((each) => isSame(each, member)));
  const current = [...found.endpoints, ...found.peers].find(
    ({ clusterId, voters = [] }) => clusterId !== undefined && clusterIds.includes(hex(clusterId)) && voters.length > 0,
  )?.voters;
  const replaced = current === undefined ? [] : kept.filter((member) => !current.some((each) => sharesUrl(each, member)));
  if (current !== undefined && replaced.length > 0) {
    const one = current.length > 1 ? ` To restore only one of them, use \`${flagFor(current.slice(0, 1))}\`.` : '';
    return [
      `this plan is for ${namesOf(replaced)}, which the cluster no longer has at ${plural(replaced.length, 'that address', 'those addresses')}. It runs on ${namesOf(current)}. To restore those members instead, use \`${flagFor(current)}\`.${one}`,
    ];
  }
  const silent = kept.filter((member) => !member.here && !responds(member, found));
  if (silent.length === 0) return [];
  const left = planned.filter((member) => !silent.includes(member));
  const isOne = silent.length === 1;
  const effect =
    left.length < majority(planned.length) ? 'the restored cluster never reaches a quorum' : 'the check of the restored cluster fails';
  const hint =
    later === undefined || old.some(({ name }) => name === later.member)
      ? ''
      : ` Members were replaced or added since: the later backup ${later.backup} is from ${later.member}.`;
  return [
    `${namesOf(silent)} ${isOne ? 'does' : 'do'} not respond, and this plan needs ${isOne ? 'its host' : 'their hosts'}. If ${isOne ? 'it is' : 'they are'} gone, ${effect}.${hint} In that case, use \`recover\` in place of \`restore\`, on a host that is up: it restores that member, and the others join it.`,
  ];
}

export function responds(member: ListedVoter, { peers, endpoints }: MemberPresence['found']): boolean {
  return peers.some(({ url }) => member.peerUrls.includes(url)) || endpoints.some((each) => sharesUrl(each, member));
}

function sharesUrl(a: Pick<ListedVoter, 'peerUrls'>, b: ListedVoter): boolean {
  return a.peerUrls.some((url) => b.peerUrls.includes(url));
}

function isSame(a: ListedVoter, b: ListedVoter): boolean {
  return a.name === b.name && sharesUrl(a, b);
}

function namesOf(members: readonly ListedVoter[]): string {
  return members.map(({ name }) => name).join(', ');
}

function flagFor(members: readonly ListedVoter[]): string {
  return command('--initial-cluster', members.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`)).join(','));
}
