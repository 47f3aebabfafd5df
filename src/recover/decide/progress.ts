/** What a journal says about the state of its host, and which earlier recoveries a recovery must name. */
import { MAX_PREDECESSORS } from '../../format/claim.ts';
import { graphOf } from '../../format/succession-graph.ts';
import { mergeSuccessions, type Succession } from '../../format/succession.ts';
import { command } from '../../util/quote.ts';
import { Refusal } from './refusal.ts';
import type { Command, HostFacts, PastRebuild, PastRun } from './types.ts';

/** After this step, the new cluster has taken the place of the old one. */
export const RECORD_STEP = 'record';
/** The only step that changes nothing on this host. */
export const WAITING_STEP = 'stop-others';

export function isUnfinished(run: Pick<PastRun, 'state'> | undefined): boolean {
  return run?.state === 'running' || run?.state === 'undoing';
}

/** Whether the operator chose the source of a command or a rebuild. If not, the journal stores an empty string. */
export function hasNamedSource({ named }: Pick<Command, 'named'>): boolean {
  return named !== '';
}

/** Returns a field of the journal that an earlier step has set. */
export function recordedIn<Run, Field extends keyof Run & string>(run: Run, field: Field): NonNullable<Run[Field]> {
  const value = run[field];
  if (value === undefined || value === null) throw new TypeError(`the journal lacks its ${field}`);
  return value;
}

export function hasChangedHost({ wasStopped, done }: PastRun): boolean {
  return wasStopped === true || done.some((name) => name !== WAITING_STEP);
}

/** Returns the run unless it has changed nothing. A later command ignores such a run. */
export function effectiveRunOf<Run extends PastRun>(run: Run | undefined): Run | undefined {
  return run?.state === 'running' && !hasChangedHost(run) ? undefined : run;
}

/** Whether an unfinished run keeps etcd or its clients stopped. */
export function hasStoppedHost(run: PastRun | undefined): boolean {
  if (run === undefined || !isUnfinished(run)) return false;
  if (run.state === 'undoing') return true;
  return hasChangedHost(run) && !run.done.includes('start-clients') && !run.done.includes(RECORD_STEP);
}

/** Whether an unfinished run has begun to replace the data, and neither the new nor the old member is complete. */
export function isHalfway(run: PastRun): boolean {
  if (!isUnfinished(run)) return false;
  if (run.state === 'undoing') return !run.done.includes('undo-restore');
  return run.successor !== undefined && !run.done.includes(run.mode === 'join' ? 'join' : RECORD_STEP);
}

/** Whether a rebuild can neither go on with its data, nor exchange it for the old data. */
export function isOvertaken(run: PastRun | undefined, host: Pick<HostFacts, 'clusterId' | 'hasLostOldData'>): boolean {
  if (run?.state !== 'running' || !isHalfway(run) || !run.done.includes('restore')) return false;
  return host.clusterId === undefined ? host.hasLostOldData : host.clusterId !== run.successor;
}

/** Whether clients may have written to the new member of this run. */
export function mayBeInUse(run: PastRun): boolean {
  return run.mode === 'join' ? run.successor !== undefined : run.mayHaveServed === true;
}

/** Whether the new cluster of a rebuild is given up. Until an undo has stopped a member that is in use, a join can replace that undo. */
export function isTakenBack(run: PastRun): boolean {
  if (run.state !== 'undoing') return run.state === 'undone';
  return !mayBeInUse(run) || run.done.includes('undo-stop-etcd');
}

export function unfinishedRefusal(run: PastRun, found = 'a different recovery on this host has not finished'): Refusal {
  if (run.state === 'undoing')
    return new Refusal('unfinished', 'an undo on this host has not finished', 'run `etcd-warden recover --undo` again');
  return new Refusal('unfinished', found, `continue it with \`${resumeCommandOf(run)}\`, or run \`etcd-warden recover --undo\``);
}

export function resumeCommandOf(run: PastRun): string {
  if (run.mode === 'join') return command('etcd-warden', 'recover', '--join', run.joining.host);
  // The named source is quoted already.
  return [command('etcd-warden', 'recover'), run.rebuild.named].join(' ').trim();
}

export function overtakenRefusal({ dataDir }: HostFacts): Refusal {
  return new Refusal(
    'unfinished',
    `an interrupted recovery cannot continue, because ${dataDir} no longer has the data that it built`,
    'end it with `etcd-warden recover --undo`, which leaves that directory as it is',
  );
}

/** Returns the clusters that this recovery replaces, and then those that the earlier ones have replaced. */
export function ancestorsOf({ rebuild }: PastRebuild, records: readonly Succession[]): string[] {
  const ids = rebuild.clusters.flatMap(({ clusterId }) => clusterId ?? []);
  const graph = graphOf(records);
  const earlier = ids.flatMap((id) => graph.ancestryOf(id).links.toReversed());
  return [...new Set([...ids, ...earlier.map(({ predecessor }) => predecessor)])];
}

/**
 * Adds the recoveries that have led to the old clusters, if only the restored data knows them: a backup can reach a store
 * that the record of its recovery has missed.
 */
export function withRestoredOrigins({ rebuild }: PastRebuild, known: readonly Succession[], restored: readonly Succession[]): Succession[] {
  const graph = graphOf(restored);
  const origins = new Set(rebuild.clusters.flatMap(({ clusterId }) => graph.ancestryOf(clusterId).records));
  const unknown = [...origins].filter(({ id }) => known.every((each) => each.id !== id));
  // Without its withdrawal, an undone recovery of an added cluster would become a rival.
  const undone = unknown.length === 0 ? [] : graph.linksIn('undone').map(({ record }) => record);
  return mergeSuccessions([...unknown, ...undone, ...known]);
}

/** A claim names the ancestors too, because a host and the stores may both have missed the recoveries in between. */
export function claimedBy(run: PastRebuild, records: readonly Succession[]): string[] {
  return ancestorsOf(run, records).slice(0, MAX_PREDECESSORS);
}
