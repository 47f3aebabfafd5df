/** Keeps `get latest --put` from filling a gap with an old value, while a newer one is known. */
import { refused, type WardenError } from '../../errors.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { displayKey } from '../../inspect/display/text.ts';
import type { PutPlan } from '../../inspect/put/plan.ts';
import type { SameEtcd } from '../../inspect/same-etcd.ts';
import { findValuesNewerThanPut } from '../../inspect/undelete/stale-put.ts';
import { clusterOf } from '../../store/stores.ts';
import { count } from '../../util/words.ts';
import { printNote } from '../output/terminal.ts';
import { chosenCluster } from '../selection.ts';
import type { GetInvocation } from './flags.ts';
import { getCommand, putArgs, undeleteCommand, undeleteHint } from './get-command.ts';
import { type InspectedSnapshot, rangeOf, type Sources, type WrittenKeys } from './shared.ts';

interface PlannedPut extends WrittenKeys {
  readonly plan: PutPlan;
  readonly view: ClusterView;
  readonly same: SameEtcd;
  readonly opened: InspectedSnapshot;
  readonly sources: Sources;
}

export async function findStaleRefusal(invocation: GetInvocation, put: PlannedPut): Promise<WardenError | undefined> {
  const { arguments: args, options, context, loaded, output } = invocation;
  const { key, prefix, plan, opened } = put;
  const { backup } = opened.snapshot;
  const namesData = args[0] !== 'latest' || options.at !== undefined || options.revision !== undefined;
  if (namesData || backup === undefined) return undefined;
  if (prefix && plan.changes.length === 0)
    printNote(output, `keys that were deleted before this backup, or created after it, are not in it; ${undeleteHint(invocation)}`);
  const newer = await findValuesNewerThanPut(context, {
    ...put,
    config: clusterOf(context.config, chosenCluster(loaded)),
    backup,
    range: rangeOf(put),
    onlyKey: prefix ? undefined : key,
    onUnread: (reason) => printNote(output, `etcd's history may have newer values, but cannot be read: ${reason}`, 'warning'),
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
