/** Requests the proofs that could not be made when their backups were taken. */
import { windowAt } from '../../../config/time-window.ts';
import { recordDeferredProofs } from '../job-metrics.ts';
import { runTaskJob, type TaskContext } from './context.ts';
import type { InventoryTask } from './inventory.ts';

export class ProofTask {
  readonly #context: TaskContext;
  readonly #inventory: InventoryTask;
  /** Backups that no member can confirm anymore. */
  readonly #unprovable = new Set<string>();

  constructor(context: TaskContext, inventory: InventoryTask) {
    this.#context = context;
    this.#inventory = inventory;
  }

  /** A proof that would stall a member for too long waits for the proof window. */
  get isDue(): boolean {
    const { clock, config } = this.#context;
    const { proof } = config();
    const { open } = windowAt(proof.window, clock.now());
    const wanting = this.#inventory.stored.inventory?.proof.wanting ?? [];
    const provable = wanting.filter(({ id }) => !this.#unprovable.has(id));
    return proof.enabled && provable.some(({ code }) => open || code !== 'stall-too-long');
  }

  async run(): Promise<void> {
    const { config, logger, metrics } = this.#context;
    const cluster = config().name;
    const result = await runTaskJob(this.#context, { kind: 'prove', request: { cluster } });
    if (result === undefined) return;
    recordDeferredProofs(metrics, cluster, result);
    for (const { id, outcome, code, reason, disagreement } of result.lines) {
      if (code === 'revision-compacted') this.#unprovable.add(id);
      if (outcome === 'waiting') logger.info({ id, code, reason }, 'the backup has no proof yet');
      if (disagreement !== undefined) this.#inventory.noteDisagreement(disagreement);
    }
    const hasNewVerdict = result.lines.some(({ outcome }) => outcome !== 'waiting');
    if (hasNewVerdict) await this.#inventory.run();
  }
}
