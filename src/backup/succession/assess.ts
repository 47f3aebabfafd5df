/**
 * Finds out whether a predecessor or successor runs beside a cluster. The successor knows the addresses of the old
 * members from its record. Old members find the record in the stores, or at the address of their former peer.
 * A cluster that never took part in a recovery costs one read.
 */
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { accessThrough } from '../../etcd/client/access.ts';
import { credentialsOf } from '../../etcd/client/credentials.ts';
import { labelOf, statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess, ClusterView } from '../../etcd/types.ts';
import { isKnownTo, MAX_RECORDS_IN_ETCD, mergeSuccessions, type Succession, successionsAround, winnerOf } from '../../format/succession.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { compareNames } from '../../util/values.ts';
import { lacksRunningVoters, probeKeptQuorum, probeSlowMembers } from './contest.ts';
import { findDisputes } from './disputes.ts';
import { type KeyOptions, readSuccession, writeSuccessions } from './in-etcd.ts';
import { dialable, type MemberResponse, probeAddresses } from './member-responses.ts';
import type { Side, SuccessionState } from './types.ts';
import { expectedVoters, readAcceptedSize } from './voters.ts';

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
  { keyPrefix, stored, votersBefore, votersReached, acceptedIds = [], contactMs }: AssessOptions,
  context: Pick<JobContext, 'signal' | 'now'>,
): Promise<SuccessionState> {
  const { signal } = context;
  const clusterId = hex(view.clusterId);
  const limited = (): KeyOptions => ({ keyPrefix, signal: abortAfter(contactMs ?? READ_TIMEOUT_MS, signal) });
  const statuses = statusesOf(view).toSorted((a, b) => Number(b.raftAppliedIndex - a.raftAppliedIndex));
  const endpoint = statuses[0]?.endpoint;
  const served = endpoint === undefined ? undefined : await readSuccession(access, endpoint, limited()).catch(() => undefined);
  const own = statuses.map((status): MemberResponse => {
    return { endpoint: status.endpoint, clusterId, memberId: hex(status.memberId), status, records: served?.records };
  });
  const known = successionsAround(mergeSuccessions([...stored, ...(served?.records ?? [])]), clusterId);
  const responding = view.strays.map((stray) => stray.endpoint);
  const urls = addressesToAsk(access, view, known);
  const others = await probeAddresses(access, urls, { keyPrefix, signal, contactMs, responding });
  // A leftover member that demands a password must not delay every command.
  const withStatus = [...own, ...others].filter(({ status }) => status !== undefined);
  const hasSlowVoters = known.filter(canBeContested).some((each) => lacksRunningVoters(withStatus, each));
  if (hasSlowVoters && contactMs === undefined) others.push(...(await probeSlowMembers(access, urls, others, { keyPrefix, signal })));
  const foreign = others.filter((each) => each.clusterId !== clusterId);
  const memberResponses = [...own, ...foreign];
  const merged = successionsAround(mergeSuccessions([...stored, ...memberResponses.flatMap(({ records = [] }) => records)]), clusterId);
  const kept = await Promise.all(
    merged.map(async (each) => canBeContested(each) && probeKeptQuorum(access, each, [...own, ...others], context)),
  );
  const records = merged.map((each, index): Succession => (kept[index] === true ? { ...each, contested: true } : each));
  const isRelated = (each: MemberResponse): boolean =>
    each.clusterId === clusterId || records.some((one) => [one.predecessor, one.successor].includes(each.clusterId));
  const related = memberResponses.filter(isRelated);
  const lacksRecords = ({ records: held }: MemberResponse): boolean =>
    held !== undefined && records.slice(-MAX_RECORDS_IN_ETCD).some((each) => !isKnownTo(held, each));
  const sizes = { restored: votersBefore, reached: votersReached };
  const isSmaller = endpoint !== undefined && view.listed !== undefined && view.voters < expectedVoters(records, clusterId, sizes);
  const before = isSmaller
    ? expectedVoters(records, clusterId, { ...sizes, accepted: await readAcceptedSize(access, endpoint, limited()) })
    : 0;
  const unrelated = foreign.filter((each) => !isRelated(each));
  const disputes = await findDisputes(access, { view, unrelated, acceptedIds }, signal);
  signal.throwIfAborted();
  return {
    clusterId,
    records,
    uncertain: merged.flatMap(({ id }, index) => (kept[index] === undefined ? [id] : [])),
    sides: Array.from(
      Map.groupBy(related, (each) => each.clusterId),
      ([id, members]) => sideOf(id, members, view, records),
    ),
    uninformed: [...new Set(related.filter(lacksRecords).map((each) => each.clusterId))],
    disputes,
    unrelated: unrelated.filter((each) => each.records !== undefined).map((each) => each.endpoint),
    voters: view.voters < before ? { now: view.voters, before } : undefined,
  };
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
  await Promise.all(
    sides
      .filter(({ clusterId, quorum }) => quorum !== false && uninformed.includes(clusterId))
      .map(({ clusterId, members }) => {
        const endpoints = members.map(({ endpoint }) => endpoint);
        return writeSuccessions(accessThrough(access, endpoints), clusterId, records, options).catch(
          (error: unknown) => void failures.set(clusterId, asError(error)),
        );
      }),
  );
  options.signal.throwIfAborted();
  return failures;
}

function canBeContested(record: Succession): boolean {
  return winnerOf(record) === record.successor && record.choice === undefined;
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
