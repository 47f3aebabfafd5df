/** Finds the backups that a store lacks, and the plain ones that it must not get. */
import { hasCompleteCopy, isIntendedFor, isRetiredOn, sourcesOf } from '../../catalog/copies.ts';
import { idOfManifest } from '../../catalog/unsigned.ts';
import { mayBeCopied, withoutBan } from '../../catalog/plain-data.ts';
import { wantedOn } from '../../catalog/retention-view.ts';
import { isEncrypted } from '../../catalog/safeguards.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import type { ClusterChanges } from '../../changes/cluster-changes.ts';
import { pendingSegmentsFor } from '../../changes/pending-segments.ts';
import type { RetentionConfig } from '../../config/types.ts';
import { command } from '../../util/quote.ts';
import { count, listText } from '../../util/words.ts';
import { lacksFiles } from '../files/copy.ts';

/** Leaves out the backups that the store has archived or would expire again, and plain ones that it must not get. */
export function missingOn(catalog: Catalog, store: string): Backup[] {
  const allowed = catalog.backups.filter((backup) => mayBeCopied(catalog, isEncrypted(backup)));
  return allowed.filter((backup) => !isPresent(backup, store) && sourcesOf(backup).length > 0 && !isRetiredOn(catalog, store, backup.id));
}

/** A backup that the catalog leaves out, because its manifest is unreadable, untrusted or too new in every store. */
export interface UnusableManifest {
  readonly id: string;
  readonly stores: readonly string[];
  readonly detail: string;
}

export function unusableManifestsOf({ backups, anomalies }: Catalog): UnusableManifest[] {
  const listed = new Set(backups.map(({ id }) => id));
  const byId = Map.groupBy(anomalies, ({ key }) => idOfManifest(key));
  return [...byId].flatMap(([id, found]) =>
    id === undefined || listed.has(id) ? [] : { id, stores: found.map(({ store }) => store), detail: found[0]!.detail },
  );
}

/** Whether the store has a complete, undamaged copy of the backup, including its extra files. */
export function isPresent(backup: Backup, store: string): boolean {
  return hasCompleteCopy(backup, store) && !hasDamagedBytes(backup, store) && !lacksFiles(backup, store);
}

/** Damage that only the `proved` level detects is inside the snapshot, so every copy has it. */
export function hasDamagedBytes({ copies }: Backup, store: string): boolean {
  const check = copies.find((copy) => copy.store === store)?.check;
  return check?.outcome === 'failed' && check.level !== 'proved';
}

/**
 * Returns the missing backups that are meant for this store and that its retention would keep. Otherwise prune
 * and copy would undo each other's work forever. A store that was not listed lacks every backup.
 */
export function pendingCopiesFor(catalog: Catalog, store: string, policy: RetentionConfig): Backup[] {
  const missing = missingOn(catalog, store).filter(
    (backup) => isBaseFor(backup, store) || (isIntendedFor(backup, store) && backup.pruned?.includes(store) !== true),
  );
  if (missing.length === 0) return [];
  const wanted = wantedOn(catalog, store, policy);
  return missing.filter((backup) => wanted.has(backup.id) || isBaseFor(backup, store));
}

function isBaseFor({ baseFor = [], nextBaseFor = [] }: Backup, store: string): boolean {
  return baseFor.includes(store) || nextBaseFor.includes(store);
}

/** Returns the missing backups that the store would keep, but that were taken without it, such as before it was added. */
export function unintendedCopiesFor(catalog: Catalog, store: string, policy: RetentionConfig): Backup[] {
  const missing = missingOn(catalog, store).filter((backup) => !isIntendedFor(backup, store));
  if (missing.length === 0) return [];
  const wanted = wantedOn(catalog, store, policy, { unintended: true });
  return missing.filter(({ id }) => wanted.has(id));
}

// Keeps plain backups and change log segments from being copied for a cluster that encrypts, and says what stays behind.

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
