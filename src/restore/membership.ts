/** Decides which cluster a restore replaces. Pure. */
import type { ListedVoter, MemberAddresses } from '../etcd/cluster/address-probes.ts';
import { areLocal } from '../etcd/cluster/peer-urls.ts';
import { hostOf } from '../util/net/host.ts';

// What is known about the clusters that a restore may replace. Their members can differ from those in the backup.

export interface MemberList {
  /** In hexadecimal. Undefined if the WAL cannot be read. */
  readonly clusterId: string | undefined;
  readonly members: readonly MemberAddresses[];
  /** For a data directory: the member that has written it. */
  readonly own?: MemberAddresses | undefined;
}

export interface RunningCluster extends MemberList {
  /** A configured or detected endpoint leads to it. */
  readonly isAtEndpoint: boolean;
  readonly responders: number;
  /** False if only a server whose certificate was not verified has named some of these members. */
  readonly isTrusted: boolean;
}

/** The cluster that the restored data comes from. */
export interface SourceMembership {
  readonly members: readonly MemberAddresses[];
  /** The IDs of all its generations. */
  readonly relatedIds: readonly string[];
  /** Those from before the restored data. The original of a clone is among them. */
  readonly earlierIds: readonly string[];
}

export interface OldClusters {
  readonly source: SourceMembership;
  readonly running: readonly RunningCluster[];
  /** From the data directories of this host. */
  readonly onDisk: readonly MemberList[];
}

/** How the restored cluster relates to the old ones. */
export interface Replacement {
  /** The members of the clusters that it replaces. Empty if only the backup shows them. */
  readonly members: readonly MemberAddresses[];
  /** Those that get no restored data. They can keep serving the old data. */
  readonly omitted: readonly MemberAddresses[];
  /** The members of the source's cluster, if it runs at other addresses. The restored cluster is then its clone. */
  readonly original: readonly MemberAddresses[];
}

// Suppose that the backup lists only m1, and m2 and m3 have joined since. A restore of m1 alone leaves them a quorum, so two
// clusters accept writes. A plan therefore restores all three if the cluster runs, and otherwise keeps m2 and m3 stopped.

/** @returns the members for a plan that names none, or undefined to keep those of the backup */
export function currentMembersOf({ source, running, onDisk }: OldClusters): readonly MemberAddresses[] | undefined {
  const trusted = running.filter(({ isTrusted }) => isTrusted);
  const moved = trusted.find((cluster) => cluster.isAtEndpoint && hasMoved(cluster, source));
  if (moved !== undefined) return moved.members;

  // This host has a stopped clone. With the members of the backup, the plan would stop the original.
  const inPlace = running.filter((cluster) => isInPlace(cluster, source));
  const isMeant = inPlace.some(({ isAtEndpoint }) => isAtEndpoint) || onDisk.some((list) => isInPlace(list, source));
  const clone = onDisk.find((list) => hasMoved(list, source));
  if (clone !== undefined && inPlace.length > 0 && !isMeant) return clone.members;

  // After a split, several clusters run there.
  const largestFirst = inPlace.toSorted((a, b) => b.responders - a.responders);
  return largestFirst.find(({ isTrusted }) => isTrusted)?.members;
}

/** @param isExplicit whether the operator has listed the restored members */
export function replacementOf(
  restored: readonly ListedVoter[],
  { source, running, onDisk }: OldClusters,
  isExplicit: boolean,
): Replacement {
  const isOwn = (list: MemberList): boolean => isRelated(list, source) || hasMemberOf(list, [...source.members, ...restored]);
  const isReplaced = (list: MemberList): boolean => isOwn(list) && list.members.some((member) => isListed(member, restored));
  const replaced = running.filter(isReplaced);
  const others = running.filter((cluster) => !isReplaced(cluster));

  // A disk can list members that were removed since, and that now belong to another cluster.
  const elsewhere = others.flatMap(({ members }) => members);
  const disks = onDisk.filter((list) => isReplaced(list) || (!isExplicit && hasMoved(list, source)));
  const fromDisks = disks.flatMap(({ members }) => members).filter((member) => !isListed(member, elsewhere));

  const members = distinctMembers(replaced.length > 0 ? replaced.flatMap((cluster) => cluster.members) : fromDisks);
  return {
    members,
    omitted: members.filter((member) => !restored.some((each) => takesPlaceOf(each, member))),
    original: others.find(isOwn)?.members ?? [],
  };
}

export function isListed({ peerUrls }: Pick<ListedVoter, 'peerUrls'>, members: readonly ListedVoter[]): boolean {
  return members.some((each) => each.peerUrls.some((url) => peerUrls.includes(url)));
}

export function distinctMembers<Member extends ListedVoter>(members: readonly Member[]): Member[] {
  return members.filter((member, index) => !isListed(member, members.slice(0, index)));
}

function isRelated({ clusterId }: MemberList, { relatedIds }: SourceMembership): boolean {
  return clusterId !== undefined && relatedIds.includes(clusterId);
}

/** The name must match too, because an unrelated cluster may have taken over the address. */
function hasMemberOf(list: MemberList, members: readonly ListedVoter[]): boolean {
  return list.members.some((member) => members.some((each) => each.name === member.name && isListed(member, [each])));
}

/** Whether this is the source's cluster, with at least one of its addresses. */
function isInPlace(list: MemberList, source: SourceMembership): boolean {
  if (hasMemberOf(list, source.members)) return true;
  // A restore without --initial-cluster changes the peer URL, but not the client URLs.
  const clientUrls = new Set(source.members.flatMap((member) => member.clientUrls).filter((url) => !areLocal([url])));
  const hasOldAddress = (member: MemberAddresses): boolean =>
    isListed(member, source.members) || member.clientUrls.some((url) => clientUrls.has(url));
  return isRelated(list, source) && list.members.some(hasOldAddress);
}

/** Whether this is the source's cluster or a later generation, with none of its addresses. */
function hasMoved(list: MemberList, source: SourceMembership): boolean {
  const isEarlier = source.earlierIds.some((id) => id === list.clusterId);
  return isRelated(list, source) && !isEarlier && !isInPlace(list, source);
}

/** A member may get a new peer URL on its old host. */
function takesPlaceOf(restored: ListedVoter, old: ListedVoter): boolean {
  if (isListed(old, [restored])) return true;
  const hosts = new Set(restored.peerUrls.map(hostOf));
  const isSameHost = areLocal(old.peerUrls) || old.peerUrls.some((url) => hosts.has(hostOf(url)));
  return restored.name === old.name && isSameHost;
}
