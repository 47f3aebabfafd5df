/** Checks that the stores have space for a backup. If the request allows it, removes backups that retention can spare. */
import { asError, WardenError } from '../../errors.ts';
import { StoreFull } from '../../store/store-full.ts';
import type { Store } from '../../store/types.ts';
import { succeeds } from '../../util/waiting.ts';
import type { FreeSpaceRequest } from '../cleanup/free-space.ts';
import { readShortage } from '../cleanup/reserve.ts';
import type { SnapshotRun } from './backup-run.ts';

export class StoreSpace {
  readonly #run: SnapshotRun;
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

  /**
   * Drops the destinations that cannot accept this many bytes.
   * @throws WardenError when no store is left
   */
  async checkStores(bytes: number): Promise<void> {
    const { destinations, context } = this.#run;
    if (!this.canFreeUp) return destinations.check(bytes, context.signal);
    await destinations.check(bytes, context.signal, (store, full) => this.#freeUp(store, full, bytes, context.signal));
    for (const store of destinations.responsive) await this.#restoreReserve(store, bytes);
  }

  /**
   * Frees up space on a store that passed the check and then rejected a write, as under a quota.
   * @throws WardenError if nothing can be removed
   */
  freeUpAfterFailedWrite(store: Store, message: string, signal: AbortSignal): Promise<void> {
    return this.#freeUp(store, new StoreFull(message, undefined), undefined, signal);
  }

  /** Retries once after freeing up space. The spool is in the first local store, so a quota there fails the stream itself. */
  async retryIfSpoolIsFull<T>(attempt: () => Promise<T>): Promise<T> {
    const { destinations, context } = this.#run;
    try {
      return await attempt();
    } catch (error) {
      const isFull = error instanceof WardenError && error.code === 'disk-full';
      const store = destinations.responsive.find(({ spoolDirectory }) => spoolDirectory !== undefined);
      if (!isFull || store === undefined || !this.canFreeUp) throw error;
      const hasFreed = await succeeds(this.freeUpAfterFailedWrite(store, error.message, context.signal));
      if (!hasFreed) throw error;
      return attempt();
    }
  }

  async #freeUp(store: Store, full: StoreFull, bytes: number | undefined, signal: AbortSignal): Promise<void> {
    const { freeUpSpace } = await import('../cleanup/free-space.ts');
    this.#mayHaveRemovedBackups = true;
    await freeUpSpace(store, full, this.#requestFor(bytes, signal));
  }

  /** Frees up the store's reserve of space. The backup fits, so a failure here does not stop it. */
  async #restoreReserve(store: Store, bytes: number): Promise<void> {
    const { signal, logger } = this.#run.context;
    const shortage = await readShortage(store, this.#run.catalog, bytes, signal);
    if (shortage === 0) return;
    const { restoreReserve } = await import('../cleanup/free-space.ts');
    try {
      const hasRemoved = await restoreReserve(store, shortage, this.#requestFor(bytes, signal));
      if (hasRemoved) this.#mayHaveRemovedBackups = true;
    } catch (error) {
      signal.throwIfAborted();
      logger.warn({ store: store.name, err: asError(error) }, 'failed to free up space');
      this.#mayHaveRemovedBackups = true;
    }
  }

  #requestFor(bytes: number | undefined, signal: AbortSignal): FreeSpaceRequest {
    const { stores, catalog, cluster, warn, context } = this.#run;
    return { stores, catalog, cluster, neededBytes: bytes, warn, context: { ...context, signal } };
  }
}
