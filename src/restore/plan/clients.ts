/** What every restore, recovery, plan and undo tells the operator to do with the clients of etcd. Pure. */
import { etcdctl } from '../../etcd/client/etcdctl.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import type { Rancher } from '../../platform/rancher.ts';
import { startWithTimeout } from '../../platform/shell-commands.ts';
import { RESTART_KUBELET } from '../../platform/static-pods.ts';
import { WHERE_PHRASES } from '../../step.ts';
import { command, operands } from '../../util/quote.ts';
import { and } from '../../util/script.ts';
import { step } from './step.ts';
import type { MemberSettings, PlanInput, PlanStep } from './types.ts';

const RESTART_TITLE = 'restart the clients that watch or cache keys';
const KUBERNETES_TITLE = "restart the clients with caches: each node's kubelet, then controllers";
const STALE_REVISIONS = 'the revisions that they know are no longer valid, and some clients then miss all changes without an error';
const REPEATED_ID_NOTE = 'the token gives etcd its old cluster ID with a lower raft term, so Patroni ignores it until its restart';
const NEWER_OBJECTS_NOTE = 'Kubernetes has lost volumes and nodes newer than this data: find them';

/** The old raft log is below the tokens of the restored cluster, also where the restore itself has needed no restart. */
export const LOGINS_AFTER_ROLLBACK_NOTE = 'then restart each client that logs in with a password, Patroni too';

/** Builds an `etcdctl` command that reaches the new cluster. */
export type Etcdctl = (...args: string[]) => string;

/** API servers that no earlier step has restarted. */
export interface StaleApiServers {
  /** Empty if their addresses are unknown. */
  readonly hosts: readonly string[];
  /** Their systemd units, as this host has them. */
  readonly units: readonly string[];
  readonly isThisHostRestarted: boolean;
}

export const UNKNOWN_API_SERVERS: StaleApiServers = { hosts: [], units: [], isThisHostRestarted: false };

export interface KubernetesClients {
  readonly staleApiServers?: StaleApiServers | undefined;
  /** The data is older than the last state of the cluster. */
  readonly lacksNewerObjects: boolean;
  /** Set if RKE2 or k3s runs the kubelets. */
  readonly rancher?: Rancher | undefined;
  /** Set if the API server on this host uses another etcd: the endpoints of that one. */
  readonly otherEtcd?: string | undefined;
}

export interface ClientFacts {
  /** Undefined if the data is not that of Kubernetes, or if no command for its nodes is known. */
  readonly kubernetes: KubernetesClients | undefined;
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

/** @param kubernetes depends on the platform, and on what its earlier steps have restarted */
export function clientFactsOf(
  input: PlanInput,
  members: readonly MemberSettings[],
  kubernetes: KubernetesClients | undefined,
): ClientFacts {
  const { source, content, platform, login } = input;
  const endpoints = members.flatMap(({ clientUrls }) => clientUrls);
  // RKE2 and k3s restore an export, which keeps every key.
  const isRancher = PLATFORM_TABLE[platform].rancher !== undefined;
  const waitingKeys = content.leaderKeys === 'omit' ? input.waitingKeys : (input.waitingKeys ?? []);
  return {
    kubernetes,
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

/** Returns all steps for the clients once the data has changed, in order. */
export function clientSteps(facts: ClientFacts): PlanStep[] {
  const { kubernetes, hasStaleTokens } = facts;
  const apiServers = kubernetes?.staleApiServers;
  return [
    ...(apiServers === undefined ? [] : [sparingOtherKubernetes(restartApiServers(apiServers), kubernetes?.otherEtcd)]),
    ...(hasStaleTokens ? [restartLogins(facts)] : []),
    restartCaches(facts),
    ...electionSteps(facts),
  ];
}

/** Returns the notes for the step that stops the clients before a restore. */
export function stopClientsNotes({ content }: PlanInput): string[] {
  return content.leaderKeys === 'omit' ? ['Patroni may keep running'] : [];
}

/** If this host belongs to a different Kubernetes cluster, the commands would act on that one. */
export function sparingOtherKubernetes(planned: PlanStep, otherEtcd: string | undefined): PlanStep {
  if (otherEtcd === undefined) return planned;
  const note = `do this only in the Kubernetes cluster that keeps its data in this etcd. The API server on this host uses ${otherEtcd}: leave it alone, unless that leads to this etcd`;
  return { ...planned, commands: [], answer: undefined, notes: [note] };
}

function restartApiServers({ hosts, units, isThisHostRestarted }: StaleApiServers): PlanStep {
  const areHostsKnown = hosts.length > 0;
  return step({
    name: 'start-clients',
    title: `restart the API servers, controller managers and schedulers ${isThisHostRestarted ? 'of other hosts' : 'on all their hosts'}`,
    why: 'they hold the state of the replaced data',
    where: areHostsKnown ? hosts.join(', ') : WHERE_PHRASES.sameClients,
    commands: areHostsKnown && units.length > 0 ? [command('systemctl', 'restart', ...units)] : [],
    notes: areHostsKnown ? ['the data lists API servers at these addresses. `recover --join` restarts the one of its own host'] : [],
    decision: true,
  });
}

function restartCaches(facts: ClientFacts): PlanStep {
  const { kubernetes, hasStaleTokens, isIgnoredByPatroni = false } = facts;
  const common = step({
    name: 'restart-caches',
    title: `${kubernetes === undefined ? RESTART_TITLE : KUBERNETES_TITLE}${patroniSuffixOf(facts)}`,
    why: STALE_REVISIONS,
    where: WHERE_PHRASES.sameClients,
  });
  const caches = kubernetes === undefined ? common : sparingOtherKubernetes(inKubernetes(common, kubernetes), kubernetes.otherEtcd);
  if (!isIgnoredByPatroni) return caches;
  return { ...caches, notes: [...caches.notes, REPEATED_ID_NOTE, ...(hasStaleTokens ? [] : [patroniOrderOf(facts)])] };
}

/** Patroni reads its keys again by itself, and its restart would also restart PostgreSQL. */
function patroniSuffixOf({ kubernetes, hasStaleTokens, isIgnoredByPatroni, waitingKeys }: ClientFacts): string {
  // The step before has restarted it.
  if (hasStaleTokens) return '';
  if (isIgnoredByPatroni === true) return ', Patroni too';
  const isOnlyKubernetes = kubernetes !== undefined && waitingKeys?.length === 0;
  return isOnlyKubernetes ? '' : ', but not a running Patroni';
}

/** On RKE2 and k3s, the kubelet is part of the agent. That of a server was restarted with the server. */
function inKubernetes(caches: PlanStep, { lacksNewerObjects, rancher }: KubernetesClients): PlanStep {
  const kubectl = rancher?.kubectl ?? 'kubectl';
  const controllers = and(...['daemonset', 'deployment'].map((kind) => `${kubectl} -n kube-system rollout restart ${kind}`));
  const why = `${STALE_REVISIONS}. Restart network plugins and operators in other namespaces in the same way`;
  const notes = lacksNewerObjects ? [NEWER_OBJECTS_NOTE] : [];
  if (rancher === undefined)
    return { ...caches, why, where: 'every node, then any host with kubectl', commands: [RESTART_KUBELET, controllers], notes };
  const { name } = rancher;
  return {
    ...caches,
    why,
    where: 'every agent, then a server that runs an API server',
    commands: [startWithTimeout('restart', `${name}-agent`), controllers],
    notes: [
      ...notes,
      `if a node that was set up after the backup reports "Node password rejected", run ${kubectl} -n kube-system delete secret NODE.node-password.${name}, and restart the node's agent`,
    ],
  };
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

function electionSteps(facts: ClientFacts): PlanStep[] {
  const { waitingKeys } = facts;
  if (waitingKeys === undefined) return [UNKNOWN_ELECTION];
  return waitingKeys.length === 0 ? [] : [electionStep(waitingKeys, facts.etcdctl, facts)];
}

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
