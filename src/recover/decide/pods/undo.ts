/** Decides `recover --statefulset --undo`. */
import { Refusal } from '../refusal.ts';
import type { PodUndoStepName } from '../step-names.ts';
import { newestBuiltOf, NO_LOSS, undoLossOf } from './loss.ts';
import { STOP_STEPS, undoStops } from './order.ts';
import { contentOf, findOvertaking, hasChangedSettings, hasOldDataAside } from './progress.ts';
import { settleRivals } from './rivals.ts';
import type { PastPodRun, PodFacts, SetFacts, SetGather, SetPlan, SetRelease } from './types.ts';
import { needsNewPvc } from './volumes.ts';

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
