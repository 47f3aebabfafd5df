/** Decides between a resume, a repair and a rebuild of a StatefulSet, and decides its undo. */
import { evaluateOthers } from '../gates.ts';
import { lostCluster } from '../members.ts';
import { isUnfinished, RECORD_STEP, unfinishedRefusal } from '../progress.ts';
import { Refusal } from '../refusal.ts';
import { isDeclaredLost, isLeftRunning, rivalRefusal, rivalsOf } from '../rivals.ts';
import type { Observation, OldCluster, PodUndoStepName, RecoveryStepName } from '../types.ts';
import { lossOf, newestBuiltOf, NO_LOSS, rebuildHistoriesOf, repairLossOf, resumeLossOf, undoLossOf } from './loss.ts';
import { contentOf, findOvertaking, hasChangedSettings, hasOldDataAside, podsWith, STOP_STEPS, undoStops } from './progress.ts';
import type { PastPodRun, PodFacts, RebuildVerdict, SetFacts, SetGather, SetPlan, SetRelease } from './types.ts';
import { findTwoHistories, hasStartableData, haveParted, isMajority, needsNewPvc, newestFirst, usableDiskOf } from './volumes.ts';

type Outcome = SetGather | Refusal | SetPlan;

const UNDO = '`etcd-warden recover --undo`';

export function decideSetRecovery(facts: SetFacts): Outcome {
  const { journal, pods } = facts;
  if (pods === undefined) return { action: 'gather', fact: 'pods' };
  const byJournal = journal && decideByJournal(facts, journal, pods);
  return byJournal ?? decideAfresh(facts, pods);
}

/** @returns undefined if the last run has no bearing on this command */
function decideByJournal(facts: SetFacts, run: PastPodRun, pods: readonly PodFacts[]): Outcome | undefined {
  if (!isUnfinished(run)) return undefined;
  if (run.state === 'running' && run.mayHaveServed === true) return decideLastSteps(facts, run, pods);
  if (findOvertaking(run, pods) !== undefined) return undefined;
  if (run.state === 'undoing') return new Refusal('unfinished', 'an undo has not finished', `run ${UNDO} again`);
  // It has not touched a volume.
  if (run.successor === undefined) return undefined;
  if (isBuildSplit(run, pods)) return undefined;
  if (facts.command.named !== run.rebuild.named) return unfinishedRefusal(run, 'a different recovery has not finished');
  return findChangeSinceStop(run, pods) ?? decideResume(facts, run, pods, stepsToRepeat(run, pods));
}

/** A resume keeps the volumes that it has built. If an operator has parted them, they would form no cluster. */
function isBuildSplit(run: PastPodRun, pods: readonly PodFacts[]): boolean {
  const built = podsWith('new', pods, run);
  return built.some((pod) => built.some((other) => haveParted(pod, other)));
}

/** The steps after the start need no source, so a plain `recover` finishes them too. */
function decideLastSteps(facts: SetFacts, run: PastPodRun, pods: readonly PodFacts[]): Outcome | undefined {
  const { command, set } = facts;
  if (command.named !== '' && command.named !== run.rebuild.named) return undefined;
  const built = podsWith('new', pods, run).filter(hasStartableData);
  const working = run.done.includes(RECORD_STEP) ? built.filter(({ isRunning }) => isRunning) : built;
  const groups = working.map((pod) => working.filter((other) => !haveParted(pod, other)));
  // The new cluster has had a disaster of its own.
  if (!groups.some((group) => isMajority(group, pods))) return undefined;
  return decideResume(facts, run, [], set.replicas === 0 ? ['start-etcd'] : []);
}

function findChangeSinceStop(run: PastPodRun, pods: readonly PodFacts[]): Refusal | undefined {
  const [advanced] = podsWith('advanced', pods, run);
  if (advanced !== undefined && run.rebuild.named === '')
    return new Refusal(
      'quorum-returned',
      `${advanced.claim} has received newer data since this recovery stopped the pods`,
      `run ${UNDO}, and then \`etcd-warden recover\` again`,
    );
  if (pods.some((pod) => pod.name === run.builder && canBuild(pod, run))) return undefined;
  return new Refusal(
    'unfinished',
    `the data of this recovery is on the volume of ${run.builder}, which cannot be read`,
    `fix that, or run ${UNDO}`,
  );
}

function canBuild(builder: PodFacts, run: PastPodRun): boolean {
  if (run.restoreRecord !== undefined) return contentOf(builder, run) === 'new';
  return run.rebuild.source.kind !== 'disk' || !needsNewPvc(builder);
}

function stepsToRepeat(run: PastPodRun, pods: readonly PodFacts[]): RecoveryStepName[] {
  const isCopied = pods.every((pod) => contentOf(pod, run) === 'new');
  return [...STOP_STEPS, 'replace-claims', ...(isCopied ? [] : ['copy' as const])];
}

/** The source stays as it was confirmed. Everything else is checked again. */
function decideResume(
  { command, surroundings }: SetFacts,
  run: PastPodRun,
  touched: readonly PodFacts[],
  again: readonly RecoveryStepName[],
): Outcome {
  if (surroundings === undefined) return { action: 'gather', fact: 'surroundings' };
  const clusters = settleRivals(surroundings, run, command.lost);
  if (clusters instanceof Refusal) return clusters;
  return { action: 'resume', clusters, touched, again, loss: resumeLossOf(run, touched) };
}

/** The member with the newest data decides on a rebuild. With a quorum, each member decides on its own repair. */
function decideAfresh(facts: SetFacts, pods: readonly PodFacts[]): Outcome {
  const { wanted } = facts.command;
  const [first, ...rest] = wanted === undefined ? newestFirst(pods) : pods.filter((pod) => isNamed(pod, wanted));
  if (first !== undefined) return followVerdict(facts, pods, { pod: first, rest, skipped: [] });
  const claims = pods.map(({ claim }) => claim).join(', ');
  return new Refusal('unrelated', `${wanted} is neither a member nor its PVC`, `use one of ${claims}`, 'usage');
}

/** Also accepts the type that kubectl prints, as in `pvc/data-etcd-0`. */
export function isNamed({ name, podName, claim }: Pick<PodFacts, 'name' | 'podName' | 'claim'>, given: string): boolean {
  const word = given.trim().toLowerCase();
  return [name.toLowerCase(), podName, claim].includes(word.replace(/^[a-z]+\//, ''));
}

/** The pod that is asked now, those that come after it, and the members whose data has turned out to be unusable. */
interface Turn {
  readonly pod: PodFacts;
  readonly rest: readonly PodFacts[];
  readonly skipped: readonly string[];
}

function followVerdict(facts: SetFacts, pods: readonly PodFacts[], turn: Turn): Outcome {
  const { pod, skipped } = turn;
  const member = pod.name;
  const verdict = facts.verdicts.get(member);
  if (verdict === undefined) return { action: 'gather', fact: 'verdict', member, skipped };
  if (verdict.action === 'rebuild') return decideRebuild(facts, pods, turn, verdict);
  if (verdict.action === 'skip') {
    const [next, ...rest] = turn.rest;
    if (next !== undefined) return followVerdict(facts, pods, { pod: next, rest, skipped: [...skipped, member] });
    const hint = 'to use older data anyway, name it: a backup ID, --at, or --from-data-dir with a PVC';
    return new Refusal('newer-elsewhere', `on ${pod.claim}: ${verdict.reason}`, hint);
  }

  const { journal } = facts;
  if (journal !== undefined && isUnfinished(journal) && hasChangedSettings(journal))
    return new Refusal('unfinished', 'the cluster has a quorum, and an unfinished `recover` has changed settings', `run ${UNDO}`);
  if (verdict.action === 'repair') return { action: 'repair', member, touched: [pod], loss: repairLossOf(pod, verdict.loss) };
  const [next, ...rest] = brokenFirst(turn.rest, verdict.broken);
  if (next === undefined) return { action: 'none', why: 'healthy', member };
  return followVerdict(facts, pods, { pod: next, rest, skipped });
}

/** A member that works does not need its volume read. */
function brokenFirst(pods: readonly PodFacts[], broken: readonly string[]): PodFacts[] {
  const isBroken = ({ name }: PodFacts): boolean => broken.includes(name);
  const asked = pods.filter((pod) => isBroken(pod) || pod.volume.kind !== 'unknown');
  return asked.toSorted((a, b) => Number(isBroken(b)) - Number(isBroken(a)));
}

function decideRebuild(
  { command, set, journal }: SetFacts,
  pods: readonly PodFacts[],
  { pod, skipped }: Turn,
  verdict: RebuildVerdict,
): Outcome {
  const candidates = pods.filter(({ name }) => !skipped.includes(name));
  const refusal = command.named === '' ? findTwoHistories(pod, candidates, verdict.comparisons) : undefined;
  if (refusal !== undefined) return refusal;
  const histories = rebuildHistoriesOf(pod, pods, verdict);
  const isIntact = isMajority(candidates.filter(usableDiskOf), pods);
  return {
    action: 'rebuild',
    member: pod.name,
    skipped,
    clusters: verdict.clusters,
    touched: pods,
    histories,
    loss: lossOf(histories),
    startMaySuffice: set.replicas === 0 && isIntact && !isUnfinished(journal),
  };
}

export function decideSetUndo({ command, set, journal: run, pods, surroundings, written }: SetFacts): SetGather | Refusal | SetPlan {
  if (run === undefined)
    return new Refusal(
      'nothing-to-undo',
      `no recovery of the StatefulSet ${set.name} is recorded`,
      'the replacement of one member has no undo, and ends that of an earlier recovery',
    );
  if (run.state === 'undone' && run.owesStores !== true) return { action: 'none', why: 'undone' };
  if (pods === undefined) return { action: 'gather', fact: 'pods' };

  const overtaking = findOvertaking(run, pods);
  if (overtaking !== undefined) return declineUndo(run, overtaking);
  const stops = undoStops(set, run);
  const touched = stops ? pods : [];
  const replaced = touched.filter((pod) => hadOldData(pod, run));
  const cleaned = replaced.filter((pod) => !hasOldData(pod, run));
  const isAllGone = cleaned.length > 0 && cleaned.length === replaced.length;
  // An undo that has begun must be able to end.
  if (isAllGone && run.state !== 'undoing' && run.mayHaveServed === true) return declineUndo(run, 'the old data is gone from the PVCs');

  if (surroundings === undefined) return { action: 'gather', fact: 'surroundings' };
  const startsPods = stops || set.replicas === 0;
  const clusters = startsPods ? settleRivals(surroundings, run, command.lost) : [];
  if (clusters instanceof Refusal) return clusters;

  const again = STOP_STEPS.map((name): PodUndoStepName => `undo-${name}`);
  if (run.owesStores === true) again.push('undo-withdraw');
  const hasSeenBump = run.mayHaveServed === true && run.rebuild.bump !== undefined && replaced.length > 0;
  const reversal = run.state === 'finished' ? 'optional' : 'under-way';
  const plan = { action: 'undo', clusters, touched, cleaned, again, revertsBump: hasSeenBump ? reversal : undefined } as const;
  const movesData = stops && run.before !== undefined;
  if (!movesData) return { ...plan, loss: run.undoLoss ?? NO_LOSS };
  const newest = run.mayHaveServed === true ? newestBuiltOf(run, pods) : undefined;
  if (newest !== undefined && written === undefined) return { action: 'gather', fact: 'written', member: newest.name };
  return { ...plan, loss: undoLossOf(run, pods, surroundings.stored, written ?? { kind: 'unknown' }) };
}

function declineUndo(run: PastPodRun, reason: string): SetRelease | Refusal {
  if (hasChangedSettings(run)) return { action: 'release', reason, touched: [], loss: NO_LOSS };
  return new Refusal('nothing-to-undo', `the last recovery cannot be undone: ${reason}`, 'to go back, name a backup or a time');
}

function hadOldData(pod: PodFacts, { oldData, before }: PastPodRun): boolean {
  const paths = oldData[pod.name];
  if (paths === undefined || needsNewPvc(pod)) return false;
  // The build records no path for old data that was deleted between two runs.
  return paths.length > 0 || before?.[pod.name]?.isEmpty === false;
}

/** An interrupted undo may have put it back already. */
function hasOldData(pod: PodFacts, run: PastPodRun): boolean {
  return hasOldDataAside(pod, run) || ['old', 'advanced'].includes(contentOf(pod, run));
}

// Applies the rules about rivals to a StatefulSet. A pod has no host to join from, so the advice differs.

/**
 * @param lost the values of `--lost`
 * @returns the clusters of the run, and the rivals that are declared lost. It supersedes them too, so that their return is noticed
 */
function settleRivals(observed: Observation, run: PastPodRun, lost: readonly string[]): OldCluster[] | Refusal {
  const rivals = rivalsOf(observed, run.successor).filter((each) => !isLeftRunning(each));
  const rival = rivals.find((each) => !isDeclaredLost(each, lost));
  if (rival === undefined) return [...run.rebuild.clusters, ...rivals.map(lostCluster)];
  const { clusterId } = rival;
  return new Refusal(
    'rival',
    rivalRefusal(rival).message,
    `to keep cluster ${clusterId}, keep this StatefulSet at 0 replicas. If that cluster is off and stays off, add --lost ${clusterId}`,
  );
}

/**
 * Decides whether the pods may start on the new data, after the claim of the run was published.
 * @returns `mayGiveWay` if all rivals will withdraw when they see that claim
 */
export function findRivalAtStart(
  recorded: Pick<Observation, 'claims' | 'successions'>,
  run: PastPodRun,
): { readonly refusal: Refusal; readonly mayGiveWay: boolean } | undefined {
  const observed = { ...recorded, clusters: run.rebuild.clusters, reads: [], running: [] };
  const refusal = settleRivals(observed, run, []);
  if (!(refusal instanceof Refusal)) return undefined;
  return { refusal, mayGiveWay: evaluateOthers(observed, run, []).action === 'await-withdrawal' };
}
