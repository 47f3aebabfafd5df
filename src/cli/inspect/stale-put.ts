/** Keeps `get latest --put` from filling a gap with an old value, while a newer one is known. */
import type { Backup } from '../../catalog/types.ts';
import { scratchDirectory } from '../../config/scratch-directory.ts';
import { refused, WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import { ownKeys } from '../../etcd/kv/own-keys.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { findNewerValues, type NewerValues } from '../../inspect/before-deletion/newer-values.ts';
import { Past } from '../../inspect/before-deletion/past.ts';
import { displayKey } from '../../inspect/display/text.ts';
import type { Change, PutPlan } from '../../inspect/put/plan.ts';
import type { SameEtcd } from '../../inspect/same-etcd.ts';
import { count } from '../../util/words.ts';
import { printNote } from '../output/terminal.ts';
import type { GetInvocation } from './flags.ts';
import { getCommand, putArgs, undeleteCommand, undeleteHint } from './get-command.ts';
import { type InspectedSnapshot, rangeOf, type Sources, type WrittenKeys } from './shared.ts';
import { withRunningCluster } from './undelete/sources.ts';

interface PlannedPut extends WrittenKeys {
  readonly plan: PutPlan;
  readonly view: ClusterView;
  readonly same: SameEtcd;
  readonly opened: InspectedSnapshot;
  readonly sources: Sources;
}

export async function findStaleRefusal(invocation: GetInvocation, put: PlannedPut): Promise<WardenError | undefined> {
  const { arguments: args, options, context, output } = invocation;
  const { prefix, plan, view, same, opened } = put;
  const { backup } = opened.snapshot;
  const namesData = args[0] !== 'latest' || options.at !== undefined || options.revision !== undefined;
  if (namesData || backup === undefined) return undefined;
  const added = plan.changes.filter(({ kind }) => kind === 'added');
  if (prefix && plan.changes.length === 0)
    printNote(output, `keys that were deleted before this backup, or created after it, are not in it; ${undeleteHint(invocation)}`);
  // The revisions of another cluster say nothing about which value is newer.
  const isOwnBackup = backup.manifest.clusterId === hex(view.clusterId) && same.kind !== 'other';
  if (added.length === 0 || !isOwnBackup) return undefined;
  const newer = await searchNewerValues(invocation, put, backup, added).catch((error: unknown) => {
    context.signal.throwIfAborted();
    // A user may have permissions for the keys of the backup, but not for their whole prefix.
    if (!(error instanceof WardenError) || error.code !== 'permission-denied') throw error;
    return warnUnread(invocation, error.message);
  });
  if (newer === undefined) return undefined;
  const others = newer.keys > 1 ? ` and ${count(newer.keys - 1, 'other key')}` : '';
  const undelete = undeleteCommand(invocation, undefined, newer.from === undefined ? [] : ['--revision', String(newer.from)]);
  const anyway = getCommand(invocation, { source: [backup.id], action: putArgs(invocation) });
  return refused(
    `backup ${backup.id} lacks the last value of ${displayKey(newer.example)}${others}`,
    `to restore the last values: \`${undelete}\`. To write the older data of the backup: \`${anyway}\``,
  );
}

function searchNewerValues(
  invocation: GetInvocation,
  put: PlannedPut,
  backup: Backup,
  added: readonly Change[],
): Promise<NewerValues | undefined> {
  const { context } = invocation;
  const { key, prefix, view, opened, sources } = put;
  const range = rangeOf(put);
  return withRunningCluster(invocation, { range, onlyKey: prefix ? undefined : key, view }, ({ history, config, scratch }) => {
    if (history.obstacle !== undefined) warnUnread(invocation, history.obstacle);
    const stored = { ...sources, backup, range, scratchDirectory: scratchDirectory(context.config) };
    const query = { stored, directory: opened.directory, added, own: ownKeys(config.keyPrefix), scratch, signal: context.signal };
    return findNewerValues(new Past(history, stored), query);
  });
}

function warnUnread({ output }: GetInvocation, reason: string): undefined {
  printNote(output, `etcd's history may have newer values, but cannot be read: ${reason}`, 'warning');
  return undefined;
}
