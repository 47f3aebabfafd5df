/** Decides, from a new observation, whether a step may stop or start a member. A confirmation can be hours old by then. */
import { supersededBy } from '../../format/succession.ts';
import { hostOf } from '../../restore-plan/shell.ts';
import { command } from '../../util/quote.ts';
import { isDeclared, isNamedIn, isRunning, isUnreachable, majorityOf, othersOf } from './members.ts';
import { hasChangedHost } from './progress.ts';
import { Refusal } from './refusal.ts';
import { isDeclaredLost, rivalRefusal, rivalsOf } from './rivals.ts';
import type { Observation, OldMember, PastJoin, PastRebuild, PastRun } from './types.ts';

export type Gate =
  /** `mayBeStarting`: a host is up, and could be between its claim and the start of its etcd. */
  | { readonly action: 'go'; readonly mayBeStarting: boolean }
  | { readonly action: 'wait'; readonly members: readonly OldMember[] }
  /** Only rivals that give way to this recovery have claimed the cluster. */
  | { readonly action: 'outwait'; readonly refusal: Refusal }
  | Refusal;

/**
 * A recovery makes its claim visible before it looks for others, so of two that see each other, the later one sees the
 * earlier claim. If both see a claim, the one with the higher cluster ID withdraws.
 * @param awaited the names of the members that were seen running, and not stopped since
 */
export function evaluateOthers(observed: Observation, run: PastRebuild, awaited: readonly string[]): Gate {
  const rivals = rivalsOf(observed, run.successor);
  const { successor } = run;
  if (rivals[0] !== undefined) {
    const refusal = rivalRefusal(rivals[0], run.mayHaveServed);
    const allGiveWay = successor !== undefined && rivals.every(({ kind, clusterId }) => kind === 'claim' && clusterId > successor);
    return allGiveWay ? { action: 'outwait', refusal } : refusal;
  }
  const returned = findReturnedQuorum(observed, run);
  if (returned !== undefined) return returned;
  const others = othersOf(observed.clusters);
  // A host that no longer responds may only be cut off.
  const members = others.filter((other) => isRunning(other) || (other.state === 'unknown' && awaited.includes(other.name)));
  return members.length > 0
    ? { action: 'wait', members }
    : { action: 'go', mayBeStarting: others.some(({ state }) => state === 'stopped') };
}

/** Whether a quorum of the old cluster would make this run pointless. With a named source, the operator gives that cluster up. */
export function yieldsToQuorum({ rebuild }: PastRebuild): boolean {
  return rebuild.named === '' && !rebuild.hadQuorum;
}

export function findReturnedQuorum({ reads }: Observation, run: PastRebuild): Refusal | undefined {
  if (!yieldsToQuorum(run) || reads.every(({ outcome }) => outcome !== 'ok')) return undefined;
  if (!hasChangedHost(run))
    return new Refusal(
      'quorum-returned',
      'the cluster has a quorum again',
      'run `etcd-warden recover --undo` on the hosts that have stopped. If this member is still broken, run `etcd-warden recover` again',
    );
  return new Refusal(
    'quorum-returned',
    'the old cluster has a quorum again, and may have newer data',
    'to keep that cluster, run `etcd-warden recover --undo`. To give it up, first stop its members with `recover --join`',
    'surprise',
  );
}

interface OldStart {
  /** The values of `--lost`. */
  readonly lost: readonly string[];
  /** The cluster ID that the peer port of the host after `--join` reports. */
  readonly joinedPeer: string | undefined;
  /** The settings that were put back have `--force-new-cluster`. */
  readonly isForced?: boolean;
}

/**
 * The old member must not start if the old cluster could then get a quorum beside a successor. Every voter counts
 * whose address no other cluster has taken: its host can start it at any time.
 */
export function findSecondQuorum(observed: Observation, run: PastRun, { lost, joinedPeer, isForced }: OldStart): Refusal | undefined {
  const { clusterId, members } = observed.clusters[0]!;
  const message = 'the old member has its data again, but stays stopped: two clusters could have a quorum';
  if (isForced === true && members.length > 1)
    return new Refusal('second-quorum', message, 'remove force-new-cluster from its settings, then run the same command again', 'partial');
  const declared = [...lost, ...observed.successions.flatMap((each) => (each.predecessor === clusterId ? each.lost : []))];
  const isOut = (member: OldMember): boolean => member.state === 'replaced' || (isUnreachable(member) && isDeclared(member, declared));
  if (members.filter((member) => !member.learner && !isOut(member)).length < majorityOf(members)) return undefined;
  const rival = rivalsOf(observed, run.successor).find((each) => !isDeclaredLost(each, lost));
  if (rival?.kind === 'predecessor') return new Refusal('second-quorum', message, rivalRefusal(rival).hint!, 'partial');
  const own = observed.running.find((each) => each.clusterId === run.successor && !isOverruled(observed, each.clusterId));
  const host = own === undefined ? rival?.host : hostOf(own.endpoint);
  if (host !== undefined) {
    const ifLost = own === undefined && rival?.isLive === false ? `. If it is off and stays off, add --lost ${rival.clusterId}` : '';
    const join = command('etcd-warden', 'recover', '--join', host);
    const hint = `to go back to the old cluster, run \`etcd-warden recover --undo\` on ${host}, then again on this host. To keep the cluster there, run \`${join}\`${ifLost}`;
    return new Refusal('second-quorum', message, hint, 'partial');
  }
  if (run.mode !== 'join' || !mayRecoverThere(observed, run, { lost, joinedPeer })) return undefined;
  const joined = hostOf(run.joining.endpoint);
  const hint = `run \`etcd-warden recover --undo\` on ${joined}, or start its old member, then again on this host. If that host is off and stays off, add ${command('--lost', joined)}`;
  return new Refusal('second-quorum', message, hint, 'partial');
}

function isOverruled({ clusters: [old], successions }: Observation, successor: string): boolean {
  return supersededBy(successions, successor) === old!.clusterId;
}

/** A refused connection is no evidence: a successor may be starting, or about to be restarted. */
function mayRecoverThere(observed: Observation, { joining, successor }: PastJoin, { lost, joinedPeer }: OldStart): boolean {
  if (successor !== undefined && isOverruled(observed, successor)) return false;
  const found = observed.running.find(({ endpoint }) => endpoint === joining.endpoint)?.clusterId ?? joinedPeer;
  if (found !== undefined) return found !== observed.clusters[0]!.clusterId && !isOverruled(observed, found);
  const there = othersOf(observed.clusters).find(({ clientUrls }) => clientUrls.includes(joining.endpoint));
  return !isNamedIn(lost, hostOf(joining.endpoint)) && (there === undefined || !isDeclared(there, lost));
}
