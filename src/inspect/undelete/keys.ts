/** What `undelete` decides for plain keys: whether there is anything to search for, and which state their values are from. */
import { ownKeys } from '../../etcd/kv/own-keys.ts';
import type { DeletionGroup } from '../before-deletion/deletion-groups.ts';
import { KeySearch } from '../before-deletion/key-search.ts';
import { liveAt } from '../revisions.ts';
import type { KeyRange } from '../types.ts';
import type { DeletionSelection, FoundDeletions } from './deletions.ts';
import type { RunningCluster } from './running-cluster.ts';
import type { Stored } from './stored.ts';

export async function isKeyLive({ history }: RunningCluster, key: Buffer, signal: AbortSignal): Promise<boolean> {
  const entry = await history.directory.find(key, signal);
  return entry !== undefined && liveAt(entry, history.held.last) !== undefined;
}

/** Reads the deletions in etcd's history, except those of our own keys. */
export function startKeySearch(
  { history, config }: RunningCluster,
  range: KeyRange,
  { last }: DeletionSelection,
  signal: AbortSignal,
): Promise<KeySearch> {
  return KeySearch.start(history, { ranges: [range], own: ownKeys(config.keyPrefix), last }, signal);
}

/** Where `get` can read a state. A backup without a revision is meant whole. */
export type KeyState =
  | { readonly kind: 'backup'; readonly id: string; readonly revision?: bigint | undefined }
  | { readonly kind: 'live'; readonly revision: bigint }
  | { readonly kind: 'unknown' };

/** Returns the state before the deletion, or the nearest earlier one if the values may be stale. */
export function stateBefore(deletion: DeletionGroup, found: FoundDeletions, stored: Stored): KeyState {
  const stale = found.keys.find(({ isExact }) => !isExact);
  // The revisions of another cluster's backup mean nothing in this history.
  if (stale?.source.kind === 'backup' && stored.kind === 'unrelated') return { kind: 'backup', id: stale.source.backup.id };
  const point = found.past.lastPointIn({ first: 1n, last: (stale ?? deletion).intactUntil });
  if (point === undefined) return { kind: 'unknown' };
  const { backup, revision } = point;
  if (backup === undefined) return { kind: 'live', revision };
  const isWholeBackup = String(revision) === backup.manifest.revision;
  return { kind: 'backup', id: backup.id, revision: isWholeBackup ? undefined : revision };
}

/** Returns the revision at which all chosen values had been written. */
export function newestPutOf({ keys }: FoundDeletions): bigint {
  return keys.reduce((newest, { put: { main } }) => (main > newest ? main : newest), 0n);
}
