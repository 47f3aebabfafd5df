/**
 * Maps revisions to bytes. etcd does not report the size of a range of revisions, but each probe of the daemon pairs a
 * revision with the bytes in use.
 */
import type { WrittenMark } from '../types.ts';

/** Marks closer than this share of the quota are merged. */
export const RESOLUTION_SHARE = 0.01;
/** At that resolution, these cover more than a whole quota. */
const MAX_MARKS = 256;

/** A point of a curve that never falls. */
export interface Point {
  readonly revision: bigint;
  readonly bytes: number;
}

/** Adds a probe. The last mark before a burst stays, because it separates small revisions from large ones. */
export function withWrite(marks: readonly WrittenMark[], revision: bigint, addedBytes: number, quotaBytes: number): readonly WrittenMark[] {
  const mark = { revision: String(revision), bytes: (marks.at(-1)?.bytes ?? 0) + addedBytes };
  const beforeLast = marks.at(-2);
  const replacesLast = beforeLast !== undefined && mark.bytes - beforeLast.bytes < RESOLUTION_SHARE * quotaBytes;
  return [...(replacesLast ? marks.slice(0, -1) : marks), mark].slice(-MAX_MARKS);
}

/**
 * Returns the measured part of the revisions from `first` to `last`, with bytes that count from 0. The revisions after
 * the last probe are taken to be like those before it. Without any measurement, the part is empty and lies at `last`.
 */
export function measuredPartOf(marks: readonly WrittenMark[], first: bigint, last: bigint): readonly [Point, ...Point[]] {
  const probed = marks.map(({ revision, bytes }) => ({ revision: BigInt(revision), bytes }));
  const points = probed.filter(({ revision }, index) => revision <= last && revision !== probed[index + 1]?.revision);
  const [oldest, second] = points;
  if (oldest === undefined || second === undefined) return [{ revision: last, bytes: 0 }];

  const start = oldest.revision > first ? oldest.revision : first;
  const inner = points.map(({ revision }) => revision).filter((revision) => revision > start && revision < last);
  const startBytes = bytesAt(points, start);
  const later = [...inner, last].map((revision) => ({ revision, bytes: bytesAt(points, revision) - startBytes }));
  return [{ revision: start, bytes: 0 }, ...later];
}

/** Interpolates between the points, and continues the last segment after them. */
export function bytesAt(points: readonly Point[], revision: bigint): number {
  const next = points.findIndex((point) => point.revision >= revision);
  const end = next === -1 ? points.length - 1 : next;
  const [from, to] = [points[end - 1], points[end]];
  if (to === undefined) return 0;
  if (from === undefined || from.revision === to.revision) return to.bytes;
  return from.bytes + ((to.bytes - from.bytes) * Number(revision - from.revision)) / Number(to.revision - from.revision);
}

/** Returns the first revision at which the curve has reached these bytes, or its last one. */
export function revisionAt(points: readonly [Point, ...Point[]], bytes: number): bigint {
  let from = points[0];
  for (const to of points) {
    const crosses = from.bytes < bytes && bytes <= to.bytes;
    if (crosses) {
      const share = (bytes - from.bytes) / (to.bytes - from.bytes);
      return from.revision + BigInt(Math.ceil(share * Number(to.revision - from.revision)));
    }
    if (to.bytes >= bytes) return to.revision;
    from = to;
  }
  return from.revision;
}
