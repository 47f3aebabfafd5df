/**
 * Segments hold the changes of a contiguous range of revisions. Their names encode the range:
 *
 *     <cluster>/changes/<generation ID>/<first>-<last>-<random>.zst[.age]
 *
 * The revisions have 19 digits, so that names sort by them. Segments may overlap, for example when
 * two daemons recorded at the same time: within one generation, the same revision is always the same
 * change.
 */
import { asError } from '../../errors.ts';
import { isGenerationId, isSuffix, newSuffix, type RandomBytes } from '../../format/ids.ts';
import { DAMAGE_MARK_SUFFIX } from '../../format/object-keys.ts';
import type { Store } from '../../store/types.ts';
import { compareBigints } from '../../util/values.ts';

export interface Segment {
  readonly key: string;
  readonly generationId: string;
  readonly first: bigint;
  readonly last: bigint;
  readonly encrypted: boolean;
  /** The size of the stored object; 0 if unknown. */
  readonly bytes: number;
  /** When the segment was stored, by the store's clock. This is shortly after its last change. */
  readonly storedMs: number;
  /** The store has a damage mark for the segment. */
  readonly damaged?: true;
}

/** Both ends are inclusive. */
export interface RevisionRange {
  readonly first: bigint;
  readonly last: bigint;
}

const DIGITS = 19;

/** A verification stores this object next to a damaged segment, so that every listing shows the damage. */
export function damageMarkKey({ key }: Pick<Segment, 'key'>): string {
  return `${key}${DAMAGE_MARK_SUFFIX}`;
}

export function changesPrefix(cluster: string, generationId?: string): string {
  return `${cluster}/changes/${generationId === undefined ? '' : `${generationId}/`}`;
}

export function segmentKey(
  cluster: string,
  { generationId, first, last, encrypted }: Omit<Segment, 'key' | 'bytes' | 'storedMs'>,
  random: RandomBytes,
): string {
  const range = [first, last].map((revision) => String(revision).padStart(DIGITS, '0')).join('-');
  return `${changesPrefix(cluster, generationId)}${range}-${newSuffix(random)}.zst${encrypted ? '.age' : ''}`;
}

export function parseSegmentKey(
  key: string,
  { bytes = 0, storedMs = 0 }: Partial<Pick<Segment, 'bytes' | 'storedMs'>> = {},
): Segment | undefined {
  const [, generationId = '', first = '', last = '', suffix = '', age] =
    /^[^/]+\/changes\/([^/]+)\/(\d{19})-(\d{19})-([^.]+)\.zst(\.age)?$/.exec(key) ?? [];
  if (!isGenerationId(generationId) || !isSuffix(suffix) || BigInt(first) > BigInt(last)) return undefined;
  return { key, generationId, first: BigInt(first), last: BigInt(last), encrypted: age !== undefined, bytes, storedMs };
}

/** Lists segments in the order of their first revisions. A damage mark counts as a damaged segment, even if the segment is gone. */
export async function listSegments(
  store: Store,
  cluster: string,
  options: { readonly signal: AbortSignal; readonly generationId?: string },
): Promise<Segment[]> {
  const segments = new Map<string, Segment>();
  for await (const { key, size, modified } of store.list(changesPrefix(cluster, options.generationId), { signal: options.signal })) {
    const isMark = key.endsWith(DAMAGE_MARK_SUFFIX);
    const name = isMark ? key.slice(0, -DAMAGE_MARK_SUFFIX.length) : key;
    // A mark sorts after its segment.
    const segment = segments.get(name) ?? parseSegmentKey(name, { bytes: size, storedMs: modified.getTime() });
    if (segment !== undefined) segments.set(name, isMark ? { ...segment, damaged: true } : segment);
  }
  return [...segments.values()];
}

/** @param ranges the result of {@link coverage} */
export function isCovered({ first, last }: RevisionRange, ranges: readonly RevisionRange[]): boolean {
  return ranges.some((range) => range.first <= first && last <= range.last);
}

/** Returns the contiguous ranges of revisions that the segments of one generation cover, oldest first. */
export function coverage(segments: readonly RevisionRange[]): RevisionRange[] {
  const ranges: { first: bigint; last: bigint }[] = [];
  for (const { first, last } of segments.toSorted(byFirst)) {
    const range = ranges.at(-1);
    if (range === undefined || first > range.last + 1n) ranges.push({ first, last });
    else if (last > range.last) range.last = last;
  }
  return ranges;
}

/** Returns the fewest segments that hold all revisions after `from` up to `to`, in order. Returns undefined if a revision is missing. */
export function chooseSegments<S extends RevisionRange>(segments: readonly S[], from: bigint, to: bigint): S[] | undefined {
  const sorted = segments.toSorted(byFirst);
  const chosen: S[] = [];
  let last = from;
  let at = 0;
  while (last < to) {
    let best: S | undefined;
    for (; at < sorted.length && sorted[at]!.first <= last + 1n; at += 1)
      if (best === undefined || sorted[at]!.last > best.last) best = sorted[at];
    if (best === undefined || best.last <= last) return undefined;
    chosen.push(best);
    last = best.last;
  }
  return chosen;
}

/** Returns each pair of segments that have a revision in common, once. */
export function overlappingPairs<S extends RevisionRange>(segments: readonly S[]): (readonly [S, S])[] {
  const sorted = segments.toSorted(byFirst);
  const pairs: (readonly [S, S])[] = [];
  for (const [index, segment] of sorted.entries())
    for (let at = index + 1; at < sorted.length && sorted[at]!.first <= segment.last; at += 1) pairs.push([segment, sorted[at]!]);
  return pairs;
}

function byFirst(a: RevisionRange, b: RevisionRange): number {
  return compareBigints(a.first, b.first) || compareBigints(a.last, b.last);
}

export interface StoredSegment extends Segment {
  /** In configuration order. */
  readonly stores: readonly string[];
}

export interface StoredChanges {
  /** The copies that are not known to be damaged. */
  readonly segments: readonly StoredSegment[];
  /** The copies that a verification has marked as damaged. Absent if there are none. */
  readonly damaged?: readonly StoredSegment[];
  /** These stores may hold more segments. */
  readonly unreachable: readonly { readonly store: string; readonly error: Error }[];
}

/** @throws only when the signal aborts */
export async function readStoredChanges(stores: readonly Store[], cluster: string, signal: AbortSignal): Promise<StoredChanges> {
  const usable = new Map<string, StoredSegment>();
  const damaged = new Map<string, StoredSegment>();
  const unreachable: { store: string; error: Error }[] = [];
  const listings = await Promise.all(
    stores.map(async (store) => ({ store: store.name, list: await listSegments(store, cluster, { signal }).catch(asError) })),
  );
  signal.throwIfAborted();
  for (const { store, list } of listings) {
    if (list instanceof Error) unreachable.push({ store, error: list });
    else for (const segment of list) addCopy(segment.damaged === true ? damaged : usable, segment, store);
  }
  return { segments: sortedByKey(usable), ...(damaged.size > 0 && { damaged: sortedByKey(damaged) }), unreachable };
}

function addCopy(found: Map<string, StoredSegment>, segment: Segment, store: string): void {
  const earlier = found.get(segment.key)?.stores ?? [];
  found.set(segment.key, { ...segment, stores: [...earlier, store] });
}

function sortedByKey(found: ReadonlyMap<string, StoredSegment>): StoredSegment[] {
  return [...found.values()].toSorted((a, b) => (a.key < b.key ? -1 : 1));
}

/** Returns the damaged segments whose changes no usable segment has. */
export function lostSegments({ segments, damaged = [] }: Pick<StoredChanges, 'segments' | 'damaged'>): StoredSegment[] {
  return [...Map.groupBy(damaged, ({ generationId }) => generationId)].flatMap(([generationId, own]) => {
    const usable = coverage(segments.filter((segment) => segment.generationId === generationId));
    return own.filter((segment) => !isCovered(segment, usable));
  });
}

/** Describes the lost segments for an operator, one line for each contiguous range. */
export function lostSegmentNotes(changes: Pick<StoredChanges, 'segments' | 'damaged'>): string[] {
  return coverage(lostSegments(changes)).map(
    ({ first, last }) =>
      `the change log for revisions ${first} to ${last} is damaged and not used; if you have replaced its segments, run \`etcd-warden verify\``,
  );
}
