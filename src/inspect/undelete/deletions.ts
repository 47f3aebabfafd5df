/** Finds the deletions that `undelete` undoes, and the earlier ones that it lists. */
import { compareReadings, periodOf } from '../../catalog/find.ts';
import type { JobContext } from '../../context.ts';
import type { ChosenDeletions, DeletionFilter } from '../before-deletion/deleted-keys.ts';
import { type DeletionGroup, groupDeletions, summaryOf } from '../before-deletion/deletion-groups.ts';
import type { KeySearch } from '../before-deletion/key-search.ts';
import type { Past } from '../before-deletion/past.ts';
import type { RunningCluster } from './running-cluster.ts';
import { pastOf, type Stored, type StoredBackups, tryBriefly, type Unread, unreadOf } from './stored.ts';

/** Which deletions to undo. The default is the newest one. */
export interface DeletionSelection {
  /** A range of revisions. */
  readonly from: bigint | undefined;
  readonly last: bigint | undefined;
  readonly sinceMs: number | undefined;
  /** That time as it was typed, which may be ambiguous. */
  readonly sinceText: string | undefined;
  /** Whether the user has said how to write keys that had a lease. */
  readonly hasLeasePolicy: boolean;
}

export interface FoundDeletions extends Omit<ChosenDeletions, 'earlier'> {
  readonly past: Past;
  /** Describes all chosen keys. Undefined if there are none. */
  readonly deletion: DeletionGroup | undefined;
  readonly earlier: readonly DeletionGroup[];
  /** The first revision whose deletions count, if the selection names it. */
  readonly from: bigint | undefined;
  /** The search has read the deletions after this revision, apart from its gaps. */
  readonly until: bigint;
  readonly gaps: KeySearch['deleted']['gaps'];
  readonly recreated: KeySearch['deleted']['recreated'];
  readonly unread: Unread;
}

interface DeletionQuery {
  readonly selection: DeletionSelection;
  /** It has read the history of etcd. */
  readonly search: KeySearch;
  readonly isSingleKey: boolean;
}

interface DeletionSearch extends DeletionQuery {
  readonly running: RunningCluster;
  readonly stored: Stored;
}

/** Whether the stores cannot change the chosen keys. Only they can turn a time into a revision. */
export function areKeysSettledInEtcd(query: DeletionQuery): boolean {
  const { selection, search } = query;
  return selection.sinceMs === undefined && search.deleted.isSettled(filterOf(query, selection.from));
}

export async function findDeletions(context: JobContext, query: DeletionSearch): Promise<FoundDeletions> {
  const { signal, progress } = context;
  const { selection, running, stored, search, isSingleKey } = query;
  const { deleted } = search;
  progress({ step: 'find', message: 'searching the change log and the backups' });
  const past = pastOf(running, stored);
  const from = await findFirstRevision(context, selection, past);
  const filter = filterOf(query, from);
  const isSettledInEtcd = deleted.isSettled(filter);

  // Choose the keys. The backup of another cluster is the last resort.
  await search.readStored(past, filter, signal);
  const needsUnrelated = stored.kind === 'unrelated' && deleted.choose(filter).keys.length === 0;
  if (needsUnrelated) await search.readUnrelated(stored.sources, signal);
  const { keys, valueless, leased } = deleted.choose(filter);
  const deletion = keys.length === 0 ? undefined : summaryOf(keys);
  const limits = { until: deleted.until, gaps: [...deleted.gaps], unread: unreadOf(running, stored, past) };
  const recreated = [...deleted.recreated];

  // Add earlier deletions and times to the preview. What fails here does not limit the chosen keys.
  if (isSettledInEtcd && !isSingleKey) await tryBriefly((limited) => search.readEarlier(past, limited), signal);
  const earlier = groupDeletions(deleted.choose(filter).earlier);
  const listed = deletion === undefined ? earlier : [deletion, ...earlier];
  await tryBriefly((limited) => readTimes(past, listed, limited), signal);

  return { keys, valueless, leased, deletion, earlier, from, past, recreated, ...limits };
}

/** Returns the stored data, if some of the values come from it. */
export function originOf({ keys }: FoundDeletions, stored: Stored): StoredBackups | undefined {
  const usesStores = keys.some(({ source }) => source.kind !== 'etcd');
  return usesStores && stored.kind !== 'none' ? stored : undefined;
}

function filterOf({ selection, isSingleKey }: DeletionQuery, from: bigint | undefined): DeletionFilter {
  return { from, includesLeased: isSingleKey || selection.hasLeasePolicy };
}

/** Returns the first revision whose deletions are undone, or undefined for only the newest deletion. */
async function findFirstRevision(context: JobContext, selection: DeletionSelection, past: Past): Promise<bigint | undefined> {
  if (selection.sinceMs === undefined) return selection.from;
  const firstAfter = async (timeMs: number): Promise<bigint> => (await past.findRevisionAt(timeMs, context.signal)) + 1n;
  const describe = async (time: string): Promise<string> => `the deletions from revision ${await firstAfter(periodOf(time)!.fromMs)}`;
  await compareReadings(selection.sinceText ?? '', context.now(), describe);
  return firstAfter(selection.sinceMs);
}

async function readTimes(past: Past, groups: readonly DeletionGroup[], signal: AbortSignal): Promise<void> {
  for (const { first, last } of groups) {
    await past.readMarksNear(first, signal);
    await past.readMarksNear(last, signal);
  }
}
