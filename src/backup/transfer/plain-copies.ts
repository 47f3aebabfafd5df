/** Keeps plain backups and change log segments from being copied for a cluster that encrypts, and says what stays behind. */
import { withoutBan } from '../../catalog/plain-data.ts';
import { isEncrypted } from '../../catalog/safeguards.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import type { ClusterChanges } from '../../changes/cluster-changes.ts';
import { pendingSegmentsFor } from '../../changes/pending-segments.ts';
import { count, listText } from '../../util/words.ts';
import { command } from '../../util/quote.ts';

/** The plain data that a store lacks, and does not get. */
export interface SkippedPlainData {
  readonly to: string;
  /** The IDs, oldest first. */
  readonly backups: readonly string[];
  readonly segments: number;
}

/**
 * @param wanted the backups that the store would get if plain data were allowed
 * @returns undefined if nothing is skipped
 */
export function skippedPlainDataOf(
  { catalog, changes, to }: { readonly catalog: Catalog; readonly changes: ClusterChanges | undefined; readonly to: string },
  wanted: readonly Backup[],
  nowMs: number,
): SkippedPlainData | undefined {
  if (catalog.plainDataBan === undefined) return undefined;
  const backups = wanted.filter((backup) => !isEncrypted(backup)).map(({ id }) => id);
  const segments = pendingSegmentsFor(withoutBan(catalog), changes, to, nowMs).filter(({ encrypted }) => !encrypted).length;
  return backups.length + segments === 0 ? undefined : { to, backups, segments };
}

const MAX_IDS_SHOWN = 5;

export function skippedPlainDataText({ to, backups, segments }: SkippedPlainData): string {
  const earlier = backups.length > MAX_IDS_SHOWN ? [count(backups.length - MAX_IDS_SHOWN, 'earlier backup')] : [];
  const changeLog = segments > 0 ? [count(segments, 'change log segment')] : [];
  const skipped = listText([...backups.slice(-MAX_IDS_SHOWN), ...earlier, ...changeLog]);
  const copy = command('etcd-warden', 'copy', '--missing', '--to', to, '--accept-less-protection');
  return `the cluster encrypts its backups, so store ${to} does not get the unencrypted ${skipped}. To copy them anyway, run \`${copy}\``;
}
