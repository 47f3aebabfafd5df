/** What every restore, recovery, plan and undo tells the operator to do with the clients of etcd. Pure. */
import { etcdctl } from '../../etcd/client/etcdctl.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { RESTART_KUBELET } from '../../platform/static-pods.ts';
import { WHERE_PHRASES } from '../../step.ts';
import { command, operands } from '../../util/quote.ts';
import { step } from './step.ts';
import type { MemberPlan, PlanInput, PlanStep } from './types.ts';

export const NEWER_OBJECTS_NOTE =
  'the restored cluster has no record of nodes, pods and volumes that were created after the backup: find them before a controller deletes or duplicates them';

const RESTART_TITLE = 'restart the clients that watch or cache keys';
const REPEATED_ID_NOTE = 'the token gives etcd its old cluster ID with a lower raft term, so Patroni ignores it until its restart';

/** Patroni reads its keys again by itself, and its restart would also restart PostgreSQL. */
export const RESTART_CLIENTS: PlanStep = step({
  name: 'restart-caches',
  title: `${RESTART_TITLE}, but not a running Patroni`,
  why: 'the revisions that they know are no longer valid, and some clients then miss all changes without an error',
  where: WHERE_PHRASES.sameClients,
});

/** The old raft log is below the tokens of the restored cluster, also where the restore itself has needed no restart. */
export const LOGINS_AFTER_ROLLBACK_NOTE = 'then restart each client that logs in with a password, Patroni too';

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

/** Builds an `etcdctl` command that reaches the new cluster. */
export type Etcdctl = (...args: string[]) => string;

export interface ClientFacts {
  /** Running clients may hold a token whose raft index the new log has not reached. etcd waits for that index before it rejects it. */
  readonly hasStaleTokens: boolean;
  /** The data has a scope of Patroni, and the new cluster has the ID of an old one. */
  readonly isIgnoredByPatroni?: boolean;
  /** The keys that make Patroni wait. Undefined if the data may have such keys, but could not be searched. */
  readonly waitingKeys: readonly string[] | undefined;
  /** Undefined if the addresses of the members are unknown, as in a StatefulSet. */
  readonly etcdctl: Etcdctl | undefined;
  /** That command lacks the certificates or the user that the cluster needs. */
  readonly lacksCredentials?: boolean;
}

export function clientFactsOf(input: PlanInput, members: readonly MemberPlan[]): ClientFacts {
  const { source, content, platform, login } = input;
  const endpoints = members.flatMap(({ clientUrls }) => clientUrls);
  // RKE2 and k3s restore an export, which keeps every key.
  const isRancher = PLATFORM_TABLE[platform].rancher !== undefined;
  const waitingKeys = content.leaderKeys === 'omit' ? input.waitingKeys : (input.waitingKeys ?? []);
  return {
    hasStaleTokens: source.auth !== false && input.rejectsOldTokens !== true,
    isIgnoredByPatroni: content.leaderKeys === 'omit' && input.repeatsClusterId === true,
    waitingKeys: isRancher ? [] : waitingKeys,
    etcdctl: endpoints.length === 0 ? undefined : (...args) => etcdctl({ ...login, endpoints }, ...args),
    lacksCredentials: lacksCredentials(input, endpoints),
  };
}

/** A restore needs no credentials while etcd is down, so it may have got none. */
function lacksCredentials({ source, login }: PlanInput, endpoints: readonly string[]): boolean {
  if (login?.tls?.certFile !== undefined) return false;
  const lacksUser = source.auth === true && login?.user === undefined;
  const lacksCertificates = endpoints.some((url) => url.startsWith('https:')) && login?.tls?.caFile === undefined;
  return lacksUser || lacksCertificates;
}

/**
 * Returns all steps for the clients, in order.
 * @param caches {@link RESTART_CLIENTS}, or its form for a platform
 */
export function clientSteps(caches: PlanStep, facts: ClientFacts): PlanStep[] {
  const { waitingKeys } = facts;
  const restarts = restartsOf(caches, facts);
  if (waitingKeys === undefined) return [...restarts, UNKNOWN_ELECTION];
  return waitingKeys.length === 0 ? restarts : [...restarts, electionStep(waitingKeys, facts.etcdctl, facts)];
}

export function withClientSteps(steps: readonly PlanStep[], input: PlanInput, members: readonly MemberPlan[]): PlanStep[] {
  const facts = clientFactsOf(input, members);
  const hasPatroni = input.content.leaderKeys === 'omit';
  return steps.flatMap((each) => {
    if (each.name === 'stop-clients' && hasPatroni) return { ...each, notes: [...each.notes, 'Patroni may keep running'] };
    return each.name === 'restart-caches' ? clientSteps(each, facts) : each;
  });
}

function restartsOf(caches: PlanStep, facts: ClientFacts): PlanStep[] {
  const idNotes = facts.isIgnoredByPatroni === true ? [REPEATED_ID_NOTE] : [];
  if (facts.hasStaleTokens) return [restartLogins(facts), { ...caches, title: RESTART_TITLE, notes: [...caches.notes, ...idNotes] }];
  if (idNotes.length === 0) return [caches];
  return [{ ...caches, title: `${RESTART_TITLE}, Patroni too`, notes: [...caches.notes, ...idNotes, patroniOrderOf(facts)] }];
}

function restartLogins(facts: ClientFacts): PlanStep {
  return step({
    name: 'restart-logins',
    title: 'restart each client that logs in with a password, Patroni too',
    why: 'etcd lets requests with an old token hang, so the client never logs in again',
    where: WHERE_PHRASES.sameClients,
    decision: true,
    notes: [patroniOrderOf(facts)],
  });
}

function patroniOrderOf({ waitingKeys = [] }: ClientFacts): string {
  return waitingKeys.length > 0
    ? 'restart Patroni on the standbys, then on the primary. That causes no failover: no node is promoted while Patroni waits'
    : 'to avoid a failover, stop Patroni on the standbys, restart it on the primary, and start the standbys once it leads';
}

const ELECTION = {
  name: 'elect-patroni',
  why: 'Patroni then elects the node with the newest data. Any earlier, it can promote a node that lacks committed transactions',
  where: 'any host with etcdctl',
  decision: true,
} as const;
const READ_ONLY_NOTE = 'until then, PostgreSQL STAYS READ-ONLY, unless failsafe_mode has kept its primary writable';

const UNKNOWN_ELECTION = step({
  ...ELECTION,
  title: 'if you use Patroni, end its wait with the command that `etcd-warden status` prints',
  where: 'this host',
  notes: [READ_ONLY_NOTE],
});

/** A screen has this many commands. */
const MAX_DELETIONS = 20;

/** `doctor` and `status` print this step too. */
export function electionStep(
  keys: readonly string[],
  etcdctlOf: Etcdctl | undefined,
  facts?: Pick<ClientFacts, 'lacksCredentials'>,
): PlanStep {
  const deletionOf = (key: string): string => etcdctlOf?.('del', ...operands(key)) ?? command('etcdctl', 'del', ...operands(key));
  const remaining = keys.length - MAX_DELETIONS;
  return step({
    ...ELECTION,
    title: 'once `patronictl list` shows every node running, let Patroni elect a primary',
    commands: keys.slice(0, MAX_DELETIONS).map(deletionOf),
    notes: [
      READ_ONLY_NOTE,
      // The keys of the members return with their leases.
      "first let etcd run for Patroni's ttl, 30 s by default: until then, that list can show nodes that are down",
      ...(etcdctlOf === undefined ? ['add the endpoints and the credentials of the cluster'] : []),
      ...(etcdctlOf !== undefined && facts?.lacksCredentials === true ? ['add the certificates or the --user that etcd needs'] : []),
      ...(remaining > 0 ? [`then \`etcd-warden status\` prints the commands for ${remaining} more`] : []),
    ],
  });
}
