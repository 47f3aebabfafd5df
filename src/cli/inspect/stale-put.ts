/** Keeps `get latest --put` from filling a gap with an old value, while a newer one is known. */
import type { Backup } from '../../catalog/types.ts';
import { scratchDirectory } from '../../config/scratch-directory.ts';
import { refused, WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { hex } from '../../etcd/ids.ts';
import { KeysClient } from '../../etcd/kv/keys-client.ts';
import { ownKey, ownKeys } from '../../etcd/kv/own-keys.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { findNewerValues, type NewerValues } from '../../inspect/before-deletion/newer-values.ts';
import { Past } from '../../inspect/before-deletion/past.ts';
import { displayKey } from '../../inspect/display/text.ts';
import type { Change, PutPlan } from '../../inspect/put/plan.ts';
import { checkSameEtcd, type SameEtcd } from '../../inspect/same-etcd.ts';
import { clusterOf } from '../../store/stores.ts';
import { count } from '../../util/words.ts';
import { printNote } from '../output/terminal.ts';
import { chosenCluster } from '../selection.ts';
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
  const { prefix, plan, opened } = put;
  const { backup } = opened.snapshot;
  const namesData = args[0] !== 'latest' || options.at !== undefined || options.revision !== undefined;
  if (namesData || backup === undefined) return undefined;
  const added = plan.changes.filter(({ kind }) => kind === 'added');
  if (prefix && plan.changes.length === 0)
    printNote(output, `keys that were deleted before this backup, or created after it, are not in it; ${undeleteHint(invocation)}`);
  if (added.length === 0 || !(await continuesBackup(invocation, put, backup))) return undefined;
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

/** The revisions of an unrelated cluster say nothing about which value is newer. A restored one has another ID, but is related. */
async function continuesBackup({ context, loaded }: GetInvocation, { view, same, opened }: PlannedPut, backup: Backup): Promise<boolean> {
  if (isOfCluster(backup, view)) return same.kind !== 'other';
  const config = clusterOf(context.config, chosenCluster(loaded));
  const live = new KeysClient(accessOf(config));
  const identity = Buffer.from(ownKey(config.keyPrefix, 'identity'));
  const request = { directory: opened.directory, revision: opened.held.last, live, identity, signal: context.signal };
  return (await checkSameEtcd(request).finally(() => live.close())).kind === 'same';
}

function isOfCluster({ manifest }: Backup, view: ClusterView): boolean {
  return manifest.clusterId === hex(view.clusterId);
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
    // The change log of the cluster before a restore has writes that this one never had.
    return findNewerValues(new Past(history, isOfCluster(backup, view) ? stored : undefined), query);
  });
}

function warnUnread({ output }: GetInvocation, reason: string): undefined {
  printNote(output, `etcd's history may have newer values, but cannot be read: ${reason}`, 'warning');
  return undefined;
}
