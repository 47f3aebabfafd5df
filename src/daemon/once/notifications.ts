/** Tells the receivers about the problems that remain at the end of a single run, and about those that have cleared. */
import { storeIdsOf } from '../../config/store-locations.ts';
import type { ClusterConfig, Receiver } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import type { Notice as MaintenanceNotice } from '../../maintenance/planner/types.ts';
import { fetchFiringAlerts } from '../../notify/firing-alerts.ts';
import { type Host, readReceiverId, type SentNotice } from '../../notify/sent-notice.ts';
import { byKey } from '../../notify/planner.ts';
import { TransientFailure, withRetries } from '../../notify/post.ts';
import { send } from '../../notify/send.ts';
import type { Condition, IsUnchecked, Notice } from '../../notify/types.ts';
import { DAY_MS } from '../../util/units.ts';
import type { FailedPart, JobResults, Part, PartName } from './parts.ts';
import { planNotices } from './plan-notices.ts';
import { failureCodeOf } from './run-problems.ts';
import { updateSentNotices } from './sent-notices.ts';

/** Adds the failures that the daemon reports only through its metrics, which a single run does not serve. */
export function withFailedParts(cluster: string, conditions: readonly Condition[], failures: readonly FailedPart[]): Condition[] {
  const known = new Set(conditions.map(({ code }) => code));
  const ofParts = failures.map((part): Condition => ({
    cluster,
    code: failureCodeOf(part),
    severity: 'warning',
    text: part.messages.join('; '),
  }));
  const all = [...conditions, ...ofParts.filter(({ code }) => !known.has(code))];
  // The record is per cluster, so a problem of this host is reported under the cluster's name too.
  return [...byKey(all.map((condition) => ({ ...condition, cluster }))).values()];
}

/** A part that did not get to its work says nothing about the problems that it found earlier. */
export function uncheckedByParts(parts: readonly Part[], jobs: JobResults): IsUnchecked {
  const outcomeOf = (name: PartName): Part['outcome'] | undefined => parts.find(({ part }) => part === name)?.outcome;
  return ({ code, severity, sentMs }) => {
    if (code === 'quota-soon' || code === 'maintenance-refused') return outcomeOf('maintenance') === 'failed';
    if (code === 'retention-failed') return outcomeOf('backup') === 'failed' && jobs.last('prune') === undefined;
    // The critical problem of this name is about the newest backup, which each listing checks.
    const isOfVerification = code === 'verification-failed' && severity === 'warning';
    const isSkipped = outcomeOf('verification') === 'nothing' && jobs.last('verify') === undefined;
    // Most runs verify nothing. They would extend an unrecorded alert for ever, because no run resolves it.
    return isOfVerification && isSkipped && (sentMs !== undefined || outcomeOf('backup') === 'failed');
  };
}

/** Plain backups may alternate with a weekly `backup --prune`. After this time, pruning counts as turned off. */
const MAX_PRUNE_INTERVAL_MS = 8 * DAY_MS;

interface BackupRun {
  /** The command has `--prune`. */
  readonly prune: boolean;
  readonly hasPruned: boolean;
  readonly nowMs: number;
}

/** The `backup` command checks `retention-failed` only if it prunes. */
export function uncheckedByBackup({ prune, hasPruned, nowMs }: BackupRun): IsUnchecked {
  return ({ code, sentMs }) => {
    if (code !== 'retention-failed' || hasPruned) return false;
    if (prune) return true;
    return sentMs !== undefined && nowMs - sentMs < MAX_PRUNE_INTERVAL_MS;
  };
}

const QUOTA_DANGERS: ReadonlySet<MaintenanceNotice['code']> = new Set(['live-data-grows', 'history-kept', 'runs-too-rarely']);

/** A daemon has its doctor runs to warn of the quota. A single run has only its maintenance. */
export function quotaConditionsOf(cluster: string, notices: readonly MaintenanceNotice[]): Condition[] {
  const dangers = notices.filter(({ code }) => QUOTA_DANGERS.has(code));
  return dangers.map(({ message }) => ({ cluster, code: 'quota-soon', severity: 'warning', text: message }));
}

interface Problems {
  readonly cluster: ClusterConfig;
  readonly conditions: readonly Condition[];
  readonly isUnchecked: IsUnchecked;
  readonly host: Host;
  /** Identifies the series of runs that this one belongs to. */
  readonly sender: string;
  /** The next run is expected within this time. */
  readonly ttlMs: number;
  /** Transient failures are retried until `performance.now()` has this value. */
  readonly retryUntilMs: number;
}

/**
 * Never rejects. A receiver that fails gets its notices from the next run.
 * @returns the errors of those receivers
 */
export async function notify(problems: Problems, context: JobContext): Promise<Error[]> {
  const { cluster, sender, ttlMs, retryUntilMs } = problems;
  const { config, logger, signal, now } = context;
  const { receivers, repeatMs } = config.notify;
  const storeIds = storeIdsOf(cluster.backup.stores, config.stores);
  const facts = { ...problems, cluster: cluster.name, storeIds, nowMs: now().getTime(), repeatMs };
  const errors: Error[] = [];

  const notifyReceiver = async (receiver: Receiver, record: readonly SentNotice[]): Promise<readonly SentNotice[]> => {
    const before = record.filter((notice) => notice.receiver === receiver.kind);
    const firing = await readFiring(receiver, retryUntilMs, context);
    const { due, after } = planNotices({ ...facts, receiver: receiver.kind, receiverId: readReceiverId(receiver), before, firing });
    if (due.length === 0) return after;
    try {
      const notices = due.map((notice) => ({ ...notice, ttlMs }));
      await withRetries(() => send(receiver, notices, now().getTime(), signal), retryUntilMs, signal);
      return after;
    } catch (error) {
      errors.push(asError(error));
      const outlook = error instanceof TransientFailure ? 'the next run will retry' : 'check the receiver with `etcd-warden notify test`';
      logger.warn({ receiver: receiver.kind, error: asError(error) }, `cannot send a notification; ${outlook}`);
      return before;
    }
  };

  await updateSentNotices(cluster, sender, context, async (record) => {
    const byReceiver = await Promise.all(receivers.map((receiver) => notifyReceiver(receiver, record)));
    return byReceiver.flat();
  });
  return errors;
}

/** Never rejects. Without the list, a run still resends the alerts in its record. */
async function readFiring(receiver: Receiver, retryUntilMs: number, { logger, signal }: JobContext): Promise<readonly Notice[]> {
  // An Alertmanager that hangs has already used up the time of this run.
  if (receiver.kind !== 'alertmanager' || performance.now() > retryUntilMs) return [];
  return fetchFiringAlerts(receiver, signal).catch((error: unknown) => {
    logger.debug({ error: asError(error) }, 'cannot read the alerts that fire in Alertmanager');
    return [];
  });
}
