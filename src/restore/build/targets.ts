/** Decides which members of the new cluster this host restores, and to which directories. Pure. */
import { basename, dirname, join, resolve } from 'node:path';
import { usageError } from '../../errors.ts';
import { parsePeerUrls } from '../../etcd/cluster/peer-urls.ts';
import type { MemberAddresses } from '../../etcd/cluster/address-probes.ts';
import { command } from '../../util/quote.ts';
import { compareNames } from '../../util/values.ts';
import { type InitialCluster, parseInitialCluster, refuseControlCharacters } from './identity.ts';
import type { BuildTarget } from './types.ts';

export interface MemberOptions {
  readonly initialCluster: string | undefined;
  /** `--initial-cluster` was given without a value, as from an unset environment variable. */
  readonly isFlagEmpty?: true;
  /** The values of `--member`. May be `all`, and may be empty if the cluster has only one member. */
  readonly members: readonly string[];
  /** `--initial-advertise-peer-urls` of the restored member. */
  readonly advertised: string | undefined;
}

export interface ResolvedMembers {
  readonly initialCluster: InitialCluster;
  /** Members that are restored on this host. */
  readonly names: readonly string[];
}

/**
 * Fills in the members of the backup for a plan, because after a loss most users want the same cluster on the same
 * hosts.
 * @returns undefined if the user specified the members, or the members of the backup cannot be used
 */
export function membersFromBackup(options: MemberOptions, oldMembers: readonly MemberAddresses[]): MemberOptions | undefined {
  if (options.initialCluster !== undefined || options.advertised !== undefined) return undefined;
  for (const { name } of votersIn(oldMembers)) refuseControlCharacters(name, 'in the backup, the member name');
  const initialCluster = previousInitialCluster(oldMembers);
  return initialCluster === undefined ? undefined : { ...options, initialCluster };
}

export function previousInitialCluster(oldMembers: readonly MemberAddresses[]): string | undefined {
  const voters = votersIn(oldMembers);
  const usable = voters.length > 0 && voters.every(({ name, peerUrls }) => name !== '' && !/[=,]/.test(name) && peerUrls.length > 0);
  if (!usable || new Set(voters.map(({ name }) => name)).size < voters.length) return undefined;
  return voters.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`)).join(',');
}

/** Without `--initial-cluster`, `all` would be a single new member, although the user expects the members of the backup. */
export function requireNamedMembers({ initialCluster, members }: MemberOptions, oldMembers: readonly MemberAddresses[]): void {
  const voters = votersIn(oldMembers).length;
  if (initialCluster !== undefined || voters < 2 || !members.includes('all')) return;
  throw usageError(
    `--member all needs --initial-cluster: the backup is from a cluster of ${voters} members, and their new addresses are unknown`,
    previousAddressesHint(oldMembers),
  );
}

/** Each host of a runbook would otherwise restore a healthy cluster of its own. */
export function refuseEmptyInitialCluster({ initialCluster, isFlagEmpty }: MemberOptions, oldMembers: readonly MemberAddresses[]): void {
  const voters = votersIn(oldMembers).length;
  if (isFlagEmpty !== true || initialCluster !== undefined || voters < 2) return;
  throw usageError(
    `--initial-cluster is empty, but the backup is from a cluster of ${voters} members: each host would become a separate cluster`,
    `check whether the environment variable is set. For a cluster of one member, omit the flag; ${previousAddressesHint(oldMembers)}`,
  );
}

function previousAddressesHint(oldMembers: readonly MemberAddresses[]): string {
  return `to keep the previous addresses, use: ${command('--initial-cluster', previousInitialCluster(oldMembers) ?? 'm1=http://10.0.0.1:2380,m2=...')}`;
}

/** Sorts by name, with m2 before m10. */
function votersIn(members: readonly MemberAddresses[]): MemberAddresses[] {
  return members.filter(({ isLearner }) => !isLearner).toSorted((a, b) => compareNames(a.name, b.name));
}

/** Warns when a cluster of several members would come back with only one, which is rarely intended. */
export function fewerMembersNotes({ initialCluster }: ResolvedMembers, oldMembers: readonly MemberAddresses[]): string[] {
  const voters = votersIn(oldMembers);
  if (initialCluster.size > 1 || voters.length < 2) return [];
  return [
    `the old cluster had ${voters.length} members (${voters.map(({ name }) => name || 'an unnamed member').join(', ')}), but the new cluster has only one: to restore all members, list them with --initial-cluster`,
  ];
}

export const PLACEHOLDER = '{member}';

/**
 * Member directories often differ only in the member name. A directory called `etcd` is usually named after the
 * product, not the member.
 */
export function patternOf(path: string, member: string): string {
  const directory = basename(path);
  const isNamed = member !== 'etcd' && [member, `${member}.etcd`, `etcd-${member}`].includes(directory);
  return isNamed
    ? join(
        dirname(path),
        directory.replace(member, () => PLACEHOLDER),
      )
    : path;
}

/** The defaults of etcd and etcdutl. */
export const DEFAULT_NAME = 'default';
export const DEFAULT_PEER_URL = 'http://localhost:2380';

/** Without `--initial-cluster` the cluster has one member, at localhost. */
export function resolveMembers(options: MemberOptions): ResolvedMembers {
  const { advertised } = options;
  const given = [...new Set(options.members.flatMap((names) => names.split(/[,\r\n]+/)).flatMap((name) => name.trim() || []))];
  const only = given.length === 1 && given[0] !== 'all' ? given[0]! : DEFAULT_NAME;
  const peerUrls = (advertised ?? DEFAULT_PEER_URL).split(/[\s,]+/).filter(Boolean);
  const initialCluster = parseInitialCluster(options.initialCluster ?? peerUrls.map((url) => `${only}=${url}`).join(','));
  const all = [...initialCluster.keys()];
  // A member can be called `all` too.
  const isEveryMember = given.includes('all') && !initialCluster.has('all');
  const names = isEveryMember || (given.length === 0 && all.length === 1) ? all : given;
  const unknown = names.find((name) => !initialCluster.has(name));
  if (unknown !== undefined)
    throw usageError(
      `the initial cluster has no member ${JSON.stringify(unknown)}`,
      `its members are ${all.join(', ')}: --member takes the name before the \`=\` in --initial-cluster`,
    );
  if (advertised !== undefined && names.length > 0) requireAdvertised(initialCluster, names, advertised);
  return { initialCluster, names };
}

/** A restore must know which members to build on this host. A plan need not, because it describes all members. */
export function requireLocalMember({ initialCluster, names }: ResolvedMembers): void {
  if (names.length > 0) return;
  const all = [...initialCluster.keys()];
  throw usageError(
    `no member was specified, and the cluster has ${all.length} members`,
    `give --member with one of ${all.join(', ')}, or with \`all\`; --plan prints the commands for each host`,
  );
}

/** etcdutl also rejects this. With different URLs, the member would get a different ID than the other members expect. */
function requireAdvertised(initialCluster: InitialCluster, names: readonly string[], advertised: string): void {
  const [name = '', ...more] = names;
  if (more.length > 0)
    throw usageError(
      '--initial-advertise-peer-urls cannot be used for several members',
      'omit it: --initial-cluster already contains the peer URLs',
    );
  const [advertisedUrls, listed] = [parsePeerUrls(advertised, name).join(','), initialCluster.get(name)?.join(',')];
  if (advertisedUrls !== listed)
    throw usageError(
      `member ${name} has the peer URLs ${listed} in --initial-cluster, but ${advertisedUrls} in --initial-advertise-peer-urls`,
      'give the same URLs in both: the member IDs are computed from them',
    );
}

/** @param patternsFor returns paths that may contain `{member}` */
export function resolveTargets(
  names: readonly string[],
  patternsFor: (member: string) => Omit<BuildTarget, 'member'>,
  directory: string,
): BuildTarget[] {
  const expandPath = (pattern: string, member: string): string => {
    if (pattern.includes(PLACEHOLDER)) refusePathTraversal(member, pattern);
    return resolve(
      directory,
      pattern.replaceAll(PLACEHOLDER, () => member),
    );
  };
  const targets = names.map((member) => {
    const { dataDir, walDir } = patternsFor(member);
    return { member, dataDir: expandPath(dataDir, member), walDir: walDir === undefined ? undefined : expandPath(walDir, member) };
  });
  const owners = new Map<string, string>();
  for (const { member, dataDir: data, walDir: wal } of targets)
    for (const path of wal === undefined ? [data] : [data, wal]) {
      const owner = owners.get(path);
      if (owner !== undefined)
        throw usageError(
          owner === member
            ? `${path} is both the data directory and the WAL directory`
            : `members ${owner} and ${member} have the same directory, ${path}`,
          owner === member
            ? 'omit --wal-dir: the WAL is then in the data directory'
            : `put the member's name into the path: --data-dir /var/lib/etcd-${PLACEHOLDER}`,
        );
      owners.set(path, member);
    }
  return targets;
}

/** A member name such as `../victim` would point the path to a different directory. */
function refusePathTraversal(member: string, pattern: string): void {
  if (!member.includes('/') && member !== '.' && member !== '..') return;
  throw usageError(
    `the member name ${JSON.stringify(member)} cannot be used in the path ${pattern}, because it would point to a different directory`,
    `restore this member alone, with --data-dir and a path without ${PLACEHOLDER}`,
  );
}
