/** Finds what may be wrong with an undeletion. */
import type { RevisionRange } from '../../changes/segments/segments.ts';
import type { JobContext } from '../../context.ts';
import type { DeletedKey } from '../before-deletion/deleted-keys.ts';
import type { DeletionGroup } from '../before-deletion/deletion-groups.ts';
import type { LastValuesRequest } from '../before-deletion/last-values.ts';
import { type Past, withBackupKeys } from '../before-deletion/past.ts';
import { findBackWithValue, findUndoneDeletion, type UndoneDeletion } from '../before-deletion/undone-deletion.ts';
import type { KeyRange } from '../types.ts';
import { type FoundDeletions, originOf } from './deletions.ts';
import type { RunningCluster } from './running-cluster.ts';
import type { OtherName, Stored, Unread } from './stored.ts';

/** No source has the writes between `revision` and the deletion. */
export interface Staleness {
  readonly revision: bigint;
  /** The last time at which the data is known to have been current. */
  readonly seenMs: number | undefined;
  readonly unread: Unread;
}

export type Doubt =
  /** A newer deletion is already undone, so this may be a second run. */
  | { readonly kind: 'rerun'; readonly undone: UndoneDeletion }
  | { readonly kind: 'stale'; readonly values: number; readonly oldest: Staleness }
  /** The backup under the other name may show a newer deletion. */
  | { readonly kind: 'other-name'; readonly otherName: OtherName }
  /** The keys may have been written and deleted again in these revisions, which no source has. */
  | { readonly kind: 'later-gap'; readonly gap: RevisionRange; readonly unread: Unread }
  /** The deletion may be older than the selected time. */
  | { readonly kind: 'before-since' };

interface DoubtQuery {
  readonly running: RunningCluster;
  readonly stored: Stored;
  readonly found: FoundDeletions;
  readonly deletion: DeletionGroup;
  /** Undefined for a single key. */
  readonly prefixRange: KeyRange | undefined;
  readonly sinceMs: number | undefined;
}

export async function findDoubts({ signal }: JobContext, query: DoubtQuery): Promise<Doubt[]> {
  const { found, deletion, sinceMs } = query;
  const specific = [staleDoubt(found), otherNameDoubt(query)].filter((doubt) => doubt !== undefined);
  const doubts = [await findRerunDoubt(query, signal), ...specific];
  if (mayBeOlderThan(sinceMs, deletion, found.past)) doubts.push({ kind: 'before-since' });
  // A refusal names only the first doubt. The command for this one writes all chosen keys, so it comes last.
  if (specific.length === 0) doubts.push(laterGapDoubt(query));
  return doubts.filter((doubt) => doubt !== undefined);
}

async function findRerunDoubt(query: DoubtQuery, signal: AbortSignal): Promise<Doubt | undefined> {
  const { running, found, deletion, prefixRange } = query;
  const choosesNewestOfPrefix = prefixRange !== undefined && found.from === undefined;
  if (!choosesNewestOfPrefix) return undefined;
  const inEtcd = await findUndoneDeletion(running.history, prefixRange, deletion.last, signal);
  const undone = inEtcd ?? (await findUndoneInStores(query, prefixRange, signal));
  return undone && { kind: 'rerun', undone };
}

/** After a compaction, only the stores show what the first run has undone. */
async function findUndoneInStores(query: DoubtQuery, range: KeyRange, signal: AbortSignal): Promise<UndoneDeletion | undefined> {
  const { running, stored, found, deletion } = query;
  const newer = found.recreated.filter(({ by }) => by > deletion.last);
  if (stored.kind !== 'own' || newer.length === 0) return undefined;
  const { past } = found;
  const withBackup: LastValuesRequest['withBackup'] = (backup, read) =>
    withBackupKeys(backup, stored.sources, ({ directory }) => read(directory), signal);
  const request = { past, range, scratch: running.scratch, withBackup, skipsTerminating: false, signal };
  return findBackWithValue(newer, request).catch((error: unknown) => past.skip(error, signal));
}

function staleDoubt({ keys, past, unread }: FoundDeletions): Doubt | undefined {
  const stale = keys.filter(({ isExact }) => !isExact);
  if (stale.length === 0) return undefined;
  const oldest = stale.reduce((a, b) => (b.intactUntil < a.intactUntil ? b : a));
  return { kind: 'stale', values: stale.length, oldest: { revision: oldest.intactUntil, seenMs: lastSeenOf(oldest, past), unread } };
}

function otherNameDoubt({ stored, found, deletion }: DoubtQuery): Doubt | undefined {
  const otherName = originOf(found, stored)?.otherName;
  const mayMissNewer = found.from === undefined && found.gaps.some(({ first }) => first > deletion.last);
  return otherName !== undefined && mayMissNewer ? { kind: 'other-name', otherName } : undefined;
}

/** An operator who names the revisions has chosen that deletion, whatever came after it. */
function laterGapDoubt({ found, deletion, sinceMs }: DoubtQuery): Doubt | undefined {
  const namesRevisions = found.from !== undefined && sinceMs === undefined;
  if (namesRevisions) return undefined;
  const later = found.gaps.filter(({ first }) => first > deletion.first);
  const unknownRevisions = later.reduce((sum, { first, last }) => sum + last - first + 1n, 0n);
  // It takes one revision to create a key, and another to delete it.
  if (unknownRevisions < 2n) return undefined;
  return { kind: 'later-gap', gap: { first: later.at(-1)!.first, last: later[0]!.last }, unread: found.unread };
}

/** etcd records no times, so only the change log places a deletion exactly. */
export function mayBeOlderThan(sinceMs: number | undefined, { first }: DeletionGroup, past: Past): boolean {
  if (sinceMs === undefined || past.isRecorded(first)) return false;
  const intactMs = lastSeenAt(first - 1n, past);
  return intactMs === undefined || intactMs < sinceMs;
}

function lastSeenOf({ source, intactUntil }: DeletedKey, past: Past): number | undefined {
  const isEndOfBackup = source.kind === 'backup' && String(intactUntil) === source.backup.manifest.revision;
  return isEndOfBackup ? source.backup.asOfMs : lastSeenAt(intactUntil, past);
}

/** Returns the last time at which the cluster is known to have had no later revision. */
export function lastSeenAt(revision: bigint, past: Past): number | undefined {
  const { after } = past.timeOf({ intact: { first: revision, last: revision }, by: revision + 1n });
  return after === undefined ? undefined : Date.parse(after);
}
