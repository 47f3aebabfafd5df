/**
 * Decides whether a cluster has run, whether a bump is enough, and whether it may end the history. Pure.
 *
 * A backup at revision 100 is restored to 1 000 000 100, and clients write up to 1 000 000 150. With the default bump, a
 * second restore of that backup would start below what they have seen.
 */
import { refused, type WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import { maxOf } from '../../util/values.ts';
import { hasPrefixes } from '../build/database/records.ts';
import { DEFAULT_REVISION_BUMP } from '../build/database/revision-bump.ts';
import type { Content, NewCluster } from '../build/types.ts';
import type { DataVersion } from '../disk-clusters.ts';

export type KnownRevision = {
  /** Names the evidence in a message. */
  readonly place: string;
  readonly revision: bigint | undefined;
  /** In hex. */
  readonly clusterId: string;
} & (
  | { readonly kind: 'data' }
  /** `isOfPeer`: another member on this host has it, and the restore does not replace it. */
  | ({ readonly kind: 'disk'; readonly members: number; readonly isOfPeer?: boolean } & Pick<DataVersion, 'hasRun' | 'isRecent'>)
  /** A restore has built this revision from `source`. Nothing says whether it was started. */
  | { readonly kind: 'record'; readonly peerUrls: readonly string[]; readonly source: bigint; readonly timeMs: number }
);

/** Returns what shows that this cluster has run. A single member may repeat a given token, because no other member can return. */
export function findRun(known: readonly KnownRevision[], cluster: NewCluster, isTokenGiven = false): KnownRevision | undefined {
  const runs = known.filter((each) => each.clusterId === hex(cluster.clusterId) && showsRun(each));
  const mayRepeat = isTokenGiven && cluster.members.length === 1;
  return mayRepeat ? runs.find((each) => each.kind === 'disk' && each.members > 1) : runs[0];
}

function showsRun(known: KnownRevision): boolean {
  return known.kind === 'disk' ? known.hasRun : known.kind === 'data';
}

export interface HigherBump {
  readonly by: bigint;
  readonly reason: string;
}

const HALF_BUMP = DEFAULT_REVISION_BUMP / 2n;

/**
 * @param source the revision of the restored data
 * @param cluster the cluster that the bump would create
 * @returns undefined if the bump is enough
 */
export function findHigherBump(
  known: readonly KnownRevision[],
  source: bigint,
  cluster: NewCluster,
  by = DEFAULT_REVISION_BUMP,
): HigherBump | undefined {
  const target = source + by;
  const evidence = known.filter((each) => (each.kind === 'record' ? mayHaveRun(each, known, cluster) : showsRun(each)));
  const seen = highestOf(evidence);
  const isSingle = cluster.members.length === 1;
  // The cluster has probably written beyond the evidence. For a single member, a wide margin costs no flag.
  const limit = isSingle ? target - HALF_BUMP : target;
  const highest = evidence.find(({ revision }) => revision === seen);
  if (highest === undefined || seen < limit) return undefined;

  const exact = bumpAbove(seen, source);
  // The hosts see different evidence, and should still print the same number.
  const rounded = ((exact + HALF_BUMP) / DEFAULT_REVISION_BUMP) * DEFAULT_REVISION_BUMP;
  const reason = `${highest.place} ${highest.kind === 'record' ? 'has already built' : 'has reached'} revision ${seen}`;
  return { by: isSingle ? exact : rounded, reason };
}

/** Returns the bump that starts a cluster the default distance above a revision that clients have seen. */
export function bumpAbove(seen: bigint, source: bigint): bigint {
  return DEFAULT_REVISION_BUMP + maxOf(seen, source) - source;
}

export function highestOf(known: readonly KnownRevision[]): bigint {
  return known.reduce((highest, { revision = 0n }) => maxOf(highest, revision), 0n);
}

function mayHaveRun(
  record: KnownRevision & { kind: 'record' },
  known: readonly KnownRevision[],
  { clusterId, members }: NewCluster,
): boolean {
  const disks = known.filter((each) => each.kind === 'disk').filter(({ isRecent }) => isRecent);
  const isUnstarted = disks.some((disk) => disk.clusterId === record.clusterId && !disk.hasRun);
  const isSameRestore = record.clusterId === hex(clusterId);
  // A higher bump costs a single member no flag.
  if (members.length === 1) return !(isSameRestore && isUnstarted);

  // A record of this same restore comes from another host. A restore at other addresses has built a clone with its own clients.
  const hasSameAddress = members.some(({ peerUrls }) => peerUrls.some((url) => record.peerUrls.includes(url)));
  if (isSameRestore || !hasSameAddress) return false;
  // An etcd that has started empty after the loss of its disk is below the restored revision.
  const hasEarlierData = disks.some(
    ({ hasRun, clusterId: id, revision = record.source }) => hasRun && id !== record.clusterId && revision >= record.source,
  );
  return !isUnstarted && !hasEarlierData;
}

/**
 * For a cluster with `compaction: off`: refuses a default that would end its history.
 * @param by the bump that the default would make
 */
export function refuseEndOfHistory(content: Content, by: bigint): WardenError | undefined {
  // The operator's prefixes end the history in any case.
  if (hasPrefixes(content)) return undefined;
  const omitsLeaderKeys = content.leaderKeys === 'omit';
  const isBumped = content.bump === 'auto';
  if (!isBumped && !(omitsLeaderKeys && content.bump === 'none')) return undefined;

  const keep = [...(isBumped ? ['--no-bump'] : []), ...(omitsLeaderKeys ? ['--keep-leader-keys'] : [])].join(' ');
  const end = isBumped ? `add \`--bump-revision ${by}\`` : `replace --no-bump with \`--bump-revision ${by}\``;
  const leaderRisk = omitsLeaderKeys ? '. A former leader then regains its lock' : '';
  return refused(
    `maintenance.compaction is off, but ${isBumped ? 'the revision bump' : 'omitting the leader keys'} would make all older revisions unreadable`,
    `to give up the history, ${end}. To keep it, add \`${keep}\`, and restart every client that watches or caches keys${leaderRisk}`,
  );
}
