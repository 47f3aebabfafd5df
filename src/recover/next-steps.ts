/** What `recover` tells the operator: the steps that are left after a recovery, and the earlier attempts on this host. Pure. */
import type { DataPaths } from '../data-dir/data-dir.ts';
import { stampText } from '../data-dir/moved-away.ts';
import { parseEndpoint } from '../etcd/transport/endpoint.ts';
import { displayKey } from '../inspect/display/text.ts';
import type { Attempts, SetAsideData } from '../platform/attempts/read.ts';
import { manifestPathOf, stopPods, unparkPods } from '../platform/static-pods.ts';
import { clientSteps, type Etcdctl, type KubernetesClients, type StaleApiServers } from '../restore/plan/clients.ts';
import { noteWith, type Step } from '../step.ts';
import { memberArgument } from '../util/names.ts';
import { hostOf } from '../util/net/host.ts';
import { shortList } from '../util/words.ts';
import { command, operands, optionalFlag } from '../util/quote.ts';
import { sequence } from '../util/script.ts';
import { locationOf, othersOf } from './decide/members.ts';
import { hasApiServer } from './decide/order.ts';
import { hasNamedSource } from './decide/progress.ts';
import type { Command, OldMember } from './decide/types.ts';
import type { LocalMember } from './host/types.ts';
import { copiesDirectoryOf, type Journal, type Rebuild, type RebuildJournal, type SavedJournal } from './journal.ts';
import type { EndpointCheck, Health } from './kubeadm/api-server.ts';
import { ADMIN_KUBECONFIG } from './kubeadm/client.ts';
import { stepsAfterNewControlPlane } from './kubeadm/rebuild.ts';

const MAX_NAMES = 10;

/** A bare host is enough if both members use the same scheme and port. */
export function joinCommandOf(
  { clientUrl, operated }: Pick<LocalMember, 'clientUrl' | 'operated'>,
  other: Pick<OldMember, 'name' | 'peerUrls' | 'clientUrls'>,
  flags: readonly string[],
  { sharesHost = false } = {},
): string {
  const own = parseEndpoint(clientUrl, false);
  const theirs = other.clientUrls.map((url) => parseEndpoint(url, false));
  const isAlike = theirs.length > 0 && theirs.every(({ port, secure }) => port === own.port && secure === own.secure);
  const isSameHost = sharesHost || theirs.some(({ host }) => host === own.host);
  // Its directory also tells a container from a neighbor with the same names.
  const dataDir = operated?.network?.peerDataDirs[hostOf(other.peerUrls[0] ?? '')];
  const byName = isSameHost ? ['--member', other.name] : [];
  const memberFlag = dataDir === undefined ? byName : ['--data-dir', dataDir];
  return command('etcd-warden', 'recover', '--join', isAlike ? own.host : clientUrl, ...memberFlag, ...flags);
}

/** An older journal may have confirmed data with these keys, and a resume builds what was confirmed. */
export function keptLeaderWarnings({ keysToDelete = [] }: Pick<Rebuild, 'keysToDelete'>): string[] {
  if (keysToDelete.length === 0) return [];
  const names = keysToDelete.map((key) => displayKey(Buffer.from(key))).join(', ');
  return [`this recovery keeps the old value of ${names}. Keep the clients stopped until you have deleted each with etcdctl del`];
}

export interface Aftermath {
  readonly endpoint: EndpointCheck | undefined;
  readonly health: Health | undefined;
  /** The flags that a command on another host needs. */
  readonly flags: readonly string[];
  /** The flags with which `member replace` reaches the new cluster. */
  readonly connection: readonly string[];
  readonly etcdctl?: Etcdctl;
  /** The release that the new member runs, if its binary or image shows it. */
  readonly version?: string | undefined;
}

export function stepsAfterRebuild(
  journal: RebuildJournal,
  { endpoint, health, flags, connection, etcdctl, version }: Aftermath,
): { next: Step[]; later: Step[]; laterSummary: string | undefined } {
  const { member, moved } = journal;
  const { clusters, running, controlPlane } = journal.rebuild;
  const others = othersOf(clusters);
  const serving = others.filter(({ state }) => state === 'replaced');
  const absent = others.filter(({ name }) => !running.includes(name));
  const returning = absent.filter((other) => !serving.includes(other));
  const later = absent.length === 0 ? [] : newHostSteps(member, absent, endpoint, flags);
  const changed = controlPlane ?? (moved && { ...moved, name: member.name, address: hostOf(moved.server), createdKeys: [] });
  const minor = version?.split('.', 2).join('.') ?? journal.rebuild.etcdVersion;
  const needsVersion = `each host needs etcd ${minor}: an older minor release cannot join`;
  const next = [
    ...serving.map((other) => otherClusterStep(member, other, connection)),
    ...evictionSteps(journal, health),
    ...endpointSteps(endpoint, absent, others, member),
    ...(changed === undefined ? [] : stepsAfterNewControlPlane(changed)),
    // With a new CA, the certificates of the old hosts no longer fit.
    ...(controlPlane?.createdKeys.some((key) => key !== 'sa') === true ? [] : returning).map((other) => ({
      title: 'join each old host as soon as it returns',
      why: 'until then, keep it off: old members that start can form the old cluster again, and accept writes',
      where: locationOf(other),
      commands: [joinCommandOf(member, other, flags)],
      notes: [needsVersion],
    })),
    ...others
      .filter((other) => !absent.includes(other))
      .map((other) => ({
        title: 'the stopped members join now; run their command again if it is no longer waiting',
        where: locationOf(other),
        commands: [joinCommandOf(member, other, flags)],
        notes: [needsVersion],
      })),
    ...restartSteps(journal, 'recovered', etcdctl),
  ];
  return { next, later, laterSummary: isKubeadmControlPlane(member) ? NEW_HOSTS_SUMMARY : undefined };
}

/** `--join` refuses the data of a cluster that the recovery has not superseded. */
function otherClusterStep(member: LocalMember, other: OldMember, connection: readonly string[]): Step {
  return {
    title: 'another cluster KEEPS SERVING: unless it is unrelated, make its host a member of this one',
    why: 'what clients write there does not reach the recovered cluster',
    where: locationOf(other),
    commands: [
      command('etcd-warden', 'member', 'replace', memberArgument(other.name, other.id), ...replaceFlagsOf(member, other), ...connection),
    ],
    notes: ['the paths are those of this host'],
    answer: 'the writes that this gives up, then a question',
    decision: true,
  };
}

/** The other host is assumed to be set up like this one. */
function replaceFlagsOf({ dataDir, walDir, platform, unit }: LocalMember, { peerUrls }: OldMember): string[] {
  return [
    '--peer-urls',
    peerUrls.join(','),
    '--data-dir',
    dataDir,
    ...optionalFlag('--wal-dir', walDir),
    ...(platform === 'systemd' ? ['--unit', unit] : []),
    ...(platform === 'kubeadm' ? ['--static-pod', manifestPathOf(unit)] : []),
  ];
}

/** Returns the nodes that should report, but do not. */
export function overdueNodesOf({ rebuild }: RebuildJournal, health: Health | undefined): string[] {
  return health?.nodes?.silent.filter((name) => !rebuild.lost.includes(name)) ?? [];
}

/** A node that the data shows as unreachable is tainted at once. For the others, the controller manager's grace period comes on top. */
export function evictionTimeOf({ clientsStartedMs }: RebuildJournal, health: Health | undefined): string | undefined {
  if (clientsStartedMs === undefined || health?.tolerationSeconds === undefined) return undefined;
  return new Date(clientsStartedMs + health.tolerationSeconds * 1000).toISOString().replace(/\.\d+/, '');
}

function evictionSteps(journal: RebuildJournal, health: Health | undefined): Step[] {
  const [nodes, time] = [overdueNodesOf(journal, health), evictionTimeOf(journal, health)];
  if (nodes.length === 0 || time === undefined) return [];
  const pause = 'to gain time, keep every controller manager stopped until the nodes report';
  const pausePod = [
    noteWith(`${pause}. To stop it here:`, sequence(stopPods('kube-controller-manager'))),
    noteWith('to start it again:', sequence(unparkPods('kube-controller-manager'))),
  ];
  return [
    {
      title: `before ${time}: let ${namesText(nodes)} reach this API server`,
      why: 'from then on, Kubernetes can evict the pods of nodes that do not report. Deleting the lost nodes first makes that more likely',
      commands: [],
      notes: journal.member.pods.length > 0 ? pausePod : [pause],
      decision: true,
    },
  ];
}

/** JSON has all names. */
export function namesText(names: readonly string[]): string {
  return shortList(names, MAX_NAMES);
}

function endpointSteps(
  check: EndpointCheck | undefined,
  absent: readonly OldMember[],
  old: readonly OldMember[],
  { peerUrls }: LocalMember,
): Step[] {
  if (check === undefined || check.outcome === 'none') return [];
  const { outcome, endpoint, others, failure } = check;
  // The address of a member is no load balancer. It works once that member has joined.
  if ([{ peerUrls }, ...old].some((each) => each.peerUrls.map(hostOf).includes(hostOf(endpoint)))) return [];
  const hosts = [...new Set([...absent.map((each) => hostOf(each.peerUrls[0] ?? '')), ...others.map((each) => hostOf(each))])];
  const found = {
    reaches: `${endpoint} reaches this API server, but the API server of an old host would serve the old data`,
    sometimes: `${endpoint} reaches this API server only sometimes${failure === undefined ? '' : `: ${failure}`}`,
    other: `${endpoint} reaches another API server, which serves the old data`,
    unreachable: `${endpoint} does not respond: ${failure}`,
  }[outcome];
  const actions = [
    ...(outcome === 'reaches' || outcome === 'sometimes' ? [] : [`point ${endpoint} at ${hostOf(peerUrls[0]!)}`]),
    ...(hosts.length === 0 ? [] : [`take ${hosts.join(', ')} out of the load balancer until each has joined`]),
  ];
  return actions.length === 0
    ? []
    : [{ title: actions.join(', and '), why: found, where: 'the load balancer or DNS', commands: [], decision: true }];
}

/** The command names the cluster, because the last run on another host may be an earlier recovery. */
export function stepsAfterUndoneRebuild(journal: RebuildJournal, undone: string, flags: readonly string[]): Step[] {
  const selectionOf = ({ peerUrls: [url = ''] }: OldMember): string[] => {
    const dataDir = journal.member.operated?.network?.peerDataDirs[hostOf(url)];
    return dataDir === undefined ? [] : ['--data-dir', dataDir];
  };
  const others = othersOf(journal.rebuild.clusters).map((other) => ({
    title: 'start the other old members, with their old data if they have joined',
    where: locationOf(other),
    commands: [command('etcd-warden', 'recover', '--undo', undone, ...selectionOf(other), ...flags)],
  }));
  return [...others, ...restartSteps(journal, 'undone')];
}

type Restarted = Pick<RebuildJournal, 'rebuild' | 'apiServers'> & { readonly member?: LocalMember };

/** @param journal undefined after the undo of a join, which does not record what the data is for */
export function restartSteps(journal: Restarted | undefined, after: 'recovered' | 'undone', etcdctl?: Etcdctl): Step[] {
  const steps = clientSteps({
    kubernetes: journal?.rebuild.kubernetes === true ? kubernetesClientsOf(journal, after) : undefined,
    hasStaleTokens: hasStaleTokens(journal, after),
    waitingKeys: after === 'recovered' && journal !== undefined ? waitingKeysIn(journal.rebuild) : [],
    etcdctl,
  });
  return steps.map((step) => ({ ...step, isRoutine: true, decision: step.decision === true || step.commands.length === 0 }));
}

function kubernetesClientsOf(journal: Restarted, after: 'recovered' | 'undone'): KubernetesClients {
  const { member, rebuild } = journal;
  // With stacked etcd, each API server is restarted with the member of its host.
  const areAllRestarted = after === 'recovered' && member !== undefined && isKubeadmControlPlane(member);
  return {
    staleApiServers: areAllRestarted ? undefined : staleApiServersOf(journal, after),
    lacksNewerObjects: after === 'recovered' && rebuild.source.kind !== 'disk',
  };
}

/** Only an omission leaves them unknown. Kept keys can have the marker of an earlier restore. */
function waitingKeysIn({ omitsLeaderKeys, waitingKeys }: Restarted['rebuild']): readonly string[] | undefined {
  return omitsLeaderKeys === true ? waitingKeys : (waitingKeys ?? []);
}

/** An undo returns to a raft log that is below the tokens of the new cluster. */
function hasStaleTokens(journal: Restarted | undefined, after: 'recovered' | 'undone'): boolean {
  const rejectsOldTokens = after === 'recovered' && journal?.rebuild.rejectsOldTokens === true;
  return journal?.rebuild.auth !== false && !rejectsOldTokens;
}

function staleApiServersOf({ member, rebuild, apiServers = [] }: Restarted, after: 'recovered' | 'undone'): StaleApiServers {
  const joining = othersOf(rebuild.clusters).filter(({ name }) => after === 'recovered' && rebuild.running.includes(name));
  const own = member !== undefined && hasApiServer(member) ? [member] : [];
  const handled = [...own, ...joining].flatMap(({ peerUrls }) => peerUrls.map(hostOf));
  const hosts = apiServers.filter((host) => !handled.includes(host));
  return { hosts, units: member?.units ?? [], isThisHostRestarted: own.length > 0 };
}

function isKubeadmControlPlane({ platform, pods }: LocalMember): boolean {
  return platform === 'kubeadm' && pods.length > 0;
}

function newHostSteps(
  member: LocalMember,
  absent: readonly OldMember[],
  check: EndpointCheck | undefined,
  flags: readonly string[],
): Step[] {
  // A new host can have the name of a lost one.
  const lost = absent.map(({ name }) => name).filter((name) => name !== member.name);
  if (isKubeadmControlPlane(member))
    return newHostCommands({ here: 'this host', lost, hasEndpoint: check?.source === 'controlPlaneEndpoint' });
  const { secure, port } = parseEndpoint(member.peerUrls[0]!, false);
  return [
    {
      title: 'add a new host for each one that will not return, one at a time',
      where: 'this host',
      commands: [command('etcd-warden', 'member', 'add', 'NAME', '--peer-urls', `${secure ? 'https' : 'http'}://HOST:${port}`, ...flags)],
      answer: 'the settings with which to start etcd there',
      decision: true,
    },
  ];
}

export function cleanUpSteps(journal: Journal, kept: readonly string[]): Step[] {
  if (kept.length === 0) return [];
  return [
    {
      title: 'after a few days, if the cluster is healthy: remove the old data and settings',
      why: '`recover --undo` needs it. It holds all data of the old cluster, unencrypted',
      where: 'this host',
      commands: [command('rm', '-rf', ...kept, ...(journal.files.length > 0 ? [copiesDirectoryOf(journal)] : []))],
      decision: true,
    },
  ];
}

// The steps that add a new control-plane host to a recovered kubeadm cluster.

export interface NewHostOptions {
  /** The recovered host, as a `where` of a step. */
  readonly here: string;
  /** The node names of the hosts that may never return. kubeadm gives their etcd members the same names. */
  readonly lost: readonly string[];
  /** Whether the cluster has a `controlPlaneEndpoint`. */
  readonly hasEndpoint: boolean;
}

/** These steps are often needed days later, when the screen is gone, so the manual has them. */
const NEW_HOSTS_SUMMARY = 'replace each host that will not return: docs/guides/recovery.md';

export function newHostCommands({ here, lost, hasEndpoint }: NewHostOptions): Step[] {
  const removal: Step = {
    title: 'delete the Node object of each host that will not return',
    why: 'kubeadm join refuses the name of a node that is still listed as ready, and the StatefulSet pods of a lost node move only once it is deleted.',
    where: here,
    commands: lost.map((name) =>
      command('kubectl', '--kubeconfig', ADMIN_KUBECONFIG, 'delete', 'node', '--ignore-not-found', ...operands(name)),
    ),
    decision: true,
  };
  const removals = lost.length === 0 ? [] : [removal];
  if (!hasEndpoint) return removals;
  return [
    ...removals,
    {
      title: 'upload the certificates, and print the join command for new control-plane hosts',
      where: here,
      commands: [
        'key=$(kubeadm certs certificate-key)',
        'kubeadm init phase upload-certs --upload-certs --certificate-key "$key" --skip-certificate-key-print',
        'kubeadm token create --print-join-command --certificate-key "$key"',
      ],
      answer: 'a kubeadm join command, which is valid for two hours',
    },
    {
      title: 'run that join command',
      where: 'each new control-plane host, one at a time',
      commands: [],
      notes: ['first copy the files that kubeadm does not upload, such as the encryption configuration and the audit policy'],
      decision: true,
    },
  ];
}

/**
 * `--undo` takes back one run. A new recovery reaches any earlier data, whichever command has moved it aside.
 * @returns one sentence with a command for each such version, the oldest first
 */
export function waysFurtherBack({ current, setAside }: Attempts, journal: SavedJournal | undefined): string[] {
  const used = setAside.filter(({ reason, hasRun, clusterId }) => reason !== 'rolled-back' && hasRun && clusterId !== undefined);
  // A cluster goes on after one of its members was replaced, so a later copy has all of that data.
  const isContinued = ({ reason, clusterId }: SetAsideData, index: number): boolean =>
    reason === 'replaced' && [...used.slice(index + 1), current].some((later) => later?.clusterId === clusterId);
  const versions = used.filter((version, index) => !isContinued(version, index));
  // Only one host may start the next recovery.
  if (versions.length > 0 && journal?.mode === 'join' && journal.state === 'undone')
    return [`to go further back, follow what the undo prints on ${journal.joining.host}`];
  return versions.map(wayBackTo);
}

function wayBackTo(version: SetAsideData): string {
  const data = { restore: 'restored', recover: 'recovered', none: 'original' }[version.builtBy ?? 'none'];
  return `to go back to the ${data} data, as it was on ${stampText(version.stamp)}, run \`${recoverFromCommandOf(version)}\``;
}

export function recoverFromCommandOf({ dataDir, walDir }: DataPaths): string {
  return command('etcd-warden', 'recover', '--from-data-dir', dataDir, ...(walDir === undefined ? [] : ['--from-wal-dir', walDir]));
}

/** Returns the journal if its rebuild has finished, and the member still has that data. */
export function finishedRebuildOf(
  journal: SavedJournal | undefined,
  { identity }: Pick<LocalMember, 'identity'>,
): RebuildJournal | undefined {
  const isFinished = journal?.mode === 'rebuild' && journal.state === 'finished';
  return isFinished && journal.successor === identity?.clusterId ? journal : undefined;
}

/** Repeats the end of a recovery, which an operator who has lost the connection has not seen. */
export function finishedNotes(finished: RebuildJournal | undefined, memberCount: number, flags: readonly string[]): string[] {
  if (finished === undefined) return [];
  const absent = memberCount === 1 ? othersOf(finished.rebuild.clusters) : [];
  const joins = absent.map(
    (other) => `${locationOf(other)} has not joined. On that host, run: ${joinCommandOf(finished.member, other, flags)}`,
  );
  return [finishedText(finished), ...joins];
}

function finishedText({ stamp, successor }: RebuildJournal): string {
  return `the recovery that started on ${stampText(stamp)} has already finished, and created cluster ${successor}`;
}

/** An operator who has lost the connection runs the same command again, to continue it. */
export function rerunWarnings(finished: RebuildJournal | undefined, given: Pick<Command, 'named'>): string[] {
  if (finished === undefined || !hasNamedSource(given) || finished.rebuild.named !== given.named) return [];
  return [`${finishedText(finished)}. The same command now starts ANOTHER recovery`];
}
