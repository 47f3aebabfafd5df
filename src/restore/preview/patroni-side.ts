/** Shows the keys of Patroni to a preview as the restore writes them. */
import type { DiffSide } from '../../inspect/diff.ts';
import { isInRange } from '../../inspect/range.ts';
import { isLeaderKey, type WaitMarker } from '../../mvcc/patroni.ts';
import type { PatroniChanges } from '../prepare/lease-advice.ts';
import type { PreviewKey } from './compare.ts';

export function withPatroniChanges(changes: PatroniChanges | undefined, side: DiffSide<PreviewKey>): DiffSide<PreviewKey> {
  if (changes === undefined) return side;
  return {
    async *keys(range, signal) {
      const pending = changes.markers.filter(({ key }) => isInRange(key, range)).map(previewKeyOf);
      for await (const each of side.keys(range, signal)) {
        const isMarked = pending.length > 0 && (yield* takeUpTo(pending, each.key));
        if (!isMarked && !isLeaderKey(changes.scopes, each.key)) yield each;
      }
      yield* pending;
    },
  };
}

/** Yields and removes the first of these sorted keys. @returns whether `last` was among them */
function* takeUpTo(pending: PreviewKey[], last: Buffer): Generator<PreviewKey, boolean> {
  const later = pending.findIndex(({ key }) => key.compare(last) > 0);
  const taken = pending.splice(0, later === -1 ? pending.length : later);
  yield* taken;
  return taken.at(-1)?.key.equals(last) === true;
}

/** No write has its revision. Without its lease, it does not count as a key that expires anyway. */
function previewKeyOf({ key, value }: WaitMarker): PreviewKey {
  return {
    key,
    createRevision: 0n,
    modRevision: 0n,
    version: 1n,
    lease: 0n,
    valueBytes: value.length,
    value: () => Promise.resolve(value),
  };
}
