/**
 * Two segments can contain the same revisions if two daemons were recording, or a join was interrupted. Normally they
 * have the same bytes, and either is enough. If one is damaged, the other is used. If they differ, a hash that a member
 * reported later decides.
 */
import { findFirstDifference } from '../../changes/join/compare.ts';
import { decodingBytesOf, type ReadSegmentOptions, readSegments } from '../../changes/segments/read-segments.ts';
import { chooseSegments, overlappingPairs, type RevisionRange, type StoredSegment } from '../../changes/segments/segments.ts';
import { WardenError } from '../../errors.ts';
import { readAhead } from '../../store/read/read-ahead.ts';
import { maxOf } from '../../util/values.ts';
import { ChangesError, type RecoveryPoint } from './recovery-point.ts';
import { command } from '../../util/quote.ts';

interface Overlap {
  readonly chosen: StoredSegment;
  readonly other: StoredSegment;
  readonly common: RevisionRange;
}

interface Conflict {
  readonly revision: bigint;
  readonly chosen: StoredSegment;
  readonly other: StoredSegment;
}

/**
 * Builds the data at a revision from these segments.
 * @returns the last revision at which the data matches a member's recorded hash
 */
export type ProvedAt = (segments: readonly StoredSegment[], revision: bigint) => Promise<bigint | undefined>;

/**
 * @returns the segments to use
 * @throws ChangesError `changes-damaged` if it is unknown which content is right
 */
export async function resolveOverlaps(
  point: RecoveryPoint,
  options: ReadSegmentOptions,
  provedAt: ProvedAt,
): Promise<readonly StoredSegment[]> {
  const { backup, revision, others = [] } = point;
  if (others.length === 0) return point.segments;
  const from = BigInt(backup.manifest.revision);
  const all = [...point.segments, ...others];
  const hashes = new Map<StoredSegment, readonly bigint[]>();
  const damaged = new Set<StoredSegment>();
  // Only overlapping segments can replace each other.
  const overlapping = [...new Set(overlappingPairs(all).flat())];
  const read = async (segment: StoredSegment, signal: AbortSignal) => ({
    segment,
    found: await readHashRevisions(segment, { ...options, signal }),
  });
  for await (const { segment, found } of readAhead(overlapping, read, { signal: options.signal, bytesOf: decodingBytesOf })) {
    if (found === undefined) damaged.add(segment);
    else hashes.set(segment, found);
  }
  const usable = all.filter((each) => !damaged.has(each));
  const chosen = chooseSegments(usable, from, revision);
  // The build will then report what is damaged.
  if (chosen === undefined) return point.segments;
  const conflicts = await findConflicts(chosen, usable, { first: from + 1n, last: revision }, options);
  const [first] = conflicts.toSorted((a, b) => (a.revision < b.revision ? -1 : 1));
  if (first === undefined) return chosen;
  const proved: (readonly StoredSegment[])[] = [];
  for (const side of ['other', 'chosen'] as const) {
    const dropped = new Set(conflicts.map((conflict) => conflict[side]));
    const remaining = usable.filter((each) => !dropped.has(each));
    const chain = chooseSegments(remaining, from, revision);
    if (chain === undefined) continue;
    const wanted = remaining.flatMap((each) => hashes.get(each) ?? []).filter((each) => each >= first.revision);
    if (await isProved(remaining, from, wanted, provedAt)) proved.push(chain);
  }
  if (proved.length === 1) return proved[0]!;
  throw ambiguousRevisionError(first, point);
}

async function findConflicts(
  chosen: readonly StoredSegment[],
  usable: readonly StoredSegment[],
  wanted: RevisionRange,
  options: ReadSegmentOptions,
): Promise<Conflict[]> {
  const overlaps: Overlap[] = [];
  const inChain = new Set(chosen);
  for (const [a, b] of overlappingPairs(usable)) {
    if (inChain.has(a) === inChain.has(b)) continue;
    const common = { first: maxOf(a.first, b.first, wanted.first), last: minimum(a.last, b.last, wanted.last) };
    if (common.first > common.last) continue;
    overlaps.push(inChain.has(a) ? { chosen: a, other: b, common } : { chosen: b, other: a, common });
  }
  async function compare({ common, ...pair }: Overlap, signal: AbortSignal): Promise<Conflict[]> {
    const reading = { ...options, signal };
    const revision = await findFirstDifference(readSegments([pair.chosen], reading), readSegments([pair.other], reading), common);
    return revision === undefined ? [] : [{ revision, ...pair }];
  }
  const bytesOf = (overlap: Overlap): number => decodingBytesOf(overlap.chosen) + decodingBytesOf(overlap.other);
  const conflicts = await Array.fromAsync(readAhead(overlaps, compare, { signal: options.signal, bytesOf }));
  return conflicts.flat();
}

/** The first hash after the difference decides, even if its revision is later than the requested revision. */
async function isProved(segments: readonly StoredSegment[], from: bigint, hashes: readonly bigint[], provedAt: ProvedAt): Promise<boolean> {
  for (const revision of hashes.toSorted((a, b) => (a < b ? -1 : 1))) {
    const chain = chooseSegments(segments, from, revision);
    if (chain === undefined) continue;
    try {
      return (await provedAt(chain, revision)) === revision;
    } catch (error) {
      // The history is different, or the hash does not match the member's.
      if (error instanceof ChangesError) return false;
      throw error;
    }
  }
  return false;
}

function ambiguousRevisionError({ revision, chosen, other }: Conflict, { backup }: RecoveryPoint): ChangesError {
  const before = revision - 1n;
  const isBackup = before <= BigInt(backup.manifest.revision);
  return new ChangesError(
    'changes-damaged',
    `revision ${revision} is stored with two different contents, in ${chosen.key} and ${other.key}, and no recorded hash shows which is correct`,
    `the newest data before it is ${backup.id}${isBackup ? '' : ` up to revision ${before}, as in \`${command('etcd-warden', 'restore', backup.id, '--revision', String(before), '--plan')}\``}; if you know which object is wrong, move it out of the stores`,
  );
}

/**
 * Reads the revisions at which a member's hash was recorded. Returns undefined if no copy is readable, or none has the
 * required signature.
 */
async function readHashRevisions(segment: StoredSegment, options: ReadSegmentOptions): Promise<readonly bigint[] | undefined> {
  const revisions: bigint[] = [];
  try {
    for await (const entry of readSegments([segment], options)) if (entry.kind === 'hash') revisions.push(entry.revision);
    return revisions;
  } catch (error) {
    if (error instanceof WardenError && (error.code === 'changes-damaged' || error.code === 'not-signed')) return undefined;
    throw error;
  }
}

function minimum(...values: readonly bigint[]): bigint {
  return values.reduce((a, b) => (a < b ? a : b));
}
