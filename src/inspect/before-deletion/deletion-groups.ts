/**
 * Groups deletions for a short list, so that one row covers a script that deleted key by key. Pure.
 *
 * Example: one key each at revisions 90, 89, 88 and 87, then 50 keys at 86, and one each at 40 and 39. The pause before 86
 * and its size make three groups.
 */
import { compareBigints } from '../../util/values.ts';
import type { DeletedKey } from './deleted-keys.ts';

export interface DeletionGroup {
  /** The revisions by which its oldest and its newest key were gone. */
  readonly first: bigint;
  readonly last: bigint;
  /** The last revision at which all its keys are known to have been intact. */
  readonly intactUntil: bigint;
  readonly keys: number;
  readonly example: Buffer;
}

type Deleted = Pick<DeletedKey, 'key' | 'by' | 'intactUntil'>;

const MAX_GROUPS = 5;
/** A pause or a deletion that is this many times the usual one starts a new group. */
const UNUSUAL_FACTOR = 4;

/** @param deleted newest first, like the result. The last group also has all that is older. */
export function groupDeletions(deleted: readonly Deleted[]): DeletionGroup[] {
  const steps = [...Map.groupBy(deleted, ({ by }) => by).values()].map(summaryOf);
  if (steps.length <= MAX_GROUPS) return steps;
  const pauses = steps.slice(1).map((step, index) => steps[index]!.first - step.last);
  const usualPause = pauses.toSorted(compareBigints)[pauses.length >> 1]!;
  const groups = [steps[0]!];
  for (const [index, pause] of pauses.entries()) {
    const [newer, older] = [steps[index]!, steps[index + 1]!];
    const isAfterPause = pause > BigInt(UNUSUAL_FACTOR) * usualPause;
    const differsInSize = Math.max(newer.keys, older.keys) >= UNUSUAL_FACTOR * Math.min(newer.keys, older.keys);
    if ((isAfterPause || differsInSize) && groups.length < MAX_GROUPS) groups.push(older);
    else groups.push(joined(groups.pop()!, older));
  }
  return groups;
}

/** @param deleted at least one key */
export function summaryOf(deleted: readonly Deleted[]): DeletionGroup {
  return deleted.map(({ key, by, intactUntil }) => ({ first: by, last: by, intactUntil, keys: 1, example: key })).reduce(joined);
}

function joined(newer: DeletionGroup, older: DeletionGroup): DeletionGroup {
  const intactUntil = older.intactUntil < newer.intactUntil ? older.intactUntil : newer.intactUntil;
  return { ...newer, first: older.first, intactUntil, keys: newer.keys + older.keys };
}
