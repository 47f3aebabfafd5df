/** Plans a rolling change of etcd settings without an outage: one member at a time, the leader last. */
import type { Step } from '../step.ts';
import type { NewSetting } from '../platform/settings.ts';
import { findLocalMembers } from './local-members.ts';
import { restartHazards, withPrecautions } from './members/next-restart.ts';
import { detectHostSetup } from './rolling/host-setup.ts';
import { rollingSteps } from './rolling/steps.ts';
import type { CheckContext } from './types.ts';

export type { NewSetting as Setting } from '../platform/settings.ts';

/**
 * @param rounds all members get the settings of one round before the next round starts
 * @param unchanged the names of the members to leave out
 * @throws only when the signal aborts
 */
export async function planRollout(
  checkContext: CheckContext,
  rounds: readonly (readonly NewSetting[])[],
  unchanged: readonly string[] = [],
): Promise<readonly Step[]> {
  const { cluster, context, view } = checkContext;
  const steps = rollingSteps({ cluster, context, view, host: await detectHostSetup(checkContext), rounds, unchanged });
  return withPrecautions(steps, restartHazards(await findLocalMembers(cluster, view, context.signal)));
}
