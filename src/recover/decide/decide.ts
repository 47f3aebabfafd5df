/** The one decision that every run of `recover` passes through: a resume, a repair, a rebuild, a join or an undo. */
import { graphOf } from '../../format/succession-graph.ts';
import { memberText } from '../../util/names.ts';
import {
  findContradictedBackup,
  findEmptiedQuorum,
  findFaultBesideData,
  findOtherHistory,
  findTwins,
  isOnlyStopped,
  sourceChoices,
  toReplace,
} from './data.ts';
import { decideJoin } from './join.ts';
import { isRunning, locationOf, ownClusterOf } from './members.ts';
import { type Quorum, quorumOf } from './quorum.ts';
import { STORE_STEPS } from './order.ts';
import { decideSetRecovery, decideSetUndo } from './pods/recover.ts';
import type { SetFacts, SetGather, SetPlan } from './pods/types.ts';
import { effectiveRunOf, hasNamedSource, hasStoppedHost, isHalfway, overtakenRefusal, RECORD_STEP, unfinishedRefusal } from './progress.ts';
import { decideRebuild, decideResume, resumeAsConfirmed } from './rebuild.ts';
import { Refusal } from './refusal.ts';
import { firstPerCluster, isDeclaredLost, isLeftRunning, type Rival, rivalRefusal, rivalsOf } from './rivals.ts';
import type {
  Command,
  Facts,
  Gather,
  HostFacts,
  JoinDecision,
  NothingToDo,
  PastRebuild,
  RebuildDecision,
  RepairDecision,
  SituationFacts,
  UndoDecision,
} from './types.ts';
import { decideUndo } from './undo.ts';

export type Plan = RebuildDecision | RepairDecision | JoinDecision | UndoDecision | NothingToDo;

/** After `gather`, add that fact and decide again. */
export function decide(facts: Facts): Plan | Gather | Refusal;
export function decide(facts: SetFacts): SetPlan | SetGather | Refusal;
export function decide(facts: Facts | SetFacts): Plan | Gather | SetPlan | SetGather | Refusal {
  if ('set' in facts) return { recover: decideSetRecovery, undo: decideSetUndo }[facts.command.mode](facts);
  return { recover: decideRecovery, join: decideJoin, undo: decideUndo }[facts.command.mode](facts);
}

type Outcome = Gather | Refusal | RebuildDecision | RepairDecision | NothingToDo;

function decideRecovery(facts: Facts): Outcome {
  const { command, host, situation } = facts;
  if (host.isOvertaken === true) return overtakenRefusal(host);

  // An interrupted run comes first: the same command continues it, and no other may start while its data is half replaced.
  const run = effectiveRunOf(facts.journal);
  const interrupted = run?.mode === 'rebuild' && run.state === 'running' ? run : undefined;
  if (interrupted !== undefined && isResumedBy(command, interrupted)) return decideResume(facts, interrupted);
  if (run !== undefined && isHalfway(run)) return unfinishedRefusal(run);

  if (situation === undefined) return { action: 'gather', fact: 'situation' };
  const quorum = quorumOf(situation, command.lost);
  const rivals = rivalsAround(situation).filter((rival) => host.isPod !== true || !isLeftRunning(rival));

  // The first rule that applies decides. A rebuild is the last resort.
  return (
    refuseSupersededCluster(facts, situation, rivals) ??
    finishLastSteps(command, interrupted, situation, quorum) ??
    refuseNewHostBesideMember(host, situation) ??
    refuseTwins(facts, situation) ??
    repairWithQuorum(facts, situation, quorum) ??
    refuseAnyRival(facts, rivals) ??
    decideRebuild(facts, situation, { quorum: quorumForRebuild(host, situation, quorum), lostRivals: rivals })
  );
}

function isResumedBy(command: Command, { rebuild, done }: PastRebuild): boolean {
  return rebuild.named === command.named && !done.includes(RECORD_STEP);
}

/** Adds the rivals of the newest backup's cluster. That is superseded too, unless it is itself a rival of this host's cluster. */
function rivalsAround(situation: SituationFacts): Rival[] {
  const { clusters, stored } = situation;
  const own = rivalsOf(situation);
  if (stored === undefined || stored.members.length === 0) return own;
  const withStored = rivalsOf({ ...situation, clusters: [...clusters, stored] });
  return firstPerCluster([...own, ...withStored]);
}

/** Not even a repair is allowed in a superseded cluster. The operator has to declare its successor lost, and name a source. */
function refuseSupersededCluster(facts: Facts, situation: SituationFacts, rivals: readonly Rival[]): Refusal | undefined {
  const { command, host } = facts;
  const { clusterId } = ownClusterOf(situation);
  if (clusterId === undefined) return undefined;
  const successor = graphOf(situation.successions).supersededBy(clusterId);
  if (successor === undefined) return undefined;
  const rival = rivals.find((each) => each.clusterId === successor);
  if (rival !== undefined && !isDeclaredLost(rival, command.lost)) return refuseRival(rival, host);
  if (hasNamedSource(command)) return undefined;
  return new Refusal(
    'rival',
    `cluster ${successor} is declared lost, and may have had newer data than this host`,
    `name the source: ${sourceChoices(host)}`,
  );
}

/** Continues a rebuild whose cluster already runs. Its last steps need no source, so a plain `recover` finishes them too. */
function finishLastSteps(
  command: Command,
  run: PastRebuild | undefined,
  situation: SituationFacts,
  quorum: Quorum,
): RebuildDecision | undefined {
  if (run?.successor === undefined) return undefined;
  if (hasNamedSource(command) && command.named !== run.rebuild.named) return undefined;
  const { clusterId, members } = ownClusterOf(situation);
  if (clusterId !== run.successor) return undefined;
  // The cluster was finished manually, has grown, and has lost its quorum since.
  const isNewDisaster = quorum.state !== 'yes' && members.length !== 1;
  return isNewDisaster ? undefined : resumeAsConfirmed(run);
}

function refuseNewHostBesideMember(host: HostFacts, situation: SituationFacts): Refusal | undefined {
  if (host.controlPlane !== 'new') return undefined;
  const running = ownClusterOf(situation).members.find(isRunning) ?? situation.stored?.members.find(isRunning);
  if (running === undefined) return undefined;
  return new Refusal(
    'newer-elsewhere',
    `${locationOf(running)} is still running, so a new host must not rebuild its cluster`,
    'run `etcd-warden recover` there, and add this host with `kubeadm join`. Or turn that host off',
  );
}

/** If former members run as separate clusters, the operator chooses between them by naming a source. */
function refuseTwins({ command, host }: Facts, situation: SituationFacts): Refusal | undefined {
  return hasNamedSource(command) ? undefined : findTwins(situation, host);
}

/** A cluster with a quorum is kept, unless the operator names a source to go back to. */
function repairWithQuorum(facts: Facts, situation: SituationFacts, quorum: Quorum): Outcome | undefined {
  if (quorum.state !== 'yes' || hasNamedSource(facts.command)) return undefined;
  if (isAloneWithoutControlPlane(facts.host, situation)) return undefined;
  return decideRepair(facts, situation);
}

/** A rival that has not superseded this cluster rules out only a rebuild. */
function refuseAnyRival({ command, host }: Facts, rivals: readonly Rival[]): Refusal | undefined {
  const rival = rivals.find((each) => !isDeclaredLost(each, command.lost));
  return rival === undefined ? undefined : refuseRival(rival, host);
}

function quorumForRebuild(host: HostFacts, situation: SituationFacts, quorum: Quorum): Quorum {
  if (quorum.state === 'unknown' && isAloneWithoutControlPlane(host, situation)) return { state: 'no' };
  return quorum;
}

/** An only member keeps its quorum when its host loses its address. That quorum is no reason against a rebuild. */
function isAloneWithoutControlPlane(host: HostFacts, situation: SituationFacts): boolean {
  return host.controlPlane !== undefined && ownClusterOf(situation).members.length === 1;
}

/** A pod has no host to join from. */
function refuseRival(rival: Rival, { isPod }: HostFacts): Refusal {
  const refusal = rivalRefusal(rival);
  const hint = `if cluster ${rival.clusterId} is gone and stays gone, add --lost ${rival.clusterId}, and name a source`;
  return isPod === true ? new Refusal('rival', refusal.message, hint) : refusal;
}

// Decides what the member of this host needs in a cluster that has a quorum.

type HealthyOutcome = Refusal | RebuildDecision | NothingToDo;

/** @returns undefined if the member is broken, and no other voter has its data */
function decideRepair(facts: Facts, situation: SituationFacts): Gather | RepairDecision | HealthyOutcome | undefined {
  const { host, journal, health, history } = facts;
  if (journal !== undefined && hasStoppedHost(journal))
    return unfinishedRefusal(journal, `the cluster has a quorum, and an unfinished \`recover\` keeps ${memberText(host.name)} stopped`);
  const emptied = findEmptiedQuorum(situation, host);
  if (emptied !== undefined) return emptied;

  if (health === undefined) return { action: 'gather', fact: 'health' };
  // A healthy member without data is broken too: etcd keeps running on deleted files.
  if (health === 'healthy' && host.hasData) return decideForHealthyMember(facts, situation);
  const voters = ownClusterOf(situation).members.filter(({ learner }) => !learner);
  const isRunning = health === 'healthy' || health === 'broken';
  if (voters.length === 1 && isRunning) return undefined;

  if (history === undefined) return { action: 'gather', fact: 'history' };
  const otherHistory = findOtherHistory(situation, history, host);
  if (otherHistory !== undefined) return otherHistory;

  if (health !== 'down') return { action: 'repair', startMaySuffice: false };
  return findFaultBesideData(facts, toReplace(host)) ?? { action: 'repair', startMaySuffice: isOnlyStopped(facts) };
}

function decideForHealthyMember({ host, journal }: Facts, situation: SituationFacts): HealthyOutcome {
  const contradiction = findContradictedBackup(situation, host);
  if (contradiction !== undefined) return contradiction;
  if (journal?.mode === 'rebuild' && lacksFirstBackup(journal, host, situation)) return resumeAsConfirmed(journal, STORE_STEPS);
  return { action: 'none', why: 'healthy' };
}

/** Whether the rebuild of this cluster finished without its stores, and they still have no backup of it. */
function lacksFirstBackup(run: PastRebuild, { backedUp }: HostFacts, situation: SituationFacts): boolean {
  if (run.state !== 'finished' || run.owesStores !== true) return false;
  if (run.successor !== ownClusterOf(situation).clusterId) return false;
  return backedUp !== undefined && backedUp.every((clusterId) => clusterId !== run.successor);
}
