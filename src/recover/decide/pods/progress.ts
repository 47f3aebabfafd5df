/** Compares the journal of a StatefulSet with its volumes, which anyone may have changed since, and orders the steps that are left. */
import { parseFingerprint } from '../../../format/history-comparison.ts';
import type { DataSource } from '../../../restore/candidates/types.ts';
import { pushAll } from '../../../util/values.ts';
import type { PodRebuildStepName, PodStopName, PodUndoStepName } from '../types.ts';
import type { HistoryMark, PastPodRun, PodFacts, SetResume, SetShape, SetUndo, Volume, VolumeBefore } from './types.ts';
import { diskOf, hasWrites, needsNewPvc } from './volumes.ts';

/**
 * `new`: the data that the run has built. `old`: the data that it found. `advanced`: that data, with later raft entries.
 * `foreign`: writes that the journal does not explain. `none`: no write can be read.
 */
export type Content = 'new' | 'old' | 'advanced' | 'foreign' | 'none';

export function contentOf(pod: PodFacts, run: PastPodRun): Content {
  const disk = diskOf(pod);
  if (disk?.clusterId === undefined) return 'none';
  // The copies follow the record of the build. Before that, only a manual start can have spread the new cluster ID.
  const mayBeBuilt = pod.name === run.builder || run.restoreRecord !== undefined;
  if (disk.clusterId === run.successor) return mayBeBuilt ? 'new' : 'foreign';
  if (!hasWrites(disk)) return 'none';
  if (run.before === undefined) return 'old';

  const before = run.before[pod.name];
  if (before === undefined || before.isEmpty) return 'foreign';
  // A manual restore can have the old cluster ID, but then the old data is not in its place.
  const isOldDataAside = pod.moved.some((path) => !before.movedBefore.includes(path));
  if (isOldDataAside || hasOtherHistory(pod, before)) return 'foreign';
  const oldIds = [before, ...run.rebuild.clusters].map(({ clusterId }) => clusterId);
  return oldIds.includes(disk.clusterId) ? compareIndexes(disk, before.index) : 'foreign';
}

export function historyMarkOf(volume: Volume): HistoryMark | undefined {
  if (volume.kind !== 'data' || volume.fingerprints.length === 0) return undefined;
  const { revision, waiting = 0 } = volume.disk;
  return revision === undefined ? undefined : { revision, unapplied: waiting, fingerprints: volume.fingerprints };
}

/** An empty start or a manual restore can reuse the cluster ID, and reach the same raft index. */
function hasOtherHistory(pod: PodFacts, { index, history: then }: VolumeBefore): boolean {
  const now = historyMarkOf(pod.volume);
  if (then === undefined || now === undefined) return false;
  const newRevisions = BigInt(now.revision) - BigInt(then.revision);
  // Each raft log entry creates at most one revision.
  const exceedsLog = diskOf(pod)?.index === index && newRevisions > then.unapplied;
  return newRevisions < 0n || exceedsLog || haveDifferentRecords(then, now);
}

function haveDifferentRecords(one: HistoryMark, other: HistoryMark): boolean {
  const ours = one.fingerprints.flatMap((text) => parseFingerprint(text) ?? []);
  const theirs = other.fingerprints.flatMap((text) => parseFingerprint(text) ?? []);
  return ours.some(({ main, sub, digest }) => theirs.some((each) => each.main === main && each.sub === sub && each.digest !== digest));
}

function compareIndexes({ index }: DataSource, indexAtStop: string | undefined): Content {
  if (index === indexAtStop) return 'old';
  return BigInt(index ?? 0) > BigInt(indexAtStop ?? 0) ? 'advanced' : 'foreign';
}

export function podsWith(content: Content, pods: readonly PodFacts[], run: PastPodRun): PodFacts[] {
  return pods.filter((pod) => contentOf(pod, run) === content);
}

/** @returns why the steps of the run would now move data that it knows nothing about */
export function findOvertaking(run: PastPodRun, pods: readonly PodFacts[]): string | undefined {
  // After this step, an undo moves no data.
  if (run.done.includes('undo-restore')) return undefined;
  const [pod] = podsWith('foreign', pods, run);
  if (pod === undefined) return undefined;
  return `${pod.claim} holds data of cluster ${diskOf(pod)?.clusterId} by now, which that run has neither found nor built`;
}

/** Whether GitOps is still paused, or the retention policy of the PVCs is still changed. */
export function hasChangedSettings({ paused, retention }: Pick<PastPodRun, 'paused' | 'retention'>): boolean {
  return paused.length > 0 || retention !== undefined;
}

export function hasOldDataAside({ name, moved }: PodFacts, { oldData }: PastPodRun): boolean {
  return moved.some((path) => oldData[name]?.includes(path));
}

/** While the pods have to stay stopped, every run repeats these steps, because anyone may have started them since. */
export const STOP_STEPS: readonly PodStopName[] = ['pause-gitops', 'keep-claims', 'stop-etcd'];
export const RELEASE_ORDER: readonly PodUndoStepName[] = ['undo-resume-gitops'];

export function rebuildOrder(set: SetShape, pods: readonly PodFacts[], run: PastPodRun): PodRebuildStepName[] {
  const order: PodRebuildStepName[] = [];
  if (run.mayHaveServed !== true) {
    pushAll(order, stopOrder(set));
    if (pods.some(needsNewPvc)) order.push('replace-claims');
  }
  order.push('restore');
  if (pods.length > 1) order.push('copy');
  order.push('start-etcd', 'check', 'record');
  if (run.hasStores) order.push('publish');
  if (changesSettings(set, run)) order.push('resume-gitops');
  if (run.hasStores) order.push('backup');
  return order;
}

/** An undo leaves the pods alone if they run on volumes that the recovery has not touched. */
export function undoStops({ replicas }: SetShape, { before, done, state }: PastPodRun): boolean {
  if (state === 'undone' || done.includes('undo-restore')) return false;
  return before !== undefined || replicas === 0;
}

export function undoOrder(set: SetShape, run: PastPodRun): PodUndoStepName[] {
  if (run.state === 'undone') return ['undo-withdraw'];
  const stops = undoStops(set, run);
  const order: PodUndoStepName[] = [];
  if (stops) pushAll(order, [...stopOrder(set).map((name) => `undo-${name}` as const), 'undo-restore']);
  // The daemons must not take the old cluster for a superseded one when it starts.
  if (run.hasStores && run.restoreRecord !== undefined) order.push('undo-withdraw');
  // Pods that an operator has started keep running.
  if (stops || set.replicas === 0) order.push('undo-start-etcd');
  if (changesSettings(set, run)) order.push('undo-resume-gitops');
  return order;
}

function stopOrder({ hasGitOps, deletesPvcs }: SetShape): PodStopName[] {
  const order: PodStopName[] = [];
  if (hasGitOps) order.push('pause-gitops');
  if (deletesPvcs) order.push('keep-claims');
  return [...order, 'stop-etcd'];
}

function changesSettings(set: SetShape, run: PastPodRun): boolean {
  return set.hasGitOps || set.deletesPvcs || hasChangedSettings(run);
}

// How a plan changes the journal of a StatefulSet before its first step.

/** Returns a copy, so that a plan that is not confirmed changes nothing. */
export function reopened<Run extends PastPodRun>(run: Run, plan: SetResume | SetUndo): Run {
  const done = run.done.filter((name) => !plan.again.includes(name));
  if (plan.action === 'undo') return { ...run, done, state: 'undoing', owesStores: false, undoLoss: plan.loss };
  return { ...run, done, resumeLoss: plan.loss, rebuild: { ...run.rebuild, clusters: plan.clusters } };
}
