/** Builds the step that restarts the parts of Kubernetes that cache revisions. */
import { RESTART_KUBELET } from '../../platform/static-pods.ts';
import { step } from './step.ts';
import type { PlannedRevisionBump, PlanStep } from './types.ts';

export const NEWER_OBJECTS_NOTE =
  'the restored cluster has no record of nodes, pods and volumes that were created after the backup: find them before a controller deletes or duplicates them';

export function restartControllers(kubectl: string): string[] {
  return ['daemonset', 'deployment'].map((kind) => `${kubectl} -n kube-system rollout restart ${kind}`);
}

/** @param restarted the processes that an earlier step has already restarted */
export function restartCaches({ raised }: Pick<PlannedRevisionBump, 'raised'>, restarted: 'API servers' | 'servers'): PlanStep {
  return step({
    name: 'restart-caches',
    title: 'restart the clients that cache revisions',
    why:
      raised === 'yes'
        ? 'most clients detect that their revisions are compacted, but some caches do not use watches'
        : 'otherwise they would keep their stale state and miss the restored data',
    where: 'every node, then any host with kubectl',
    commands: [RESTART_KUBELET, ...restartControllers('kubectl')],
    notes: [
      `kube-controller-manager and kube-scheduler were restarted with the ${restarted}; restart network plugins and operators in other namespaces in the same way`,
      NEWER_OBJECTS_NOTE,
    ],
  });
}
