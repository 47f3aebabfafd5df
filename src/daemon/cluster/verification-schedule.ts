/** Verifies stored backups and the change log on a schedule. Each copy of a backup is a job, so that other clusters get a turn. */
import type { BackupInventory } from '../../backup/inventory/inventory.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { WardenError, withRetryNote } from '../../errors.ts';
import { isArchivedResult } from '../../verify/drill-summary.ts';
import type { VerifyLine } from '../../verify/verify.ts';
import { pushAll } from '../../util/values.ts';
import type { ClusterContext } from './context.ts';
import { isActive } from './leader-election.ts';
import { ScheduledTask } from './slots.ts';

export class VerificationSchedule {
  readonly #context: ClusterContext;
  readonly #work: ScheduledTask;
  #config: ClusterConfig;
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
    const verifiesChanges = config.changes.keepMs !== undefined && config.verify.schedule.cron !== undefined;
    if (!verifiesChanges) this.#context.metrics.remove('etcd_warden_changes_verify_failed', { cluster: config.name });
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
    const { name: cluster, verify, changes } = this.#config;
    logger.info({ copies: due.length, depth: verify.level }, 'verifying stored backups');
    const verified: VerifyLine[] = [];
    for (const { id, store } of due) {
      if (stopping.aborted) return;
      const request = { cluster, which: [id], store, level: verify.level };
      const lines = await queue.submit({ kind: 'verify', request }).done;
      if (lines instanceof WardenError) {
        if (lines.code === 'interrupted') return;
        metrics.add('etcd_warden_verifications_total', { cluster, store, level: verify.level, outcome: 'inconclusive' });
        logger.warn({ id, store, error: lines }, withRetryNote('a backup could not be verified', 'the next run will retry it', lines));
        continue;
      }
      // Empty if the backup was removed in the meantime.
      for (const line of lines) this.#reportBackup(line);
      pushAll(verified, lines);
    }
    const hasChangeLog = changes.keepMs !== undefined;
    if (hasChangeLog && !stopping.aborted) await this.#verifyChangeLog(verified);
  }

  async #verifyChangeLog(verified: readonly VerifyLine[]): Promise<void> {
    const { queue, logger, metrics } = this.#context;
    const { name: cluster, verify } = this.#config;
    const lines = await queue.submit({ kind: 'verify-changes', request: { cluster, level: verify.level, verified } }).done;
    if (lines instanceof WardenError) {
      if (lines.code === 'interrupted') return;
      metrics.set('etcd_warden_changes_verify_failed', { cluster }, 1);
      logger.warn({ error: lines }, withRetryNote('the change log could not be verified', 'the next run will retry it', lines));
      return;
    }
    // A listing shows neither a missing key or signature, nor damage whose mark the store has rejected.
    const hasProblem = lines.some(({ code }) => code !== undefined);
    metrics.set('etcd_warden_changes_verify_failed', { cluster }, hasProblem ? 1 : 0);
    for (const { store, level, outcome, code, reason, segments, bases } of lines) {
      for (const base of bases) this.#reportBackup(base);
      const fields = { store, depth: level, segments, code, reason, ...(outcome === 'ok' ? {} : { error: { code, message: reason } }) };
      if (outcome === 'failed') logger.error(fields, 'verification failed: the change log in this store is damaged');
      else if (reason !== undefined) logger.warn(fields, 'the change log could not be verified completely');
      else logger.info(fields, 'the change log is intact');
    }
  }

  #reportBackup({ id, store, level, outcome, code, reason }: VerifyLine): void {
    const { logger, metrics } = this.#context;
    metrics.add('etcd_warden_verifications_total', { cluster: this.#config.name, store, level, outcome });
    const fields = { id, store, depth: level, code, reason, ...(outcome === 'ok' ? {} : { error: { code, message: reason } }) };
    if (outcome === 'failed') logger.error(fields, 'verification failed: do not restore from this copy of the backup');
    else if (isArchivedResult({ code }))
      logger.info(fields, 'verification skipped by design: the data in this store must first be restored from the archive tier');
    else if (outcome === 'inconclusive') logger.warn(fields, 'a backup could not be verified');
    else if (reason !== undefined) logger.warn(fields, 'the backup is intact, but the verification was less thorough than configured');
    else logger.info(fields, 'the backup is intact');
  }
}
