/** Words what a search that found nothing, or only old data, could not read. */
import { WardenError } from '../../../errors.ts';
import type { OtherName, Unread } from '../../../inspect/undelete/stored.ts';
import { seriesFlags } from '../../../suggest/store-flags.ts';
import { repeatCommand } from '../../rerun.ts';
import type { UndeleteInvocation } from '../flags.ts';

export function unreadParts(invocation: UndeleteInvocation, { historyObstacle, noBackupReason, otherName, failure }: Unread): string[] {
  return [
    historyObstacle !== undefined && `etcd's history cannot be read: ${historyObstacle}`,
    noBackupReason !== undefined && `no backup was searched: ${noBackupReason}`,
    otherName !== undefined && otherNameText(invocation, otherName, noBackupReason === undefined ? 'a newer backup' : 'backups'),
    failure !== undefined && `a part of the stored data was skipped: ${failure}`,
  ].filter((part) => part !== false);
}

export function otherNameText(
  invocation: UndeleteInvocation,
  { store, series: { cluster } }: OtherName,
  what: 'a newer backup' | 'backups',
): string {
  const line = repeatCommand(invocation, seriesFlags(cluster, invocation.context.config.stores[store.name]), ['--yes']);
  return `the same etcd has ${what} under the cluster name ${cluster}, which this command searches: \`${line}\``;
}

/**
 * @param what such as `key with the prefix /app/`
 * @param hints come before the reasons why the search ended
 */
export function nothingFoundError(what: string, until: bigint, unread: readonly string[], hints: readonly string[] = []): WardenError {
  const limit = until > 1n ? [`the known history starts at revision ${until}, because etcd has compacted what came before`, ...unread] : [];
  return new WardenError('nothing-found', `found no deleted ${what}`, { hint: [...hints, ...limit].join('; ') || 'check the spelling' });
}
