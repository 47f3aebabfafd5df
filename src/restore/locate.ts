/** Decides where each member of the new cluster keeps its data. A directory that no flag names is chosen only by identity. */
import { readdir } from 'node:fs/promises';
import type { WardenError } from '../errors.ts';
import { resolvesToThisHost } from '../etcd/cluster/address-probes.ts';
import { hex } from '../etcd/ids.ts';
import type { StoredMember } from '../mvcc/members.ts';
import { type DetectedPlatform, detectPlatform, type MemberSetup, type PlatformQuery, USUAL_DATA_DIR } from '../platform/platform.ts';
import { type Platform, PLATFORM_TABLE } from '../platform/platform-table.ts';
import type { DiskLocation } from './candidates/types.ts';
import { refused } from '../restore-build/errors.ts';
import type { PlanTarget } from '../restore-plan/types.ts';
import { type MemberOptions, patternOf, PLACEHOLDER, resolveTargets } from '../restore-build/targets.ts';
import type { BuildTarget, NewCluster } from '../restore-build/types.ts';

export interface LocationOptions {
  readonly members: Pick<MemberOptions, 'planOnly' | 'initialCluster' | 'advertised'>;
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

export type PlannedTarget = PlanTarget & { readonly here: boolean };

export interface Locations {
  readonly platform: DetectedPlatform;
  /** @throws WardenError `usage` if two of the members would share a directory */
  readonly targetsOf: (names: readonly string[]) => BuildTarget[];
  /** Set if the directory to replace is in doubt, and no flag names one. */
  readonly doubt: WardenError | undefined;
  readonly notes: readonly string[];
}

const DNS_TIMEOUT_MS = 2_000;

export async function locateMembers(
  options: LocationOptions,
  old: OldCluster,
  cluster: NewCluster,
  signal: AbortSignal,
): Promise<Locations> {
  const { directory, members: given } = options;
  const named = options.dataDir ?? (options.foundIn === undefined ? old.sourceDir : undefined);
  const isListed = given.planOnly || given.initialCluster !== undefined || given.advertised !== undefined;
  // The new members count too: their hosts may be set up already, or this restore may have run before.
  const planned = (isListed ? cluster.members : []).map((member) => ({
    ...member,
    clientUrls: old.members.find(({ name, peerUrls }) => name === member.name && haveSameUrls(peerUrls, member.peerUrls))?.clientUrls ?? [],
  }));
  const platform = await detectPlatform(
    {
      ...old,
      clusterIds: old.clusterIds.length === 0 ? [] : [...old.clusterIds, hex(cluster.clusterId)],
      members: [...old.members, ...planned],
      platform: options.platform,
      dataDirs: named === undefined ? [] : cluster.members.map(({ name }) => expand(named, name, directory)),
    },
    signal,
  );
  // Like etcdutl, a restore writes to NAME.etcd. Only a plan, which writes nothing, and kubeadm use etcd's own directory.
  const usesHost = options.dataDir === undefined && (given.planOnly || platform.platform === 'kubeadm');
  const fallback = (usesHost ? fallbackOf(platform, options.foundIn) : undefined) ?? { dataDir: `${PLACEHOLDER}.etcd`, walDir: undefined };
  const patternsFor = (name: string): DiskLocation => {
    const own = platform.local?.find(({ member, dataDir }) => member === name && dataDir !== undefined);
    if (options.dataDir !== undefined) {
      // A plan must replace the WAL too, or etcd would start the restored database with the old log.
      const known = patternsOf(own ?? platform, own === undefined);
      const isSame = given.planOnly && known !== undefined && expand(known.dataDir, name, '/') === expand(options.dataDir, name, directory);
      return { dataDir: options.dataDir, walDir: options.walDir ?? (isSame ? known.walDir : undefined) };
    }
    const found = (usesHost && own !== undefined ? patternsOf(own, false) : undefined) ?? fallback;
    return { dataDir: found.dataDir, walDir: options.walDir ?? found.walDir };
  };
  const needsDirectory = usesHost && PLATFORM_TABLE[platform.platform].rancher === undefined;
  return {
    platform,
    targetsOf: (names) => resolveTargets(names, patternsFor, directory),
    doubt: needsDirectory && platform.doubt ? refused(platform.doubt.message, platform.doubt.hint) : undefined,
    notes: given.planOnly ? notesOf(platform, needsDirectory && fallbackOf(platform, options.foundIn) === undefined) : [],
  };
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
function notesOf({ local, others = [], unknown }: DetectedPlatform, isUnknown: boolean): string[] {
  return [
    local === undefined &&
      others.length > 0 &&
      `the plan does not touch the etcd on this host, which is not known to belong to this cluster: ${others.join('; ')}. To restore over it, name its directory with --data-dir`,
    isUnknown &&
      `the members' data directories are unknown${unknown === undefined ? '' : ` (${unknown})`}, so the plan uses NAME.etcd in the current directory: specify them with --data-dir, and with --wal-dir if etcd uses a separate WAL directory`,
  ].filter((note) => note !== false);
}

function haveSameUrls(some: readonly string[], others: readonly string[]): boolean {
  return some.toSorted().join(',') === others.toSorted().join(',');
}

/**
 * Describes all members of the new cluster, including those on other hosts.
 * @param names the members that are restored on this host
 */
export function planTargets(
  { platform, targetsOf }: Locations,
  initialCluster: ReadonlyMap<string, readonly string[]>,
  { names, oldMembers }: { readonly names: readonly string[]; readonly oldMembers: readonly StoredMember[] },
  signal: AbortSignal,
): Promise<PlannedTarget[]> {
  return Promise.all(
    [...initialCluster].map(async ([member, urls]) => {
      const target = targetsOf([member])[0]!;
      const own = platform.local?.find((each) => each.member === member);
      const here =
        names.includes(member) || own !== undefined || (await resolvesToThisHost(urls[0]!, { signal, timeoutMs: DNS_TIMEOUT_MS }));
      // If the peer URLs have changed, the old client URLs are no longer valid either.
      const clientUrls = oldMembers.find(({ name, peerUrls }) => name === member && haveSameUrls(peerUrls, urls))?.clientUrls;
      const { dataDir, inside } = own ?? platform;
      return {
        ...target,
        here,
        clientUrls: clientUrls?.length === 0 ? undefined : clientUrls,
        occupied: here ? await isOccupied(target.dataDir) : undefined,
        ...(inside !== undefined && dataDir === target.dataDir ? { inside } : {}),
      };
    }),
  );
}

/** @returns undefined for a directory that cannot be read, which may well hold data */
function isOccupied(directory: string): Promise<boolean | undefined> {
  return readdir(directory).then(
    (names) => names.some((name) => name !== 'lost+found'),
    ({ code }: NodeJS.ErrnoException) => (code === 'ENOENT' ? false : undefined),
  );
}
