/** Finds the clusters that have taken the place of the old one, or are about to. Another would be a second writable cluster. */
import { majority } from '../../etcd/cluster/voters.ts';
import { graphOf, isUndone, type SuccessionGraph } from '../../format/succession-graph.ts';
import { hostOf } from '../../util/net/host.ts';
import { command } from '../../util/quote.ts';
import { isNamedIn } from './lost-flag.ts';
import { lostClusterIdsOf, othersOf } from './members.ts';
import { Refusal } from './refusal.ts';
import type { Observation } from './types.ts';

export interface Rival {
  readonly clusterId: string;
  /**
   * `successor`: a record names it. `claim`: it is about to start, or did. `unidentified`: it runs at the address of an
   * old member, and its records cannot be read. `predecessor`: the recovery that replaced it was undone or overruled.
   * `superseded`: it runs at the address of an old member, although the records say that it was replaced.
   * `recovered`: it comes from a recovery that no record in force relates to this host.
   */
  readonly kind: 'successor' | 'claim' | 'unidentified' | 'predecessor' | 'superseded' | 'recovered';
  readonly host: string;
  readonly time: string | undefined;
  /** The rival responds, so no operator can declare it lost. */
  readonly isLive: boolean;
}

/** The clusters that recoveries connect to this host. */
interface Family {
  /** The clusters that this recovery supersedes, and the one that it builds. */
  readonly ownIds: readonly string[];
  /** The own clusters, with all their predecessors and successors. */
  readonly ids: ReadonlySet<string>;
  /** All known recoveries, including those outside the family. */
  readonly graph: SuccessionGraph;
}

type RunningMember = Observation['running'][number];

/**
 * The central safety rule: at most one cluster may accept writes, so a recovery starts none while it has a rival.
 * A cluster is a rival if any of this is true:
 *
 * 1. The succession records show that it may write in place of a cluster of the family.
 * 2. It was declared lost, and responds again.
 * 3. It was recovered from a cluster that one or more undos have taken out of the family.
 * 4. Another recovery is about to start it, and has claimed a cluster of the family, or runs on the host of an old member.
 * 5. It runs at the address of an old member, and its records cannot be read.
 * 6. It runs at the address of an old member, and belongs to the family or was built by any recovery.
 * 7. It belongs to the family, and most of its voters respond. If no record lists them, one member is enough.
 *
 * A claim announces a recovery, in the stores and at the peer port of its stopped member. `gates.ts` applies the rule
 * again during the steps, because a rival may appear after the confirmation.
 *
 * Each rival is listed once, as the first of these rules describes it.
 * @param successor the cluster that this host builds, which is no rival of itself
 */
export function rivalsOf(observed: Observation, successor?: string): Rival[] {
  const family = familyOf(observed, successor);
  const isRunningRival = (member: RunningMember): boolean =>
    isUnidentifiedAtOldAddress(member, observed) ||
    isRelatedAtOldAddress(member, observed, family) ||
    mayHaveMajorityAgain(member, observed, family);
  const foreignMembers = observed.running.filter(({ clusterId }) => !family.ownIds.includes(clusterId));
  return firstPerCluster([
    ...writersInPlaceOfFamily(observed, family),
    ...returnedAfterDeclaredLost(observed, family),
    ...recoveredFromUndone(observed, family),
    ...claimedByOtherRecoveries(observed, family, successor),
    ...foreignMembers.filter(isRunningRival).map((member) => runningRivalOf(member, family)),
  ]);
}

function familyOf({ clusters, successions }: Observation, successor: string | undefined): Family {
  const ownIds = clusters.flatMap(({ clusterId }) => clusterId ?? []);
  if (successor !== undefined) ownIds.push(successor);
  const graph = graphOf(successions);
  const standing = graph.withoutUndone();
  const relatives = ownIds.flatMap((id) => [...standing.familyOf(id).clusterIds]);
  return { ownIds, ids: new Set([...ownIds, ...relatives]), graph };
}

/** Rule 1. Only our own clusters may write in place of the family. */
function writersInPlaceOfFamily(observed: Observation, family: Family): Rival[] {
  return [...family.ids]
    .flatMap((id) => family.graph.possibleWritersFor(id))
    .filter((id) => !family.ownIds.includes(id))
    .filter((id) => responds(id, observed) || !wasSupersededAlongside(id, family))
    .map((id) => recordedRivalOf(id, observed, family));
}

/**
 * A recovery also supersedes the cluster of the newest backup, which a restore may have replaced before. Its undo goes
 * back to the cluster of this host, not to that one.
 */
function wasSupersededAlongside(clusterId: string, { ownIds, ids, graph }: Family): boolean {
  if (ids.has(clusterId)) return false;
  const undone = graph.linksIn('undone').filter(({ successor, isDeclaredLost }) => ownIds.includes(successor) && !isDeclaredLost);
  const listed = undone.find(({ predecessor }) => predecessor === clusterId);
  return undone.some(({ predecessor, successor }) => successor === listed?.successor && ownIds.includes(predecessor));
}

/** Rule 2. A cluster that was declared lost has no listed members, so nothing else would notice its return. */
function returnedAfterDeclaredLost(observed: Observation, family: Family): Rival[] {
  return lostClusterIdsOf(observed.clusters)
    .filter((id) => responds(id, observed))
    .map((id) => recordedRivalOf(id, observed, family));
}

/** Rule 3. Example: B supersedes A. That recovery is undone while a member of B is stopped, whose host then recovers B as C. */
function recoveredFromUndone(observed: Observation, family: Family): Rival[] {
  const { ids, graph } = family;
  const undone = graph.descentOf(ids).linksIn('undone');
  const standing = graph.withoutUndone().links;
  return standing
    .filter(({ predecessor }) => undone.some(({ successor }) => successor === predecessor))
    .map(({ successor }) => graph.heirOf(successor) ?? successor)
    .filter((id) => !ids.has(id))
    .map((id): Rival => ({ ...recordedRivalOf(id, observed, family), kind: 'recovered' }));
}

/** Rule 4. A claim counts while its process responds. One that is only stored counts until its outcome is known. Live rivals come first. */
function claimedByOtherRecoveries(observed: Observation, family: Family, ownSuccessor: string | undefined): Rival[] {
  // While no cluster responds, the records that relate an old member's recovery to this host may be out of reach.
  const isRelated = ({ predecessors, isLive, clientUrl }: Observation['claims'][number]): boolean =>
    predecessors.some((id) => family.ids.has(id)) || (isLive && isOldAddress(clientUrl, observed.clusters));
  return observed.claims
    .filter((claim) => claim.successor !== ownSuccessor)
    .filter(isRelated)
    .filter((claim) => claim.isLive || !isOutcomeKnown(claim.successor, family))
    .map((claim): Rival => ({
      clusterId: claim.successor,
      kind: 'claim',
      host: hostOf(claim.clientUrl),
      time: claim.time,
      isLive: claim.isLive || responds(claim.successor, observed),
    }))
    .toSorted((a, b) => Number(b.isLive) - Number(a.isLive));
}

function isOutcomeKnown(clusterId: string, { ownIds, graph }: Family): boolean {
  // A recovery that was undone says nothing about a rival that it had declared lost.
  const wasSuperseded = graph.withoutUndone().linksFrom(clusterId).length > 0;
  return graph.isRecovered(clusterId) || wasSuperseded || ownIds.includes(clusterId);
}

/** Rule 5. The cluster may be unrelated. Nothing shows that, so the operator has to stop it during the recovery. */
function isUnidentifiedAtOldAddress({ endpoint, isIdentified }: RunningMember, { clusters }: Observation): boolean {
  return !isIdentified && isOldAddress(endpoint, clusters);
}

/**
 * Rule 6. Even a superseded cluster may be in use again, because an undo that reached no store leaves the records as
 * they were. An unrelated cluster, such as that of a reinstalled host, is no rival.
 */
function isRelatedAtOldAddress({ clusterId, endpoint }: RunningMember, { clusters }: Observation, { ids, graph }: Family): boolean {
  const isRelated = ids.has(clusterId) || graph.isRecovered(clusterId);
  return isRelated && isOldAddress(endpoint, clusters);
}

/** Rule 7. The hosts of an earlier cluster are no old members if they have never joined the later one. */
function mayHaveMajorityAgain({ clusterId }: RunningMember, { running }: Observation, { ids, graph }: Family): boolean {
  const replacements = graph.linksFrom(clusterId);
  if (replacements.length === 0 || !ids.has(clusterId)) return false;
  const record = replacements.findLast(({ isDeclaredLost }) => !isDeclaredLost)?.record;
  // An earlier recovery has declared it lost, so its voters are unknown, and one may be enough.
  if (record === undefined) return true;
  const endpoints = running.filter((each) => each.clusterId === clusterId).map(({ endpoint }) => endpoint);
  const serving = record.members.filter(({ voter, clientUrls }) => voter && clientUrls.some((url) => endpoints.includes(url)));
  return serving.length >= majority(record.voters);
}

function runningRivalOf({ clusterId, endpoint, isIdentified }: RunningMember, { graph }: Family): Rival {
  const wasUndone = graph.linksTo(clusterId).some(isUndone);
  const canBeAccepted = !wasUndone && graph.heirOf(clusterId) !== undefined;
  const relation = canBeAccepted ? 'superseded' : 'recovered';
  return { clusterId, kind: isIdentified ? relation : 'unidentified', host: hostOf(endpoint), time: undefined, isLive: true };
}

/** Describes a rival that was found in the records: how it is related, and where and when it was recovered. */
function recordedRivalOf(clusterId: string, { running, claims }: Observation, { ownIds, graph }: Family): Rival {
  const origin = graph.linksTo(clusterId).at(-1)?.record;
  const replacements = graph.linksFrom(clusterId);
  const isOriginalCluster = origin === undefined && replacements.length > 0;
  const precedesOwnCluster = replacements.some(({ successor }) => ownIds.includes(successor));
  const live = running.find((each) => each.clusterId === clusterId);
  const claim = claims.find(({ successor }) => successor === clusterId);
  const endpoint = live?.endpoint ?? claim?.clientUrl;
  return {
    clusterId,
    kind: isOriginalCluster || precedesOwnCluster ? 'predecessor' : 'successor',
    host: endpoint === undefined ? (origin?.host ?? 'HOST') : hostOf(endpoint),
    time: origin?.time,
    isLive: live !== undefined,
  };
}

function isOldAddress(clientUrl: string, clusters: Observation['clusters']): boolean {
  return othersOf(clusters).some(({ clientUrls }) => clientUrls.includes(clientUrl));
}

function responds(clusterId: string, { running }: Observation): boolean {
  return running.some((each) => each.clusterId === clusterId);
}

/** Whether it is a rival only by running at an old member's address. In a StatefulSet, the recovery stops that pod anyway. */
export function isLeftRunning({ kind, isLive }: Rival): boolean {
  return isLive && (kind === 'superseded' || kind === 'recovered');
}

export function firstPerCluster(rivals: readonly Rival[]): Rival[] {
  return rivals.filter((rival) => rival === rivals.find(({ clusterId }) => clusterId === rival.clusterId));
}

/**
 * Only its cluster ID overrules a rival. An operator learns that ID from the refusal, so two operators who declare each
 * other's hosts lost do not both go on.
 */
export function isDeclaredLost({ clusterId, isLive }: Rival, lost: readonly string[]): boolean {
  return !isLive && isNamedIn(lost, clusterId);
}

/** @param mayHaveServed clients may have written to a cluster that this host has built */
export function rivalRefusal({ clusterId, kind, host, time, isLive }: Rival, mayHaveServed = false): Refusal {
  const when = time === undefined ? '' : ` at ${time}`;
  const join = `\`${command('etcd-warden', 'recover', '--join', host)}\``;
  const ifLost = isLive ? '' : `. If cluster ${clusterId} is off and stays off, add --lost ${clusterId}`;
  if (kind === 'predecessor')
    return new Refusal(
      'rival',
      `the recovery that made the cluster of this host was taken back, and cluster ${clusterId} has superseded it again`,
      `run \`etcd-warden recover --undo\`. If this host has nothing to undo, use \`etcd-warden member replace\`${ifLost}`,
    );
  if (kind === 'unidentified')
    return new Refusal(
      'rival',
      `cluster ${clusterId} runs on ${host}, and may have superseded this one: its records cannot be read from here`,
      `if a later recovery has superseded it, back it up, stop its etcd, and keep it stopped. If it comes from the last recovery, run ${join}. If it is unrelated, stop its etcd until this command has finished`,
    );
  const giveUp = `To give it up, stop etcd on ${host}, then run the same command again`;
  if (kind === 'recovered')
    return new Refusal(
      'rival',
      `cluster ${clusterId} of another recovery ${isLive ? 'runs' : 'may run'} on ${host}, and may accept writes`,
      `to keep it, make this host its member: use \`etcd-warden member replace\` with its --endpoints, and --peer-urls${isLive ? `. ${giveUp}` : ifLost}`,
    );
  if (kind === 'superseded')
    return new Refusal(
      'rival',
      `cluster ${clusterId} runs on ${host} and may accept writes, although a recovery has superseded it`,
      `to keep it, for example after an undo, run \`${command('etcd-warden', 'accept-cluster', '--cluster-id', clusterId)}\` on ${host}. ${giveUp}`,
    );
  const found =
    kind === 'claim'
      ? `the recovery on ${host} has claimed this cluster${when}, and its cluster ${clusterId} may accept writes`
      : `cluster ${clusterId} has superseded this one: it was recovered on ${host}${when}`;
  const giveWay = mayHaveServed
    ? `clients may have written to both, and \`etcd-warden doctor\` shows that. To give up the one on this host, run \`etcd-warden recover --undo\`, then ${join}`
    : `run ${join}`;
  const finish = kind === 'claim' && !isLive ? `. If that recovery was interrupted, continue or undo it on ${host} first` : '';
  return new Refusal('rival', found, `${giveWay}${finish}${ifLost}`);
}
