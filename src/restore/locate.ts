/** Decides where each member of the new cluster keeps its data. A directory that no flag names is chosen only by identity. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { refused, type WardenError } from '../errors.ts';
import { type MemberAddresses, resolvesToThisHost } from '../etcd/cluster/address-probes.ts';
import { hex } from '../etcd/ids.ts';
import type { StoredMember } from '../mvcc/members.ts';
import { isSameFile } from '../platform/instances/files.ts';
import { type DetectedPlatform, detectPlatform, type MemberSetup, type PlatformQuery, USUAL_DATA_DIR } from '../platform/platform.ts';
import { type Platform, PLATFORM_TABLE } from '../platform/platform-table.ts';
import { COMPOSE_TUTORIAL } from '../util/container.ts';
import type { DiskLocation } from './candidates/types.ts';
import { isPlan, type PlannedTarget, type RestorePurpose } from './prepare/purpose.ts';
import { DEFAULT_NAME, DEFAULT_PEER_URL, type MemberOptions, patternOf, PLACEHOLDER, resolveTargets } from './build/targets.ts';
import type { BuildTarget, NewCluster } from './build/types.ts';
import { findContainerNotes, findUnprovedDoubt } from './own-etcd/doubt.ts';

export interface LocationOptions {
  readonly purpose: RestorePurpose;
  readonly members: MemberOptions;
  /** May contain `{member}`. Undefined means the default of etcdutl or of the platform. */
  readonly dataDir: string | undefined;
  readonly walDir: string | undefined;
  /** The working directory, for relative paths. */
  readonly directory: string;
  readonly platform: 'auto' | Platform;
  /** Where the newest data was found. It applies if no instance of this host shows its directories. May contain `{member}`. */
  readonly foundIn?: DiskLocation | undefined;
}

/** The cluster that the restored data comes from. */
export interface OldCluster extends Pick<PlatformQuery, 'instances'> {
  /** Empty for a snapshot file. */
  readonly clusterIds: readonly string[];
  readonly members: readonly StoredMember[];
  readonly endpoints: readonly string[];
  readonly kubernetes: boolean | undefined;
  /** The directory given with `--from-data-dir`. */
  readonly sourceDir: string | undefined;
}

export interface Locations {
  readonly platform: DetectedPlatform;
  /** @throws WardenError `usage` if two of the members would share a directory */
  readonly targetsOf: (names: readonly string[]) => BuildTarget[];
  /** Set if the directory to replace is in doubt, and no flag names one. */
  readonly doubt: WardenError | undefined;
  /** What a plan for hosts must say about the directories. */
  readonly planNotes: readonly string[];
}

const DNS_TIMEOUT_MS = 2_000;

export async function locateMembers(
  options: LocationOptions,
  old: OldCluster,
  cluster: NewCluster,
  signal: AbortSignal,
): Promise<Locations> {
  const query = platformQueryOf(options, old, cluster);
  const platform = await detectPlatform(query, signal);
  const needsDirectory = usesEtcdDirectories(options, platform) && PLATFORM_TABLE[platform.platform].rancher === undefined;
  const isDirectoryUnknown = isPlan(options.purpose) && fallbackOf(platform, options.foundIn) === undefined;
  const unknown = isDirectoryUnknown ? refuseUnknownDirectory(platform) : undefined;
  const doubt = platform.doubt && refused(platform.doubt.message, platform.doubt.hint);
  return {
    platform,
    targetsOf: (names) => resolveTargets(names, (name) => directoriesOf(name, options, platform), options.directory),
    doubt: needsDirectory ? (doubt ?? (await findUnprovedDoubt(query, platform, signal)) ?? unknown) : undefined,
    planNotes: [...notesOf(platform), ...(await findContainerNotes(platform))],
  };
}

/** Describes the cluster, so that its etcd can be told from others on this host. */
function platformQueryOf(options: LocationOptions, old: OldCluster, cluster: NewCluster): PlatformQuery {
  const { purpose, members, directory } = options;
  const givenSourceDir = options.foundIn === undefined ? old.sourceDir : undefined;
  const givenDir = options.dataDir ?? givenSourceDir;
  // The new members count too: their hosts may be set up already, or this restore may have run before.
  const hasAddresses = isPlan(purpose) || members.initialCluster !== undefined || members.advertised !== undefined;
  const newMembers = cluster.members.map((member) => ({
    ...member,
    clientUrls: oldClientUrlsOf(member.name, member.peerUrls, old.members) ?? [],
  }));
  return {
    ...old,
    clusterIds: old.clusterIds.length === 0 ? [] : [...old.clusterIds, hex(cluster.clusterId)],
    members: hasAddresses ? [...old.members, ...newMembers] : old.members,
    platform: options.platform,
    dataDirs: givenDir === undefined ? [] : cluster.members.map(({ name }) => expand(givenDir, name, directory)),
  };
}

/** Like etcdutl, a restore writes to NAME.etcd. Only a plan, which writes nothing, and kubeadm use etcd's own directories. */
function usesEtcdDirectories({ dataDir, purpose }: LocationOptions, { platform }: DetectedPlatform): boolean {
  if (dataDir !== undefined) return false;
  return isPlan(purpose) || platform === 'kubeadm';
}

/** @returns paths that may contain `{member}` */
function directoriesOf(name: string, options: LocationOptions, platform: DetectedPlatform): DiskLocation {
  const { dataDir, walDir } = options;
  const own = platform.local?.find((setup) => setup.member === name && setup.dataDir !== undefined);
  const known = patternsOf(own ?? platform, own === undefined);

  if (dataDir === undefined) {
    const ofEtcd = known ?? fallbackOf(platform, options.foundIn);
    // An etcd without flags reads default.etcd, whatever name the member has kept.
    const isUnnamed = !isPlan(options.purpose) && options.members.initialCluster === undefined && options.members.members.length === 0;
    if (ofEtcd === undefined || !usesEtcdDirectories(options, platform))
      return { dataDir: `${isUnnamed ? DEFAULT_NAME : PLACEHOLDER}.etcd`, walDir };
    return { dataDir: ofEtcd.dataDir, walDir: walDir ?? ofEtcd.walDir };
  }
  // A plan for etcd's own directory must replace its WAL too, or etcd would start the restored database with the old log.
  if (isPlan(options.purpose) && known !== undefined) {
    const isEtcdDirectory = expand(known.dataDir, name, '/') === expand(dataDir, name, options.directory);
    if (isEtcdDirectory) return { dataDir, walDir: walDir ?? known.walDir };
  }
  return { dataDir, walDir };
}

/** If the peer URLs of a member have changed, its old client URLs are no longer valid either. */
function oldClientUrlsOf(name: string, peerUrls: readonly string[], oldMembers: readonly MemberAddresses[]): readonly string[] | undefined {
  return oldMembers.find((old) => old.name === name && haveSameUrls(old.peerUrls, peerUrls))?.clientUrls;
}

function expand(pattern: string, member: string, directory: string): string {
  return resolveTargets([member], () => ({ dataDir: pattern, walDir: undefined }), directory)[0]!.dataDir;
}

/** @param forOthers whether the paths are for a different member, whose directories may be named after it */
function patternsOf({ member, dataDir, walDir }: MemberSetup, forOthers: boolean): DiskLocation | undefined {
  const convert = (path: string): string => (forOthers && member !== undefined ? patternOf(path, member) : path);
  return dataDir === undefined ? undefined : { dataDir: convert(dataDir), walDir: walDir && convert(walDir) };
}

function fallbackOf(platform: DetectedPlatform, foundIn: DiskLocation | undefined): DiskLocation | undefined {
  // `--platform kubeadm` on a host without such a pod describes other hosts.
  const isElsewhere = platform.platform === 'kubeadm' && platform.local === undefined && platform.doubt === undefined;
  return patternsOf(platform, true) ?? foundIn ?? (isElsewhere ? { dataDir: USUAL_DATA_DIR, walDir: undefined } : undefined);
}

/** If etcd started from a directory other than the restored one, it would serve the old data. */
function refuseUnknownDirectory(platform: DetectedPlatform): WardenError {
  const reason = platform.unknown ?? platform.others?.map((other) => `${other} is not known to belong to this cluster`).join('; ');
  // The volume of a container that was removed has no directory to name.
  const elsewhere =
    platform.platform === 'docker' ? `Under Docker Compose, follow ${COMPOSE_TUTORIAL}` : 'For a StatefulSet, add --manifest';
  return refused(
    `the plan needs the members' data directory, which this host does not show${reason ? `: ${reason}` : ''}`,
    `add --data-dir DIRECTORY, with ${PLACEHOLDER} for a member's name, and --wal-dir if etcd has one. For all later plans, set restore.dataDir. ${elsewhere}`,
  );
}

function notesOf({ local, others = [] }: DetectedPlatform): string[] {
  if (local !== undefined || others.length === 0) return [];
  return [
    `the plan does not touch the etcd on this host, which is not known to belong to this cluster: ${others.join('; ')}. To restore over it, name its directory with --data-dir`,
  ];
}

function haveSameUrls(some: readonly string[], others: readonly string[]): boolean {
  return some.toSorted().join(',') === others.toSorted().join(',');
}

interface MemberFacts {
  /** The members that are restored on this host. */
  readonly names: readonly string[];
  readonly oldMembers: readonly MemberAddresses[];
  /** A member of the original may have the same name, so only an address shows that a member is on this host. */
  readonly isNewClone: boolean;
}

/** Describes all members of the new cluster, including those on other hosts. */
export function planTargets(
  { platform, targetsOf }: Locations,
  initialCluster: ReadonlyMap<string, readonly string[]>,
  { names, oldMembers, isNewClone }: MemberFacts,
  signal: AbortSignal,
): Promise<PlannedTarget[]> {
  return Promise.all(
    [...initialCluster].map(async ([member, urls]) => {
      const target = targetsOf([member])[0]!;
      const namesake = platform.local?.find((each) => each.member === member);
      const isNamedHere = names.includes(member) || (namesake !== undefined && !isNewClone);
      const here = isNamedHere || (await resolvesToThisHost(urls[0]!, { signal, timeoutMs: DNS_TIMEOUT_MS }));
      const own = here ? namesake : undefined;
      // Under any name, a single member takes the place of this host's etcd, whose clients must still reach it.
      const isSuccessor = here && initialCluster.size === 1 && platform.local?.length === 1;
      const clients = isSuccessor ? platform.clients : own?.clients;
      const oldClientUrls = oldClientUrlsOf(member, urls, oldMembers);
      const hasNewAddress = oldClientUrls === undefined && !haveSameUrls(urls, [DEFAULT_PEER_URL]);
      const kept = hasNewAddress ? undefined : clients;
      const clientUrls = oldClientUrls ?? kept?.clientUrls;
      const setup = own ?? (isSuccessor ? platform : setupOnOtherHost(platform, member));
      const container = isSuccessor ? platform.container : own?.container;
      return {
        ...target,
        here,
        clientUrls: clientUrls?.length === 0 ? undefined : clientUrls,
        ...(kept !== undefined && kept.listenClientUrls.length > 0 && { listenClientUrls: kept.listenClientUrls }),
        ...(hasNewAddress && clients !== undefined && { formerListenClientUrls: clients.listenClientUrls }),
        ...(container !== undefined && { container }),
        occupied: here ? await isOccupied(target.dataDir) : undefined,
        ...(await compareDirectories(target, { ...setup, ...setup.doubted })),
      };
    }),
  );
}

/** Other hosts are assumed to be set up like this one. */
function setupOnOtherHost(platform: MemberSetup, member: string): MemberSetup {
  const pattern = patternsOf(platform, true)?.dataDir;
  if (pattern === undefined || pattern === platform.dataDir) return platform;
  return { ...platform, dataDir: pattern.replaceAll(PLACEHOLDER, () => member), inside: undefined };
}

/** Finds out how the restored directories differ from those that etcd uses now. */
async function compareDirectories(
  target: BuildTarget,
  { platform, dataDir, walDir, inside }: MemberSetup,
): Promise<Pick<PlannedTarget, 'inside' | 'movedFrom' | 'staleWalDir'>> {
  if (dataDir === undefined) return {};
  const isWalStale = walDir !== undefined && walDir !== join(dataDir, 'member', 'wal') && target.walDir === undefined;
  const stale = isWalStale ? { staleWalDir: walDir } : {};
  const isInPlace = dataDir === target.dataDir || (await isSameFile('/', dataDir, target.dataDir));
  if (isInPlace) return { ...stale, ...(inside && { inside: isWalStale ? { ...inside, walDir: undefined } : inside }) };

  // A container gets the new directory as its volume, so the path inside stays the same.
  const swapsVolume = (platform === 'kubeadm' || platform === 'docker') && target.walDir === undefined;
  return { ...stale, movedFrom: dataDir, ...(swapsVolume && { inside: { dataDir: inside?.dataDir ?? dataDir, walDir: undefined } }) };
}

/** @returns undefined for a directory that cannot be read, which may well hold data */
function isOccupied(directory: string): Promise<boolean | undefined> {
  return readdir(directory).then(
    (names) => names.some((name) => name !== 'lost+found'),
    ({ code }: NodeJS.ErrnoException) => (code === 'ENOENT' ? false : undefined),
  );
}
