/** Opens what a search for deletions reads: the history of the running cluster, and its stores as far as they respond. */
import { findNewerBackups } from '../../../backup/series/search.ts';
import { backupsFor, newestFor } from '../../../catalog/choice.ts';
import { scratchDirectory } from '../../../config/scratch-directory.ts';
import type { ClusterConfig } from '../../../config/types.ts';
import { asError, WardenError } from '../../../errors.ts';
import { accessOf } from '../../../etcd/client/access.ts';
import { probeCluster } from '../../../etcd/cluster/probe.ts';
import { hex } from '../../../etcd/ids.ts';
import { KeysClient } from '../../../etcd/kv/keys-client.ts';
import type { ClusterView } from '../../../etcd/types.ts';
import { type KeysWithHistory, type StoredPast, withBackupKeys } from '../../../inspect/before-deletion/past.ts';
import { openLiveHistory } from '../../../inspect/live-history/open.ts';
import type { LiveHistory, LiveHistoryRequest } from '../../../inspect/live-history/types.ts';
import type { SameEtcd } from '../../../inspect/same-etcd.ts';
import { inspectScratch } from '../../../inspect/scratch.ts';
import type { KeyRange } from '../../../inspect/types.ts';
import type { Scratch } from '../../../mvcc/scratch.ts';
import { clusterOf } from '../../../store/stores.ts';
import { seriesFlags } from '../../../suggest/store-flags.ts';
import { formatDurationShort } from '../../../util/units.ts';
import type { CommandResult, Invocation } from '../../command.ts';
import { printNote } from '../../output/terminal.ts';
import { repeatCommand } from '../../rerun.ts';
import { chosenCluster, hasStores } from '../../selection.ts';
import type { GetInvocation, UndeleteInvocation } from '../flags.ts';
import { checkSameHistory } from '../put.ts';
import { type Sources, withSources } from '../shared.ts';

export interface RunningCluster {
  readonly config: ClusterConfig;
  readonly view: ClusterView;
  readonly history: LiveHistory;
  readonly scratch: Scratch;
}

export async function withRunningCluster<Result>(
  { context, loaded }: Invocation,
  wanted: Pick<LiveHistoryRequest, 'range' | 'onlyKey'> & { readonly view?: ClusterView },
  work: (running: RunningCluster) => Promise<Result>,
): Promise<Result> {
  const { signal, progress, logger } = context;
  const config = clusterOf(context.config, chosenCluster(loaded));
  const access = accessOf(config);
  progress({ step: 'status', message: 'querying the members of the running cluster' });
  const view = wanted.view ?? (await probeCluster(access, { signal, logger }));
  const scratch = inspectScratch(scratchDirectory(context.config), { encrypted: true });
  const { member, backup } = config;
  const history = await openLiveHistory({ ...wanted, access, view, scratch, member, maxRate: backup.maxRate, progress, signal });
  try {
    return await work({ config, view, history, scratch });
  } finally {
    await history.directory.close();
  }
}

export type Stored =
  /** `own`: the backups and the change log continue in the history of the running cluster. `elsewhere` names a newer backup. */
  | {
      readonly kind: 'own' | 'unrelated';
      readonly sources: Sources & StoredPast;
      readonly same: SameEtcd;
      readonly elsewhere?: string | undefined;
    }
  /** `reason` completes "no backup was searched: ". */
  | { readonly kind: 'none'; readonly reason: string };

/** If etcd has all values, the stores only add times and earlier deletions. */
export const ADVISORY_TIMEOUT_MS = 5000;

interface StoredQuery {
  readonly typed: UndeleteInvocation;
  readonly running: RunningCluster;
  readonly range: KeyRange;
  readonly isAdvisory: boolean;
}

/**
 * A store that fails is no error, because the history of etcd may be enough.
 * @param invocation the equivalent `get --put`, which decides whether signatures are checked
 */
export async function withStored(
  invocation: GetInvocation,
  { running, range, isAdvisory, typed }: StoredQuery,
  work: (stored: Stored) => Promise<CommandResult>,
): Promise<CommandResult> {
  const { context, loaded } = invocation;
  if (!hasStores(loaded)) return work({ kind: 'none', reason: 'no store is configured, and --from names none' });
  const slow = new WardenError('store-slow', `the stores could not be read within ${formatDurationShort(ADVISORY_TIMEOUT_MS)}`);
  const opening = new AbortController();
  const timer = isAdvisory ? setTimeout(() => opening.abort(slow), ADVISORY_TIMEOUT_MS) : undefined;
  const limited = { ...invocation, context: { ...context, signal: AbortSignal.any([context.signal, opening.signal]) } };
  let hasStarted = false;
  try {
    return await withSources(limited, ['latest'], async (sources) => {
      const related = await relate(limited, running, sources, range);
      const stored =
        related.kind === 'none' || isAdvisory ? related : { ...related, elsewhere: await findOtherName(typed, related.sources) };
      clearTimeout(timer);
      hasStarted = true;
      return work(stored);
    });
  } catch (error) {
    context.signal.throwIfAborted();
    if (hasStarted) throw error;
    const reason = asError(error).message;
    if (isAdvisory) printNote(invocation.output, `continuing with etcd's history alone: ${reason}`);
    return await work({ kind: 'none', reason });
  } finally {
    clearTimeout(timer);
  }
}

/** Chooses the newest backup of the running cluster, or else the newest of any, and compares it with the cluster. */
async function relate({ context }: Invocation, { config, view }: RunningCluster, sources: Sources, range: KeyRange): Promise<Stored> {
  const { signal } = context;
  const backups = sources.catalog?.backups ?? [];
  const clusterId = hex(view.clusterId);
  const own = newestFor('cluster-data', backups, ({ manifest }) => manifest.clusterId === clusterId);
  const backup = own ?? newestFor('cluster-data', backupsFor('current', backups));
  if (backup === undefined) return { kind: 'none', reason: 'the stores have no usable backup' };
  const stored = { ...sources, backup, range, scratchDirectory: scratchDirectory(context.config) };
  const client = new KeysClient(accessOf(config));
  const compare = ({ directory }: KeysWithHistory): Promise<SameEtcd> =>
    checkSameHistory(client, config, view, { snapshot: { name: backup.id, backup }, directory }, signal);
  const same = await withBackupKeys(backup, { ...stored, range: {} }, compare, signal).finally(() => client.close());
  return { kind: own === undefined || same.kind === 'other' ? 'unrelated' : 'own', sources: stored, same };
}

/** `backup --to` without a configuration stores the same etcd under another name, which has its own catalog. */
async function findOtherName(typed: UndeleteInvocation, { stores, catalog, backup }: StoredPast): Promise<string | undefined> {
  const { context } = typed;
  const { found } = await findNewerBackups(stores, catalog!, backup, context);
  const newer = found.find(({ kinship }) => kinship === 'same');
  if (newer === undefined) return undefined;
  const { cluster } = newer.series;
  const line = repeatCommand(typed, seriesFlags(cluster, context.config.stores[newer.store.name]), ['--yes']);
  return `the same etcd has a newer backup under the cluster name ${cluster}, which this command searches: \`${line}\``;
}

/** Says what a search that found nothing, or only old data, could not read. */
export function unreadParts({ history }: RunningCluster, stored: Stored, failure: string | undefined): string[] {
  return [
    history.obstacle !== undefined && `etcd's history cannot be read: ${history.obstacle}`,
    stored.kind === 'none' && `no backup was searched: ${stored.reason}`,
    stored.kind !== 'none' && (stored.elsewhere ?? false),
    failure !== undefined && `a part of the stored data was skipped: ${failure}`,
  ].filter((part) => part !== false);
}
