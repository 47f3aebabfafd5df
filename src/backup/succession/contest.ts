/**
 * Decides whether the old cluster kept its quorum during a recovery. etcd keeps no history of its quorum, so the evidence
 * is that the old cluster has a leader, and that a majority of its voters have been running since before the recovery.
 * Uptimes are compared, not timestamps, because the hosts' clocks may differ.
 */
import { refused, type WardenError } from '../../errors.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { mergeSuccessions, type Succession } from '../../format/succession.ts';
import { isReversed, isUndone, linkOf } from '../../format/succession-graph.ts';
import type { Store } from '../../store/types.ts';
import { majority } from '../../etcd/cluster/voters.ts';
import type { StoresContext } from './in-stores.ts';
import {
  dialable,
  fetchMemberClock,
  RESPONSE_TIMEOUT_MS,
  type MemberResponse,
  probeAddresses,
  type AddressProbeOptions,
} from './member-responses.ts';

/** Both the start time of a process and the `Date` header can be off by a second. */
const MARGIN_MS = 2_000;

/**
 * @param memberResponses the members of both clusters that respond
 * @returns undefined if the old cluster has a quorum, but too few of its voters report their uptime, or the age of the
 *   recovery is unknown
 */
export async function probeKeptQuorum(
  access: ClusterAccess,
  succession: Succession,
  memberResponses: readonly MemberResponse[],
  { signal, now }: Pick<StoresContext, 'signal' | 'now'>,
): Promise<boolean | undefined> {
  const voters = oldVotersAmong(memberResponses, succession);
  const needed = majority(succession.voters);
  if (voters.length < needed || !voters.some(mayHaveLeader)) return false;
  const successor = memberResponses.find(({ clusterId }) => clusterId === succession.successor);
  const [reference, ...clocks] = await Promise.all(
    [successor, ...voters].map(async (each) => each && fetchMemberClock(access, each.endpoint, signal)),
  );
  // The time in the record comes from the successor's side. If that clock was set back since, its uptime is still right.
  const ageMs = Math.max((reference?.nowMs ?? now().getTime()) - Date.parse(succession.time), reference?.uptimeMs ?? -Infinity);
  if (ageMs < -MARGIN_MS) return undefined;
  const running = clocks.filter((clock) => clock !== undefined && clock.uptimeMs > ageMs + MARGIN_MS).length;
  if (running >= needed) return true;
  return running + clocks.filter((clock) => clock === undefined).length >= needed ? undefined : false;
}

/**
 * Returns why old members must not join the successor: the succession is contested and undecided, or it was decided
 * against the successor. Call it before an old member is stopped, because running members are the evidence.
 * @param access reaches the successor
 * @param succession as the successor serves it
 */
export async function findJoinRefusal(
  { access, keyPrefix, stores }: { readonly access: ClusterAccess; readonly keyPrefix: string; readonly stores: readonly Store[] },
  succession: Succession,
  context: StoresContext,
): Promise<WardenError | undefined> {
  // The daemon loads this module, and opens no store itself.
  const { listSuccessions } = await import('./in-stores.ts');
  const [stored, memberResponses] = await Promise.all([
    listSuccessions(stores, succession.cluster, context),
    probeBothClusters(access, succession, { keyPrefix, signal: context.signal }),
  ]);
  const copies = [succession, ...stored.records, ...memberResponses.flatMap(({ records = [] }) => records)];
  const merged = mergeSuccessions(copies).find(({ id }) => id === succession.id)!;
  const { predecessor, successor, host, choice } = merged;
  const link = linkOf(merged);
  if (isReversed(link)) {
    const why = isUndone(link) ? 'was undone' : `was overruled: an operator accepted the old cluster ${predecessor}`;
    return refused(
      `the recovery on ${host} ${why}`,
      `keep this member as it is, and run \`etcd-warden recover --undo\` on the hosts of cluster ${successor}`,
    );
  }
  const kept = link.state === 'contested' || (choice === undefined && (await probeKeptQuorum(access, merged, memberResponses, context)));
  if (kept === false) return undefined;
  return refused(
    `the old cluster ${predecessor} ${kept === true ? 'kept' : 'may have kept'} its quorum during the recovery on ${host}, so the recovery may have been the mistake`,
    '`etcd-warden doctor` shows the writes of both clusters. Run `etcd-warden accept-cluster` on a host of the one to keep',
  );
}

async function probeBothClusters(access: ClusterAccess, succession: Succession, options: AddressProbeOptions): Promise<MemberResponse[]> {
  const urls = [...access.endpoints, ...succession.members.flatMap(({ clientUrls }) => clientUrls)];
  const prompt = await probeAddresses(access, urls, options);
  return lacksRunningVoters(prompt, succession) ? [...prompt, ...(await probeSlowMembers(access, urls, prompt, options))] : prompt;
}

/** If an old voter has a leader, a majority runs. Its members that did not respond are slow, not lost. */
export function lacksRunningVoters(memberResponses: readonly MemberResponse[], succession: Succession): boolean {
  const voters = oldVotersAmong(memberResponses, succession);
  return voters.some(mayHaveLeader) && voters.length < majority(succession.voters);
}

/** Gives more time to the addresses that have not responded promptly. */
export function probeSlowMembers(
  access: ClusterAccess,
  urls: readonly string[],
  prompt: readonly MemberResponse[],
  options: AddressProbeOptions,
): Promise<MemberResponse[]> {
  const missing = urls.filter((url) => !prompt.some(({ endpoint }) => endpoint === dialable(access, url)));
  return probeAddresses(access, missing, { ...options, contactMs: RESPONSE_TIMEOUT_MS });
}

/** Counts a voter once, even if it responds at several addresses. */
function oldVotersAmong(memberResponses: readonly MemberResponse[], { predecessor }: Succession): MemberResponse[] {
  const old = memberResponses.filter(({ clusterId, status }) => clusterId === predecessor && status?.role !== 'learner');
  return [...new Map(old.map((each) => [each.memberId, each])).values()];
}

function mayHaveLeader({ status }: MemberResponse): boolean {
  return status?.leader !== 0n;
}
