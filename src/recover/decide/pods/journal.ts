/** How a plan changes the journal of a StatefulSet before its first step. */
import type { PastPodRun, SetResume, SetUndo } from './types.ts';

/** Returns a copy, so that a plan that is not confirmed changes nothing. */
export function reopened<Run extends PastPodRun>(run: Run, plan: SetResume | SetUndo): Run {
  const done = run.done.filter((name) => !plan.again.includes(name));
  if (plan.action === 'undo') return { ...run, done, state: 'undoing', owesStores: false, undoLoss: plan.loss };
  return { ...run, done, resumeLoss: plan.loss, rebuild: { ...run.rebuild, clusters: plan.clusters } };
}
