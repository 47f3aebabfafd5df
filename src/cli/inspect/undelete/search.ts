/** Runs the search for deleted keys that the flags of `undelete` select. */
import { WardenError } from '../../../errors.ts';
import type { ChosenDeletions } from '../../../inspect/before-deletion/deleted-keys.ts';
import { type DeletionGroup, groupDeletions, summaryOf } from '../../../inspect/before-deletion/deletion-groups.ts';
import type { KeySearch } from '../../../inspect/before-deletion/key-search.ts';
import { Past } from '../../../inspect/before-deletion/past.ts';
import { raceTimeout } from '../../../util/timeouts.ts';
import type { UndeleteInvocation } from '../flags.ts';
import { findFirstRevision, type UndeleteRequest } from './request.ts';
import { ADVISORY_TIMEOUT_MS, type RunningCluster, type Stored, unreadParts } from './sources.ts';

export interface FoundDeletions extends Omit<ChosenDeletions, 'earlier'> {
  readonly past: Past;
  /** Describes all chosen keys. Undefined if there are none. */
  readonly deletion: DeletionGroup | undefined;
  readonly earlier: readonly DeletionGroup[];
  /** The first revision whose deletions count, if a flag has named it. */
  readonly from: bigint | undefined;
  /** The search has read the deletions after this revision, apart from its gaps. */
  readonly until: bigint;
  readonly gaps: KeySearch['deleted']['gaps'];
  /** What the search could not read. */
  readonly unread: readonly string[];
}

interface SearchInputs {
  readonly request: UndeleteRequest;
  readonly running: RunningCluster;
  readonly stored: Stored;
  /** It has read the history of etcd. */
  readonly search: KeySearch;
  readonly isSingleKey: boolean;
}

export function countsLeased({ options }: UndeleteInvocation, isSingleKey: boolean): boolean {
  return isSingleKey || options.withLease === true || options.withoutLease === true;
}

export async function findDeletions(invocation: UndeleteInvocation, inputs: SearchInputs): Promise<FoundDeletions> {
  const { request, running, stored, search, isSingleKey } = inputs;
  const { signal, progress } = invocation.context;
  const { deleted } = search;
  progress({ step: 'find', message: 'searching the change log and the backups' });
  const past = new Past(running.history, stored.kind === 'own' ? stored.sources : undefined);
  const from = await findFirstRevision(invocation, request, past);
  const filter = { from, includesLeased: countsLeased(invocation, isSingleKey) };
  const isSettledInEtcd = deleted.isSettled(filter);
  await search.readStored(past, filter, signal);
  if (stored.kind === 'unrelated' && deleted.choose(filter).keys.length === 0) await search.readUnrelated(stored.sources, signal);
  const { keys, valueless, leased } = deleted.choose(filter);
  const { until } = deleted;
  const found = { keys, valueless, leased, from, until, gaps: [...deleted.gaps], unread: unreadParts(running, stored, past.failure) };
  if (isSettledInEtcd && !isSingleKey) await tryBriefly((limited) => search.readEarlier(past, limited), signal);
  const deletion = keys.length === 0 ? undefined : summaryOf(keys);
  const earlier = groupDeletions(deleted.choose(filter).earlier);
  const dated = [...(deletion === undefined ? [] : [deletion]), ...earlier].flatMap(({ first, last }) => [first, last]);
  await tryBriefly(async (limited) => {
    for (const revision of dated) await past.readMarksNear(revision, limited);
  }, signal);
  return { ...found, past, deletion, earlier };
}

/** Runs a step that only adds to the preview. */
export async function tryBriefly(work: (signal: AbortSignal) => Promise<void>, signal: AbortSignal): Promise<void> {
  await raceTimeout(ADVISORY_TIMEOUT_MS, signal, work).catch(() => signal.throwIfAborted());
}

/**
 * @param what such as `key with the prefix /app/`
 * @param hints come before the reasons why the search ended
 */
export function nothingFoundError(
  what: string,
  found: Pick<FoundDeletions, 'until' | 'unread'>,
  hints: readonly string[] = [],
): WardenError {
  const { until, unread } = found;
  const limit = until > 1n ? [`the known history starts at revision ${until}, because etcd has compacted what came before`, ...unread] : [];
  return new WardenError('nothing-found', `found no deleted ${what}`, { hint: [...hints, ...limit].join('; ') || 'check the spelling' });
}
