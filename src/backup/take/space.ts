/** Checks that a backup has space. Makes room by removing leftovers and, if the request allows it, backups that retention can spare. */
import { asError, WardenError } from '../../errors.ts';
import { withBackupHeadroom } from '../../platform/headroom/rule.ts';
import { type MeasuredDisk, measureDisk, StoreFull, withoutHeadroom } from '../../disk/free-space.ts';
import type { Store } from '../../store/types.ts';
import { maximum } from '../../util/values.ts';
import { succeeds } from '../../util/waiting.ts';
import type { FreeSpaceRequest } from '../cleanup/free-space.ts';
import { blameTemporaryFiles, removeIdleLeftovers } from '../cleanup/leftovers.ts';
import { readShortage } from '../cleanup/reserve.ts';
import { checkSpool, neededBytes } from './stores/spool-directory.ts';
import type { SnapshotRun } from './backup-run.ts';
import { type BackupSize, describeCrossing, forecastShortage } from './stores/space-forecast.ts';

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
    return this.#run.request.freeUpSpace === true;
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
