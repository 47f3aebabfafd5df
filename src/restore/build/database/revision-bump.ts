/** Decides whether a restore bumps the revisions, and to which value. Pure. */
import { refused, usageError } from '../../../errors.ts';
import { BUMP_DETECTION_GAP } from '../../../mvcc/head.ts';
import type { Content } from '../types.ts';

/**
 * The value that the etcd documentation gives: one week at 1500 writes per second. The restored cluster
 * must start above every revision that a client has seen in the old cluster.
 */
export const DEFAULT_REVISION_BUMP = 1_000_000_000n;

/** etcd counts revisions in an int64. */
const MAX_REVISION = 2n ** 63n - 1n;

/**
 * @param kubernetes whether the new database contains Kubernetes keys
 * @returns undefined if the revision stays unchanged
 */
export function bumpedRevision(revision: bigint, { bump }: Content, kubernetes: boolean): bigint | undefined {
  if (bump === 'none' || (bump === 'if-kubernetes' && !kubernetes)) return undefined;
  const by = typeof bump === 'object' ? bump.by : DEFAULT_REVISION_BUMP;
  if (by < 1n) throw usageError(`revisions cannot be bumped by ${by}`, 'bump them by 1 or more');
  if (revision + by > MAX_REVISION)
    throw refused(
      `revision ${revision} bumped by ${by} is beyond ${MAX_REVISION}, the highest revision that etcd supports`,
      'use a smaller bump, or disable it with `--no-bump`',
    );
  return revision + by;
}

/**
 * Whether the new database must omit superseded records. Usually they can stay: they count as compacted, and the next
 * compaction removes them. But after a small bump, readers of the file would conclude that a real compaction took place
 * (mvcc/head.ts).
 */
export function mustCompact({ bump, dropsBumpedHistory = false }: Content): boolean {
  if (bump === 'none') return false;
  return dropsBumpedHistory || (typeof bump === 'object' && bump.by < BUMP_DETECTION_GAP);
}
