/**
 * Decides whether the default bump is enough, and whether it may end the history. Pure.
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

export type KnownRevision = {
  /** Names the evidence in a message. */
  readonly place: string;
  readonly revision: bigint;
  /** In hex. Undefined if it cannot be read. */
  readonly clusterId: string | undefined;
} & (
  | { readonly kind: 'data' | 'replaced' }
  /** A restore has built this revision. Nothing says whether it was started. */
  | { readonly kind: 'record'; readonly peerUrls: readonly string[] }
);

export interface HigherBump {
  readonly by: bigint;
  readonly reason: string;
}

const HALF_BUMP = DEFAULT_REVISION_BUMP / 2n;

/**
 * @param source the revision of the restored data
 * @param cluster the cluster that the default bump would create
 * @returns undefined if the default bump is enough
 */
export function findHigherBump(known: readonly KnownRevision[], source: bigint, cluster: NewCluster): HigherBump | undefined {
  const target = source + DEFAULT_REVISION_BUMP;
  const evidence = evidenceAgainst(known, target, cluster);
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
  return known.reduce((highest, { revision }) => maxOf(highest, revision), 0n);
}

function evidenceAgainst(known: readonly KnownRevision[], target: bigint, { clusterId, members }: NewCluster): KnownRevision[] {
  const isSameRestore = (each: KnownRevision): boolean => each.clusterId === hex(clusterId);
  const isUnwritten = (each: KnownRevision): boolean => each.kind === 'replaced' && isSameRestore(each) && each.revision === target;
  // A record of this same restore comes from another host, or from a run whose data is still untouched.
  const isOwnRecordExplained = members.length > 1 || known.some(isUnwritten);
  const peerUrls = new Set(members.flatMap((member) => member.peerUrls));
  return known.filter((each) => {
    if (each.kind !== 'record') return !isUnwritten(each);
    if (isSameRestore(each)) return !isOwnRecordExplained;
    // A restore at other addresses has built a clone, which has its own clients.
    return members.length === 1 || each.peerUrls.some((url) => peerUrls.has(url));
  });
}

export function refuseDefaultBump({ by, reason }: HigherBump, source: bigint): WardenError {
  return refused(
    `the default bump leads to revision ${source + DEFAULT_REVISION_BUMP}, but ${reason}, so watchers could miss writes`,
    `add \`--bump-revision ${by}\` to the \`restore\` of every host, also of those that are done`,
  );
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
