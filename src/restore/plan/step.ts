/** What the steps of all platforms share: their form, their shell commands, and the advice about the clients of etcd. */
import { RESTART_KUBELET } from '../../platform/static-pods.ts';
import { type Command, WHERE_PHRASES } from '../../step.ts';
import { memberText } from '../../util/names.ts';
import { command, operands } from '../../util/quote.ts';
import { runBy } from '../../util/script.ts';
import type { Content } from '../build/types.ts';
import type { MemberPlan, PlanStep, PlanStepName } from './types.ts';

export const EACH_MEMBER_HOST = "each member's host";

type Optional = 'member' | 'notes' | 'commands' | 'answer';

export function step(fields: Omit<PlanStep, Optional> & Partial<Pick<PlanStep, Optional>>): PlanStep {
  return { member: undefined, commands: [], answer: undefined, notes: [], ...fields };
}

export function whereOf({ name, host, here }: MemberPlan): string {
  return here === true ? `this host (${memberText(name)})` : `${name} (${host})`;
}

/** A backup before a restore is a precaution, so it must not hold up the restore. */
export const OPTIONAL_BACKUP_NOTE = 'if the backup is refused or fails, follow its hint, or continue without it: no later step needs it';

// Builds the commands of a plan, which operators paste into a POSIX shell.

export { command } from '../../util/quote.ts';

/** Builds a command that runs a script on another host. The arguments in the script must already be quoted. */
export function ssh(host: string, script: Command): Command {
  return runBy(sshTo(host), [script]);
}

/** A member chooses its own name and URLs, and ssh has options that run commands. */
export function sshTo(host: string): string {
  return command('ssh', ...operands(host));
}

// What every restore, recovery and undo tells the operator about the clients of etcd.

export const NEWER_OBJECTS_NOTE =
  'the restored cluster has no record of nodes, pods and volumes that were created after the backup: find them before a controller deletes or duplicates them';

/** A running standby promotes itself as soon as etcd serves it, unless it reaches a node that is ahead. */
export const KEEP_PATRONI_NOTE = 'leave Patroni running. But if its last primary is down, stop its standbys before etcd starts';
export const PRIMARY_FIRST_NOTE = 'if Patroni is stopped, start its last primary first, and the standbys only once it leads';

/** Patroni reads its keys again by itself, and its restart would also restart PostgreSQL. */
export const RESTART_CLIENTS: PlanStep = step({
  name: 'restart-caches',
  title: 'restart the clients that watch or cache keys, but not a running Patroni',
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

const PATRONI_NOTES: Partial<Record<PlanStepName, string>> = { 'stop-clients': KEEP_PATRONI_NOTE, 'start-clients': PRIMARY_FIRST_NOTE };

export function withPatroniNotes(steps: readonly PlanStep[], { leaderKeys }: Content): readonly PlanStep[] {
  if (leaderKeys !== 'omit') return steps;
  return steps.map((each) => {
    const note = PATRONI_NOTES[each.name];
    return note === undefined ? each : { ...each, notes: [...each.notes, note] };
  });
}
