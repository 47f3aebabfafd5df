import type { BackupResult } from '../../../backup/backup.ts';
import type { BackupInventory, InventoryBackup } from '../../../backup/inventory/inventory.ts';
import type { StoredChange } from '../../../changes/recorder/recording-report.ts';
import { errorDetails, type WardenError } from '../../../errors.ts';
import type { JobRequest } from '../../jobs/registry.ts';
import { INVENTORY_METRICS, recordInventory } from '../job-metrics.ts';
import { runTaskJob, type TaskContext } from './context.ts';
import {
  hasComparedMembers,
  hasStoreError,
  NOTHING_STORED,
  withBackup,
  withInventory,
  withListingError,
  type StoredBackups,
} from './stored-backups.ts';

/** The first backup waits at most this long for the first inventory, even if a store hangs. */
const INVENTORY_WAIT_MS = 60_000;

interface InventoryPorts {
  /** Returns the ID of the running cluster, if it took part in a recovery. */
  readonly relatedClusterId: () => string | undefined;
  readonly uploaded: () => StoredChange | undefined;
  /** Receives each inventory that no backup has outdated. */
  readonly onCurrent: (inventory: BackupInventory) => void;
}

export class InventoryTask {
  readonly #context: TaskContext;
  readonly #ports: InventoryPorts;
  #stored = NOTHING_STORED;
  #isDue = true;
  /** A backup has ended since the last inventory started. */
  #isOutdated = false;
  /** Found by a deferred proof, so no manifest records it. */
  #laterDisagreement: StoredBackups['disagreement'];
  #failedRemovals: readonly string[] = [];
  readonly #storesWithSkippedData = new Set<string>();

  constructor(context: TaskContext, ports: InventoryPorts) {
    this.#context = context;
    this.#ports = ports;
  }

  get stored(): StoredBackups {
    return this.#stored;
  }

  /** Whether the backup schedule waits for an inventory. */
  get isDue(): boolean {
    return this.#isDue;
  }

  get isCurrent(): boolean {
    return !this.#isDue && !this.#isOutdated;
  }

  markDue(): void {
    this.#isDue = true;
  }

  reset(): void {
    const { config, metrics } = this.#context;
    this.#stored = NOTHING_STORED;
    metrics.forgetCluster(config().name, INVENTORY_METRICS);
    this.#isDue = true;
  }

  addBackup(result: BackupResult, backup: InventoryBackup): void {
    this.#isOutdated = true;
    if (hasComparedMembers(result)) this.#laterDisagreement = undefined;
    this.#stored = withBackup(this.#stored, result, backup);
  }

  /** Later inventories report the disagreement, until a backup compares the members again. */
  noteDisagreement(disagreement: NonNullable<StoredBackups['disagreement']>): void {
    this.#laterDisagreement = disagreement;
  }

  /** Later inventories report these failures instead of the earlier ones. */
  noteFailedRemovals(failures: readonly string[]): void {
    this.#failedRemovals = failures;
  }

  /** Lets the backup schedule continue if the inventory that it waits for takes too long. */
  async limitWait(): Promise<void> {
    const { clock, logger, stopping, wake } = this.#context;
    await clock.sleep(INVENTORY_WAIT_MS, stopping);
    if (!this.#isDue || stopping.aborted) return;
    this.#isDue = false;
    logger.warn({}, 'listing the stores is taking too long; backups start without an inventory');
    wake();
  }

  /** @param graceMs how long to wait for the other stores once one has responded; by default, there is no timeout */
  async run(graceMs?: number): Promise<'listed' | 'skipped-slow-store' | 'failed'> {
    const job = this.#jobOf(graceMs);
    const newestBefore = this.#stored.newest;
    const listed = await runTaskJob(this.#context, job, (error) => this.#markStoresUnlisted(error));
    if (listed === undefined) {
      // One backup too many is better than none.
      this.#releaseSchedule();
      return 'failed';
    }

    const isForOtherCluster = job.request.clusterId !== this.#ports.relatedClusterId();
    if (isForOtherCluster) return this.run(graceMs);
    // The listing may lack a backup that has ended meanwhile. The schedule would then take that backup again.
    const isOutdated = this.#stored.newest !== newestBefore;
    if (isOutdated && this.#isDue) return this.run(graceMs);

    this.#releaseSchedule();
    this.#isOutdated = isOutdated;
    this.#apply(this.#withNotes(listed));
    return hasStoreError(listed, 'store-slow') ? 'skipped-slow-store' : 'listed';
  }

  #jobOf(graceMs: number | undefined): JobRequest & { readonly kind: 'survey' } {
    const clusterId = this.#ports.relatedClusterId();
    const uploaded = this.#ports.uploaded();
    const request = {
      cluster: this.#context.config().name,
      ...(graceMs === undefined ? {} : { graceMs }),
      ...(clusterId === undefined ? {} : { clusterId }),
      ...(uploaded === undefined ? {} : { uploaded }),
    };
    return { kind: 'survey', request };
  }

  #releaseSchedule(): void {
    this.#context.wake();
    this.#isDue = false;
  }

  /** Adds what other tasks have found, and no store records. */
  #withNotes(listed: BackupInventory): BackupInventory {
    const disagreement = listed.proof.disagreement ?? this.#laterDisagreement;
    const inventory = { ...listed, proof: { ...listed.proof, disagreement } };
    if (this.#failedRemovals.length === 0) return inventory;
    return { ...inventory, limits: [...(listed.limits ?? []), { code: 'retention-failed', message: this.#failedRemovals.join('; ') }] };
  }

  #apply(inventory: BackupInventory): void {
    const { config, metrics } = this.#context;
    this.#logSkippedPlainData(inventory);
    this.#stored = withInventory(this.#stored, inventory, this.#isOutdated);
    if (!this.#isOutdated) this.#ports.onCurrent(inventory);
    recordInventory(metrics, config().name, inventory, this.#stored.newestComplete?.timeMs);
  }

  /** Once for each store, because the data stays behind until retention removes it. */
  #logSkippedPlainData({ stores }: BackupInventory): void {
    for (const { store, skippedPlain } of stores) {
      if (skippedPlain === undefined || this.#storesWithSkippedData.has(store)) continue;
      this.#storesWithSkippedData.add(store);
      const { backups, segments } = skippedPlain;
      this.#context.logger.info(
        { store, backups, segments },
        'unencrypted backups and change log segments are not copied to the store, because the cluster encrypts; `copy --missing --accept-less-protection` copies them',
      );
    }
  }

  /** The whole job has failed, for example for lack of credentials. */
  #markStoresUnlisted(error: WardenError): void {
    if (error.code === 'interrupted') return;
    const { config, metrics } = this.#context;
    this.#stored = withListingError(this.#stored, errorDetails(error));
    for (const { store } of this.#stored.inventory?.stores ?? [])
      metrics.set('etcd_warden_store_reachable', { cluster: config().name, store }, 0);
  }
}
