/** Decides whether a rebuild may start or continue, which clusters it supersedes, and which members have to stop. */
import { command as commandOf } from '../../util/quote.ts';
import { findReturnedQuorum, yieldsToQuorum } from './gates.ts';
import { findContradictedBackup, findFaultBesideData, findOtherHistory, isOnlyStopped, sourceChoices } from './data.ts';
import { isDeclared } from './lost-flag.ts';
import { hasMemberId, isRunning, majorityOf, lostCluster, othersOf, ownClusterOf } from './members.ts';
import { demandsLogin, mustBeDeclared, type Quorum, quorumOf, SILENT_HINT } from './quorum.ts';
import { hasNamedSource } from './progress.ts';
import { Refusal } from './refusal.ts';
import { isDeclaredLost, type Rival, rivalRefusal, rivalsOf } from './rivals.ts';
import type {
  Facts,
  Gather,
  GatheredFacts,
  HostFacts,
  Observation,
  OldCluster,
  OldMember,
  PastRebuild,
  RebuildDecision,
  RecoveryStepName,
  SituationFacts,
} from './types.ts';
import { memberText } from '../../util/names.ts';

type Outcome = Gather | Refusal | RebuildDecision;

export function decideRebuild(
  facts: Facts,
  situation: SituationFacts,
  { quorum, lostRivals }: { readonly quorum: Quorum; readonly lostRivals: readonly Rival[] },
): Outcome {
  const { command, host, source } = facts;
  const doubt = hasNamedSource(command) ? undefined : findDoubt(facts, situation, quorum);
  if (doubt !== undefined) return doubt;
  const writing = findWritingCluster(facts);
  if (writing !== undefined) return writing;

  if (source === undefined) return { action: 'gather', fact: 'source' };
  const isRebuildRequested = hasNamedSource(command) || command.lost.length > 0;
  const fault = isRebuildRequested ? undefined : findFaultBesideData(facts, `add ${commandOf('--from-data-dir', host.dataDir)}`);
  if (fault !== undefined) return fault;

  const superseded = supersededClusters(situation, source);
  if (superseded instanceof Refusal) return superseded;
  const checked = withMemberList(superseded, situation.staleMembers ?? []);
  const clusters = withDeclaredRivals({ ...situation, clusters: withLostRivals(checked, lostRivals) }, command.lost);
  const toldToStop = toldToStopEarlier(facts, ownClusterOf({ clusters }));
  return {
    action: 'rebuild',
    clusters,
    quorum: quorum.state,
    running: membersToAwait(clusters, toldToStop),
    undeclared: mustBeDeclared(withoutDoubtfulSeat(clusters, host), [...command.survivors, ...toldToStop]),
    startMaySuffice: lostRivals.length === 0 && isOnlyStopped(facts),
    again: [],
  };
}

/** The source stays as it was confirmed. Everything else is checked again. */
export function decideResume(facts: Facts, run: PastRebuild): Outcome {
  const { command, host, superseded } = facts;
  const { rebuild } = run;
  if (superseded === undefined) return { action: 'gather', fact: 'superseded' };

  const lost = [...rebuild.lost, ...command.lost];
  const rivals = rivalsOf(superseded, run.successor);
  const rival = rivals.find((each) => !isDeclaredLost(each, lost));
  if (rival !== undefined) return rivalRefusal(rival, run.mayHaveServed);
  const clusters = withDeclaredRivals(superseded, lost, run.successor);
  // A member that serves clients already cannot make things worse by becoming known.
  if (run.mayHaveServed === true && host.isStarted) return { ...resumeAsConfirmed(run), clusters };

  const quorum = quorumOf(superseded, lost);
  if (quorum.state === 'unknown' && yieldsToQuorum(run) && host.controlPlane === undefined)
    return unknownQuorumRefusal(quorum, 'stop the running members with `recover --join`');
  const oldClusterWorks = findReturnedQuorum(superseded, run) ?? findWritingCluster(facts);
  if (oldClusterWorks !== undefined) return oldClusterWorks;

  const stoppedByJoin = [...command.survivors, ...(rebuild.survivors ?? []), ...rebuild.running];
  return {
    action: 'resume',
    clusters,
    quorum: quorum.state,
    running: membersToAwait(clusters, rebuild.running),
    undeclared: mustBeDeclared(clusters, stoppedByJoin).filter((member) => !isDeclared(member, rebuild.lost)),
    startMaySuffice: false,
    again: [],
  };
}

/**
 * Continues a rebuild without new conditions.
 * @param again the finished steps that run again
 */
export function resumeAsConfirmed({ rebuild }: PastRebuild, again: readonly RecoveryStepName[] = []): RebuildDecision {
  const { clusters, running, hadQuorum } = rebuild;
  return { action: 'resume', clusters, quorum: hadQuorum ? 'yes' : 'no', running, undeclared: [], startMaySuffice: false, again };
}

/** Without a named source, a rebuild must be certain that no quorum and no better data exist. */
function findDoubt({ host, history }: Facts, situation: SituationFacts, quorum: Quorum): Gather | Refusal | undefined {
  const ownData = commandOf('--from-data-dir', host.dataDir);
  if (quorum.state === 'unknown') {
    // Members that serve clients and only lack our credentials are no reason for a rebuild.
    const toGoOn = doOthersServe(situation) ? undefined : `name the source: ${sourceChoices(host)}`;
    return unknownQuorumRefusal(quorum, toGoOn);
  }
  if (situation.runsOnDeletedFiles)
    return new Refusal(
      'deleted-files',
      `${memberText(host.name)} is running, but ${host.dataDir} has no data: stopping it would lose what only its open files hold`,
      'first save that with `etcd-warden backup --to DIRECTORY`, then run `etcd-warden recover ID --from DIRECTORY` with the ID of that backup',
    );
  const unqueried = ownClusterOf(situation).members.find(({ state }) => state === 'listens');
  if (unqueried !== undefined)
    return new Refusal(
      'quorum-unknown',
      `${unqueried.name} is running, but does not report its status, so it may have newer data`,
      `${demandsLogin(unqueried, situation) ? 'check --endpoints and --user' : SILENT_HINT}. Or stop it with \`recover --join\` there, or use this host's data anyway: ${ownData}`,
    );
  if (history === undefined) return { action: 'gather', fact: 'history' };
  return findContradictedBackup(situation, host) ?? findOtherHistory(situation, history, host);
}

/** Returns the members that an interrupted rebuild of this cluster has told to stop. They are waiting in `--join`. */
function toldToStopEarlier({ journal }: Facts, { clusterId }: OldCluster): readonly string[] {
  if (journal?.mode !== 'rebuild' || journal.state !== 'running') return [];
  return ownClusterOf(journal.rebuild).clusterId === clusterId ? journal.rebuild.running : [];
}

/**
 * Without data and without a response, the member list is that of a backup or of the settings. This host may have left
 * the cluster since, so the others may need only the majority of a smaller one.
 */
function withoutDoubtfulSeat(clusters: readonly OldCluster[], { hasData, isPod }: HostFacts): readonly OldCluster[] {
  const isListReported = othersOf(clusters).some(({ state }) => state === 'responds');
  if (hasData || isPod === true || isListReported) return clusters;
  return clusters.map(({ clusterId, members }) => ({ clusterId, members: members.filter(({ state }) => state !== 'self') }));
}

function membersToAwait(clusters: readonly OldCluster[], toldToStop: readonly string[]): string[] {
  return othersOf(clusters)
    .filter((other) => isRunning(other) || toldToStop.includes(other.name))
    .map(({ name }) => name);
}

/** Adds the rivals that are declared lost. The new cluster supersedes them too, so that their return is noticed. */
function withLostRivals(clusters: readonly OldCluster[], rivals: readonly Rival[]): OldCluster[] {
  const unlisted = rivals.filter((rival) => clusters.every(({ clusterId }) => clusterId !== rival.clusterId));
  return [...clusters, ...unlisted.map(lostCluster)];
}

/** A lost rival can have rivals of its own. The steps would find them, so `--lost` has to cover them too. */
function withDeclaredRivals(observed: Observation, lost: readonly string[], successor?: string): OldCluster[] {
  const declared = rivalsOf(observed, successor).filter((rival) => isDeclaredLost(rival, lost));
  const clusters = withLostRivals(observed.clusters, declared);
  return clusters.length === observed.clusters.length ? clusters : withDeclaredRivals({ ...observed, clusters }, lost, successor);
}

/** The cluster of the newest backup is superseded too if this host has lost it, for example after a new `kubeadm init`. */
function supersededClusters(situation: SituationFacts, source: GatheredFacts['source']): OldCluster[] | Refusal {
  const { stored, twins = [] } = situation;
  const listed = completedFromSource(ownClusterOf(situation), source);
  // Twins have to stop like members, or they would keep serving beside the new cluster.
  const own = { ...listed, members: [...listed.members, ...twins] };
  if (stored === undefined) return [own];

  const { clusterId } = stored;
  const members = stored.members.length > 0 ? stored.members : source.members;
  if (clusterId === own.clusterId) return withMemberList([own], members);

  // After a restore or a recovery, both clusters have the same addresses, and an open port does not show whose it is.
  // That member has to stop anyway.
  const ownUrls = own.members.filter(({ state }) => stored.isRestored || state === 'listens').flatMap(({ peerUrls }) => peerUrls);
  const mayBeOwn = ({ state, peerUrls }: OldMember): boolean => state === 'listens' && peerUrls.some((url) => ownUrls.includes(url));
  const running = members.find((member) => isRunning(member) && !mayBeOwn(member));
  if (running !== undefined)
    return new Refusal(
      'other-cluster',
      `the backups are of cluster ${clusterId}, whose member ${running.name} is running, and this host belongs to cluster ${own.clusterId}`,
      'run `recover` on a host of that cluster, or without its stores. To make this host its member, use `etcd-warden member replace` with its --endpoints, and --peer-urls. For a separate copy of it, such as for staging, use `etcd-warden restore SOURCE --plan`, with the new members in --initial-cluster',
    );
  const isSourceOfOwnCluster = source.clusterId !== undefined && source.clusterId === own.clusterId;
  return isSourceOfOwnCluster ? [own] : [own, { clusterId, members }];
}

/** Adds another member list of this host's cluster. Either may be the current one, so neither may keep a quorum. */
function withMemberList(clusters: readonly OldCluster[], members: OldCluster['members']): OldCluster[] {
  const listed = clusters.flatMap((cluster) => cluster.members);
  const areAllListed = members.every(({ id }) => listed.some((each) => each.id === id));
  const { clusterId } = ownClusterOf({ clusters });
  return areAllListed ? [...clusters] : [...clusters, { clusterId, members }];
}

/** Prefers the members that the source lists to those that are known only from `initial-cluster`. */
function completedFromSource(cluster: OldCluster, source: GatheredFacts['source']): OldCluster {
  if (cluster.members.some(hasMemberId) || source.members.length === 0) return cluster;
  return { clusterId: cluster.clusterId ?? source.clusterId, members: source.members };
}

/** Whether a majority of the voters responds to clients without this host, even if only to demand a password. */
function doOthersServe({ clusters: [cluster], running }: SituationFacts): boolean {
  const voters = cluster?.members.filter(({ learner }) => !learner) ?? [];
  const serving = voters.filter((voter) => isRunning(voter) && running.some(({ endpoint }) => voter.clientUrls.includes(endpoint)));
  return serving.length >= majorityOf(voters);
}

function unknownQuorumRefusal({ read }: Extract<Quorum, { state: 'unknown' }>, toGoOn: string | undefined): Refusal {
  const anyway = toGoOn === undefined ? '' : `. To rebuild the cluster anyway, ${toGoOn}`;
  return new Refusal(
    'quorum-unknown',
    `${memberText(read.member)} is running, but cannot be read, so the cluster may have a quorum: ${read.reason}`,
    `${read.hint ?? SILENT_HINT}${anyway}`,
  );
}

function findWritingCluster({ writes }: Facts): Gather | Refusal | undefined {
  if (writes === undefined) return { action: 'gather', fact: 'writes' };
  if (writes.writing === undefined) return undefined;
  const { clusterId, evidence } = writes.writing;
  return new Refusal(
    'still-writing',
    `cluster ${clusterId} is still running: ${evidence}`,
    'this host is cut off from the other members: repair the network. For a separate copy of that cluster, use `etcd-warden restore`',
  );
}
