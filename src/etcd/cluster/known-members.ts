/**
 * Remembers the discovered members, and finds them again while no configured endpoint responds. For example, with m1
 * configured and stopped:
 *
 *   what responds at the address of m2                 result
 *   the process that ran there while m1 responded      confirmed: all work continues
 *   a newer process with the same IDs                  unconfirmed, as it may be a clone: no pruning, no maintenance
 *   other IDs, or an earlier term or revision          not used
 *
 * A confirmed member vouches for the others as a configured one does, so they may restart one at a time.
 */
import { refused, type WardenError } from '../../errors.ts';
import { clusterText } from '../../util/names.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { credentialsOf } from '../client/credentials.ts';
import { withMember } from '../client/member-client.ts';
import { fetchProcessStart } from '../client/member-metrics.ts';
import { hex } from '../ids.ts';
import { dialRefusalReason } from '../transport/endpoint.ts';
import type { ClusterAccess, ClusterView, MemberStatus } from '../types.ts';
import { statusesOf } from './cluster-view.ts';
import { identifyWriter, type KnownMember, knownMembersPath, readKnownMembers, writeKnownMembers } from './known-members-file.ts';

/** A metrics page costs more than the rest of a probe, so a quiet cluster is not asked each time. */
const STARTS_INTERVAL_MS = 10 * 60_000;
/** Linux derives the start time from the boot time in whole seconds, which a clock correction can move. */
const START_ROUNDING_MS = 1_000;

export interface Fallback {
  readonly kind: NonNullable<ClusterView['fallback']>;
  readonly clusterId: bigint;
  /** At least one. */
  readonly statuses: readonly MemberStatus[];
  /** Includes the members that do not respond. */
  readonly known: readonly KnownMember[];
}

/**
 * Call this only if no configured endpoint responds.
 * @returns undefined if no known member responds either
 * @throws WardenError `refused` if the access needs a confirmed member, and there is none
 */
export async function findKnownMembers(access: ClusterAccess, signal: AbortSignal | undefined): Promise<Fallback | undefined> {
  const path = knownMembersPath(access);
  if (path === undefined) return undefined;
  const known = await readKnownMembers(path, signal);
  if (known === undefined) return undefined;

  const clusterId = BigInt(`0x${known.clusterId}`);
  const discovered = known.members.filter((member) => !isConfigured(access, member));
  const responses = await Promise.all(discovered.map((member) => recognize(access, clusterId, member, signal).catch(() => undefined)));
  const recognized = responses.filter((response) => response !== undefined);
  if (recognized.length === 0) return undefined;

  const common = { clusterId, known: known.members };
  const isOwnRecord = known.writer === identifyWriter(path);
  const confirmed = recognized.filter(({ isSameProcess }) => isOwnRecord && isSameProcess);
  if (confirmed.length > 0) return { ...common, kind: 'confirmed', statuses: confirmed.map(({ status }) => status) };
  if (access.knownMembers?.onlyConfirmed === true) throw unconfirmedError(access);
  return { ...common, kind: 'unconfirmed', statuses: recognized.map(({ status }) => status) };
}

export function unconfirmedError({ name, endpoints }: ClusterAccess): WardenError {
  return refused(
    `pruning and maintenance of ${clusterText(name)} are paused: nothing responds at ${endpoints.join(', ')}, and the other members cannot be told from a clone, because they or this host have restarted, or their metrics cannot be read`,
    'start etcd at that address, or list the running members in `endpoints`',
  );
}

/** @throws WardenError if the address does not respond */
async function recognize(
  access: ClusterAccess,
  clusterId: bigint,
  member: KnownMember,
  signal: AbortSignal | undefined,
): Promise<{ readonly status: MemberStatus; readonly isSameProcess: boolean } | undefined> {
  const credentials = credentialsOf(access);
  if (dialRefusalReason(credentials.parse(member.endpoint), credentials.endpoints) !== undefined) return undefined;
  const status = await withMember(access, member.endpoint, (client) => client.status(abortAfter(access.dialTimeoutMs, signal)));
  const hasSameIds = status.clusterId === clusterId && hex(status.memberId) === member.id;
  const hasMovedBack = status.raftTerm < BigInt(member.raftTerm) || status.revision < BigInt(member.revision);
  if (!hasSameIds || hasMovedBack) return undefined;

  const startedMs = await fetchStartedMs(access, member.endpoint, signal);
  if (startedMs === undefined || member.startedMs === undefined) return { status, isSameProcess: false };
  const shiftMs = Math.abs(startedMs - member.startedMs);
  return { status, isSameProcess: shiftMs === 0 || shiftMs === START_ROUNDING_MS };
}

/**
 * Replaces the record with the members of this view. A member that is down stays in it until it is removed.
 * @throws the file system error
 */
export async function rememberMembers(access: ClusterAccess, view: ClusterView, signal: AbortSignal): Promise<void> {
  const path = knownMembersPath(access);
  if (path === undefined || view.fallback === 'unconfirmed') return;
  const clusterId = hex(view.clusterId);
  const stored = await readKnownMembers(path, signal);
  const writer = identifyWriter(path);
  const before = stored?.clusterId === clusterId && stored.writer === writer ? stored : undefined;

  const nowMs = Date.now();
  const areStartsFresh = before !== undefined && view.fallback === undefined && Math.abs(nowMs - before.startsReadMs) < STARTS_INTERVAL_MS;
  const describe = async ({ memberId, endpoint, raftTerm, revision }: MemberStatus): Promise<KnownMember> => {
    const member = { id: hex(memberId), endpoint, raftTerm: String(raftTerm), revision: String(revision) };
    if (isConfigured(access, member)) return member;
    const earlier = before?.members.find((each) => each.id === member.id && each.endpoint === endpoint);
    const isUnchanged = areStartsFresh && earlier?.raftTerm === member.raftTerm;
    const startedMs = isUnchanged ? undefined : await fetchStartedMs(access, endpoint, signal);
    return { ...member, startedMs: startedMs ?? earlier?.startedMs };
  };
  // Past a proxy with a namespace, the lock and the election would use other keys.
  const usable = view.proxy?.namespaced === true ? [] : statusesOf(view);
  const responding = await Promise.all(usable.map(describe));
  const absent = before?.members.filter((member) => isAbsent(member, view)) ?? [];
  const members = [...responding, ...absent];

  const hasDiscovered = [...members, ...(stored?.members ?? [])].some((member) => !isConfigured(access, member));
  if (!hasDiscovered) return;
  const startsReadMs = areStartsFresh ? before.startsReadMs : nowMs;
  await writeKnownMembers(path, { clusterId, writer, startsReadMs, members }, signal);
}

/** Whether the member has not been removed, and nothing else has taken its address. */
function isAbsent({ id, endpoint }: KnownMember, { members, listed, strays }: ClusterView): boolean {
  if (strays.some((stray) => stray.endpoint === endpoint)) return false;
  const member = members.find((each) => hex(each.id) === id);
  return member === undefined ? listed === undefined : !member.reachable;
}

function isConfigured(access: ClusterAccess, { endpoint }: KnownMember): boolean {
  return credentialsOf(access).endpoints.some(({ url }) => url === endpoint);
}

async function fetchStartedMs(access: ClusterAccess, endpoint: string, signal: AbortSignal | undefined): Promise<number | undefined> {
  const start = await fetchProcessStart(access, endpoint, abortAfter(access.dialTimeoutMs, signal));
  return start?.startedMs;
}
