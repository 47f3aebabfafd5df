/**
 * Removes this cluster's objects that a crash left behind, once they are older than the grace period. The catalog
 * reports other unexpected objects in `oddities`.
 */
import { type ParsedKey, parseKey } from '../../format/object-keys.ts';
import { timeOfId } from '../../format/ids.ts';
import type { Store, SweepReport } from '../../store/types.ts';
import { hasFilesForOthers, sourcesOf } from '../copies.ts';
import { isPublished, checkRemoval } from './removal-guard.ts';
import { recoverHeldManifest } from './manifest-recovery.ts';
import { deleteAll, type KeptObject } from './remove.ts';
import type { Backup, Catalog } from '../types.ts';

export interface SweepClusterOptions {
  /** The catalog of all the cluster's stores, because a check is orphaned only if no store has its backup. */
  readonly catalog: Catalog;
  /** All open stores of the cluster, because any of them may have a hold. */
  readonly stores: readonly Store[];
  /** A more recent leftover may belong to a backup that another process is still taking or copying. */
  readonly graceMs: number;
  readonly now: Date;
  readonly signal: AbortSignal;
  /** Whether the retention rules would keep a backup from this time. By default, none is kept. */
  readonly isWanted?: ((id: string) => boolean) | undefined;
  /** The catalog lacks a store of the cluster, which may keep the backup that host files belong to. */
  readonly keepFiles?: boolean;
}

export interface SweepResult {
  readonly removed: readonly string[];
  readonly kept: readonly KeptObject[];
  /** Held backups that are visible again because their manifest was put back. */
  readonly restored: readonly string[];
  /** Temporary files and incomplete uploads. */
  readonly store: SweepReport;
}

export async function sweepCluster(store: Store, options: SweepClusterOptions): Promise<SweepResult> {
  const { catalog, stores, graceMs, now, signal, isWanted, keepFiles = false } = options;
  const before = now.getTime() - graceMs;
  const isOld = (modified: Date, timeMs: number): boolean => modified.getTime() < before && timeMs < before;
  const alive = idsElsewhere(catalog, store.name);
  const removed: string[] = [];
  const kept: KeptObject[] = [];
  const restored: string[] = [];
  async function remove(key: string): Promise<void> {
    const result = await deleteAll(store, [key], signal);
    removed.push(...result.removed);
    kept.push(...result.kept);
  }

  const leftovers = catalog.leftovers
    .filter((each) => each.store === store.name)
    .map(({ key, modified }) => ({ key, modified, parsed: parseKey(key) }));
  const reachable = stores.filter(({ name }) => !catalog.unreachable.some((each) => each.store === name));
  const newer = newestVerified(catalog, store.name, now.getTime());
  const published = previouslyPublished(leftovers.flatMap(({ parsed }) => parsed ?? []));
  const filesInUse = new Set(
    catalog.backups.filter((backup) => hasFilesForOthers(backup, store.name, sourcesOf(backup))).map(({ id }) => id),
  );
  for (const { key, modified, parsed } of leftovers) {
    if (parsed?.type !== 'data' && parsed?.type !== 'index' && parsed?.type !== 'files') continue;
    const { id } = parsed;
    if (parsed.type === 'files' && (keepFiles || filesInUse.has(id))) continue;
    const timeMs = timeOfId(id)!;
    const request = { cluster: catalog.cluster, id, stores: reachable, newer: newer?.id, signal };
    if (parsed.type === 'data' && (await recoverHeldManifest(store, request, now))) restored.push(id);
    // An operator may have deleted the manifest by mistake, so the data stays until the store has a newer verified
    // backup, and for as long as the rules would keep it. Checking for the manifest again catches a slow backup that
    // was published after the listing.
    const isOrphaned =
      isOld(modified, timeMs) &&
      newer !== undefined &&
      timeMs < newer.timeMs &&
      !(published.has(id) && isWanted?.(id) === true) &&
      // An unreachable store may have a hold.
      catalog.unreachable.length === 0 &&
      !(await isPublished(store, catalog.cluster, id, signal)) &&
      (await checkRemoval(store, request)) === undefined;
    if (isOrphaned) await remove(key);
    else alive.add(id);
  }
  // An unreachable store may have the backup that a check belongs to.
  for (const { key, modified, parsed } of catalog.unreachable.length === 0 ? leftovers : [])
    if (parsed?.type === 'check' && isOld(modified, parsed.timeMs) && !alive.has(parsed.id)) await remove(key);
  return { removed, kept, restored, store: await store.sweep({ olderThanMs: graceMs, now, signal }) };
}

function newestVerified({ backups }: Catalog, store: string, nowMs: number): Backup | undefined {
  // A backup from a clock that was ahead would make everything else seem older.
  return backups.findLast(
    ({ copies, doubt, timeMs }) => copies.some((copy) => copy.store === store && copy.verified) && doubt === undefined && timeMs <= nowMs,
  );
}

/**
 * Returns the backups whose data once had a manifest, as shown by an index or a check, which are written after the
 * manifest. A backup that was killed has neither.
 */
function previouslyPublished(leftovers: readonly ParsedKey[]): ReadonlySet<string> {
  const idsOf = (...types: readonly ParsedKey['type'][]): Set<string> =>
    new Set(leftovers.flatMap((parsed) => ('id' in parsed && types.includes(parsed.type) ? [parsed.id] : [])));
  const later = idsOf('index', 'check');
  return new Set([...idsOf('data')].filter((id) => later.has(id)));
}

/** Returns the backups that have any object on another store. */
function idsElsewhere({ backups, oddities: anomalies }: Catalog, store: string): Set<string> {
  const anomalyKeys = anomalies.filter((each) => each.store !== store).map(({ key }) => parseKey(key));
  return new Set([
    ...backups.map(({ id }) => id),
    ...anomalyKeys.flatMap((parsed) => (parsed !== undefined && 'id' in parsed ? [parsed.id] : [])),
  ]);
}
