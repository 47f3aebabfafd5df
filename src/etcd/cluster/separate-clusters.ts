/**
 * Checks whether endpoints with the same cluster ID belong to the same cluster. The IDs cannot show that: all etcd
 * instances started without a name, a peer URL and a token have the same IDs, and a member that became its own cluster
 * keeps both IDs.
 * The raft log does show it. Listing the alarms goes through raft and changes nothing, but increments the index. After
 * a linearizable read, every member of this cluster knows the new index, and no member of another cluster does. This
 * costs log entries and round trips, so only endpoints that contradict each other are compared: both respond as the
 * same member, or they report different leaders. An election briefly looks the same, and passes the check. Data is not
 * compared: members of one cluster with different data are corrupt, not separate.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { asError, WardenError } from '../../errors.ts';
import { hex } from '../ids.ts';
import type { ReportedIdentity } from './cluster-selection.ts';
import { howToEndSplit } from './split.ts';
import { MemberClient } from '../client/member-client.ts';
import { withTimeout } from '../../util/timeouts.ts';
import type { ClusterAccess } from '../types.ts';

/** A restarting member briefly lacks a few entries, so a difference must be observed twice. */
const REQUIRED_OBSERVATIONS = 2;
const RECHECK_DELAY_MS = 100;

export const SEPARATE_HINT = `specify members of only one cluster with --endpoints or \`endpoints\` in the configuration. To join hosts that were started or restored on their own: ${howToEndSplit('run `etcd-warden recover --from-data-dir DATA_DIR`')}`;

export type Comparison = { readonly kind: 'together' | 'separate' } | { readonly kind: 'unknown'; readonly note: string };

const TOGETHER: Comparison = { kind: 'together' };

/**
 * @param identities identities with the same cluster ID
 * @returns notes about comparisons that failed
 * @throws WardenError `separate-clusters`, `interrupted`
 */
export async function refuseSeparateClusters(
  access: ClusterAccess,
  identities: readonly ReportedIdentity[],
  signal: AbortSignal | undefined,
): Promise<readonly string[]> {
  const notes: string[] = [];
  let groups = await groupByCluster(access, identities, contradict, signal, notes);
  if (groups.length < 2) return notes;
  // With several clusters, an endpoint that contradicts no other may belong to any of them.
  groups = await groupByCluster(access, identities, () => true, signal, notes);
  if (groups.length < 2) return notes;
  const details = groups.map((group) => group.map(({ endpoint }) => endpoint).join(' and ')).join('; ');
  const id = hex(identities[0]?.clusterId ?? 0n);
  throw new WardenError(
    'separate-clusters',
    `the endpoints of ${access.name} all report cluster ${id}, but belong to ${groups.length} separate clusters: ${details}`,
    { hint: SEPARATE_HINT },
  );
}

/**
 * Compares an address from the member list with the known endpoints.
 * @throws WardenError `interrupted`
 */
export async function compareWithKnown(
  access: ClusterAccess,
  found: ReportedIdentity,
  known: readonly ReportedIdentity[],
  signal: AbortSignal | undefined,
): Promise<Comparison> {
  const other = known.find((one) => one.clusterId === found.clusterId && contradict(one, found));
  return other === undefined ? TOGETHER : await compare(access, other, found, signal);
}

/** A learner keeps reporting a dead leader, and a member without a leader cannot commit anything. */
function contradict(a: ReportedIdentity, b: ReportedIdentity): boolean {
  if (a.role === 'learner' || b.role === 'learner' || a.leader === 0n || b.leader === 0n) return false;
  return a.memberId === b.memberId || a.leader !== b.leader;
}

async function groupByCluster(
  access: ClusterAccess,
  identities: readonly ReportedIdentity[],
  needsComparison: (a: ReportedIdentity, b: ReportedIdentity) => boolean,
  signal: AbortSignal | undefined,
  notes: string[],
): Promise<ReportedIdentity[][]> {
  const groups: ReportedIdentity[][] = [];
  for (const identity of identities) {
    let own: ReportedIdentity[] | undefined;
    for (const group of groups) {
      const other = group.find((one) => needsComparison(one, identity));
      const comparison = other === undefined ? TOGETHER : await compare(access, other, identity, signal);
      if (comparison.kind === 'unknown') notes.push(comparison.note);
      if (comparison.kind === 'separate') continue;
      own = group;
      break;
    }
    if (own === undefined) groups.push([identity]);
    else own.push(identity);
  }
  return groups;
}

async function compare(
  access: ClusterAccess,
  a: ReportedIdentity,
  b: ReportedIdentity,
  signal: AbortSignal | undefined,
): Promise<Comparison> {
  const [atA, atB] = [new MemberClient(access, a.endpoint), new MemberClient(access, b.endpoint)];
  try {
    return await withTimeout(access.requestTimeoutMs, signal, async (timeoutSignal): Promise<Comparison> => {
      for (let attempt = 1; attempt <= REQUIRED_OBSERVATIONS; attempt++) {
        if (attempt > 1) await sleep(RECHECK_DELAY_MS, undefined, { signal: timeoutSignal });
        // Compare in both directions, because one more entry can make the indexes equal by chance.
        if ((await seesCommit(atA, atB, timeoutSignal)) && (await seesCommit(atB, atA, timeoutSignal))) return TOGETHER;
      }
      const isProxy = (await rotates(atA, timeoutSignal)) || (await rotates(atB, timeoutSignal));
      return isProxy ? TOGETHER : { kind: 'separate' };
    });
  } catch (error) {
    if (signal?.aborted === true) throw error;
    const note = `cannot determine whether ${a.endpoint} and ${b.endpoint} belong to the same cluster: ${asError(error).message}`;
    return { kind: 'unknown', note };
  } finally {
    atA.close();
    atB.close();
  }
}

/** A grpc-proxy sends each call to the next member, so the indexes of two calls are not comparable. */
async function rotates(client: MemberClient, signal: AbortSignal): Promise<boolean> {
  return (await client.status(signal)).memberId !== (await client.status(signal)).memberId;
}

async function seesCommit(writer: MemberClient, reader: MemberClient, signal: AbortSignal): Promise<boolean> {
  const before = await writer.status(signal);
  await writer.alarms(signal);
  await reader.linearizableRead(signal);
  const between = await reader.status(signal);
  await writer.linearizableRead(signal);
  const after = await writer.status(signal);
  return before.raftIndex < between.raftIndex && between.raftIndex <= after.raftIndex;
}
