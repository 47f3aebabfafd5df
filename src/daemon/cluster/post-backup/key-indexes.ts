/** Builds missing key indexes, and verifies the backups in which that finds damage. */
import { ERRORS, type ErrorCode } from '../../../errors.ts';
import { runTaskJob, type TaskContext } from './context.ts';
import type { InventoryTask } from './inventory.ts';

export class KeyIndexTask {
  readonly #context: TaskContext;
  readonly #inventory: InventoryTask;
  #mayBeMissing = true;
  /** Backups that were verified because their index could not be built. */
  readonly #verified = new Set<string>();

  constructor(context: TaskContext, inventory: InventoryTask) {
    this.#context = context;
    this.#inventory = inventory;
  }

  get isDue(): boolean {
    const hasBackups = this.#inventory.stored.inventory?.newest !== undefined;
    return this.#context.config().index.enabled && this.#mayBeMissing && hasBackups;
  }

  markDue(): void {
    this.#mayBeMissing = true;
  }

  async run(): Promise<void> {
    const { config, logger } = this.#context;
    const lines = await runTaskJob(this.#context, { kind: 'index', request: { cluster: config().name } });
    if (lines === undefined) return;
    const failed = lines.filter(({ outcome }) => outcome === 'failed');
    // Without the private key, a retry cannot help.
    this.#mayBeMissing = failed.some(({ error }) => error?.code !== 'key-missing');
    for (const { id, store, error } of failed)
      logger.warn(
        { id, store, code: error?.code, reason: error?.message, error },
        'a backup has no key index, so every query must read the whole backup',
      );
    const damaged = failed.filter(({ error }) => error !== undefined && meansDamage(error.code));
    await this.#verifyOnce(damaged.map(({ id }) => id));
  }

  /** Indexing found damage as a side effect. Only a verification records it for /readyz and for restores. */
  async #verifyOnce(ids: readonly string[]): Promise<void> {
    const { config, logger } = this.#context;
    const which = [...new Set(ids)].filter((id) => !this.#verified.has(id));
    if (which.length === 0) return;
    const { name: cluster, verify } = config();
    const lines = await runTaskJob(this.#context, { kind: 'verify', request: { cluster, which, level: verify.level } });
    if (lines === undefined) return;
    for (const id of which) this.#verified.add(id);
    const failed = lines.filter(({ outcome }) => outcome === 'failed');
    for (const { id, store, code, reason } of failed)
      logger.error(
        { id, store, code, reason, error: { code, message: reason } },
        'verification failed: do not restore from this copy of the backup',
      );
    await this.#inventory.run();
  }
}

function meansDamage(code: ErrorCode): boolean {
  return ERRORS[code].exit === ERRORS['verification-failed'].exit;
}
