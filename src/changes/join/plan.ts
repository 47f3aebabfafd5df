/** Decides which segments to join, so that a day of changes takes only tens of objects. Pure. */
import { HOUR_MS } from '../../util/units.ts';
import type { Segment } from '../segments/segments.ts';

export interface JoinPlan<S> {
  /** Each group is a contiguous range of revisions, in order. */
  readonly groups: readonly (readonly S[])[];
  /** Segments that another segment fully covers, because a join was interrupted or two daemons were recording. */
  readonly covered: readonly { readonly segment: S; readonly by: S }[];
}

type Joinable = Pick<Segment, 'key' | 'generationId' | 'first' | 'last' | 'bytes' | 'storedMs' | 'encrypted'>;

/** Segments that were stored in the same period are joined. */
const PERIOD_MS = 4 * HOUR_MS;
/** Wait this long after a period, because slow stores may still receive its segments under their old names. */
const SETTLE_MS = 2 * HOUR_MS;
const MAX_GROUP_BYTES = 256 * 2 ** 20;
/** Joining fewer segments saves too little. */
const MIN_GROUP_SEGMENTS = 10;
/** Keeps each run short. */
const MAX_GROUPS_PER_RUN = 12;

/** @param encrypted whether to join only encrypted segments or only unencrypted ones */
export function planJoins<S extends Joinable>(segments: readonly S[], encrypted: boolean, nowMs: number): JoinPlan<S> {
  const isSettled = ({ storedMs }: S): boolean => periodOf(storedMs) + PERIOD_MS + SETTLE_MS <= nowMs;
  const covered: { segment: S; by: S }[] = [];
  const groups: S[][] = [];
  for (const own of Map.groupBy(segments, ({ generationId }) => generationId).values()) {
    let widest: S | undefined;
    let group: S[] = [];
    let bytes = 0;
    for (const segment of own.toSorted(byRange)) {
      if (widest !== undefined && segment.last <= widest.last) {
        if (isSettled(segment)) covered.push({ segment, by: widest });
        continue;
      }
      const fits =
        widest !== undefined &&
        group.at(-1) === widest &&
        segment.first <= widest.last + 1n &&
        periodOf(segment.storedMs) === periodOf(widest.storedMs) &&
        bytes + segment.bytes <= MAX_GROUP_BYTES;
      widest = segment;
      if (!fits) {
        groups.push(group);
        group = [];
        bytes = 0;
      }
      if (!isSettled(segment) || segment.encrypted !== encrypted) continue;
      group.push(segment);
      bytes += segment.bytes;
    }
    groups.push(group);
  }
  return { groups: groups.filter(({ length }) => length >= MIN_GROUP_SEGMENTS).slice(0, MAX_GROUPS_PER_RUN), covered };
}

function periodOf(ms: number): number {
  return Math.floor(ms / PERIOD_MS) * PERIOD_MS;
}

/** Among segments that start at the same revision, the widest comes first. All hosts agree on the order. */
function byRange(a: Joinable, b: Joinable): number {
  if (a.first !== b.first) return a.first < b.first ? -1 : 1;
  if (a.last !== b.last) return a.last > b.last ? -1 : 1;
  return a.key < b.key ? -1 : 1;
}
