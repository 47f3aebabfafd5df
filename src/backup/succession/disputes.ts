/** Gathers the facts about clusters that respond beside the selected one, and that no recovery explains. */
import { withoutLogin } from '../../etcd/client/access.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { labelOf, mayBeHung, statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess, ClusterView, ListedMember, MemberError } from '../../etcd/types.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { disputeOf } from './dispute-verdict.ts';
import { dialable, type MemberResponse } from './member-responses.ts';
import type { Dispute, Party, RivalVoter } from './types.ts';

const LIST_TIMEOUT_MS = 5_000;

type Responder = Pick<MemberResponse, 'endpoint' | 'memberId' | 'status'>;

interface DisputeSearch {
  readonly view: ClusterView;
  /** The members of other clusters that no record relates to the selected one. */
  readonly unrelated: readonly MemberResponse[];
  readonly acceptedIds: readonly string[];
}

export async function findDisputes(access: ClusterAccess, search: DisputeSearch, signal: AbortSignal): Promise<Dispute[]> {
  const { view, unrelated, acceptedIds } = search;
  const own = statusesOf(view).map((status) => ({ endpoint: status.endpoint, memberId: hex(status.memberId), status }));
  const selected = partyOf(hex(view.clusterId), own, view.members);
  const disputes: Dispute[] = [];
  for (const [clusterId, responders] of Map.groupBy(unrelated, (each) => each.clusterId)) {
    const listed = await fetchMembers(access, responders, signal);
    const rivalVoters = listed
      .filter(({ learner }) => !learner)
      .map((voter) => ({
        name: labelOf(voter),
        peerUrls: voter.peerUrls,
        state: stateOf(voter, responders, view),
        mayHang: mayBeHung(endpointErrorOf(voter, access, view)),
      }));
    const dispute = disputeOf({ selected, rival: partyOf(clusterId, responders, listed), rivalVoters }, acceptedIds);
    if (dispute !== undefined) disputes.push(dispute);
  }
  return disputes;
}

/** Tries without a password first, because a login needs a quorum. Returns no members if none returns the list. */
async function fetchMembers(
  access: ClusterAccess,
  responders: readonly Responder[],
  signal: AbortSignal,
): Promise<readonly ListedMember[]> {
  const anonymous = withoutLogin(access);
  for (const through of access.user === undefined ? [access] : [anonymous, access]) {
    const fetchFirst = (limited: AbortSignal) =>
      Promise.any(responders.map(({ endpoint }) => withMember(through, endpoint, (client) => client.memberList({ signal: limited }))));
    const list = await withTimeout(LIST_TIMEOUT_MS, signal, fetchFirst).catch(() => undefined);
    if (list !== undefined) return list.members;
  }
  return [];
}

function stateOf({ id, peerUrls, clientUrls }: ListedMember, responders: readonly Responder[], view: ClusterView): RivalVoter['state'] {
  if (responders.some(({ memberId }) => memberId === hex(id))) return 'responds';
  // A member without client URLs was only named in `initial-cluster`, and has never run in that cluster.
  if (clientUrls.length === 0) return 'absent';
  const inUse = view.members.filter(({ reachable }) => reachable).flatMap((member) => [...member.peerUrls, ...member.clientUrls]);
  return [...peerUrls, ...clientUrls].some((url) => inUse.includes(url)) ? 'taken' : 'absent';
}

function endpointErrorOf({ clientUrls }: ListedMember, access: ClusterAccess, { silent }: ClusterView): MemberError | undefined {
  const addresses = new Set(clientUrls.map((url) => dialable(access, url)));
  return silent.find(({ endpoint }) => addresses.has(endpoint))?.error;
}

function partyOf(clusterId: string, responders: readonly Responder[], listed: readonly ListedMember[]): Party {
  const nameOf = (memberId: string): string => listed.find(({ id }) => hex(id) === memberId)?.name || memberId;
  const statuses = responders.flatMap(({ status }) => status ?? []).toSorted((a, b) => Number(b.revision - a.revision));
  // The member with the newest data comes first.
  const newestFirst = responders.toSorted((a, b) => Number(b.status === statuses[0]) - Number(a.status === statuses[0]));
  return {
    clusterId,
    members: newestFirst.map(({ memberId, endpoint }) => ({ name: nameOf(memberId), endpoint })),
    revision: statuses[0]?.revision.toString(),
    // Each revision needs a raft entry, and a restore starts the raft log again.
    isRestored: statuses.some(({ revision, raftIndex }) => revision > raftIndex),
  };
}
