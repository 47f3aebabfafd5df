/** Decides `recover --undo`. */
import { graphOf } from '../../format/succession-graph.ts';
import type { History } from '../../restore/loss/account/types.ts';
import { plural } from '../../util/words.ts';
import { command as commandOf } from '../../util/quote.ts';
import { ancestorsOf, isHalfway, isUnfinished, mayBeInUse, recordedIn, resumeCommandOf } from './progress.ts';
import { isDeclared, isNamedIn, wordsOf } from './lost-flag.ts';
import { isRunning, isUnreachable, locationOf, majorityOf, othersOf, ownClusterOf } from './members.ts';
import { mustBeDeclared, quorumOf, SILENT_HINT } from './quorum.ts';
import { Refusal } from './refusal.ts';
import type {
  BumpReversal,
  ConfirmedRebuild,
  Facts,
  Gather,
  GatheredFacts,
  HostFacts,
  NothingToDo,
  Observation,
  OldCluster,
  PastRebuild,
  PastRun,
  UndoDecision,
} from './types.ts';
import { memberText } from '../../util/names.ts';

const GO_BACK = 'go back with a backup instead: `etcd-warden list`';
/** Leading zeros are not printed. */
export const CLUSTER_ID = /^[\da-f]{12,16}$/i;
const UNDO: UndoDecision = { action: 'undo', cluster: undefined, undeclared: [], endsQuorum: false, again: [] };

type Outcome = Gather | Refusal | UndoDecision | NothingToDo;

export function decideUndo(facts: Facts): Outcome {
  const { undone } = facts.command;
  if (undone !== undefined && !isRunFor(facts.journal, undone)) return decideWithoutRun(facts, undone);
  const outcome = decideTakeBack(facts);
  return outcome.action === 'undo' && facts.host.isOvertaken === true ? { ...outcome, keepsData: true, revertsBump: undefined } : outcome;
}

/** A run that has stopped its member learns the ID of the new cluster only later. */
function isRunFor(run: PastRun | undefined, clusterId: string): boolean {
  return run?.successor === undefined ? isUnfinished(run) : run.successor === clusterId;
}

/** The journal of an earlier recovery stays as it is: its undo would bring back data from before that recovery. */
function decideWithoutRun({ host, journal: run }: Facts, undone: string): Refusal | NothingToDo {
  const refuse = (message: string, hint: string): Refusal => new Refusal('nothing-to-undo', message, hint);
  if (isUnfinished(run))
    return refuse(
      `the recovery on this host is unfinished, and is for cluster ${run?.successor}, not ${undone}`,
      'to undo it, omit the ID',
    );
  if (host.clusterId === undone)
    return refuse(
      `${memberText(host.name)} belongs to cluster ${undone}, but \`recover\` has not added it`,
      'once the old cluster has a quorum, `etcd-warden member replace` with its --endpoints adds this host to it',
    );
  if (!host.hasData)
    return refuse(`${host.dataDir} has no data to start on`, 'once the old cluster has a quorum, run `etcd-warden recover`');
  return { action: 'none', why: 'never-joined' };
}

function decideTakeBack({ command, host, journal: run, successor }: Facts): Outcome {
  if (run === undefined)
    return new Refusal(
      'nothing-to-undo',
      `no recovery of ${memberText(host.name)} is recorded on this host`,
      ['run --undo where `recover` ran', ...(host.waysBack ?? [])].join('; '),
    );
  if (run.state === 'undone')
    return run.owesStores === true && host.hasStores ? { ...UNDO, again: ['undo-withdraw'] } : { action: 'none', why: 'undone' };
  if (run.done.includes('undo-stop-etcd')) return UNDO;
  const refusal = refuseWithoutData(run, host);
  if (refusal !== undefined) return refusal;
  if (!mayBeInUse(run)) return UNDO;
  if (successor === undefined) return { action: 'gather', fact: 'successor' };
  const outcome = run.mode === 'join' ? decideLeave(successor, command.lost) : decideEnd(successor, run);
  if (outcome.action !== 'undo' || !wasBumped(run, successor)) return outcome;
  return { ...outcome, revertsBump: run.state === 'finished' && !hasBegunElsewhere(run, successor) ? 'optional' : 'under-way' };
}

/** A join that finds no record of the recovery assumes the default. */
function wasBumped(run: PastRun, { successions }: Observation): boolean {
  if (run.mode === 'rebuild') return run.rebuild.bump !== undefined;
  return !successions.some(({ successor, revision, source }) => successor === run.successor && revision === source.revision);
}

/** A host that is undone leaves the new cluster. Without a quorum it stays listed, but runs its old member again. */
function hasBegunElsewhere(run: PastRun, observed: GatheredFacts['successor']): boolean {
  const { members } = ownClusterOf(observed);
  const records = observed.successions.filter(({ successor }) => successor === run.successor);
  const isWithdrawn = graphOf(records).linksIn('undone').length > 0;
  const formerSizes = [...records, ...(run.mode === 'rebuild' ? run.rebuild.clusters : [])].map((former) => former.members.length);
  const hasShrunk = observed.hasRemovedMembers === true && formerSizes.some((size) => members.length < size);
  return isWithdrawn || hasShrunk || members.some(({ state }) => state === 'replaced');
}

/** The old data keeps every key, and Patroni may have changed its primary since. */
export function staleLeaderWarningsOf(run: { readonly rebuild: ConfirmedRebuild; readonly mayHaveServed?: boolean } | undefined): string[] {
  if (run?.rebuild.omitsLeaderKeys !== true || run.mayHaveServed !== true) return [];
  return [
    'the old data has the former leader keys of Patroni. If its primary has changed since, stop the other nodes until that primary leads',
  ];
}

/** `bump` is false for `--no-bump`. */
export interface ConsentFlags {
  readonly yes?: boolean | undefined;
  readonly bump?: boolean | undefined;
}

export interface BumpConsent {
  readonly warnings: readonly string[];
  readonly refusal: Refusal | undefined;
}

/**
 * Watchers that have seen the bump would wait for a revision that the old data reaches only after a billion writes.
 * @param wayBack how to return to the old data with a bump
 */
export function bumpConsentOf(reversal: BumpReversal | undefined, wayBack: string, { yes, bump }: ConsentFlags): BumpConsent {
  if (reversal === undefined) return { warnings: [], refusal: undefined };
  const harm = 'the undo takes the revision bump back, so clients that watch keys would miss all changes until they restart';
  if (reversal === 'under-way') return { warnings: [harm], refusal: undefined };
  const lacksConsent = yes === true && bump !== false;
  if (!lacksConsent) return { warnings: [`${harm}. To go back with a bump instead, ${wayBack}`], refusal: undefined };
  const hint = `to go back with a bump, ${wayBack}. To undo anyway, add --no-bump, and restart those clients afterwards`;
  return { warnings: [], refusal: new Refusal('reverts-bump', harm, hint) };
}

function refuseWithoutData(run: PastRun, host: HostFacts): Refusal | undefined {
  const { name, dataDir, clusterId, waysBack = [] } = host;
  const isMoved = run.done.includes(run.mode === 'join' ? 'join' : 'restore');
  if (!isMoved || host.isOvertaken === true || run.keepsData === true) return undefined;
  const goBack = waysBack.length === 0 ? GO_BACK : waysBack.join('; ');
  if (clusterId !== undefined && clusterId !== run.successor)
    return new Refusal('nothing-to-undo', `${dataDir} holds cluster ${clusterId} by now, not cluster ${run.successor}`, goBack);
  if (!host.hasLostOldData) return undefined;
  const mustFinish = run.state === 'running' && isHalfway(run);
  const hint = mustFinish ? `first finish the recovery with \`${resumeCommandOf(run)}\`; ${goBack}` : goBack;
  return new Refusal('nothing-to-undo', `the old data of ${memberText(name)} is no longer next to ${dataDir}`, hint);
}

/** The host of the recovery comes last, and ends the new cluster. */
function decideEnd({ clusters, successions }: Observation, run: PastRebuild): Refusal | UndoDecision {
  const later = graphOf(successions).supersededBy(recordedIn(run, 'successor'));
  const recovery = successions.findLast(({ successor }) => successor === later);
  // An operator may have chosen one of the ancestors since.
  if (recovery !== undefined && !ancestorsOf(run, successions).includes(recovery.successor)) {
    const { host } = recovery;
    return new Refusal(
      'successor-in-use',
      `cluster ${later} has superseded the cluster of this recovery since`,
      `undo that recovery first, or run \`${commandOf('etcd-warden', 'recover', '--join', host)}\``,
    );
  }
  const cluster = ownClusterOf({ clusters });
  const running = cluster.members.filter(isRunning);
  if (running.length === 0) return { ...UNDO, cluster, undeclared: mustBeDeclared(clusters) };
  return new Refusal(
    'successor-in-use',
    `the new cluster has ${plural(running.length, 'another running member', 'other running members')}: ${running.map(({ name }) => name).join(', ')}`,
    `run \`etcd-warden recover --undo\` on ${running.map(locationOf).join(', then on ')}, and last on this host. A host that has nothing to undo leaves with \`etcd-warden member remove\`; without a quorum, stop its etcd`,
  );
}

/** A host that joined is removed first, so the others need the majority of a smaller cluster. */
function decideLeave(observed: Observation, lost: readonly string[]): Refusal | UndoDecision {
  const cluster = ownClusterOf(observed);
  const isVoter = cluster.members.some(({ state, learner }) => state === 'self' && !learner);
  const staying = cluster.members.filter(({ state, learner }) => state !== 'self' && !learner);
  const quorum = quorumOf(observed, []);
  const isGivenUp = cluster.clusterId !== undefined && isNamedIn(lost, cluster.clusterId);
  // A member that stops without having left counts against the quorum of the others.
  if (quorum.state === 'unknown' && !isGivenUp)
    return new Refusal(
      'quorum-unknown',
      `this host cannot leave cluster ${cluster.clusterId}, because ${quorum.read.member} cannot be read: ${quorum.read.reason}`,
      `${quorum.read.hint ?? SILENT_HINT}. To stop this member even if that ends the quorum, add --lost ${cluster.clusterId}`,
    );
  const mayHaveQuorum = quorum.state !== 'no';
  const endsQuorum = isVoter && mayHaveQuorum && staying.filter(isRunning).length < majorityOf(staying);
  const off = staying.filter(isUnreachable);
  if (!endsQuorum || off.every((member) => isDeclared(member, lost))) return { ...UNDO, cluster, endsQuorum };
  const names = off.map(({ name }) => name);
  return new Refusal(
    'ends-quorum',
    `cluster ${cluster.clusterId} would lose its quorum without this host, because ${names.join(', ')} cannot be reached`,
    `start ${names.join(', ')} first. To end that cluster anyway, add ${commandOf('--lost', names.join(','))}`,
  );
}

/**
 * Returns the hosts and clusters that `--lost` gives up. A recovery there may have accepted writes, even if this host
 * never joined it. The account of a rebuild lists the members of its new cluster already.
 */
export function givenUpByUndo(run: PastRun, cluster: OldCluster | undefined, lost: readonly string[]): Pick<History, 'kind' | 'name'>[] {
  const listed = run.mode === 'rebuild' && cluster !== undefined ? othersOf([cluster]) : [];
  return [...new Set(lost.flatMap(wordsOf))]
    .filter((name) => !listed.some((member) => isDeclared(member, [name])))
    .map((name) => ({ kind: CLUSTER_ID.test(name) ? 'cluster' : 'member', name }));
}
