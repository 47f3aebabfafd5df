/**
 * Removes this cluster's objects that a crash left behind, once they are older than the grace period. The catalog
 * reports other unexpected objects in `anomalies`.
 */
import type { SweepReport } from '../../disk/temporary-files.ts';
import { WardenError } from '../../errors.ts';
import { decodeCheck, FACT_MAX_BYTES } from '../../format/facts.ts';
import { timeOfId } from '../../format/ids.ts';
import { dataKey, manifestKey, parseKey } from '../../format/object-keys.ts';
import { unpackManifest } from '../../format/packed-manifest.ts';
import type { Store } from '../../store/types.ts';
import { pushAll } from '../../util/values.ts';
import { isRestorableFrom } from '../choice.ts';
import { sourcesOf } from '../copies.ts';
import { hasFilesForOthers } from '../host-files.ts';
import type { Backup, Catalog } from '../types.ts';
import type { Clearance } from './clearance.ts';
import { checkRemoval, deleteAll, isPublished, type KeptObject, listHoldFacts, type RemovalRequest } from './remove.ts';

export interface SweepClusterOptions {
  /** Its catalog must cover all the cluster's stores, because a check is orphaned only if no store has its backup. */
  readonly clearance: Clearance;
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

/** An object whose backup has no manifest in this store. */
interface ParsedLeftover {
  readonly key: string;
  readonly type: 'data' | 'index' | 'files' | 'check';
  /** The ID of its backup. */
  readonly id: string;
  /** The time in its key. */
  readonly timeMs: number;
  readonly modified: Date;
}

export async function sweepCluster(store: Store, options: SweepClusterOptions): Promise<SweepResult> {
  const { graceMs, now, signal } = options;
  const sweep = new ClusterSweep(store, options);
  await sweep.removeOrphanedBackupObjects();
  // Checks come second, because they stay as long as their backup has other objects.
  await sweep.removeOrphanedChecks();
  const temporary = await store.sweep({ olderThanMs: graceMs, now, signal });
  return { removed: sweep.removed, kept: sweep.kept, restored: sweep.restored, store: temporary };
}

class ClusterSweep {
  readonly removed: string[] = [];
  readonly kept: KeptObject[] = [];
  readonly restored: string[] = [];
  readonly #store: Store;
  readonly #options: SweepClusterOptions & { readonly catalog: Catalog };
  readonly #leftovers: readonly ParsedLeftover[];
  readonly #newestVerified: Backup | undefined;
  readonly #previouslyPublished: ReadonlySet<string>;
  /** The backups whose checks must stay. */
  readonly #survivingIds: Set<string>;

  constructor(store: Store, options: SweepClusterOptions) {
    const { clearance, now } = options;
    const { catalog } = clearance;
    this.#store = store;
    this.#options = { ...options, catalog };
    this.#leftovers = parseLeftovers(catalog, store.name);
    this.#newestVerified = newestVerified(catalog, store.name, now.getTime());
    this.#previouslyPublished = previouslyPublished(this.#leftovers, catalog);
    this.#survivingIds = idsElsewhere(catalog, store.name);
  }

  /** Removes data, key indexes and host files. A held backup gets its manifest back instead. */
  async removeOrphanedBackupObjects(): Promise<void> {
    const { catalog, stores, now, signal, keepFiles = false } = this.#options;
    const reachable = stores.filter(({ name }) => !catalog.unreachable.some(({ store }) => store === name));
    const filesInUse = idsWithFilesForOthers(catalog, this.#store.name);
    for (const leftover of this.#leftovers) {
      const { key, type, id } = leftover;
      if (type === 'check') continue;
      if (type === 'files' && (keepFiles || filesInUse.has(id))) continue;

      const request = { cluster: catalog.cluster, id, stores: reachable, newer: this.#newestVerified?.id, signal };
      if (type === 'data') {
        const isRestored = await recoverHeldManifest(this.#store, request, now);
        if (isRestored) this.restored.push(id);
      }
      if (await this.#mayRemove(leftover, request)) await this.#remove(key);
      else this.#survivingIds.add(id);
    }
  }

  async removeOrphanedChecks(): Promise<void> {
    // An unreachable store may have the backup that a check belongs to.
    if (this.#options.catalog.unreachable.length > 0) return;
    for (const check of this.#leftovers.filter(({ type }) => type === 'check')) {
      if (this.#isOldAndOwn(check) && !this.#survivingIds.has(check.id)) await this.#remove(check.key);
    }
  }

  async #mayRemove(leftover: ParsedLeftover, request: RemovalRequest): Promise<boolean> {
    const { catalog, isWanted, signal } = this.#options;
    const { id, timeMs } = leftover;
    if (!this.#isOldAndOwn(leftover)) return false;
    // An operator may have deleted the manifest by mistake, so the data stays until the store has a newer verified
    // backup, and for as long as the rules would keep it.
    const hasNewerBackup = this.#newestVerified !== undefined && this.#newestVerified.timeMs > timeMs;
    if (!hasNewerBackup) return false;
    if (this.#previouslyPublished.has(id) && isWanted?.(id) === true) return false;
    // An unreachable store may have a hold.
    if (catalog.unreachable.length > 0) return false;
    // Check for the manifest again, because a slow backup may have been published after the listing.
    if (await isPublished(this.#store, catalog.cluster, id, signal)) return false;
    const refusal = await checkRemoval(this.#store, request);
    return refusal === undefined;
  }

  #isOldAndOwn({ id, modified, timeMs }: ParsedLeftover): boolean {
    if (!this.#options.clearance.coversBackup(id, this.#previouslyPublished.has(id))) return false;
    const cutoffMs = this.#options.now.getTime() - this.#options.graceMs;
    return modified.getTime() < cutoffMs && timeMs < cutoffMs;
  }

  async #remove(key: string): Promise<void> {
    const { removed, kept } = await deleteAll(this.#store, [key], this.#options.signal);
    pushAll(this.removed, removed);
    pushAll(this.kept, kept);
  }
}

function parseLeftovers(catalog: Catalog, store: string): ParsedLeftover[] {
  const leftovers: ParsedLeftover[] = [];
  for (const { key, modified } of catalog.leftovers.filter((each) => each.store === store)) {
    const parsed = parseKey(key);
    const belongsToBackup = parsed !== undefined && 'id' in parsed;
    if (!belongsToBackup || parsed.type === 'manifest') continue;
    const timeMs = parsed.type === 'check' ? parsed.timeMs : timeOfId(parsed.id);
    if (timeMs !== undefined) leftovers.push({ key, type: parsed.type, id: parsed.id, timeMs, modified });
  }
  return leftovers;
}

function idsWithFilesForOthers({ backups }: Catalog, store: string): ReadonlySet<string> {
  const owners = backups.filter((backup) => hasFilesForOthers(backup, store, sourcesOf(backup)));
  return new Set(owners.map(({ id }) => id));
}

function newestVerified({ backups }: Catalog, store: string, nowMs: number): Backup | undefined {
  // A backup from a clock that was ahead would make everything else seem older.
  return backups.findLast((backup) => isRestorableFrom(store, backup) && backup.doubt === undefined && backup.timeMs <= nowMs);
}

/**
 * Returns the backups whose data once had a manifest, as shown by an index or a check, which are written after the
 * manifest. A backup that was killed has neither.
 */
function previouslyPublished(leftovers: readonly ParsedLeftover[], { drills }: Catalog): ReadonlySet<string> {
  const idsOf = (wanted: ParsedLeftover['type']): string[] => leftovers.filter(({ type }) => type === wanted).map(({ id }) => id);
  const withLaterObject = new Set([...idsOf('index'), ...idsOf('check'), ...drills.map(({ check }) => check.id)]);
  return new Set(idsOf('data').filter((id) => withLaterObject.has(id)));
}

function idsElsewhere({ backups, anomalies }: Catalog, store: string): Set<string> {
  const anomalyKeys = anomalies.filter((each) => each.store !== store).map(({ key }) => parseKey(key));
  return new Set([
    ...backups.map(({ id }) => id),
    ...anomalyKeys.flatMap((parsed) => (parsed !== undefined && 'id' in parsed ? [parsed.id] : [])),
  ]);
}

// Puts back the manifest of a held backup if a removal was killed after deleting the manifest.

/**
 * A removal that read the holds just before a new hold was written deletes the data within this time. Data that remains
 * after that is safe.
 */
const MAX_REMOVAL_DURATION_MS = 10 * 60_000;

/** @returns whether the backup is listed again */
async function recoverHeldManifest(store: Store, { cluster, id, stores, signal }: RemovalRequest, now: Date): Promise<boolean> {
  const facts = await listHoldFacts(stores, cluster, id, signal);
  if (facts.at(-1)?.kind !== 'hold' || (await isPublished(store, cluster, id, signal))) return false;
  // A time in the future comes from a wrong clock, not from a removal in progress.
  const isOver = (modified: Date): boolean => Math.abs(now.getTime() - modified.getTime()) > MAX_REMOVAL_DURATION_MS;
  for (const fact of facts.filter(({ kind, modified }) => kind === 'hold' && isOver(modified)).reverse()) {
    try {
      const check = decodeCheck(await fact.store.get(fact.key, { signal, maxLength: FACT_MAX_BYTES }), fact.key);
      if (check.manifest === undefined) continue;
      const { manifest, bytes } = unpackManifest(check.manifest);
      const data = await store.head(dataKey(cluster, id, manifest.stored.encryption), { signal });
      if (manifest.id !== id || manifest.cluster !== cluster || data?.size !== manifest.stored.bytes) continue;
      await store.put(manifestKey(cluster, id, manifest.revision), bytes, { signal });
      return true;
    } catch (error) {
      signal.throwIfAborted();
      // The hold may be damaged or manually written. Another hold may be usable.
      if (!(error instanceof WardenError)) throw error;
    }
  }
  return false;
}
