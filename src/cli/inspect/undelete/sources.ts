/** Gives a search for deletions the cluster and the stores that the command selects. */
import { findNewerBackups } from '../../../backup/series/search.ts';
import type { LiveHistoryRequest } from '../../../inspect/live-history/types.ts';
import { type RunningCluster, withRunningCluster } from '../../../inspect/undelete/running-cluster.ts';
import { type StoreAccess, type Stored, type StoredQuery, withStored } from '../../../inspect/undelete/stored.ts';
import { clusterOf } from '../../../store/stores.ts';
import type { CommandResult } from '../../command.ts';
import { printNote } from '../../output/terminal.ts';
import { chosenCluster, hasStores } from '../../selection.ts';
import type { GetInvocation, UndeleteInvocation } from '../flags.ts';
import { withSources } from '../shared.ts';

export function withChosenCluster(
  { context, loaded }: UndeleteInvocation,
  wanted: Pick<LiveHistoryRequest, 'range' | 'onlyKey'>,
  work: (running: RunningCluster) => Promise<CommandResult>,
): Promise<CommandResult> {
  return withRunningCluster(context, { ...wanted, config: clusterOf(context.config, chosenCluster(loaded)) }, work);
}

/** @param invocation the equivalent `get --put`, which decides whether signatures are checked */
export function withChosenStores(
  invocation: GetInvocation,
  query: StoredQuery,
  work: (stored: Stored) => Promise<CommandResult>,
): Promise<CommandResult> {
  const { context, loaded, output } = invocation;
  if (!hasStores(loaded)) return work({ kind: 'none', reason: 'no store is configured, and --from names none' });
  const access: StoreAccess<CommandResult> = {
    withSources: (limited, read) => withSources({ ...invocation, context: limited }, ['latest'], read),
    findNewerBackups: async ({ stores, catalog, backup }) => (await findNewerBackups(stores, catalog!, backup, context)).found,
  };
  return withStored(context, { ...query, ...access }, (stored) => {
    const hasFailed = stored.kind === 'none' && stored.hasFailed === true;
    if (query.isAdvisory && hasFailed) printNote(output, `continuing with etcd's history alone: ${stored.reason}`);
    return work(stored);
  });
}
