/** What every restore, recovery, plan and undo tells the operator to do with the clients of etcd. Pure. */
import { RESTART_KUBELET } from '../../platform/static-pods.ts';
import { WHERE_PHRASES } from '../../step.ts';
import { step } from './step.ts';
import type { PlanInput, PlanStep } from './types.ts';

export const NEWER_OBJECTS_NOTE =
  'the restored cluster has no record of nodes, pods and volumes that were created after the backup: find them before a controller deletes or duplicates them';

const RESTART_TITLE = 'restart the clients that watch or cache keys';

/** Patroni reads its keys again by itself, and its restart would also restart PostgreSQL. */
export const RESTART_CLIENTS: PlanStep = step({
  name: 'restart-caches',
  title: `${RESTART_TITLE}, but not a running Patroni`,
  why: 'the revisions that they know are no longer valid, and some clients then miss all changes without an error',
  where: WHERE_PHRASES.sameClients,
});

export function restartControllers(kubectl: string): string[] {
  return ['daemonset', 'deployment'].map((kind) => `${kubectl} -n kube-system rollout restart ${kind}`);
}

/**
 * The same step with the commands for Kubernetes.
 * @param restarted the processes that an earlier step has already restarted
 */
export function restartCaches(restarted: 'API servers' | 'servers'): PlanStep {
  return {
    ...RESTART_CLIENTS,
    where: 'every node, then any host with kubectl',
    commands: [RESTART_KUBELET, ...restartControllers('kubectl')],
    notes: [
      `kube-controller-manager and kube-scheduler were restarted with the ${restarted}; restart network plugins and operators in other namespaces in the same way`,
      NEWER_OBJECTS_NOTE,
    ],
  };
}

export interface ClientFacts {
  /** Running clients may hold a token whose raft index the new log has not reached. etcd waits for that index before it rejects it. */
  readonly hasStaleTokens: boolean;
}

export function clientFactsOf({ source }: PlanInput): ClientFacts {
  return { hasStaleTokens: source.auth !== false };
}

const RESTART_LOGINS: PlanStep = step({
  name: 'restart-logins',
  title: 'restart each client that logs in with a password, Patroni too',
  why: 'etcd lets requests with an old token hang, so the client never logs in again',
  where: WHERE_PHRASES.sameClients,
  isRoutine: true,
  decision: true,
  notes: ['to avoid a failover, stop Patroni on the standbys, restart it on the primary, and start the standbys once it leads'],
});

/**
 * Returns all steps for the clients, in order.
 * @param caches {@link RESTART_CLIENTS}, or its form for a platform
 */
export function clientSteps(caches: PlanStep, { hasStaleTokens }: ClientFacts): PlanStep[] {
  return hasStaleTokens ? [RESTART_LOGINS, { ...caches, title: RESTART_TITLE }] : [caches];
}

export function withClientSteps(steps: readonly PlanStep[], input: PlanInput): PlanStep[] {
  return steps.flatMap((each) => (each.name === 'restart-caches' ? clientSteps(each, clientFactsOf(input)) : [each]));
}
