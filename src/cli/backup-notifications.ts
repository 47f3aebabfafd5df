/** Reports the outcome of `backup` to the receivers, because a timer has nobody who reads its output. */
import { backupShortcomingsOf, pruneShortcomingsOf } from '../backup/shortcomings.ts';
import type { BackupAndPruning } from '../backup/backup.ts';
import type { ClusterConfig } from '../config/types.ts';
import { notify, uncheckedByBackup } from '../daemon/once/notifications.ts';
import { explained } from '../errors.ts';
import { detectHost, senderOf, withHost } from '../notify/sent-notice.ts';
import { RETRY_WINDOW_MS } from '../notify/post.ts';
import type { Condition } from '../notify/types.ts';
import type { Invocation } from './command.ts';
import { printNote } from './output/terminal.ts';

export async function notifyAboutBackup(
  cluster: ClusterConfig,
  outcome: BackupAndPruning | Error,
  { prune }: { readonly prune: boolean },
  invocation: Invocation,
): Promise<void> {
  const { context, output, inPod = false } = invocation;
  const host = detectHost();
  const conditions = withHost(conditionsOf(cluster.name, outcome), host, context.config);
  const hasPruned = !(outcome instanceof Error) && outcome.prune !== undefined;
  const isUnchecked = uncheckedByBackup({ prune, hasPruned, nowMs: context.now().getTime() });
  const ttlMs = outcome instanceof Error ? cluster.backup.maxAgeMs : outcome.maxAgeMs;
  // With the record of `run --once`, a backup would report the end of problems that it does not see.
  const sender = `${senderOf(inPod)}/backup`;
  const retryUntilMs = performance.now() + RETRY_WINDOW_MS;
  const undelivered = await notify({ cluster, conditions, isUnchecked, host, sender, ttlMs, retryUntilMs }, context);
  for (const error of undelivered) printNote(output, `a notification was not sent: ${explained(error)}`, 'warning');
}

function conditionsOf(cluster: string, outcome: BackupAndPruning | Error): Condition[] {
  const failure = (code: string, messages: readonly string[]): Condition[] =>
    messages.length === 0 ? [] : [{ cluster, code, severity: 'warning', text: messages.join('; ') }];
  if (outcome instanceof Error) return failure('backup-failed', [explained(outcome)]);
  const { result, prune } = outcome;
  return [
    ...failure('backup-failed', backupShortcomingsOf(result)),
    ...failure('retention-failed', prune === undefined ? [] : pruneShortcomingsOf(prune)),
  ];
}
