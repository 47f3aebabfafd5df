/** Finds the member of this host, how to connect to it, and what an earlier run has left. */
import { probeAddresses } from '../../backup/succession/member-responses.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { isHttp, votersInSettings } from '../../doctor/host/peers.ts';
import { refused, WardenError } from '../../errors.ts';
import { accessOf, withoutLogin } from '../../etcd/client/access.ts';
import { resolveInNetworks } from '../../platform/instances/container-network.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { isSet } from '../../platform/settings.ts';
import { isServing } from '../../platform/service/start.ts';
import { isStandaloneContainer } from '../../util/container.ts';
import { withHostAliases } from '../../util/net/host-aliases.ts';
import type { RecoverContext } from '../context.ts';
import { connectionIn, hasKubeadm, isControlPlaneUnusable, isLeftover, readNewHostMember } from '../kubeadm/detect.ts';
import type { Plan } from '../decide/decide.ts';
import { hasStoppedHost, isUnfinished } from '../decide/progress.ts';
import type { HostFacts } from '../decide/types.ts';
import {
  chooseInstance,
  findConnection,
  isRecoverable,
  readLocalMember,
  refuseMaskedUnit,
  withHostOf,
  withLocalTls,
} from '../host/local-member.ts';
import { withHostLock } from '../host/lock.ts';
import { type CandidateSearch, isOperated, listCandidates, refuseUnproved } from '../host/operated-instances.ts';
import { readOperatedMember } from '../host/operated-member.ts';
import { withOwnBinary } from '../host/private-etcd.ts';
import type { LocalMember, OperatedMember } from '../host/types.ts';
import { readJournal, type SavedJournal } from '../journal.ts';
import { HostStateError, withHostState } from '../steps.ts';
import type { HostRun } from './perform.ts';

type Connection = Awaited<ReturnType<typeof findConnection>>['connection'];

export interface HostRequest {
  /** What selects one of several members on this host. */
  readonly search: Omit<CandidateSearch, 'findsDead'>;
  /** `--platform docker`: no unit or static pod is meant. */
  readonly isDocker: boolean;
  /** There is a terminal, or a timeout for the operator. */
  readonly hasOperator: boolean;
  /** The command may build a kubeadm control plane. */
  readonly mayBuildControlPlane: boolean;
  readonly settings: ClusterConfig;
  /** What the operator has specified. Flags may name only the user, or only the other members. */
  readonly given: { readonly connection: boolean; readonly endpoints: boolean; readonly configFile: boolean };
}

export interface ManagedHost {
  readonly kind: 'managed';
  readonly owner: Pick<LocalMember, 'platform' | 'unit'>;
  /** Undefined on a new host. */
  readonly instance: EtcdInstance | undefined;
  readonly controlPlane: HostFacts['controlPlane'];
  /** The settings, completed with the connection of this host's member. */
  readonly cluster: ClusterConfig;
  readonly operated?: OperatedMember | undefined;
  readMember(): Promise<LocalMember>;
}

export const NO_OPERATOR = 'an operator has to stop or start this etcd, so `recover` needs a terminal, or --timeout to wait without one';

type FoundHost = ManagedHost | { readonly kind: 'unmanaged'; readonly reason: string };

/** @throws WardenError `refused` without root, or without a way to connect */
export async function findHost(request: HostRequest, context: Pick<RecoverContext, 'signal' | 'now'>): Promise<FoundHost> {
  const { mayBuildControlPlane, settings, given, search } = request;
  const { signal } = context;
  const prefersNewHost = mayBuildControlPlane && (await hasKubeadm());
  const all = await listCandidates({ ...search, findsDead: request.hasOperator && !prefersNewHost }, context);
  const instance = await chooseInstance(all, search.wanted, signal);
  if (instance === undefined || (mayBuildControlPlane && (await isLeftover(instance, signal)))) return findNewHost(request, signal);
  if (!search.isPlain) await refuseMaskedUnit(instance, signal);
  if (!isRecoverable(instance)) return { kind: 'unmanaged', reason: `\`recover\` cannot work on ${instance.label}` };
  const isMistaken = (search.isPlain && instance.platform === 'kubeadm') || (request.isDocker && !isOperated(instance));
  if (isMistaken) return { kind: 'unmanaged', reason: `this host's etcd runs as ${instance.label}, which does not fit --platform` };
  if (isStandaloneContainer() && isOperated(instance)) return { kind: 'unmanaged', reason: '`recover` cannot work inside a container' };
  if (instance.platform === 'plain' && !request.hasOperator) return { kind: 'unmanaged', reason: NO_OPERATOR };
  requireRoot(instance);
  refuseUnproved(instance);
  const operated = isOperated(instance) ? await readOperatedMember(instance, signal) : undefined;

  const isKubeadmEtcd = instance.platform === 'kubeadm' && instance.unit === 'etcd';
  const needsControlPlane = mayBuildControlPlane && isKubeadmEtcd && (await isControlPlaneUnusable());
  const found = await findConnection(instance, settings, operated);
  const connection = found.connection ?? (needsControlPlane ? connectionIn() : undefined);
  if (connection === undefined && !given.connection)
    throw refused(`cannot connect to ${instance.label}, because ${found.obstacle}`, 'add --endpoints, --cacert, --cert and --key');
  const cluster = withConnection(request, connection);
  return {
    kind: 'managed',
    owner: instance,
    instance,
    controlPlane: needsControlPlane ? 'unusable' : undefined,
    cluster: given.endpoints ? cluster : await withLoginEndpoints(cluster, instance, signal),
    operated,
    readMember: () => readLocalMember(instance, { all, connection, operated }, signal),
  };
}

async function findNewHost(request: HostRequest, signal: AbortSignal): Promise<FoundHost> {
  if (!request.mayBuildControlPlane || !(await hasKubeadm())) {
    await refuseMaskedUnit(undefined, signal);
    const flags = request.hasOperator ? 'name its --data-dir' : 'name its --data-dir, and add --timeout or use a terminal';
    return { kind: 'unmanaged', reason: `this host shows no etcd. If one has run here as a bare process, ${flags}` };
  }
  const member = await readNewHostMember();
  requireRoot(member);
  const cluster = withConnection(request, connectionIn());
  return { kind: 'managed', owner: member, instance: undefined, controlPlane: 'new', cluster, readMember: () => Promise.resolve(member) };
}

/**
 * Docker starts a container only with the settings that it has.
 * @throws WardenError `refused` if nobody could change them
 */
export function requireOperator({ operated }: LocalMember, { action }: Plan, { hasOperator }: HostRequest): void {
  if (hasOperator || operated === undefined || action === 'none') return;
  const changesSettings = action === 'join' || action === 'repair' || isSet(operated.launch, 'force-new-cluster');
  if (changesSettings)
    throw refused(
      'an operator has to create this container again with other settings',
      'run the command in a terminal, or add --timeout to wait without one',
    );
}

function requireRoot({ label }: { readonly label: string }): void {
  if (process.geteuid?.() !== 0) throw refused(`only root can stop ${label} and replace its data`, 'run the command with sudo');
}

function withConnection({ settings, given }: HostRequest, connection: Connection): ClusterConfig {
  const { endpoints, ...tls } = connection ?? {};
  const hasTls = settings.tls?.caFile !== undefined || settings.tls?.certFile !== undefined;
  return {
    ...settings,
    ...(!given.endpoints && endpoints !== undefined && { endpoints }),
    ...(!hasTls && !given.configFile && { tls: { ...settings.tls, ...tls } }),
    ...withLocalTls(settings, connection),
  };
}

/** Holds the lock of this host during the work, and adds to its errors whether etcd is down. */
export function withHost<T>(
  host: ManagedHost,
  { dryRun, isUndo, signal }: { readonly dryRun: boolean; readonly isUndo: boolean; readonly signal: AbortSignal },
  work: (found: Pick<HostRun, 'member' | 'journal' | 'ownEtcd'>) => Promise<T>,
): Promise<T> {
  const run = async (): Promise<T> => {
    const journal = await readJournal(host.owner);
    const member = withStoppedUnits(await host.readMember(), journal);
    try {
      if (isUndo) return await work({ member, journal });
      return await withOwnBinary(member, signal, (own) =>
        work({ member: own === undefined ? member : { ...member, etcdVersion: own.version }, journal, ownEtcd: own?.path }),
      );
    } catch (error) {
      const stopping = hasStoppedHost(journal) ? journal : undefined;
      if (host.controlPlane !== undefined && member.hasData && stopping === undefined) refuseWithoutReset(error, member.dataDir);
      if (error instanceof HostStateError || (!signal.aborted && stopping === undefined)) throw error;
      throw await withHostState(signal.aborted ? signal.reason : error, member, stopping, false);
    }
  };
  const runLocked = (): Promise<T> => (dryRun ? run() : withHostLock(host.owner, run));
  const networks = host.operated?.network?.names ?? [];
  return networks.length === 0 ? runLocked() : withHostAliases((name) => resolveInNetworks(networks, name), runLocked);
}

/** Units that an unfinished run has stopped are no longer active, and a script no longer shows its flags. */
function withStoppedUnits(found: LocalMember, journal: SavedJournal | undefined): LocalMember {
  const held = journal !== undefined && isUnfinished(journal) ? journal.member : found;
  const units = [...new Set([...(held.units ?? []), ...(found.units ?? [])])];
  return { ...found, units, dependents: found.dependents.length === 0 ? held.dependents : found.dependents };
}

/** An operator who cannot go on with a broken control plane tends to reset the node. */
function refuseWithoutReset(error: unknown, dataDir: string): void {
  if (!(error instanceof WardenError) || error.code !== 'refused') return;
  const warning = `Do not reset this node: kubeadm would delete ${dataDir}, which may have the newest data. Copy that directory first`;
  throw refused(error.message, [error.hint, warning].filter(Boolean).join('. '));
}

// Finds where to log in while this host's member is down, if the operator has given a password but no endpoints.

/**
 * Only configured endpoints get the password. The hosts in etcd's own `initial-cluster` count as such, but that setting
 * can be out of date. So a host must first present a certificate from the CA, and the cluster ID of this host's data.
 */
async function withLoginEndpoints(cluster: ClusterConfig, instance: EtcdInstance, signal: AbortSignal): Promise<ClusterConfig> {
  const [localUrl = ''] = cluster.endpoints;
  const verifiesHosts = localUrl.startsWith('https:') && !cluster.tls.insecureSkipVerify;
  if (cluster.user === undefined || !verifiesHosts || (await isServing(localUrl, signal))) return cluster;
  const peers = votersInSettings(instance).filter(({ name }) => name !== instance.effective.name);
  const urls = peers.flatMap(({ peerUrls }) => peerUrls.filter((url) => isHttp(url))).map((url) => withHostOf(url, localUrl));
  const anonymous = withoutLogin(accessOf(cluster));
  const memberResponses = await probeAddresses(anonymous, urls, { keyPrefix: cluster.keyPrefix, signal });
  // A member without data has no cluster ID. Then the hosts must agree on one.
  const clusterId = instance.identity?.clusterId ?? memberResponses[0]?.clusterId;
  if (memberResponses.some((each) => each.clusterId !== clusterId)) return cluster;
  return { ...cluster, endpoints: [...cluster.endpoints, ...memberResponses.map(({ endpoint }) => endpoint)] };
}
