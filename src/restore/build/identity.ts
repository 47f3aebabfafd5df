/**
 * Computes the new member IDs and cluster ID from the peer URLs and the token. Restores on several hosts therefore form
 * one cluster without coordination, and its IDs differ from those of the old cluster.
 *
 * Sources: etcd client/pkg/types (urls.go, urlsmap.go), server/etcdserver/api/membership (member.go computeMemberID,
 * cluster.go genID), unchanged from 3.4 to 3.7.
 */
import { createHash } from 'node:crypto';
import { usageError } from '../../errors.ts';
import { byBytes, parsePeerUrl } from '../../etcd/cluster/peer-urls.ts';
import type { NewMember } from '../../etcd/types.ts';
import { DEFAULT_REVISION_BUMP } from './database/revision-bump.ts';
import type { Content, NewCluster } from './types.ts';

const SUFFIX_LENGTH = 16;

/** Raise this in a release that builds other data or another raft log from the same source and flags. */
const BUILD_FORMAT = 4;

/** Sorted peer URLs by member name. */
export type InitialCluster = ReadonlyMap<string, readonly string[]>;

export interface TokenParts {
  /** See `RestoreSource.identity`. */
  readonly identity: string;
  readonly initialCluster: InitialCluster;
  /** Starts at 1. A new attempt creates a cluster that ignores the members of earlier attempts. */
  readonly attempt: number;
  /** Members with different content must not form one cluster. */
  readonly content: Content;
}

/**
 * Parses `--initial-cluster` as etcd does: comma-separated `name=url` pairs. A name is repeated for each of its URLs.
 * Also accepts what templates produce: line breaks, a trailing comma and duplicate pairs.
 * @throws WardenError `usage` if etcd would reject the text, or two members share a URL
 */
export function parseInitialCluster(text: string): InitialCluster {
  const members = new Map<string, string[]>();
  const parts = text.split(/[,\r\n]+/).map((each) => each.trim());
  for (const part of new Set(parts.length > 1 ? parts.filter((each) => each !== '') : parts)) {
    const at = part.indexOf('=');
    const name = part.slice(0, Math.max(at, 0)).trim();
    if (at < 0 || name === '')
      throw usageError(
        `${JSON.stringify(part)} in the initial cluster is not NAME=URL`,
        'use the form m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380',
      );
    refuseControlCharacters(name, 'the member name');
    members.set(name, [...(members.get(name) ?? []), parsePeerUrl(part.slice(at + 1), name)]);
  }
  const owners = new Map<string, string>();
  for (const [name, urls] of members) {
    urls.sort(byBytes);
    for (const url of urls) {
      const owner = owners.get(url);
      if (owner !== undefined)
        throw usageError(
          owner === name ? `member ${name} has the peer URL ${url} twice` : `members ${owner} and ${name} have the same peer URL ${url}`,
          'give each member its own peer URLs',
        );
      owners.set(url, name);
    }
  }
  return members;
}

export function initialClusterOf({ members }: NewCluster): string {
  return formatInitialCluster(new Map(members.map(({ name, peerUrls }) => [name, peerUrls])));
}

/** Sorts by name and URL, so that the order of the input does not matter. */
export function formatInitialCluster(members: InitialCluster): string {
  return [...members]
    .toSorted(([a], [b]) => byBytes(a, b))
    .flatMap(([name, urls]) => urls.map((url) => `${name}=${url}`))
    .join(',');
}

export function deriveToken({ identity, initialCluster, attempt, content }: TokenParts): string {
  const parts = ['etcd-warden restore', BUILD_FORMAT, identity, formatInitialCluster(initialCluster), attempt, ...contentParts(content)];
  return `restore-${createHash('sha256').update(JSON.stringify(parts)).digest('hex').slice(0, 24)}`;
}

/**
 * Adds a digest of the data to the operator's token, because the same flags can build different data on each host.
 * A single member has no peer to differ from, and keeps the IDs that etcdutl computes.
 */
export function extendGivenToken(token: string, parts: TokenParts): string {
  return parts.initialCluster.size === 1 ? token : `${token}-${deriveToken(parts).slice(-SUFFIX_LENGTH)}`;
}

export function newCluster(initialCluster: InitialCluster, token: string): NewCluster {
  const members = [...initialCluster]
    .map(([name, peerUrls]): NewMember => ({ name, peerUrls, id: idOf([...peerUrls, token].join('')) }))
    .toSorted((a, b) => (a.id < b.id ? -1 : 1));
  return { token, clusterId: clusterIdOf(members), members };
}

/** @param members those with which the cluster has started, sorted by ID */
export function clusterIdOf(members: readonly Pick<NewMember, 'id'>[]): bigint {
  const ids = Buffer.alloc(8 * members.length);
  members.forEach(({ id }, index) => ids.writeBigUInt64BE(id, 8 * index));
  return idOf(ids);
}

function idOf(data: string | Buffer): bigint {
  return createHash('sha1').update(data).digest().readBigUInt64BE(0);
}

/**
 * `defragmented` and `dropsBumpedHistory` are omitted, because they change no data that a client can read. The start of
 * the raft log follows from the source and the bump. Only `recover` keeps a raft index, and its token is random.
 */
function contentParts({ revision, only, without, bump, leaderKeys }: Content): string[] {
  const prefixes = (name: string, list: readonly Buffer[]): string[] => {
    const hex = list.map((each) => each.toString('hex')).toSorted(byBytes);
    return hex.length === 0 ? [] : [`${name}=${hex.join()}`];
  };
  return [
    ...(revision === undefined ? [] : [`revision=${revision}`]),
    ...prefixes('only', only),
    ...prefixes('without', without),
    `bump=${bumpPart(bump)}`,
    ...(leaderKeys === 'omit' ? ['no-leader-keys'] : []),
  ];
}

function bumpPart(bump: Content['bump']): string {
  if (bump === 'auto') return String(DEFAULT_REVISION_BUMP);
  return typeof bump === 'object' ? String(bump.by) : bump;
}

/** A plan prints the text in command lines that operators run, so the text must not be able to add a line. */
export function refuseControlCharacters(text: string, what: string): void {
  if (!/[\p{Cc}\u2028\u2029]/u.test(text)) return;
  throw usageError(
    `${what} ${JSON.stringify(text)} contains control characters, which could inject a line into a plan`,
    'use a name without them; --initial-cluster sets the member names of the new cluster',
  );
}
