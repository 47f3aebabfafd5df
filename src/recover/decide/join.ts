/** Decides `recover --join`. */
import { mergeSuccessions, type Succession } from '../../format/succession.ts';
import { graphOf, isReversed, type Link, type SuccessionGraph } from '../../format/succession-graph.ts';
import { hostOf } from '../../util/net/host.ts';
import { command } from '../../util/quote.ts';
import { majorityOf, ownClusterOf } from './members.ts';
import { effectiveRunOf, isHalfway, isTakenBack, unfinishedRefusal } from './progress.ts';
import { Refusal } from './refusal.ts';
import type { Command, Facts, Gather, JoinDecision, NothingToDo, PastRun, SituationFacts, Target } from './types.ts';

export function joinHostOf(command: Command): string {
  if (command.mode !== 'join') throw new TypeError(`the mode ${command.mode} has no host to join`);
  return command.joinHost;
}

/** A rebuild that no client has seen is taken back. Its data would not show which cluster the member belonged to. */
export function joinStartOf(journal: PastRun | undefined, joinHost: string): JoinDecision['start'] | Refusal {
  const run = effectiveRunOf(journal);
  if (run?.mode === 'join' && run.state === 'running' && run.joining.host === joinHost) return 'resume';
  if (run === undefined || !isHalfway(run)) return 'new';
  if (run.mode === 'join' || run.rebuild.controlPlane !== undefined) return unfinishedRefusal(run);
  if (run.mayHaveServed !== true) return 'take-back';
  // Until it has stopped etcd, an undo has moved no data, and a later recovery can still rule it out.
  return isTakenBack(run) ? unfinishedRefusal(run) : 'new';
}

export function decideJoin(facts: Facts): Gather | Refusal | JoinDecision | NothingToDo {
  const { host, journal, situation, target } = facts;
  const start = joinStartOf(journal, joinHostOf(facts.command));
  if (start instanceof Refusal) return start;

  const isOldMemberInPlace = start === 'new' || journal?.successor === undefined;
  if (isOldMemberInPlace && situation === undefined) return { action: 'gather', fact: 'situation' };
  const probeTarget: Gather = { action: 'gather', fact: 'target' };
  if (target === undefined) return probeTarget;

  // Until the result is final, a `recover` on the other host may still be about to start.
  const { endpoint, isAnnounced, isFinal } = target;
  const hasRecovered = start === 'new' && hasBuiltOwnCluster(facts);
  const mayJoinParallel = !hasRecovered && !mayHaveOwnQuorum(facts);
  const found = mayJoinParallel ? target.found : withoutParallel(target.found, host.clusterId);
  if (found.kind === 'barred') return new Refusal('disputed', found.refusal.message, found.refusal.hint ?? '');
  if (owesRecord(journal) && found.kind !== 'successor') return unfinishedRefusal(journal!);
  if (found.kind === 'unrelated') return isFinal ? unrelatedRefusal(endpoint, found, { name: host.name, hasRecovered }) : probeTarget;
  const isRepeatedCommand = found.kind === 'same' && !isAnnounced && isHealthyAfterJoin(facts);
  if (isRepeatedCommand) return isFinal ? { action: 'none', why: 'joined' } : probeTarget;

  return {
    action: 'join',
    endpoint,
    start,
    mayJoinParallel,
    succession: found.kind === 'successor' ? found.origin : undefined,
    endsQuorum: situation !== undefined && isNeededForQuorum(situation),
  };
}

/**
 * Whether the stores name this host's new cluster, which lacks its own record so far. Nothing could join it if the run were
 * dropped, so only a later recovery may end the run.
 */
function owesRecord(run: PastRun | undefined): boolean {
  const mayBeInStores = run?.mode === 'rebuild' && isHalfway(run) && run.mayHaveServed === true;
  return mayBeInStores && run.rebuild.verifiesInPlace === true && !run.done.includes('check');
}

/** Only a member that was left behind may change to a parallel recovery. Between two that work, the operator has to choose. */
export function withoutParallel(found: Target, predecessor: string | undefined): Target {
  if (found.kind !== 'successor' || found.isParallel !== true) return found;
  return { kind: 'unrelated', clusterId: found.succession.successor, predecessor };
}

function mayHaveOwnQuorum({ host, situation }: Facts): boolean {
  if (situation === undefined || ownClusterOf(situation).clusterId !== host.clusterId) return false;
  return situation.reads.some(({ outcome }) => outcome !== 'no-quorum');
}

function hasBuiltOwnCluster({ host, journal }: Facts): boolean {
  return journal?.mode === 'rebuild' && journal.successor === host.clusterId;
}

function isHealthyAfterJoin({ host, journal, situation }: Facts): boolean {
  const hasJoined = journal?.mode === 'join' && journal.state === 'finished' && journal.successor === host.clusterId;
  const isHealthy = situation !== undefined && !situation.hasAlarm && isInQuorum(situation);
  return hasJoined && isHealthy;
}

function isNeededForQuorum(situation: SituationFacts): boolean {
  const healthy = situation.reads.filter(({ outcome }) => outcome === 'ok');
  return isInQuorum(situation) && healthy.length <= majorityOf(ownClusterOf(situation).members);
}

function isInQuorum(situation: SituationFacts): boolean {
  const own = ownClusterOf(situation).members.find(({ state }) => state === 'self');
  return situation.reads.some(({ member, outcome }) => member === own?.name && outcome === 'ok');
}

export function unrelatedRefusal(
  endpoint: string,
  { clusterId, predecessor }: Extract<Target, { kind: 'unrelated' }>,
  { name, hasRecovered = false }: { readonly name: string; readonly hasRecovered?: boolean },
): Refusal {
  return new Refusal(
    'unrelated',
    `cluster ${clusterId} at ${endpoint} has no record that it supersedes ${predecessor === undefined ? `a cluster with the member ${name}` : `cluster ${predecessor}`}`,
    hasRecovered
      ? 'if both hosts have recovered the same cluster, run `etcd-warden recover --undo` here first. Otherwise check the host after --join'
      : 'check the host after --join. If `recover` there waits for this member, stop etcd on this host. To add this host to that cluster anyway, use `etcd-warden member add`',
  );
}

export function waitedInVainHint(endpoint: string): string {
  return `run \`etcd-warden recover\` on ${hostOf(endpoint)}, unless it is still working there`;
}

/** A member that was joining is alone only after `--force-new-cluster`. It then has its own writes, under the same cluster ID. */
export function listsOnly(name: string, members: readonly { readonly name: string }[]): boolean {
  return members.length === 1 && members[0]?.name === name;
}

export interface Joiner {
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clusterId: string | undefined;
}

/**
 * @param served the cluster at the address after `--join`, with the records in its key
 * @param known the records from the stores and from other clusters
 */
export function targetOf(
  { clusterId, records }: { readonly clusterId: string; readonly records: readonly Succession[] },
  member: Joiner,
  known: readonly Succession[],
): Target {
  if (clusterId === member.clusterId) return { kind: 'same', clusterId };
  const unrelated: Target = { kind: 'unrelated', clusterId, predecessor: member.clusterId };

  // Only the cluster's own records show what it supersedes. Other copies of them can add a dispute or a choice.
  const copies = known.filter(({ id }) => records.some((each) => each.id === id));
  const merged = mergeSuccessions([...records, ...copies]);
  const origin = merged.findLast(({ successor }) => successor === clusterId);
  const predecessor = member.clusterId ?? merged.findLast((record) => listsMember(record, member))?.predecessor;
  if (origin === undefined || predecessor === undefined) return unrelated;

  const family = graphOf(merged).familyOf(predecessor);
  const replacements = family.withoutUndone().linksFrom(predecessor);
  if (family.supersededBy(predecessor) !== clusterId) {
    const dispute = findDispute(replacements);
    if (dispute !== undefined) return dispute;
    // The recovery may not have known how this member's cluster leads to one that it supersedes, for example by an undo.
    const ofOthers = known.filter(({ successor }) => successor !== clusterId);
    const all = graphOf(mergeSuccessions([...merged, ...ofOthers]));
    if (all.supersededBy(predecessor) !== clusterId)
      return supersedesRelative(clusterId, predecessor, all)
        ? { kind: 'successor', succession: origin, origin, isParallel: true }
        : unrelated;
  }
  const later = findLaterRecovery(mergeSuccessions([...merged, ...known]), clusterId);
  return later ?? { kind: 'successor', succession: replacements.at(-1)?.record ?? origin, origin };
}

/** `recover` on the member's host then refuses to rebuild, and sends the operator to that cluster. */
function supersedesRelative(clusterId: string, memberClusterId: string, graph: SuccessionGraph): boolean {
  const family = graph.withoutUndone().familyOf(memberClusterId);
  return family.links.some(({ predecessor }) => graph.supersededBy(predecessor) === clusterId);
}

/** A member without data is known only by its name and address. */
function listsMember({ members }: Succession, member: Joiner): boolean {
  return members.some(({ name, peerUrls }) => name === member.name && peerUrls.some((url) => member.peerUrls.includes(url)));
}

function findLaterRecovery(records: readonly Succession[], clusterId: string): Target | undefined {
  const newest = graphOf(records).supersededBy(clusterId);
  const later = records.findLast(({ successor }) => successor === newest);
  if (later === undefined) return undefined;
  const join = command('etcd-warden', 'recover', '--join', later.host);
  const ifLost = `If cluster ${later.successor} is off and stays off, run \`etcd-warden doctor\` on a host of cluster ${clusterId}`;
  return barred(
    `cluster ${later.successor} has superseded cluster ${clusterId}: it was recovered on ${later.host} at ${later.time}`,
    `run \`${join}\`. ${ifLost}`,
  );
}

function findDispute(links: readonly Link[]): Target | undefined {
  const disputed = links.find(({ state }) => state !== 'in-force');
  if (disputed === undefined) return undefined;
  const { predecessor, host } = disputed.record;
  if (isReversed(disputed))
    return barred(`an operator chose cluster ${predecessor} over the recovered one`, `run \`etcd-warden recover --undo\` on ${host}`);
  return barred(
    `cluster ${predecessor} kept its quorum during the recovery, so the recovery may have been the mistake`,
    '`etcd-warden doctor` shows the writes of both sides. Run `etcd-warden accept-cluster` on the side that you keep',
  );
}

function barred(message: string, hint: string): Target {
  return { kind: 'barred', refusal: new Refusal('disputed', message, hint) };
}
