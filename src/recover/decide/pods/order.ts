/** The order of the steps in a StatefulSet. */
import type { PodRebuildStepName, PodStopName, PodUndoStepName } from '../step-names.ts';
import { pushAll } from '../../../util/arrays.ts';
import { hasChangedSettings } from './progress.ts';
import type { PastPodRun, PodFacts, SetShape } from './types.ts';
import { needsNewPvc } from './volumes.ts';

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
