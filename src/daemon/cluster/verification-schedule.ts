/** Verifies stored backups on a schedule, with one job per copy so that other clusters get a turn. */
import type { BackupInventory } from '../../backup/inventory/inventory.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { WardenError } from '../../errors.ts';
import { isArchivedResult } from '../../verify/drill-summary.ts';
import type { ClusterContext } from './context.ts';
import { isActive } from './leader-election.ts';
import { ScheduledTask } from './scheduled-task.ts';

export class VerificationSchedule {
  readonly #context: ClusterContext;
  readonly #work: ScheduledTask;
  #config: ClusterConfig;
  /** When this process last started a run. */
  #startedMs = -Infinity;

  /** @param onRunEnd called after a run, to read the results from the stores */
  constructor(config: ClusterConfig, context: ClusterContext, onRunEnd: () => void) {
    this.#context = context;
    this.#config = config;
    this.#work = new ScheduledTask(config.verify.schedule, context, onRunEnd);
  }

  configure(config: ClusterConfig): void {
    this.#config = config;
    this.#work.configure(config.verify.schedule);
  }

  /** Starts a run if a slot is due. A missed slot is caught up once. @returns when to call this again */
  tick(nowMs: number, inventory: BackupInventory | undefined): number {
    return this.#work.tick(nowMs, (slotMs) => {
      if (inventory === undefined || !isActive(this.#context.leadership())) return undefined;
      const times = [this.#startedMs, inventory.verification.lastMs ?? -Infinity];
      // A verification dated in the future comes from a wrong clock, so it does not count.
      const isDone = slotMs === undefined || times.some((atMs) => atMs >= slotMs && atMs <= nowMs);
      if (isDone || inventory.verification.due.length === 0) return undefined;
      this.#startedMs = nowMs;
      return () => this.#verify(inventory);
    });
  }

  close(): Promise<void> {
    return this.#work.close();
  }

  async #verify({ verification: { due } }: BackupInventory): Promise<void> {
    const { queue, logger, metrics, stopping } = this.#context;
    const { name: cluster, verify } = this.#config;
    logger.info({ copies: due.length, depth: verify.level }, 'verifying stored backups');
    for (const { id, store } of due) {
      if (stopping.aborted) return;
      const request = { cluster, which: [id], store, level: verify.level };
      const lines = await queue.submit({ kind: 'verify', request }).done;
      if (lines instanceof WardenError) {
        if (lines.code === 'interrupted') return;
        metrics.add('etcd_warden_verifications_total', { cluster, store, level: verify.level, outcome: 'inconclusive' });
        logger.warn({ id, store, error: lines }, 'a backup could not be verified; the next run will retry it');
        continue;
      }
      // Empty if the backup was removed in the meantime.
      for (const { level, outcome, code, reason } of lines) {
        metrics.add('etcd_warden_verifications_total', { cluster, store, level, outcome });
        const fields = { id, store, depth: level, code, reason, ...(outcome === 'ok' ? {} : { error: { code, message: reason } }) };
        if (outcome === 'failed') logger.error(fields, 'verification failed: do not restore from this copy of the backup');
        else if (isArchivedResult({ code }))
          logger.info(fields, 'verification skipped by design: the data in this store must first be restored from the archive tier');
        else if (outcome === 'inconclusive') logger.warn(fields, 'a backup could not be verified');
        else if (reason !== undefined) logger.warn(fields, 'the backup is intact, but the verification was less thorough than configured');
        else logger.info(fields, 'the backup is intact');
      }
    }
  }
}
