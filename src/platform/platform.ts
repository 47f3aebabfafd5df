/** Determines how the members of a cluster run on this host. Flags and configuration win; otherwise only identity counts. */
import { join, resolve } from 'node:path';
import { command } from '../util/quote.ts';
import { findLocalApiServer, type LocalApiServer } from './instances/api-server.ts';
import { findInstancesBehindEndpoints } from './instances/endpoints.ts';
import { isSameFile } from './instances/files.ts';
import { describeInstance, listInstances, readIdentity } from './instances/list.ts';
import { isAnyOnThisHost, isForeign, type Match, matchInstances, type WantedCluster } from './instances/match.ts';
import type { Directories, EtcdInstance, Launch } from './instances/types.ts';
import { type Platform, PLATFORM_TABLE } from './platform-table.ts';
import { knownQuotaOf } from './quota-setting.ts';
import type { RancherNode } from './instances/distributions.ts';
import { configFileOf, settingOf } from './settings.ts';
import { memberText } from '../util/names.ts';
import { isStandaloneContainer } from '../util/container.ts';

export interface MemberSetup {
  readonly platform: Platform;
  readonly reason: string;
  /** The member name. Undefined if no instance of this host is the source of these facts, or if its name is unknown. */
  readonly member?: string | undefined;
  /** The systemd unit without `.service`, the name of a static pod manifest or container, or `NAMESPACE/NAME` of a StatefulSet. */
  readonly unit?: string | undefined;
  readonly manifest?: string | undefined;
  /** On systemd, the file besides the unit that contains etcd settings. */
  readonly settings?: string | undefined;
  /** How most settings are written. Undefined means as flags. */
  readonly form?: 'variable' | 'file' | undefined;
  /** The client URLs that the unit, static pod or container advertises and listens on. */
  readonly clients?: Pick<Launch, 'clientUrls' | 'listenClientUrls'>;
  readonly isRunning?: true;
  readonly container?: EtcdInstance['container'];
  /** The `quota-backend-bytes` of an etcd that no unit or manifest starts. */
  readonly quota?: string | undefined;
  /** The TLS flags of such an etcd. */
  readonly tlsFlags?: readonly string[];
  /** The quota of the next start, on any platform. Undefined if it is unknown. */
  readonly quotaBytes?: number | undefined;
  /** An OpenShift operator manages etcd, so its members must not be changed manually. */
  readonly openshift?: true;
  /** A path of the host. Undefined if it is unknown or {@link DetectedPlatform.doubt} is set. */
  readonly dataDir?: string | undefined;
  readonly walDir?: string | undefined;
  /** The same directories as etcd sees them. Set only if they differ, as in a container. */
  readonly inside?: Directories | undefined;
  /** The directories that etcd uses, if a doubt forbids replacing them. */
  readonly doubted?: Pick<MemberSetup, 'dataDir' | 'walDir' | 'inside'>;
  /** Why {@link dataDir} is unknown. */
  readonly unknown?: string | undefined;
}

/** Describes the first member on this host. The members on other hosts usually run in the same way. */
export interface DetectedPlatform extends MemberSetup {
  /** All members on this host. */
  readonly local?: readonly MemberSetup[];
  /** Set if a flag must choose the directory. */
  readonly doubt?: { readonly message: string; readonly hint: string } | undefined;
  /** Describes the units, pods and containers on this host that do not belong to the cluster. */
  readonly others?: readonly string[];
  /** Callers that print steps for RKE2 or k3s add this. */
  readonly rancherNode?: RancherNode;
  readonly apiServer?: LocalApiServer | undefined;
}

export interface PlatformQuery extends WantedCluster {
  /** From `--platform` or `restore.platform`. */
  readonly platform?: Platform | 'auto' | undefined;
  /** Absolute paths from `--data-dir` or the configuration. */
  readonly dataDirs?: readonly string[] | undefined;
  /** The instances of this host, if the caller has just listed them. */
  readonly instances?: readonly EtcdInstance[] | undefined;
}

/** The data directory that kubeadm and most distribution packages start etcd with. */
export const USUAL_DATA_DIR = '/var/lib/etcd';

/** RKE2, k3s and OpenShift manage their members themselves, so `recover` does not act on their hosts. */
export function hasOwnProcedure({ platform, openshift }: MemberSetup): boolean {
  return PLATFORM_TABLE[platform].rancher !== undefined || openshift === true;
}

/** Whether `recover` can act on the members' hosts. It may, if this host does not show how they run, unless it is a container itself. */
export function mayRecover(host: DetectedPlatform | undefined): boolean {
  const platform = host?.platform ?? 'plain';
  if (isStandaloneContainer() && (platform === 'plain' || platform === 'docker')) return false;
  return host === undefined || (platform !== 'statefulset' && !hasOwnProcedure(host));
}

/** Whether `recover` also stops, configures and starts etcd there, so that one command replaces all steps of a restore. */
export function mayRecoverUnattended(host: DetectedPlatform): boolean {
  const isUnknown = host.platform === 'plain' && host.local === undefined;
  return mayRecover(host) && (isUnknown || host.platform === 'kubeadm' || host.platform === 'systemd');
}

/**
 * @param root replaces `/` in tests
 * @throws only when the signal aborts
 */
export async function detectPlatform(query: PlatformQuery, signal: AbortSignal, root = '/'): Promise<DetectedPlatform> {
  const given = query.platform === 'auto' ? undefined : query.platform;
  const listed = query.instances ?? (await listInstances(signal, root));
  const withFlags = await Promise.all(listed.map((instance) => withNamedDirectory(instance, query.dataDirs ?? [], root)));
  const instances = withFlags.map((instance, index) => instance ?? listed[index]!);
  const named = withFlags.filter((instance) => instance !== undefined);
  const matches = await chooseMatches(instances, named, query, given, signal, root);
  const own = matches.map(({ instance }) => instance);
  // The default or configured endpoints may be those of another cluster on this host.
  const behind = [...(await findInstancesBehindEndpoints(instances, query.endpoints, root))];
  const leadElsewhere = behind.length > 0 && !behind.some((instance) => own.includes(instance));
  const urls = [...(leadElsewhere ? [] : query.endpoints), ...(query.members ?? []).flatMap(({ clientUrls }) => clientUrls)];
  const common = {
    others: instances.filter((instance) => instance.next !== undefined && !own.includes(instance)).map(describeInstance),
    apiServer: await findLocalApiServer(instances, own, urls, root),
  };
  const assumesUsual = given === 'kubeadm' && matches.length === 0 && (query.dataDirs ?? []).length === 0;
  const doubt = assumesUsual
    ? await doubtOfUsualDirectory(query, signal, root)
    : doubtOf(matches.filter(({ instance }) => !named.includes(instance)));
  const isAmbiguous = new Set(own.map(({ platform }) => platform)).size > 1 || findRivals(matches) !== undefined;
  const local = (isAmbiguous && doubt !== undefined ? [] : matches).map((match) => setupOf(match, doubt === undefined));
  const [first] = local;
  const none = instances.length === 0 ? 'no etcd was found on this host' : 'no etcd on this host is known to belong to this cluster';
  if (first === undefined) return { ...common, doubt, platform: given ?? 'plain', reason: given === undefined ? none : 'as requested' };
  if (given === undefined || given === first.platform) return { ...first, ...common, doubt, local };
  // The directories are right whatever stops and starts etcd.
  const overridden = local.map(({ member, dataDir, walDir, inside, unknown, isRunning, quotaBytes }) => {
    return {
      platform: given,
      reason: 'as requested',
      member,
      dataDir,
      walDir,
      inside,
      unknown,
      quotaBytes,
      ...(isRunning && { isRunning }),
    };
  });
  return { ...overridden[0]!, ...common, doubt, local: overridden };
}

/** @returns undefined if neither the running process nor the next start uses one of the directories */
async function withNamedDirectory(instance: EtcdInstance, dataDirs: readonly string[], root: string): Promise<EtcdInstance | undefined> {
  for (const launch of [instance.conflict === undefined ? instance.effective : instance.next, instance.running])
    for (const dataDir of dataDirs)
      if (launch?.dataDir !== undefined && (await isSameFile(root, launch.dataDir, resolve(dataDir))))
        return { ...instance, effective: launch };
  return undefined;
}

/** @param named the instances whose directory a flag or the configuration names */
async function chooseMatches(
  instances: readonly EtcdInstance[],
  named: readonly EtcdInstance[],
  query: PlatformQuery,
  given: Platform | undefined,
  signal: AbortSignal,
  root: string,
): Promise<Match[]> {
  const chosen = (instance: EtcdInstance): Match => ({
    instance,
    member: instance.effective.name,
    by: 'name',
    isForeign: isForeign(instance, query),
  });
  const ofPlatform = (named.length > 0 ? named : instances).filter(({ platform }) => platform === given);
  for (const candidates of [ofPlatform, named.length > 0 ? named : instances]) {
    const matches = (await matchInstances(candidates, query, signal, root)).filter((match) => !match.isForeign || match.by !== 'endpoint');
    if (matches.length > 0) return matches;
  }
  // In a plan for other hosts, the flags describe those hosts.
  const peerUrls = (query.members ?? []).flatMap((member) => member.peerUrls);
  if (named.length + ofPlatform.length > 0 && peerUrls.length > 0 && !(await isAnyOnThisHost(peerUrls, signal))) return [];
  if (named.length > 0) return (ofPlatform.length > 0 ? ofPlatform : named).map(chosen);
  // These platforms can have any number of etcds. One with another cluster's data in another directory is not meant.
  const isOpen = (given === 'systemd' || given === 'docker') && (query.dataDirs ?? []).length > 0;
  const eligible = ofPlatform.filter(({ isUnproved }) => isUnproved !== true);
  const possible = eligible.filter((instance) => !isOpen || !isForeign(instance, query));
  // Any process counts as plain, so that word names no instance.
  return given === 'plain' ? [] : possible.map((instance) => ({ ...chosen(instance), ...(possible.length > 1 && { member: undefined }) }));
}

function findRivals(matches: readonly Match[]): readonly Match[] | undefined {
  return [...Map.groupBy(matches, ({ member }) => member).values()].find(({ length }) => length > 1);
}

function doubtOf(matches: readonly Match[]): DetectedPlatform['doubt'] {
  const choose = (launches: readonly (Launch | undefined)[]): string => {
    const flags = launches.map((launch) =>
      command('--data-dir', launch?.dataDir ?? 'DIRECTORY', ...(launch?.walDir === undefined ? [] : ['--wal-dir', launch.walDir])),
    );
    return [...new Set(flags)].join(' or ');
  };
  const rivals = findRivals(matches)?.map(({ instance }) => instance);
  if (rivals !== undefined)
    return {
      message: `${rivals.length} etcd instances on this host could be the member: ${rivals.map(describeInstance).join('; ')}`,
      hint: `choose one with ${choose(rivals.map(({ effective }) => effective))}`,
    };
  for (const { instance, isForeign: holdsOther } of matches) {
    const { conflict, running, next, effective, label, identity } = instance;
    if (conflict !== undefined)
      return { message: conflict, hint: `choose the directory that etcd will start with: ${choose([next, running])}` };
    if (holdsOther)
      return {
        message: `${effective.dataDir ?? 'the data directory'} of ${label} holds the data of cluster ${identity?.clusterId}, which is not this cluster or one of its generations`,
        hint: `to replace that data anyway, add ${choose([effective])}`,
      };
  }
  return undefined;
}

/** Without a static pod, `--platform kubeadm` implies the usual directory. On this host, another etcd may have its data there. */
async function doubtOfUsualDirectory(query: PlatformQuery, signal: AbortSignal, root: string): Promise<DetectedPlatform['doubt']> {
  const identity = await readIdentity({ dataDir: join(root, USUAL_DATA_DIR), walDir: undefined });
  const urls = (query.members ?? []).flatMap(({ peerUrls }) => peerUrls);
  if (!isForeign({ identity }, query) || !(await isAnyOnThisHost(urls, signal))) return undefined;
  return {
    message: `${USUAL_DATA_DIR} holds the data of cluster ${identity?.clusterId}, which is not this cluster or one of its generations`,
    hint: `to replace that data anyway, add --data-dir ${USUAL_DATA_DIR}`,
  };
}

const EVIDENCE: Readonly<Record<Match['by'], (member: string | undefined) => string>> = {
  id: (member) => `holds the data of ${member ?? 'a member'}`,
  name: (member) => (member === undefined ? 'was chosen' : `is set up as ${memberText(member)}`),
  endpoint: () => 'serves an endpoint of the cluster',
  installation: () => 'is installed, and has no readable data',
};

function setupOf({ instance, member, by }: Match, hasDirectories: boolean): MemberSetup {
  const { platform, label, unit, manifest, files, effective, next } = instance;
  const { dataDir, walDir, inside, unknown } = effective;
  const reason = `${label} ${EVIDENCE[by](member)}`;
  if (platform === 'openshift')
    return {
      platform: 'plain',
      openshift: true,
      member,
      reason: `${reason}. Restore it with its own cluster-restore.sh, not with this plan`,
    };
  const settings = files?.find(({ kind }) => kind === 'config') ?? files?.findLast(({ kind }) => kind === 'environment');
  const isMapped = inside !== undefined && (inside.dataDir !== dataDir || inside.walDir !== walDir);
  const directories = { dataDir, walDir, inside: isMapped ? inside : undefined };
  return {
    platform,
    reason,
    member,
    unit,
    manifest,
    unknown,
    ...(platform === 'systemd' && next !== undefined
      ? {
          settings: settings && `/${settings.path}`,
          form: formOf(next),
        }
      : {}),
    ...(next !== undefined && { clients: { clientUrls: next.clientUrls, listenClientUrls: next.listenClientUrls } }),
    ...(instance.container !== undefined && { container: instance.container }),
    ...(instance.running !== undefined && { isRunning: true }),
    ...(platform === 'plain' && { quota: settingOf(effective, 'quota-backend-bytes'), tlsFlags: serverTlsFlagsOf(effective) }),
    quotaBytes: knownQuotaOf(next ?? effective),
    ...(hasDirectories ? directories : { doubted: directories }),
  };
}

const TLS_SETTING = /^(?:peer-)?(?:auto-tls|client-cert-|cert-allowed-|(?:client-)?crl-file)|^cipher-suites$|^tls-m..-version$/;

function serverTlsFlagsOf(launch: Launch): string[] {
  const others = launch.settings.filter(({ name }) => TLS_SETTING.test(name)).map(({ name }) => [name, settingOf(launch, name)] as const);
  const settings = new Map([...others, ...Object.entries(launch.tlsFiles ?? {})]);
  return [...settings].flatMap(([name, value]) => (value === undefined ? [] : `--${name}=${value}`));
}

function formOf({ settings }: Launch): MemberSetup['form'] {
  if (configFileOf(settings) !== undefined) return 'file';
  const variables = settings.filter(({ source }) => source === 'variable').length;
  return variables > 0 && variables >= settings.length - variables ? 'variable' : undefined;
}

/** Returns how a member runs: its own instance if it is on this host, otherwise the first one. */
export function setupFor(detected: DetectedPlatform, member: string): MemberSetup {
  return detected.local?.find((each) => each.member === member) ?? detected;
}
