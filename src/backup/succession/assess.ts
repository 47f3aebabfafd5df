/**
 * Finds out whether a predecessor or successor runs beside a cluster. The successor knows the addresses of the old members
 * from its record. Old members find the record in the stores, or at the address of their former peer. A cluster that never
 * took part in a recovery costs one read.
 */
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { accessThrough, withoutLogin } from '../../etcd/client/access.ts';
import { credentialsOf } from '../../etcd/client/credentials.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { labelOf, mayBeHung, statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess, ClusterView, ListedMember, MemberError } from '../../etcd/types.ts';
import { graphOf, linkOf } from '../../format/succession-graph.ts';
import { asContested, isKnownTo, MAX_RECORDS_IN_ETCD, type Succession } from '../../format/succession.ts';
import { entriesUpTo } from '../../mvcc/raft-index.ts';
import { abortAfter, withTimeout } from '../../util/timeouts.ts';
import { compareNames, pushAll } from '../../util/values.ts';
import { lacksRunningVoters, probeKeptQuorum, probeSlowMembers } from './contest.ts';
import { expectedVoters, type KeyOptions, readAcceptedSize, readSuccession, recordsConcerning, writeSuccessions } from './in-etcd.ts';
import { dialable, type MemberResponse, probeAddresses } from './member-responses.ts';
import type { Dispute, Party, RivalVoter, Side, SuccessionState } from './verdict.ts';
import { disputeOf } from './dispute.ts';

export interface AssessOptions {
  readonly keyPrefix: string;
  /** The records in the stores, as far as they are known. */
  readonly stored: readonly Succession[];
  /** The number of voters before a restore, according to the backups. */
  readonly votersBefore?: number | undefined;
  /** The most voters that each cluster had since then, by cluster ID. */
  readonly votersReached?: Readonly<Record<string, number>> | undefined;
  /** The clusters that the stores have accepted, oldest first. */
  readonly acceptedIds?: readonly string[] | undefined;
  /** How long to wait for a member. The default suits a command, and is extended for a member that must be running. */
  readonly contactMs?: number;
}

const READ_TIMEOUT_MS = 3_000;

/**
 * Changes nothing.
 * @throws only when the signal aborts
 */
export async function assessSuccession(
  access: ClusterAccess,
  view: ClusterView,
  options: AssessOptions,
  context: Pick<JobContext, 'signal' | 'now'>,
): Promise<SuccessionState> {
  const { signal } = context;
  const clusterId = hex(view.clusterId);
  const { own, others } = await probeFamily(access, view, options, signal);
  const memberResponses = [...own, ...others.filter((each) => each.clusterId !== clusterId)];
  const merged = recordsConcerning(clusterId, [...options.stored, ...memberResponses.flatMap(({ records = [] }) => records)]);
  const { records, uncertain } = await probeContests(access, merged, [...own, ...others], context);

  const familyIds = graphOf(records).clusterIds;
  const isRelated = (each: MemberResponse): boolean => each.clusterId === clusterId || familyIds.has(each.clusterId);
  const related = memberResponses.filter(isRelated);
  const unrelated = memberResponses.filter((each) => !isRelated(each));
  const voters = await readMissingVoters(access, view, { endpoint: own[0]?.endpoint, records }, options, signal);
  const disputes = await findDisputes(access, { view, unrelated, acceptedIds: options.acceptedIds ?? [] }, signal);
  signal.throwIfAborted();
  return {
    clusterId,
    records,
    uncertain,
    sides: Array.from(
      Map.groupBy(related, (each) => each.clusterId),
      ([id, members]) => sideOf(id, members, view, records),
    ),
    uninformed: [...new Set(related.filter((each) => lacksRecords(each, records)).map((each) => each.clusterId))],
    disputes,
    unrelated: unrelated.filter((each) => each.records !== undefined).map((each) => each.endpoint),
    voters,
  };
}

interface FamilyResponses {
  /** The members in the view, the most recent first. */
  readonly own: readonly MemberResponse[];
  /** Whatever responds at the other addresses that the view and the records name. */
  readonly others: readonly MemberResponse[];
}

/** Reads the records of this cluster, and probes the addresses where its predecessors and successors may run. */
async function probeFamily(
  access: ClusterAccess,
  view: ClusterView,
  options: AssessOptions,
  signal: AbortSignal,
): Promise<FamilyResponses> {
  const { keyPrefix, stored, contactMs } = options;
  const clusterId = hex(view.clusterId);
  const statuses = statusesOf(view).toSorted((a, b) => Number(b.raftAppliedIndex - a.raftAppliedIndex));
  const endpoint = statuses[0]?.endpoint;
  const served =
    endpoint === undefined ? undefined : await readSuccession(access, endpoint, limitedRead(options, signal)).catch(() => undefined);
  const own = statuses.map((status): MemberResponse => {
    return { endpoint: status.endpoint, clusterId, memberId: hex(status.memberId), status, records: served?.records };
  });

  const known = recordsConcerning(clusterId, [...stored, ...(served?.records ?? [])]);
  const responding = view.strays.map((stray) => stray.endpoint);
  const urls = addressesToAsk(access, view, known);
  const others = await probeAddresses(access, urls, { keyPrefix, signal, contactMs, responding });
  // A leftover member that demands a password must not delay every command.
  const withStatus = [...own, ...others].filter(({ status }) => status !== undefined);
  const hasSlowVoters = known.filter(canBeContested).some((each) => lacksRunningVoters(withStatus, each));
  if (hasSlowVoters && contactMs === undefined) pushAll(others, await probeSlowMembers(access, urls, others, { keyPrefix, signal }));
  return { own, others };
}

/** Marks the records whose old cluster has kept its quorum as contested, and lists those for which that is uncertain. */
async function probeContests(
  access: ClusterAccess,
  records: readonly Succession[],
  memberResponses: readonly MemberResponse[],
  context: Pick<JobContext, 'signal' | 'now'>,
): Promise<Pick<SuccessionState, 'records' | 'uncertain'>> {
  const kept = await Promise.all(
    records.map(async (each) => canBeContested(each) && probeKeptQuorum(access, each, memberResponses, context)),
  );
  return {
    records: records.map((each, index) => (kept[index] === true ? asContested(each) : each)),
    uncertain: records.filter((_, index) => kept[index] === undefined).map(({ id }) => id),
  };
}

/** @returns undefined unless the cluster has fewer voters than before its restore, and than an operator has accepted */
async function readMissingVoters(
  access: ClusterAccess,
  view: ClusterView,
  { endpoint, records }: { readonly endpoint: string | undefined; readonly records: readonly Succession[] },
  options: AssessOptions,
  signal: AbortSignal,
): Promise<SuccessionState['voters']> {
  if (endpoint === undefined || view.listed === undefined) return undefined;
  const clusterId = hex(view.clusterId);
  const sizes = { restored: options.votersBefore, reached: options.votersReached };
  if (view.voters >= expectedVoters(records, clusterId, sizes)) return undefined;
  const accepted = await readAcceptedSize(access, endpoint, limitedRead(options, signal));
  const before = expectedVoters(records, clusterId, { ...sizes, accepted });
  return view.voters < before ? { now: view.voters, before } : undefined;
}

function limitedRead({ keyPrefix, contactMs = READ_TIMEOUT_MS }: AssessOptions, signal: AbortSignal): KeyOptions {
  return { keyPrefix, signal: abortAfter(contactMs, signal) };
}

function lacksRecords({ records: held }: MemberResponse, records: readonly Succession[]): boolean {
  return held !== undefined && records.slice(-MAX_RECORDS_IN_ETCD).some((each) => !isKnownTo(held, each));
}

/**
 * Writes the records to the etcd of each side that lacks them, so that both sides know the same without a store.
 * @returns the error for each side that could not be written to, by cluster ID
 */
export async function informSides(
  access: ClusterAccess,
  { records, sides, uninformed }: Pick<SuccessionState, 'records' | 'sides' | 'uninformed'>,
  options: KeyOptions,
): Promise<ReadonlyMap<string, Error>> {
  const failures = new Map<string, Error>();
  const writable = sides.filter(({ clusterId, quorum }) => quorum !== false && uninformed.includes(clusterId));
  const writes = writable.map(async ({ clusterId, members }) => {
    const endpoints = members.map(({ endpoint }) => endpoint);
    const write = writeSuccessions(accessThrough(access, endpoints), clusterId, records, options);
    await write.catch((error: unknown) => void failures.set(clusterId, asError(error)));
  });
  await Promise.all(writes);
  options.signal.throwIfAborted();
  return failures;
}

function canBeContested(record: Succession): boolean {
  return linkOf(record).state === 'in-force' && record.choice === undefined;
}

/** Without discovery, only configured endpoints are dialed. */
function addressesToAsk(access: ClusterAccess, view: ClusterView, records: readonly Succession[]): string[] {
  const normal = (urls: readonly string[]): string[] => urls.flatMap((url) => dialable(access, url) ?? []);
  const taken = normal(view.members.flatMap(({ reachable, clientUrls }) => (reachable ? clientUrls : [])));
  const recorded = normal(records.flatMap(({ members }) => members.flatMap(({ clientUrls }) => clientUrls)));
  const isAllowed = (url: string): boolean => access.discover || credentialsOf(access).endpoints.some((each) => each.url === url);
  return [
    ...view.strays.filter(({ clusterId }) => clusterId !== view.clusterId).map(({ endpoint }) => endpoint),
    ...recorded.filter((url) => isAllowed(url) && !taken.includes(url)),
  ];
}

function sideOf(clusterId: string, memberResponses: readonly MemberResponse[], view: ClusterView, records: readonly Succession[]): Side {
  const recorded = records.flatMap(({ members }) => members);
  const nameOf = ({ memberId, endpoint }: MemberResponse): string => {
    const listed = clusterId === hex(view.clusterId) ? view.members.find(({ id }) => hex(id) === memberId) : undefined;
    const former = recorded.find(({ id }) => id === memberId) ?? recorded.find(({ clientUrls }) => clientUrls.includes(endpoint));
    return listed === undefined ? former?.name || memberId : labelOf(listed);
  };
  const statuses = memberResponses.flatMap(({ status }) => status ?? []);
  const members = new Map(memberResponses.map((each) => [each.memberId, { name: nameOf(each), endpoint: each.endpoint }]));
  return {
    clusterId,
    members: [...members.values()].sort((a, b) => compareNames(a.name, b.name)),
    quorum: statuses.length === 0 ? undefined : statuses.some(({ role, leader }) => role !== 'learner' && leader !== 0n),
    revision: statuses.map(({ revision }) => revision).sort((a, b) => Number(b - a))[0],
  };
}

// Gathers the facts about clusters that respond beside the selected one, and that no recovery explains.

const LIST_TIMEOUT_MS = 5_000;

type Responder = Pick<MemberResponse, 'endpoint' | 'memberId' | 'status'>;

interface DisputeSearch {
  readonly view: ClusterView;
  /** The members of other clusters that no record relates to the selected one. */
  readonly unrelated: readonly MemberResponse[];
  readonly acceptedIds: readonly string[];
}

async function findDisputes(access: ClusterAccess, search: DisputeSearch, signal: AbortSignal): Promise<Dispute[]> {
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

export function partyOf(clusterId: string, responders: readonly Responder[], listed: readonly ListedMember[]): Party {
  const nameOf = (memberId: string): string => listed.find(({ id }) => hex(id) === memberId)?.name || memberId;
  const statuses = responders.flatMap(({ status }) => status ?? []).toSorted((a, b) => Number(b.revision - a.revision));
  // The member with the newest data comes first.
  const newestFirst = responders.toSorted((a, b) => Number(b.status === statuses[0]) - Number(a.status === statuses[0]));
  return {
    clusterId,
    members: newestFirst.map(({ memberId, endpoint }) => ({ name: nameOf(memberId), endpoint })),
    revision: statuses[0]?.revision.toString(),
    // Each revision needs a raft entry, and a restore starts the raft log again.
    isRestored: statuses.some(({ revision, raftIndex }) => revision > entriesUpTo(raftIndex)),
  };
}
