/** Prepares the stores and the spool that a snapshot is written to, and checks that they have space and time for it. */
import { usualGapMs } from '../../catalog/backup-interval.ts';
import { meanGapMs } from '../../config/formats/cron.ts';
import { scratchDirectory } from '../../config/scratch-directory.ts';
import { describeHeadroom, findHeadroom, type MeasuredDisk, measureDisk, StoreFull, withoutHeadroom } from '../../disk/free-space.ts';
import { asError, WardenError } from '../../errors.ts';
import type { Candidate } from '../../etcd/types.ts';
import { dataKey } from '../../format/object-keys.ts';
import { withBackupHeadroom } from '../../platform/headroom/rule.ts';
import { policyOn } from '../../retention/apply.ts';
import { keptCountOf } from '../../retention/forecast.ts';
import { describePolicy, isEmptyPolicy } from '../../retention/rules.ts';
import type { Store } from '../../store/types.ts';
import { storesText } from '../../util/names.ts';
import { formatBytes, HOUR_MS } from '../../util/units.ts';
import { maximum } from '../../util/values.ts';
import { succeeds } from '../../util/waiting.ts';
import { readShortage } from '../cleanup/dropped.ts';
import type { FreeSpaceRequest } from '../cleanup/free-space.ts';
import { blameTemporaryFiles, removeIdleLeftovers } from '../cleanup/leftovers.ts';
import type { SnapshotRun } from './backup-run.ts';
import { wantsKeyIndex } from './build-index.ts';
import type { SnapshotTarget } from './snapshot.ts';
import { checkSpool, neededBytes } from './spool-directory.ts';
import { MIN_GRACE_PERIOD_MS } from './uploads.ts';

/** @throws WardenError if no store can accept the largest database of the candidates, or the spool cannot */
export async function prepareTarget(
  run: SnapshotRun,
  id: string,
  candidates: readonly Candidate[],
  space: StoreSpace,
): Promise<SnapshotTarget> {
  const { cluster, destinations, assignment } = run;
  const { config, progress } = run.context;
  const { recipients } = cluster.encryption;
  const isEncrypted = recipients.length > 0;
  const storedBytesOf = (plainBytes: number): number => neededBytes(plainBytes, assignment.parent?.manifest);
  const largestDatabase = maximum([0, ...candidates.map(({ status }) => status.dbSize)]);
  const expectedBytes = storedBytesOf(largestDatabase);

  progress({ step: 'choose', message: `checking ${storesText(destinations.responsive)}` });
  await space.checkStores(expectedBytes);
  progress({ step: 'choose', message: 'preparing the snapshot' });
  // Only the daemon sets a deadline, and it copies the backup to slow stores later.
  if (run.deadlineMs !== undefined) {
    const throttled = findThrottledStores(run, largestDatabase, run.deadlineMs);
    destinations.dropSlow(run.request.slowStores, throttled);
  }
  const stores = destinations.ready;
  const notes = stores.flatMap(({ remarks }) => remarks ?? []);
  for (const { code, message } of notes) run.warn(code, message);

  const spoolDirectory = await destinations.prepareSpool(run.context);
  const spareBytes = await space.checkSpool(spoolDirectory, expectedBytes);
  return {
    access: run.access,
    key: dataKey(cluster.name, id, isEncrypted ? 'age' : 'none'),
    spoolDirectory,
    stores,
    recipients,
    indexScratch: wantsKeyIndex(run) ? { directory: scratchDirectory(config), maxBytes: spareBytes } : undefined,
    maxRate: cluster.backup.maxRate,
    async requireSpace(plainBytes) {
      await checkSpool(spoolDirectory, storedBytesOf(plainBytes));
    },
    warn: run.warn,
  };
}

// Checks that a backup has space. Makes room by removing leftovers and, if the request allows it, backups that retention can spare.

export class StoreSpace {
  readonly #run: SnapshotRun;
  /** The disks of the directory stores, before this backup. */
  readonly #disks = new Map<Store, MeasuredDisk>();
  /** Set if no directory store holds the spool. */
  #spool: { readonly directory: string; readonly disk: MeasuredDisk } | undefined;
  #mayHaveRemovedBackups = false;

  constructor(run: SnapshotRun) {
    this.#run = run;
  }

  get canFreeUp(): boolean {
    const { caller, prune } = this.#run.request;
    return caller === 'daemon' || prune === true;
  }

  /** If true, the catalog of the run is stale. */
  get mayHaveRemovedBackups(): boolean {
    return this.#mayHaveRemovedBackups;
  }

  /** Runs the backup so that it leaves the headroom of every disk. */
  guard<T>(backUp: () => Promise<T>): Promise<T> {
    const { view, assignment, cluster, request, context } = this.#run;
    const statuses = view.members.flatMap(({ status }) => status ?? []);
    const fileBytes = maximum([0, ...statuses.map(({ dbSize }) => dbSize)]);
    const hasSeveralStores = cluster.backup.stores.length > 1;
    const spoolBytes = neededBytes(fileBytes, assignment.parent?.manifest);
    const planned = {
      databaseBytes: maximum([0, ...statuses.map(({ dbSizeInUse }) => dbSizeInUse)]),
      spoolBytes: hasSeveralStores ? spoolBytes : 0,
      expectedBytes: assignment.parent === undefined ? 0 : spoolBytes,
      endsRecovery: request.endsRecovery,
    };
    return withBackupHeadroom(context.config, cluster.name, planned, backUp);
  }

  /**
   * Drops the destinations that cannot accept this many bytes.
   * @throws WardenError when no store is left
   */
  async checkStores(bytes: number): Promise<void> {
    const { destinations, assignment, context } = this.#run;
    const check = (size: number): Promise<void> =>
      destinations.check(size, context.signal, (store, full) => this.#makeRoom(store, full, size));
    // The estimate for a first backup assumes no compression. If no other store depends on the spool, the real size decides.
    const isWorthTrying = assignment.parent === undefined && destinations.ready.length === 1;
    await (isWorthTrying ? withoutHeadroom(() => check(bytes)) : check(bytes));
    // A store of an earlier attempt may have been dropped.
    this.#disks.clear();
    for (const store of destinations.responsive.filter(({ kind }) => kind === 'local')) {
      if (this.canFreeUp) await this.#restoreReserve(store, bytes);
      const disk = await measureDisk(store.location);
      if (disk !== undefined) this.#disks.set(store, disk);
    }
  }

  /** Like {@link checkSpool}, but removes leftovers before it gives up. */
  async checkSpool(directory: string, bytes: number): Promise<number> {
    const disk = this.#disks.size === 0 ? await measureDisk(directory) : undefined;
    this.#spool = disk && { directory, disk };
    const lastBytes = this.#run.assignment.parent?.manifest.stored.bytes ?? 0;
    const check = (): Promise<number> => checkSpool(directory, bytes, Math.min(bytes, lastBytes));
    try {
      return await check();
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      await this.#removeLeftovers(undefined);
      return check();
    }
  }

  /** The warnings go into the manifest, where `status` and `doctor` find them on any host. */
  async warnIfFilling(size: BackupSize): Promise<void> {
    const { destinations, warn } = this.#run;
    for (const [store, disk] of this.#disks) {
      const crossing = await describeCrossing(`store ${store.name} (${store.location})`, disk, size);
      const shortage = crossing ?? (await forecastShortage(this.#run, store, disk, size));
      if (shortage !== undefined) warn('store-filling', shortage);
    }
    const spoolCrossing = this.#spool && (await describeCrossing(`the spool directory ${this.#spool.directory}`, this.#spool.disk, size));
    if (spoolCrossing !== undefined) warn('store-filling', spoolCrossing);
    for (const { store, error } of destinations.unavailable) {
      if (isDiskFull(error)) warn('store-filling', `store ${store.name} gets no more backups: ${error.message}`);
    }
  }

  /**
   * Frees up space on a store that passed the check and then rejected a write, as under a quota.
   * @throws WardenError if nothing can be removed
   */
  async freeUpAfterFailedWrite(store: Store, message: string, signal: AbortSignal): Promise<void> {
    const hasFreed = store.kind === 'local' && (await this.#removeLeftovers(store));
    if (!hasFreed) await this.#freeUp(store, new StoreFull(message, undefined), undefined, signal);
  }

  /** A quota in the store that holds the spool fails the stream itself. @returns whether space was freed up */
  async freeUpForSpool(store: Store, message: string): Promise<boolean> {
    return this.canFreeUp && succeeds(this.freeUpAfterFailedWrite(store, message, this.#run.context.signal));
  }

  /** @throws WardenError if the store still lacks space */
  async #makeRoom(store: Store, full: StoreFull, bytes: number): Promise<void> {
    const { signal } = this.#run.context;
    const { checkStoreFull } = await import('../cleanup/free-space.ts');
    const hasFreed = await this.#removeLeftovers(store);
    const stillFull = hasFreed ? await checkStoreFull(store, bytes, signal) : full;
    if (stillFull === undefined) return;
    if (!this.canFreeUp) throw await blameTemporaryFiles(store, stillFull);
    try {
      await this.#freeUp(store, stillFull, bytes, signal);
    } catch (error) {
      throw error instanceof StoreFull ? await blameTemporaryFiles(store, error) : error;
    }
  }

  #removeLeftovers(store: Store | undefined): Promise<boolean> {
    return removeIdleLeftovers(store, this.#run.cluster.name, this.#run.context);
  }

  async #freeUp(store: Store, full: StoreFull, bytes: number | undefined, signal: AbortSignal): Promise<void> {
    const { freeUpSpace } = await import('../cleanup/free-space.ts');
    this.#mayHaveRemovedBackups = true;
    await freeUpSpace(store, full, this.#requestFor(bytes, signal));
  }

  /** Frees up the store's reserve of space. The backup fits, so a failure here does not stop it. */
  async #restoreReserve(store: Store, bytes: number): Promise<void> {
    const { signal, logger } = this.#run.context;
    const measure = (): Promise<number> => readShortage(store, this.#run.catalog, bytes, signal);
    if ((await measure()) === 0) return;
    await this.#removeLeftovers(store);
    const shortage = await measure();
    if (shortage === 0) return;
    const { restoreReserve } = await import('../cleanup/free-space.ts');
    try {
      const hasRemoved = await restoreReserve(store, shortage, this.#requestFor(bytes, signal));
      if (hasRemoved) this.#mayHaveRemovedBackups = true;
    } catch (error) {
      signal.throwIfAborted();
      logger.warn({ store: store.name, error: asError(error) }, 'failed to free up space');
      this.#mayHaveRemovedBackups = true;
    }
  }

  #requestFor(bytes: number | undefined, signal: AbortSignal): FreeSpaceRequest {
    const { stores, catalog, cluster, warn, context } = this.#run;
    return { stores, catalog, cluster, neededBytes: bytes, warn, context: { ...context, signal } };
  }
}

function isDiskFull(error: unknown): error is WardenError {
  return error instanceof WardenError && error.code === 'disk-full';
}

// Predicts whether the backups that a directory store is going to keep fit on its disk.

const WEEK_MS = 7 * 24 * HOUR_MS;
/** A disk with room for this many more backups needs no attention yet, whatever the rules keep. */
const MAX_BACKUPS_AHEAD = 200;

interface BackupSize {
  readonly plainBytes: number;
  readonly storedBytes: number;
}

/**
 * Assumes that future backups are as large as this one.
 * @param disk measured before this backup was written
 * @returns a warning, or undefined if the backups fit
 */
async function forecastShortage(
  run: SnapshotRun,
  store: Store,
  disk: MeasuredDisk,
  { plainBytes, storedBytes }: BackupSize,
): Promise<string | undefined> {
  const { growthBytes, cause } = growthOf(run, store.name, storedBytes);
  // Pruning runs only after the next backup has been stored.
  const nextBytes = neededBytes(plainBytes, { plain: { bytes: plainBytes }, stored: { bytes: storedBytes } });
  const soonBytes = Math.min(growthBytes, MAX_BACKUPS_AHEAD * storedBytes) + nextBytes;
  const headroom = await findHeadroom(disk, 'forecast', soonBytes);
  const usableBytes = disk.freeBytes - (headroom?.bytes ?? 0);
  if (growthBytes === 0 || soonBytes <= usableBytes) return undefined;
  const limit = headroom === undefined ? '' : `, of which ${describeHeadroom(headroom)}`;
  return `store ${store.name} (${store.location}) will run short of space: ${cause} another ${formatBytes(growthBytes + nextBytes)}, and its disk has ${formatBytes(disk.freeBytes)} free${limit}`;
}

/**
 * @param subject begins the warning
 * @param disk measured before this backup was written
 * @returns a warning if the backup has taken from the headroom, as it may on the disk of a kubelet
 */
async function describeCrossing(subject: string, disk: MeasuredDisk, { storedBytes }: BackupSize): Promise<string | undefined> {
  const headroom = await findHeadroom(disk, 'forecast', storedBytes);
  const leftBytes = Math.max(0, disk.freeBytes - storedBytes);
  if (headroom === undefined || leftBytes >= headroom.bytes) return undefined;
  return `${subject} is short of space: this backup leaves ${formatBytes(leftBytes)} free on its disk, but ${describeHeadroom(headroom)}`;
}

function growthOf(run: SnapshotRun, store: string, storedBytes: number): { readonly growthBytes: number; readonly cause: string } {
  const policy = policyOn(run.cluster.retention, store);
  const intervalMs = intervalOf(run);
  if (isEmptyPolicy(policy)) {
    const perWeek = intervalMs === undefined ? 0 : Math.ceil(WEEK_MS / intervalMs);
    return { growthBytes: perWeek * storedBytes, cause: 'no retention rule is set, so the backups of the next week need' };
  }
  const held = run.catalog.backups.filter(({ copies }) => copies.some((copy) => copy.store === store && copy.data === 'present'));
  // The rules count each generation separately, so the backups of earlier ones do not make way.
  const replaceable = held.filter((backup) => backup.generationId === run.assignment.generationId);
  const replaceableBytes = replaceable.reduce((sum, { manifest }) => sum + manifest.stored.bytes, 0);
  const kept = keptCountOf(policy, intervalMs ?? HOUR_MS);
  return {
    growthBytes: Math.max(0, kept * storedBytes - replaceableBytes),
    cause: `its rules (${describePolicy(policy)}) keep about ${kept} backups of ${formatBytes(storedBytes)}, which need`,
  };
}

/** Without a configured schedule, only the stored backups show how often a timer runs. */
function intervalOf({ cluster: { backup }, catalog, startedAt }: SnapshotRun): number | undefined {
  const scheduledMs = backup.isAgeKnown ? meanGapMs(backup.schedule.cron, startedAt) : undefined;
  return scheduledMs ?? usualGapMs(catalog.backups);
}

/**
 * Returns the stores whose `maxRate` is too low. Without an earlier backup, no compression is assumed, because a copy
 * after the backup costs less than a cancelled upload.
 */
function findThrottledStores({ destinations, assignment, context }: SnapshotRun, plainBytes: number, deadlineMs: number): string[] {
  const last = assignment.parent?.manifest;
  const compressionRatio = last === undefined ? 1 : last.stored.bytes / last.plain.bytes;
  const secondsLeft = Math.max(MIN_GRACE_PERIOD_MS, deadlineMs - Date.now()) / 1000;
  const neededRate = (plainBytes * compressionRatio) / secondsLeft;
  const isThrottled = (name: string): boolean => {
    const store = context.config.stores[name];
    const maxRate = store !== undefined && 'maxRate' in store ? store.maxRate : 0;
    return maxRate > 0 && maxRate < neededRate;
  };
  return destinations.ready.map(({ name }) => name).filter(isThrottled);
}
