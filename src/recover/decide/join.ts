/** Decides `recover --join`. */
import { mergeSuccessions, type Succession, successionsAround, supersededBy, winnerOf } from '../../format/succession.ts';
import { hostOf } from '../../restore-plan/shell.ts';
import { command } from '../../util/quote.ts';
import { majorityOf } from './members.ts';
import { bindingRunOf, isHalfway, unfinishedRefusal } from './progress.ts';
import { Refusal } from './refusal.ts';
import type { Facts, Gather, JoinDecision, NothingToDo, PastRun, SituationFacts, Target } from './types.ts';

/** A rebuild that no client has seen is taken back. Its data would not show which cluster the member belonged to. */
export function joinStartOf(journal: PastRun | undefined, joinHost: string): JoinDecision['start'] | Refusal {
  const run = bindingRunOf(journal);
  if (run?.mode === 'join' && run.state === 'running' && run.joining.host === joinHost) return 'resume';
  if (run === undefined || !isHalfway(run)) return 'new';
  if (run.mode === 'join' || run.rebuild.controlPlane !== undefined) return unfinishedRefusal(run);
  if (run.mayHaveServed !== true) return 'take-back';
  return run.state === 'running' ? 'new' : unfinishedRefusal(run);
}

export function decideJoin({
  command: { joinHost },
  host,
  journal,
  situation,
  target,
}: Facts): Gather | Refusal | JoinDecision | NothingToDo {
  const start = joinStartOf(journal, joinHost);
  if (start instanceof Refusal) return start;
  const isOldMemberInPlace = start === 'new' || journal?.successor === undefined;
  if (isOldMemberInPlace && situation === undefined) return { action: 'gather', fact: 'situation' };
  if (target === undefined) return { action: 'gather', fact: 'target' };
  const { endpoint, found, isAnnounced, isFinal } = target;
  if (found.kind === 'barred') return new Refusal('disputed', found.refusal.message, found.refusal.hint ?? '');
  const hasJoined = journal?.mode === 'join' && journal.state === 'finished' && journal.successor === host.clusterId;
  const isHealthy = situation !== undefined && !situation.hasAlarm && isInQuorum(situation);
  const isRepeated = found.kind === 'same' && hasJoined && isHealthy && !isAnnounced;
  if ((found.kind === 'unrelated' || isRepeated) && !isFinal) return { action: 'gather', fact: 'target' };
  if (isRepeated) return { action: 'none', why: 'joined' };
  const hasRecovered = start === 'new' && journal?.mode === 'rebuild' && journal.successor === host.clusterId;
  if (found.kind === 'unrelated') return unrelatedRefusal(endpoint, found, { name: host.name, hasRecovered });
  const healthy = situation?.reads.filter(({ outcome }) => outcome === 'ok') ?? [];
  return {
    action: 'join',
    endpoint,
    start,
    succession: found.kind === 'successor' ? found.succession : undefined,
    endsQuorum: situation !== undefined && isInQuorum(situation) && healthy.length <= majorityOf(situation.clusters[0]!.members),
  };
}

function isInQuorum({ clusters: [cluster], reads }: SituationFacts): boolean {
  const own = cluster!.members.find(({ state }) => state === 'self');
  return reads.some(({ member, outcome }) => member === own?.name && outcome === 'ok');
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
      : 'check the host after --join. To add this host to that cluster anyway, use `etcd-warden member add`',
  );
}

export function waitedInVainHint(endpoint: string): string {
  return `run \`etcd-warden recover\` on ${hostOf(endpoint)}, unless it is still working there`;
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
  const barred = (message: string, hint: string): Target => ({ kind: 'barred', refusal: new Refusal('disputed', message, hint) });
  if (clusterId === member.clusterId) return { kind: 'same', clusterId };
  // Only the cluster's own records count as a claim. The others can add a dispute or a choice.
  const claims = mergeSuccessions([...records, ...known.filter(({ id }) => records.some((each) => each.id === id))]);
  // A member without data is known only by its name and address.
  const lists = ({ members }: Succession): boolean =>
    members.some(({ name, peerUrls }) => name === member.name && peerUrls.some((url) => member.peerUrls.includes(url)));
  const predecessor = member.clusterId ?? claims.findLast(lists)?.predecessor;
  const own = claims.findLast(({ successor }) => successor === clusterId);
  if (own === undefined || predecessor === undefined) return { kind: 'unrelated', clusterId, predecessor: member.clusterId };
  const related = successionsAround(claims, predecessor);
  const standing = related.filter((each) => each.predecessor === predecessor && each.withdrawn !== true);
  if (supersededBy(related, predecessor) === clusterId) {
    const all = mergeSuccessions([...claims, ...known]);
    const later = all.findLast(({ successor }) => successor === supersededBy(all, clusterId));
    if (later === undefined) return { kind: 'successor', succession: standing.at(-1) ?? own };
    return barred(
      `cluster ${later.successor} has superseded cluster ${clusterId}: it was recovered on ${later.host} at ${later.time}`,
      `run \`${command('etcd-warden', 'recover', '--join', later.host)}\``,
    );
  }
  const disputed = standing.find((each) => winnerOf(each) !== each.successor);
  if (disputed === undefined) return { kind: 'unrelated', clusterId, predecessor: member.clusterId };
  return winnerOf(disputed) === undefined
    ? barred(
        `cluster ${predecessor} kept its quorum during the recovery, so the recovery may have been the mistake`,
        '`etcd-warden doctor` shows the writes of both sides. Run `etcd-warden accept-cluster` on the side that you keep',
      )
    : barred(`an operator chose cluster ${predecessor} over the recovered one`, `run \`etcd-warden recover --undo\` on ${disputed.host}`);
}
