/** Decides between a resume, a repair and a rebuild. */
import { supersededBy } from '../../format/succession.ts';
import { command as commandOf } from '../../util/quote.ts';
import { findReturnedQuorum } from './gates.ts';
import { findContradictedBackup, findEmptiedQuorum, findOtherHistory, findTwins, sourceChoices, toReplace } from './history.ts';
import { isDeclared, isRunning, locationOf, majorityOf, mustBeDeclared, othersOf, type Quorum, quorumOf } from './members.ts';
import { STORE_STEPS } from './order.ts';
import { bindingRunOf, hasStoppedHost, isHalfway, isUnfinished, RECORD_STEP, unfinishedRefusal } from './progress.ts';
import { Refusal } from './refusal.ts';
import { isDeclaredLost, type Rival, rivalRefusal, rivalsOf } from './rivals.ts';
import type {
  Facts,
  Gather,
  GatheredFacts,
  HostFacts,
  NothingToDo,
  OldCluster,
  PastRebuild,
  RebuildDecision,
  RepairDecision,
  SituationFacts,
} from './types.ts';

type Outcome = Gather | Refusal | RebuildDecision | RepairDecision | NothingToDo;

export function decideRecovery(facts: Facts): Outcome {
  const { command, host, situation } = facts;
  const run = bindingRunOf(facts.journal);
  const same = run?.mode === 'rebuild' && run.state === 'running' && run.rebuild.named === command.named ? run : undefined;
  if (same !== undefined && !same.done.includes(RECORD_STEP)) return decideResume(facts, same);
  if (run !== undefined && isHalfway(run)) return unfinishedRefusal(run);
  if (situation === undefined) return { action: 'gather', fact: 'situation' };

  const current = situation.clusters[0]!;
  const quorum = quorumOf(situation, command.lost);
  const rivals = rivalsAround(situation);
  const undeclared = rivals.filter((rival) => !isDeclaredLost(rival, command.lost));
  const winner = current.clusterId === undefined ? undefined : supersededBy(situation.successions, current.clusterId);
  // Not even a repair is allowed in a superseded cluster. A rival that has not superseded it rules out only a rebuild.
  const superseding = undeclared.find(({ clusterId }) => clusterId === winner);
  if (superseding !== undefined) return refuseRival(superseding, host);
  if (winner !== undefined && command.named === '')
    return new Refusal(
      'rival',
      `cluster ${winner} is declared lost, and may have had newer data than this host`,
      `name the source: ${sourceChoices(host)}`,
    );
  // The last steps need no source, so a plain `recover` finishes them too.
  const rest = run?.mode === 'rebuild' && run.state === 'running' && command.named === '' ? run : same;
  // Otherwise this is a new disaster of a cluster that was finished by hand.
  const isAsLeft =
    rest?.successor !== undefined && current.clusterId === rest.successor && (quorum.state === 'yes' || current.members.length === 1);
  if (rest !== undefined && isAsLeft) return finishing(rest, []);

  const running = [...current.members, ...(situation.stored?.members ?? [])].find(isRunning);
  if (host.controlPlane === 'new' && running !== undefined)
    return new Refusal(
      'newer-elsewhere',
      `${locationOf(running)} is still running, so a new host must not rebuild its cluster`,
      'run `etcd-warden recover` there, and add this host with `kubeadm join`. Or turn that host off',
    );
  const separate = command.named === '' ? findTwins(situation, host) : undefined;
  if (separate !== undefined) return separate;
  // An only member keeps its quorum when its host loses its address.
  const isStranded = host.controlPlane !== undefined && current.members.length === 1;
  const mayRepair = quorum.state === 'yes' && command.named === '' && !isStranded;
  const repair = mayRepair ? decideRepair(facts, situation) : undefined;
  if (repair !== undefined) return repair;
  if (undeclared[0] !== undefined) return refuseRival(undeclared[0], host);
  return decideRebuild(facts, situation, { quorum: isStranded && quorum.state === 'unknown' ? { state: 'no' } : quorum, rivals });
}

/** A pod has no host to join from. */
function refuseRival(rival: Rival, { isPod }: HostFacts): Refusal {
  const refusal = rivalRefusal(rival);
  const hint = `if cluster ${rival.clusterId} is gone and stays gone, add --lost ${rival.clusterId}, and name a source`;
  return isPod === true ? new Refusal('rival', refusal.message, hint) : refusal;
}

/** The cluster of the newest backup is superseded too, unless it is itself a rival of this host's cluster. */
function rivalsAround(situation: SituationFacts): Rival[] {
  const { clusters, stored } = situation;
  const own = rivalsOf(situation);
  const more = stored === undefined || stored.members.length === 0 ? [] : rivalsOf({ ...situation, clusters: [...clusters, stored] });
  return [...own, ...more.filter(({ clusterId }) => own.every((each) => each.clusterId !== clusterId))];
}

/** @returns undefined if the member is broken, and no other voter has its data */
function decideRepair(facts: Facts, situation: SituationFacts): Outcome | undefined {
  const { host, journal, health, history } = facts;
  const current = situation.clusters[0]!;
  if (journal !== undefined && hasStoppedHost(journal))
    return unfinishedRefusal(journal, `the cluster has a quorum, and an unfinished \`recover\` keeps ${host.name} stopped`);
  const emptied = findEmptiedQuorum(situation, host);
  if (emptied !== undefined) return emptied;
  if (health === undefined) return { action: 'gather', fact: 'health' };
  // etcd keeps running on deleted files.
  if (health === 'healthy' && host.hasData) {
    const isOwing = journal?.mode === 'rebuild' && journal.state === 'finished' && journal.owesStores === true;
    const lacksBackup = isOwing && journal.successor === current.clusterId && host.backedUp?.includes(journal.successor!) === false;
    return findContradictedBackup(situation, host) ?? (lacksBackup ? finishing(journal, STORE_STEPS) : { action: 'none', why: 'healthy' });
  }
  const isOnlyVoter = current.members.filter(({ learner }) => !learner).length === 1;
  if (isOnlyVoter && (health === 'healthy' || health === 'broken')) return undefined;
  if (history === undefined) return { action: 'gather', fact: 'history' };
  const fault = health === 'down' ? findFaultBesideData(facts, toReplace(host)) : undefined;
  return (
    findOtherHistory(situation, history, host) ?? fault ?? { action: 'repair', startMaySuffice: health === 'down' && isOnlyStopped(facts) }
  );
}

function decideRebuild(facts: Facts, situation: SituationFacts, found: { quorum: Quorum; rivals: readonly Rival[] }): Outcome {
  const { command, journal, writes, source } = facts;
  const doubt = command.named === '' ? findDoubt(facts, situation, found.quorum) : undefined;
  if (doubt !== undefined) return doubt;
  if (writes === undefined) return { action: 'gather', fact: 'writes' };
  if (writes.writing !== undefined) return writingRefusal(writes.writing);
  if (source === undefined) return { action: 'gather', fact: 'source' };
  const isChosen = command.named !== '' || command.lost.length > 0;
  const fault = isChosen ? undefined : findFaultBesideData(facts, `add ${commandOf('--from-data-dir', facts.host.dataDir)}`);
  if (fault !== undefined) return fault;
  const listed = supersededClusters(situation, source);
  if (listed instanceof Refusal) return listed;
  const clusters = withLostRivals(listed, found.rivals);
  // The members that an interrupted run has told to stop are waiting in `--join`.
  const earlier = journal?.mode === 'rebuild' && journal.state === 'running' ? journal.rebuild : undefined;
  const asked = earlier !== undefined && earlier.clusters[0]!.clusterId === clusters[0]!.clusterId ? earlier.running : [];
  return {
    action: 'rebuild',
    clusters,
    quorum: found.quorum.state,
    running: awaitedIn(clusters, asked),
    undeclared: mustBeDeclared(clusters, [...command.survivors, ...asked]),
    startMaySuffice: found.rivals.length === 0 && isOnlyStopped(facts),
    again: [],
  };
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
      `${host.name} is running, but ${host.dataDir} has no data: stopping it would lose what only its open files hold`,
      'first save that with `etcd-warden backup --to DIRECTORY`, then add the ID of that backup and --from DIRECTORY',
    );
  const unqueried = situation.clusters[0]!.members.find(({ state }) => state === 'listens');
  if (unqueried !== undefined)
    return new Refusal(
      'quorum-unknown',
      `${unqueried.name} is running, but does not report its status, so it may have newer data`,
      `check --endpoints, the certificates and --user; or stop it with \`recover --join\` there; or use this host's data anyway: ${ownData}`,
    );
  if (history === undefined) return { action: 'gather', fact: 'history' };
  return findContradictedBackup(situation, host) ?? findOtherHistory(situation, history, host);
}

/** The source stays as it was confirmed. Everything else is checked again. */
function decideResume({ command, host, superseded, writes }: Facts, run: PastRebuild): Outcome {
  if (superseded === undefined) return { action: 'gather', fact: 'superseded' };
  const lost = [...run.rebuild.lost, ...command.lost];
  const rivals = rivalsOf(superseded, run.successor);
  const rival = rivals.find((each) => !isDeclaredLost(each, lost));
  if (rival !== undefined) return rivalRefusal(rival, run.mayHaveServed);
  const clusters = withLostRivals(superseded.clusters, rivals);
  // A member that serves clients already cannot make things worse by becoming known.
  if (run.mayHaveServed === true && host.isStarted) return { ...finishing(run, []), clusters };
  const quorum = quorumOf(superseded, lost);
  if (quorum.state === 'unknown' && run.rebuild.named === '' && !run.rebuild.hadQuorum && host.controlPlane === undefined)
    return unknownQuorumRefusal(quorum, 'stop the running members with `recover --join`');
  const returned = findReturnedQuorum(superseded, run);
  if (returned !== undefined) return returned;
  if (writes === undefined) return { action: 'gather', fact: 'writes' };
  if (writes.writing !== undefined) return writingRefusal(writes.writing);
  const needed = mustBeDeclared(clusters, [...command.survivors, ...(run.rebuild.survivors ?? []), ...run.rebuild.running]);
  return {
    action: 'resume',
    clusters,
    quorum: quorum.state,
    running: awaitedIn(clusters, run.rebuild.running),
    undeclared: needed.filter((member) => !isDeclared(member, run.rebuild.lost)),
    startMaySuffice: false,
    again: [],
  };
}

function finishing({ rebuild: { clusters, running, hadQuorum } }: PastRebuild, again: readonly string[]): RebuildDecision {
  return { action: 'resume', clusters, quorum: hadQuorum ? 'yes' : 'no', running, undeclared: [], startMaySuffice: false, again };
}

function awaitedIn(clusters: readonly OldCluster[], asked: readonly string[]): string[] {
  return othersOf(clusters).flatMap((other) => (isRunning(other) || asked.includes(other.name) ? [other.name] : []));
}

/** The new cluster supersedes them too, so that their return is noticed. */
function withLostRivals(clusters: readonly OldCluster[], rivals: readonly Rival[]): OldCluster[] {
  const unlisted = rivals.filter((rival) => clusters.every(({ clusterId }) => clusterId !== rival.clusterId));
  return [...clusters, ...unlisted.map(({ clusterId }) => ({ clusterId, members: [] }))];
}

/** The cluster of the newest backup is superseded too if this host has lost it, for example after a new `kubeadm init`. */
function supersededClusters(
  { clusters: [current], stored, twins = [] }: SituationFacts,
  source: GatheredFacts['source'],
): OldCluster[] | Refusal {
  // Members without an ID are known only from `initial-cluster`.
  const isKnown = current!.members.some(({ id }) => id !== '0') || source.members.length === 0;
  const listed = isKnown ? current! : { clusterId: current!.clusterId ?? source.clusterId, members: source.members };
  // Twins have to stop like members, or they would keep serving beside the new cluster.
  const own = { ...listed, members: [...listed.members, ...twins] };
  if (stored === undefined) return [own];
  const { clusterId } = stored;
  const members = stored.members.length > 0 ? stored.members : source.members;
  const running = members.find(isRunning);
  if (running !== undefined && clusterId !== own.clusterId)
    return new Refusal(
      'other-cluster',
      `the backups are of cluster ${clusterId}, whose member ${running.name} is running, and this host belongs to cluster ${own.clusterId}`,
      'run `recover` on a host of that cluster, or without its stores. To make this host its member, use `etcd-warden member replace` with its --endpoints, and --peer-urls. For a separate copy of it, such as for staging, use `etcd-warden restore --plan`',
    );
  const isListed = clusterId === own.clusterId && members.every(({ id }) => own.members.some((each) => each.id === id));
  const isFromOwn = source.clusterId !== undefined && source.clusterId !== clusterId && source.clusterId === own.clusterId;
  return isListed || isFromOwn ? [own] : [own, { clusterId, members }];
}

/** New data fixes no wrong flag, and a member that is removed for it never returns. */
function findFaultBesideData({ host, situation, diagnosis }: Facts, toGoOn: string): Gather | Refusal | undefined {
  if (situation?.own?.isIntact !== true || host.hasDamagedFiles === true || host.controlPlane !== undefined) return undefined;
  if (diagnosis === undefined) return { action: 'gather', fact: 'diagnosis' };
  const { fault } = diagnosis;
  return (
    fault &&
    new Refusal(
      'data-intact',
      `the data of ${host.name} is intact, but ${fault.message}`,
      `${fault.fix}. ${host.isPod === true ? '' : '`etcd-warden doctor` shows all steps. '}To replace the data anyway, ${toGoOn}`,
    )
  );
}

/** With `--force-new-cluster`, a start would remove all other members. */
function isOnlyStopped({ host, journal, situation, diagnosis }: Facts): boolean {
  if (host.hasDamagedFiles === true || diagnosis?.isDataGone === true) return false;
  const mayStart = !host.forcesNewCluster && host.controlPlane === undefined && !isUnfinished(bindingRunOf(journal));
  return mayStart && !host.isStarted && situation?.own?.isIntact === true;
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
    `${read.member} is running, but cannot be read, so the cluster may have a quorum: ${read.reason}`,
    `${read.hint ?? 'check --endpoints, the certificates and --user'}${anyway}`,
  );
}

function writingRefusal({ clusterId, evidence }: NonNullable<GatheredFacts['writes']['writing']>): Refusal {
  return new Refusal(
    'still-writing',
    `cluster ${clusterId} is still running: ${evidence}`,
    'this host is cut off from the other members: repair the network. For a separate copy of that cluster, use `etcd-warden restore`',
  );
}
