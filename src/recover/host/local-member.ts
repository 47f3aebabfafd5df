/** Finds the member that a recovery works on, and checks that this host can stop and start it. */
import { resolve } from 'node:path';
import type { MemberResponse } from '../../backup/succession/member-responses.ts';
import { tryParseEndpoint } from '../../config/formats/endpoint.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { hasData } from '../../data-dir/data-dir.ts';
import { exists } from '../../data-dir/files.ts';
import { refused, WardenError } from '../../errors.ts';
import { isLoopback, parseEndpoint } from '../../etcd/transport/endpoint.ts';
import { findOlderBinary } from '../../member/join-check.ts';
import { findLocalApiServer, listControlPlaneUnits } from '../../platform/instances/api-server.ts';
import { findLocalConnection, listClientUrls, type LocalConnection } from '../../platform/instances/connection.ts';
import { isInOtherNetwork } from '../../platform/instances/endpoints.ts';
import { isSameFile, readText } from '../../platform/instances/files.ts';
import { describeInstance } from '../../platform/instances/list.ts';
import { matchInstances, type WantedCluster } from '../../platform/instances/match.ts';
import type { EtcdInstance, Launch } from '../../platform/instances/types.ts';
import { NeedsManualSteps } from '../../platform/manual-steps.ts';
import { isMeantToRun } from '../../platform/service/control-plane-units.ts';
import { findPodsObstacle, locateManifest } from '../../platform/service/static-pods.ts';
import { listDependents, readUnitUser, unitService } from '../../platform/service/systemd.ts';
import { isSet, settingOf } from '../../platform/settings.ts';
import { listMaskedUnits, readEtcdVersion, readStartFacts, readTlsFile } from '../../platform/start/facts.ts';
import { ensureImages } from '../../platform/start/images.ts';
import { readKubeletFacts } from '../../platform/start/kubelet.ts';
import { findStartObstacles, kubeletObstacles } from '../../platform/start/obstacles.ts';
import { rehearseHandshake } from '../../platform/start/handshake.ts';
import type { StartObstacleCode } from '../../platform/start/types.ts';
import { CONTROL_PLANE } from '../../platform/static-pods.ts';
import { command } from '../../util/quote.ts';
import type { RecoverContext } from '../context.ts';
import { hasStoppedHost } from '../decide/progress.ts';
import { readJournal } from '../journal.ts';
import { describePod } from '../kubeadm/manifests.ts';
import { serviceOf } from './service.ts';
import type { LocalMember, OperatedMember } from './types.ts';

export interface MemberChoice extends WantedCluster {
  /** From `--member`. */
  readonly name: string | undefined;
  readonly dataDir: string | undefined;
}

/**
 * @returns undefined if this host has no etcd
 * @throws WardenError `refused` unless exactly one instance can be meant
 */
export async function chooseInstance(
  all: readonly EtcdInstance[],
  { name, dataDir, ...wanted }: MemberChoice,
  signal: AbortSignal,
): Promise<EtcdInstance | undefined> {
  const named = await selectNamed(all, { name, dataDir });
  const matched = named.length > 1 ? (await matchInstances(named, wanted, signal)).filter(({ isForeign }) => !isForeign) : [];
  // Halfway through a recovery, the data shows no identity.
  const journals = await Promise.all(
    named.map(async (each) => (isRecoverable(each) && named.length > 1 ? readJournal(each).catch(() => undefined) : undefined)),
  );
  const unfinished = named.filter((_, index) => hasStoppedHost(journals[index]));
  const own = matched.map(({ instance }) => instance);
  const preferred = [own.filter((each) => unfinished.includes(each)), own.filter(isUsed), unfinished, own, named.filter(isUsed), named];
  const [only, another] = preferred.find(({ length }) => length > 0) ?? [];
  if (all.length === 0 || (only !== undefined && another === undefined)) return only;
  throw refused(
    `${only === undefined ? 'no etcd on this host has that name and data directory' : 'several etcd instances on this host could be meant'}: ${all.map(describeInstance).join('; ')}`,
    'choose one with --member NAME or --data-dir DIRECTORY',
  );
}

/** A distribution package leaves a unit that was never used. */
export function isUsed({ pid, identity, platform }: EtcdInstance): boolean {
  return pid !== undefined || identity !== undefined || platform !== 'systemd';
}

/** Returns the instances that `--member` and `--data-dir` allow. */
export async function selectNamed(
  all: readonly EtcdInstance[],
  { name, dataDir }: Pick<MemberChoice, 'name' | 'dataDir'>,
): Promise<EtcdInstance[]> {
  const isNamed = async ({ effective, next }: EtcdInstance): Promise<boolean> => {
    const path = dataDir?.replaceAll('{member}', () => effective.name ?? '');
    const own = (next ?? effective).dataDir;
    const hasPath = path === undefined || (own !== undefined && (await isSameFile('/', own, resolve(path))));
    return hasPath && (name === undefined || name === effective.name);
  };
  const flagged = await Promise.all(all.map(isNamed));
  return all.filter((_, index) => flagged[index]);
}

/**
 * systemd hides the settings of a masked unit, so its etcd looks like a bare process, or like none.
 * @throws WardenError `refused`
 */
export async function refuseMaskedUnit(instance: EtcdInstance | undefined, signal: AbortSignal): Promise<void> {
  const [unit] = instance === undefined || instance.platform === 'plain' ? await listMaskedUnits(signal) : [];
  if (unit === undefined) return;
  const unmask = command('systemctl', 'unmask', unit);
  throw new NeedsManualSteps(`${unit} is masked`, `if it is the unit of this etcd, run \`${unmask}\``);
}

export type ManagedInstance = EtcdInstance & { readonly platform: LocalMember['platform']; readonly unit: string; readonly next: Launch };

export function isRecoverable(instance: EtcdInstance): instance is ManagedInstance {
  const { platform, unit, next } = instance;
  return ['kubeadm', 'systemd', 'docker', 'plain'].includes(platform) && unit !== undefined && next !== undefined;
}

/** Whether `recover` can stop, configure and start it without an operator. */
export function isManaged(instance: EtcdInstance): boolean {
  return isRecoverable(instance) && ['kubeadm', 'systemd'].includes(instance.platform);
}

type Configured = Pick<ClusterConfig, 'endpoints' | 'tls'>;

function hasTlsFiles({ tls }: Configured): boolean {
  return (tls?.caFile ?? tls?.certFile) !== undefined;
}

/** Chooses the scheme with which the other members can be reached too. */
export async function findConnection(
  instance: ManagedInstance,
  configured: Configured,
  operated?: OperatedMember,
): ReturnType<typeof findLocalConnection> {
  const urls = operated?.network && [operated.network.localUrl];
  const outside = urls && { pid: undefined, effective: { ...instance.next, listenClientUrls: urls, clientUrls: urls } };
  const next = { ...instance, effective: instance.next, ...outside };
  const endpoints = configured.endpoints.map((url) => parseEndpoint(url, hasTlsFiles(configured)));
  const isPlain = endpoints.every(({ secure }) => !secure);
  if (isPlain && !endpoints.every(isLoopback)) return findLocalConnection(next, '/', false);
  const found = await findLocalConnection(next, '/', isPlain ? undefined : true);
  const secure = (await listClientUrls(next)).find((url) => url.startsWith('https:'));
  const bringsOwn = !isPlain && found.connection?.caFile === undefined && secure !== undefined;
  return bringsOwn ? { connection: { endpoints: [secure] } } : found;
}

/** A configuration with only plain loopback endpoints cannot reach members that advertise TLS. @returns what replaces them */
export function withLocalTls(configured: Configured, { endpoints, ...files }: LocalConnection = { endpoints: [] }): Partial<Configured> {
  const given = configured.endpoints.map((url) => parseEndpoint(url, hasTlsFiles(configured)));
  if (files.caFile === undefined || !given.every((each) => !each.secure && isLoopback(each))) return {};
  return { endpoints, tls: hasTlsFiles(configured) ? configured.tls : { ...configured.tls, ...files } };
}

interface Surroundings {
  readonly all: readonly EtcdInstance[];
  /** The one that was found on this host, unless the configuration has another. */
  readonly connection: LocalConnection | undefined;
  readonly operated: OperatedMember | undefined;
}

/** @throws WardenError `refused` if the settings are in doubt */
export async function readLocalMember(
  instance: ManagedInstance,
  { all, connection, operated }: Surroundings,
  signal: AbortSignal,
): Promise<LocalMember> {
  const { platform, label, unit, next, conflict, identity, pid } = instance;
  if (conflict !== undefined) throw refused(conflict, 'correct the settings, so that they name the directory that holds the data');
  const { name, dataDir, walDir, peerUrls } = next;
  // An operator starts etcd with its own settings, so these need not all be known.
  const isKnown = next.complete || operated !== undefined;
  if (dataDir === undefined || name === undefined || !isKnown || peerUrls.length === 0)
    throw new NeedsManualSteps(`the settings of ${label} are not fully known${next.unknown === undefined ? '' : `: ${next.unknown}`}`);
  if (operated === undefined && pid !== undefined && (await isInOtherNetwork(pid, '/')))
    throw new NeedsManualSteps(`${label} runs in a network of its own`);
  const advertised = next.clientUrls.find((url) => !isLoopback(parseEndpoint(url, false)));
  const localUrl = connection?.endpoints[0] ?? operated?.network?.localUrl ?? advertised ?? next.clientUrls[0]!;
  const hasApiServer = (await findLocalApiServer(all, [instance], next.clientUrls))?.usesThisEtcd === true;
  const manifests = await Promise.all(CONTROL_PLANE.map(locateManifest));
  // An API server may list only the other members.
  const peers = settingOf(next, 'initial-cluster')?.match(/https?:[^,]+/g) ?? [];
  // A member with data ignores that setting, so it can be invalid.
  const memberUrls = peers.filter((url) => 'url' in tryParseEndpoint(url, false)).map((url) => withHostOf(url, localUrl));
  const urls = [...next.clientUrls, ...memberUrls.filter((url) => !isLoopback(parseEndpoint(url, false)))];
  const units = await listUnitsToRestart(await listControlPlaneUnits(all, instance, urls, signal), signal);
  const dependents = await Promise.all([...(platform === 'systemd' ? [unit] : []), ...units].map((each) => listDependents(each, signal)));
  return {
    platform,
    label,
    unit,
    name,
    dataDir,
    walDir,
    peerUrls,
    localUrl,
    clientUrl: advertised ?? withHostOf(peerUrls[0]!, localUrl),
    hasData: await hasData(dataDir),
    owner: platform === 'systemd' && !(await exists(dataDir)) ? await readUnitUser(unit, signal) : operated?.owner,
    etcdVersion: platform === 'systemd' ? await readEtcdVersion(instance, signal) : undefined,
    ignoresCommonName: !localUrl.startsWith('https:') || (next.complete && !isSet(next, 'client-cert-auth')),
    identity,
    operated,
    pods: hasApiServer ? CONTROL_PLANE.filter((_, index) => manifests[index] !== undefined) : [],
    units,
    dependents: [...new Set(dependents.flat())].filter((each) => !units.includes(each)),
  };
}

/** An API server that is switched off has no controllers that use it. */
async function listUnitsToRestart(units: readonly string[], signal: AbortSignal): Promise<string[]> {
  const isWanted = await Promise.all(units.map((unit) => isMeantToRun(unit, signal)));
  return isWanted[0] === true ? units.filter((_, index) => isWanted[index]) : [];
}

/** Returns the second URL with the host of the first. Members of a cluster nearly always use the same scheme and port. */
export function withHostOf(peerUrl: string, clientUrl: string): string {
  const { host } = parseEndpoint(peerUrl, false);
  const { secure, port } = parseEndpoint(clientUrl, false);
  return `${secure ? 'https' : 'http'}://${host.includes(':') ? `[${host}]` : host}:${port}`;
}

export interface HostCheck {
  /** The member starts empty, and gets its data from the others: a join or a repair. */
  readonly joins: boolean;
  /** The size of the new database, if it is known already. */
  readonly databaseBytes?: number | undefined;
  /** For a repair: the members that respond. */
  readonly memberResponses?: readonly MemberResponse[] | undefined;
  /** The recovery may have moved the old data, and written the new data. */
  readonly isResumed?: boolean;
}

/** A recovery resets the unit's failures, creates the data directory, and replaces the files in it. */
const REMOVED: readonly StartObstacleCode[] = ['unit-start-limit', 'directory-missing', 'data-denied'];
const API_SERVER_CERTIFICATES = ['apiserver', 'apiserver-etcd-client'].map((name) => `/etc/kubernetes/pki/${name}.crt`);

/**
 * Finds what would keep etcd from stopping, from starting again, or from being verified. Changes nothing.
 * @returns warnings
 * @throws WardenError `refused`; `disk-full` for a rebuild, as its restore would
 */
export async function checkHost(
  member: LocalMember,
  { joins, databaseBytes = 0, memberResponses = [], isResumed = false }: HostCheck,
  { cluster, signal, now, progress }: Pick<RecoverContext, 'cluster' | 'signal' | 'now' | 'progress'>,
): Promise<string[]> {
  const service = serviceOf(member);
  const services = [service, ...(member.units ?? []).map((unit) => unitService(unit))];
  const unstoppable = await Promise.all(services.map((each) => each.findObstacle(signal)));
  const obstacle = unstoppable.find(Boolean) ?? (await findPodsObstacle(member.pods, signal));
  if (obstacle !== undefined) throw new NeedsManualSteps(obstacle, 'fix that');
  const hasOwnNetwork = member.operated?.network !== undefined;
  const facts = await readStartFacts({ ...member, hasOwnNetwork, next: await service.readLaunch(signal) }, now(), signal);
  const clients = await Promise.all(
    (member.pods.length === 0 ? [] : API_SERVER_CERTIFICATES).map((path) => readTlsFile('cert-file', path)),
  );
  const tlsFiles = [...facts.tlsFiles, ...clients.filter((each) => each !== undefined)];
  const pods = [...(member.platform === 'kubeadm' ? [member.unit] : []), ...member.pods];
  const kubelet = pods.length > 0 ? await readKubeletFacts(signal) : undefined;
  const found = findStartObstacles({ ...facts, tlsFiles, kubelet }, isResumed ? undefined : { databaseBytes, joins })
    // A symlink dangles while its target is being replaced.
    .filter(({ code }) => !REMOVED.includes(code) && !(isResumed && code === 'link-dangling'));
  const [first, ...more] = found.filter(({ blocks }) => blocks === 'start' || (blocks === 'peers' && joins));
  if (first !== undefined) {
    const fixes = [first.hint, ...more.map(({ message }) => message)].join('. Also, ');
    // Only a diagnosis can tell whether a start is safe: the member may be empty, or superseded.
    const hint = isResumed
      ? fixes
      : `${fixes}. If etcd is down for this reason, it may need no recovery: \`etcd-warden doctor\` shows that`;
    throw new WardenError(first.code === 'disk-full' && !joins ? 'disk-full' : 'refused', first.message, { hint });
  }
  await refuseOlderBinary(member, memberResponses, signal);
  // A member that joins is reached at its advertised address, like the one that it joins.
  await rehearseHandshake(facts.next, joins ? member.clientUrl : member.localUrl, cluster.tls ?? {}, signal);
  const manifests = await Promise.all(pods.map(async (pod) => (await readText((await locateManifest(pod)) ?? '')) ?? ''));
  const unchecked = pods.length > 0 ? await checkKubelet(manifests, { signal, progress }) : [];
  return [...found.map(({ message, hint }) => `${message}: ${hint}`), ...unchecked];
}

async function refuseOlderBinary(member: LocalMember, memberResponses: readonly MemberResponse[], signal: AbortSignal): Promise<void> {
  const others = memberResponses.filter(({ endpoint }) => ![member.localUrl, member.clientUrl].includes(endpoint));
  const reporting = others.flatMap(({ status }) => (status === undefined ? [] : [{ status }]));
  if (reporting.length === 0) return;
  const obstacle = await findOlderBinary(serviceOf(member), reporting, signal);
  if (obstacle !== undefined) throw refused(obstacle.message, obstacle.hint);
}

// Checks that the kubelet could start static pods, and pulls their missing images.

type Context = Pick<JobContext, 'signal' | 'progress'>;

/**
 * @param manifests the texts of the pods
 * @param planned the texts that will replace files of the kubelet, by path
 * @returns warnings about what could not be checked
 * @throws WardenError `refused`
 */
export async function checkKubelet(
  manifests: readonly string[],
  context: Context,
  planned?: ReadonlyMap<string, string>,
): Promise<string[]> {
  const kubelet = await readKubeletFacts(context.signal, planned);
  const obstacle = kubeletObstacles({ kubelet }).find((each) => each && each.blocks === 'start');
  if (obstacle) throw refused(obstacle.message, `${obstacle.hint}. Then run the same command`);
  const images = await Promise.all(manifests.map(async (text) => (await describePod(text)).image));
  return ensureImages(kubelet, images.filter(Boolean), context);
}
