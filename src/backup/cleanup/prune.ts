/** Removes the backups that no retention rule keeps, store by store, and then the change log segments that are no longer needed. */
import { isRestorableFrom, newestFor } from '../../catalog/choice.ts';
import type { CatalogCache } from '../../catalog/cache.ts';
import type { Clearance } from '../../catalog/removal/clearance.ts';
import { type BackupRemovalRequest, isPublished, removeBackup } from '../../catalog/removal/remove.ts';
import { readTrustedCatalog } from '../../catalog/load.ts';
import type { Catalog } from '../../catalog/types.ts';
import { type ClusterChanges, readClusterChanges, unlistedChanges } from '../../changes/cluster-changes.ts';
import { obsoleteDamagedSegments, obsoleteSegments } from '../../changes/retention.ts';
import { type ChangesLine, removeSegments } from '../../changes/remove-segments.ts';
import type { RetentionConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { crashPoint } from '../../util/runtime/crash-points.ts';
import { asError, WardenError } from '../../errors.ts';
import { applyRetention, expendableBackups, rulesByStore } from '../../retention/apply.ts';
import { goesByDays } from '../../retention/rules.ts';
import type { RetentionInput, RetentionVerdict } from '../../retention/types.ts';
import type { StoreNote, Store } from '../../store/types.ts';
import { LOG_MESSAGES } from '../../telemetry/logger.ts';
import { pruneFilesOnlyStores } from '../files/prune.ts';
import { askOwner, refuseStranger, uncheckedOwnerNotesOf } from './ask-owner.ts';
import { DROPPED, readShortage, recordDropped } from './dropped.ts';
import { createReadablePinner, keepsFiles, retentionInputOn } from './verdicts.ts';
import { differingRulesNotesOf } from './rules-digest.ts';
import { selectForReserve, storedBytesOf } from './waiting.ts';
import { isDataUnclear } from '../../catalog/retention-view.ts';
import { APPEND_ONLY_REASON, removalFailureText, requirePermission } from '../../store/append-only.ts';
import { lifecycleConflictsOf } from '../../catalog/lifecycle.ts';
import { settingsOf } from '../../catalog/signing.ts';

export interface PruneLine extends RetentionVerdict {
  readonly store: string;
  /** `locked`: the store rejects the removal, for example because of an object lock. */
  readonly outcome: 'kept' | 'would-remove' | 'removed' | 'locked' | 'failed';
  readonly detail?: string;
  /** The zone in which days begin. Absent unless the verdict depends on it. */
  readonly timeZone?: string;
}

export interface PruneResult {
  readonly cluster: string;
  readonly dryRun: boolean;
  readonly lines: readonly PruneLine[];
  /** Stores that could not be listed. Their holds are unknown, so only stores that are short of space lost backups. */
  readonly skipped: readonly { readonly store: string; readonly message: string }[];
  /** Notes about the stores. The name `remarks` is part of the JSON output. */
  readonly remarks: readonly StoreNote[];
  /** Change log segments that no point in the recovery window needs, one entry per store. Absent if there are none. */
  readonly changes?: readonly ChangesLine[];
  /** Absent unless a store has its own rules. */
  readonly rules?: ReturnType<typeof rulesByStore>;
}

export interface PruneOptions {
  readonly dryRun: boolean;
  readonly cache?: CatalogCache;
  /**
   * A listing that the caller already has, such as one from before a backup, plus that backup. Backups that other processes
   * have added since are not touched.
   */
  readonly catalog?: Catalog | undefined;
  /** A backup that is being copied to slow stores. Its removal would cancel the copy. */
  readonly copying?: { readonly id: string; readonly to: readonly string[] } | undefined;
}

/** @throws WardenError `refused` if the backups evidently have another owner; `config-invalid` for an ambiguous period */
export async function pruneCluster(
  stores: readonly Store[],
  cluster: string,
  policy: RetentionConfig,
  { dryRun, cache, catalog: earlier, copying }: PruneOptions,
  context: JobContext,
): Promise<PruneResult> {
  if (policy.ambiguity !== undefined) throw new WardenError('config-invalid', policy.ambiguity);
  const { now } = context;
  const listing = earlier ?? (await readTrustedCatalog(stores, cluster, context, { cache }));
  const clearance = await askOwner(listing, context);
  refuseStranger(clearance, context);
  const { catalog } = clearance;
  const changes = await readClusterChanges(stores, catalog, context);
  const skipped = [...catalog.unreachable, ...unlistedChanges(changes)].map(({ store, error }) => ({ store, message: error.message }));
  const at = now();
  const lines: PruneLine[] = [];
  crashPoint('before-retention');
  const backups = new Map(catalog.backups.map((backup) => [backup.id, backup]));
  const listed = stores.filter(({ name }) => !skipped.some(({ store }) => store === name));
  const dropped: StoreNote[] = [];
  const settings = settingsOf(context.config, cluster);
  const pinReadable = createReadablePinner({ catalog, stores: listed, cluster: settings, signal: context.signal });
  for (const store of listed) {
    const input = await pinReadable(withRunningCopy(retentionInputOn(catalog, store.name, policy, at, changes), copying), store.name);
    const urgent = await findUrgentRemovals(store, input, catalog, dryRun, context);
    for (const planned of applyRetention(input)) {
      const { newer, ...verdict } = urgent.get(planned.id) ?? planned;
      const zone = goesByDays(planned, backups.get(planned.id)!, input.policy) ? { timeZone: input.policy.timeZone } : {};
      const line = { ...verdict, store: store.name, ...zone };
      if (verdict.action === 'keep') lines.push({ ...line, outcome: 'kept' });
      else if (store.isAppendOnly === true) lines.push({ ...line, outcome: 'locked', detail: APPEND_ONLY_REASON });
      else if (dryRun || (skipped.length > 0 && !urgent.has(line.id))) lines.push({ ...line, outcome: 'would-remove' });
      else {
        const keepFiles = keepsFiles(backups.get(line.id)!, store.name, policy);
        lines.push(await remove(line, store, { cluster, clearance, stores: listed, newer, keepFiles }, context));
      }
    }
    const gone = lines.filter((line) => line.store === store.name && line.outcome === 'removed');
    const message = await recordDropped(cluster, store.name, gone, context);
    if (message !== undefined) dropped.push({ code: DROPPED, message });
  }
  if (!dryRun && skipped.length === 0) {
    const isGone = (id: string): boolean => lines.every((line) => line.id !== id || line.outcome === 'removed');
    const gone = lines.filter(({ id }) => isGone(id)).map(({ id }) => id);
    await pruneFilesOnlyStores(stores, clearance, new Set(gone), context);
  }
  const removed = changes && (await pruneChanges(stores, clearance, changes, { dryRun: dryRun || skipped.length > 0, now: at }, context));
  const changesConfig = settings?.changes;
  const differingRules = differingRulesNotesOf(catalog, policy, changesConfig?.keepMs);
  const uncheckedOwner = uncheckedOwnerNotesOf(clearance);
  // The backup has given that warning, unless it was encrypted.
  const storeNotes = stores.flatMap(({ remarks }) => remarks ?? []);
  const conflicts = lifecycleConflictsOf(catalog, policy, changesConfig).map(({ code, message }) => ({
    code,
    message,
  }));
  return {
    cluster,
    dryRun,
    lines,
    skipped,
    remarks: [...storeNotes, ...dropped, ...conflicts, ...differingRules, ...uncheckedOwner],
    ...(policy.stores && { rules: rulesByStore(policy) }),
    ...(removed === undefined || removed.length === 0 ? {} : { changes: removed }),
  };
}

/** Returns the removals that restore the reserve of the store. They do not wait for other stores. */
async function findUrgentRemovals(
  store: Store,
  input: RetentionInput,
  catalog: Catalog,
  dryRun: boolean,
  context: JobContext,
): Promise<Map<string, RetentionVerdict>> {
  const urgent = new Map<string, RetentionVerdict>();
  const shortage = await readShortage(store, catalog, 0, context.signal);
  if (shortage === 0) return urgent;
  const helpful = await selectForReserve(store, expendableBackups(input), { shortage, catalog }, dryRun ? undefined : context);
  let left = shortage;
  for (const verdict of helpful.slice(0, input.policy.maxRemovals)) {
    if (left <= 0) break;
    left -= storedBytesOf([verdict], catalog);
    urgent.set(verdict.id, { ...verdict, action: 'remove', reasons: [...verdict.reasons, 'the store is short of space'] });
  }
  return urgent;
}

function withRunningCopy(input: RetentionInput, copying: PruneOptions['copying']): RetentionInput {
  if (copying === undefined || input.waits?.has(copying.id) === true) return input;
  const waits = new Map(input.waits);
  waits.set(
    copying.id,
    copying.to.map((store) => ({ store, why: 'to which it is being copied' })),
  );
  return { ...input, waits };
}

async function pruneChanges(
  stores: readonly Store[],
  clearance: Clearance,
  changes: ClusterChanges,
  { dryRun, now }: { readonly dryRun: boolean; readonly now: Date },
  context: JobContext,
): Promise<ChangesLine[]> {
  const { catalog } = clearance;
  if (isDataUnclear(catalog)) return [];
  const names = stores.map(({ name }) => name);
  const { signal, logger, progress } = context;
  const nowMs = now.getTime();
  const found = [...obsoleteSegments(catalog, names, changes, nowMs), ...obsoleteDamagedSegments(catalog, names, changes, nowMs)];
  const gone = await findGenerationsWithoutBackup(new Set(found.map(({ generationId }) => generationId)), stores, catalog, signal);
  const obsolete = found.filter(({ generationId }) => !gone.has(generationId));
  if (obsolete.length === 0) return [];
  progress({ step: 'prune', message: 'removing old change log segments' });
  // A store that `--from` leaves out may have an older base backup, which needs these segments.
  const lines = await removeSegments(obsolete, stores, { signal, dryRun, clearance });
  for (const line of lines) {
    if (line.outcome === 'failed') logger.error({ ...line, error: line.detail }, 'failed to remove old change log segments');
    else if (!dryRun) logger.info({ ...line }, 'old change log segments removed');
  }
  return lines;
}

/** Finds the generations whose newest verified backup was removed since the listing. Their change log may be all that is left of them. */
async function findGenerationsWithoutBackup(
  generationIds: ReadonlySet<string>,
  stores: readonly Store[],
  { cluster, backups }: Catalog,
  signal: AbortSignal,
): Promise<ReadonlySet<string>> {
  const gone = new Set<string>();
  for (const generationId of generationIds) {
    const newest = newestFor('restorable', backups, (backup) => backup.generationId === generationId);
    if (newest === undefined) continue;
    const holders = stores.filter(({ name }) => isRestorableFrom(name, newest));
    const found = await Promise.all(holders.map((store) => isPublished(store, cluster, newest.id, signal)));
    if (!found.includes(true)) gone.add(generationId);
  }
  return gone;
}

async function remove(
  line: Omit<PruneLine, 'outcome'>,
  store: Store,
  request: Omit<BackupRemovalRequest, 'id' | 'signal'>,
  { signal, logger, progress }: JobContext,
): Promise<PruneLine> {
  const { id, reasons } = line;
  const fields = { id, store: store.name };
  progress({ step: 'prune', message: `removing ${id}`, subject: store.name });
  try {
    const { outcome, kept, reason } = await removeBackup(store, { ...request, id, signal });
    if (outcome === 'spared') return { ...line, action: 'keep', reasons: [reason ?? ''], outcome: 'kept' };
    if (outcome === 'kept') {
      requirePermission(kept);
      const until = kept[0]?.until?.toISOString();
      const detail = `the store keeps it${until === undefined ? '' : ` until ${until}`}: ${kept[0]?.reason ?? 'object lock'}`;
      logger.info({ ...fields, until }, 'the store keeps the backup');
      return { ...line, outcome: 'locked', detail };
    }
    logger.info({ ...fields, reasons }, LOG_MESSAGES.backupRemoved);
    return { ...line, outcome: 'removed' };
  } catch (thrown) {
    signal.throwIfAborted();
    const error = asError(thrown);
    logger.error({ ...fields, error }, 'failed to remove the backup');
    return { ...line, outcome: 'failed', detail: removalFailureText(error) };
  }
}
