/** Decides whether clients that log in with a password go on after a restore without a restart. Pure. */
import { hex } from '../../etcd/ids.ts';
import { startsAboveOldLogs } from '../../mvcc/raft-index.ts';
import { maxOf } from '../../util/values.ts';
import { DEFAULT_REVISION_BUMP } from '../build/database/revision-bump.ts';
import type { BuildRequest } from '../build/types.ts';
import { highestOf, type KnownRevision } from './bump.ts';
import type { PreparedRestore } from './types.ts';

export interface PlannedBuild extends Pick<BuildRequest, 'cluster'> {
  readonly bump: BuildRequest['content']['bump'];
  /** The revision of the source. */
  readonly revision: bigint;
  /** Undefined if that is unknown. */
  readonly auth: boolean | undefined;
  readonly isTokenGiven: boolean;
}

/**
 * Whether the restored data has authentication. The database of a member may lack an `auth enable` that its WAL has.
 * @returns undefined if that is unknown
 */
export function hasAuthentication({ logins, summary }: Pick<PreparedRestore, 'logins' | 'summary'>): boolean | undefined {
  return logins?.isEnabled ?? summary?.auth;
}

/** Whether the new cluster rejects every old login token at once, so that its client logs in again. */
export function rejectsOldTokens({ cluster, bump, revision, auth, isTokenGiven }: PlannedBuild, known: readonly KnownRevision[]): boolean {
  if (auth !== true || bump === 'none' || bump === 'if-kubernetes') return false;
  // Patroni ignores an etcd with a known cluster ID and a lower raft term.
  const mayRepeatClusterId = isTokenGiven && cluster.members.length === 1;
  if (mayRepeatClusterId) return false;
  // The other hosts of this restore already show the new revision.
  const earlier = known.filter(({ clusterId }) => clusterId !== hex(cluster.clusterId));
  const by = bump === 'auto' ? DEFAULT_REVISION_BUMP : bump.by;
  return startsAboveOldLogs(revision + by, maxOf(revision, highestOf(earlier)));
}
