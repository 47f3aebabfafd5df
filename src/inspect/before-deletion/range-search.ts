/** Searches for the last state before keys with a prefix, or objects of a kind, were deleted. */
import { type CountedChange, DeletionSearch } from '../deletions.ts';
import { differences, noDifferences, snapshotSide } from '../diff.ts';
import { isInRange } from '../range.ts';
import { liveAt } from '../revisions.ts';
import type { KeyRange } from '../types.ts';
import type { Keep, KeysWithHistory, Past } from './past.ts';
import { type Deletion, isExact } from './timeline.ts';

export interface RangeDeletion extends Deletion {
  readonly keys: number;
}

const MAX_EXAMPLES = 3;

export async function findRangeDeletion(past: Past, ranges: readonly KeyRange[], signal: AbortSignal): Promise<RangeDeletion | undefined> {
  const { opened } = past;
  let found: RangeDeletion | undefined;
  const readable = (search: DeletionSearch): RangeDeletion | undefined => {
    const deletion = deletionOf(search);
    return deletion !== undefined && past.lastPointIn(deletion.intact) !== undefined ? deletion : undefined;
  };

  async function readOwnHistory(limited: AbortSignal): Promise<void> {
    found = readable(await collectDeletions(opened, ranges, limited));
  }

  let goneBy = opened.held.first;
  async function readBackup(older: KeysWithHistory, limited: AbortSignal): Promise<boolean> {
    const { first, last } = older.held;
    const keys = await countLostKeys(older, opened, ranges, limited);
    found = keys > 0 ? { intact: { first: last, last }, by: goneBy, keys } : readable(await collectDeletions(older, ranges, limited));
    goneBy = first;
    return found !== undefined;
  }

  async function readChangeLog(limited: AbortSignal): Promise<void> {
    const after = found?.intact.last ?? 0n;
    const until = found?.by ?? opened.held.last;
    const search = new DeletionSearch();
    const keep: Keep<CountedChange> = ({ main, tombstone }, { key, version }) => {
      const isCounted = (tombstone || version === 1n) && after < main && main <= until;
      return isCounted && ranges.some((range) => isInRange(key, range)) ? { main, tombstone, version } : undefined;
    };
    // With only a part of the changes, the result could be a state in the middle of the deletion.
    const segments = await past.listSegments(after, until, limited);
    for await (const { changes } of past.readChanges(segments, keep, limited)) {
      if (changes === undefined) return;
      for (const change of changes) search.add(change);
    }
    found = readable(search) ?? found;
  }

  await past.attempt(readOwnHistory, signal);
  if (found === undefined) await past.visitBackups(opened.held.last, readBackup, signal);
  if (found === undefined || !isExact(found)) await past.attempt(readChangeLog, signal);
  return found;
}

/** Collects the deletions in these ranges, as far as the backup contains their history. */
export async function collectDeletions(
  { directory, held }: KeysWithHistory,
  ranges: readonly KeyRange[],
  signal: AbortSignal,
): Promise<DeletionSearch> {
  const search = new DeletionSearch();
  for (const range of ranges)
    for await (const { revisions } of directory.entries(range, signal)) {
      // The state before a tombstone at the compacted revision is no longer in the backup.
      for (const change of revisions) if (held.first < change.main && change.main <= held.last) search.add(change);
      if (search.isUnclear) return search;
    }
  return search;
}

/** Returns the first few keys that existed at an earlier revision, and were written again since. */
export async function findChangedKeys(
  { directory, held }: KeysWithHistory,
  range: KeyRange,
  since: bigint,
  signal: AbortSignal,
): Promise<Buffer[]> {
  const keys: Buffer[] = [];
  for await (const entry of directory.entries(range, signal)) {
    const newest = liveAt(entry, held.last);
    const hasChanged = newest !== undefined && newest.createRevision <= since && since < newest.main;
    if (hasChanged) keys.push(Buffer.from(entry.key));
    if (keys.length === MAX_EXAMPLES) break;
  }
  return keys;
}

function deletionOf(search: DeletionSearch): RangeDeletion | undefined {
  const result = search.result();
  return result && { intact: { first: result.revision, last: result.revision }, by: result.revision + 1n, keys: result.deletions };
}

/** Keys with a lease do not count: they are meant to disappear. */
async function countLostKeys(
  older: KeysWithHistory,
  newer: KeysWithHistory,
  ranges: readonly KeyRange[],
  signal: AbortSignal,
): Promise<number> {
  const [olds, news] = [snapshotSide(older.directory, older.held.last), snapshotSide(newer.directory, newer.held.last)];
  let lost = 0;
  for (const range of ranges) {
    const found = differences(olds, news, { range, signal, sameHistory: true, compare: () => 'same', counts: noDifferences() });
    for await (const { kind, before } of found) if (kind === 'removed' && before.lease === 0n) lost += 1;
  }
  return lost;
}
