import { expect, test } from 'vitest';
import { seeded } from '../../../test/support/random.ts';
import { chooseSegments, coverage, overlappingPairs, parseSegmentKey, segmentKey } from './segments.ts';

const GENERATION = '0123456789abcdef'.replaceAll(/[ilou]/g, '0');
const random = (length: number): Uint8Array => new Uint8Array(length).fill(7);

test('the name of a segment encodes its revisions, generation and encryption', () => {
  const segment = { generationId: GENERATION, first: 12n, last: 9_000_000_000_000_000n, encrypted: true };
  const key = segmentKey('prod', segment, random);
  expect(parseSegmentKey(key, { bytes: 5, storedMs: 7 })).toEqual({ ...segment, key, bytes: 5, storedMs: 7 });
  for (const foreign of [
    `${key}.tmp`,
    key.replace(GENERATION, 'x'),
    'prod/changes/notes.txt',
    key.replace('0000000000000000012', '9999999999999999999'),
  ])
    expect(parseSegmentKey(foreign), foreign).toBeUndefined();
});

test('names sort by their first revision', () => {
  const keys = [9n, 10n, 100n].map((first) =>
    segmentKey('prod', { generationId: GENERATION, first, last: 200n, encrypted: false }, random),
  );
  expect(keys.toSorted()).toEqual(keys);
});

const range = (first: number, last: number) => ({ first: BigInt(first), last: BigInt(last) });

test('overlapping and adjacent segments cover one range, and a missing revision splits it', () => {
  expect(coverage([range(5, 9), range(1, 4), range(3, 7), range(11, 12)])).toEqual([range(1, 9), range(11, 12)]);
});

test('property: the chosen segments hold every revision, and none is chosen when one is missing', () => {
  const { below } = seeded(3);
  for (let run = 0; run < 300; run += 1) {
    const segments = Array.from({ length: below(9) }, () => {
      const first = 1 + below(30);
      return range(first, first + below(12));
    });
    const from = BigInt(below(20));
    const to = from + 1n + BigInt(below(15));
    const held = new Set(
      segments.flatMap(({ first, last }) => Array.from({ length: Number(last - first) + 1 }, (_, i) => first + BigInt(i))),
    );
    const isComplete = Array.from({ length: Number(to - from) }, (_, i) => from + 1n + BigInt(i)).every((revision) => held.has(revision));
    const chosen = chooseSegments(segments, from, to);
    expect(chosen !== undefined).toBe(isComplete);
    let last = from;
    for (const segment of chosen ?? []) {
      expect(segment.first).toBeLessThanOrEqual(last + 1n);
      last = segment.last;
    }
    if (isComplete) expect(last).toBeGreaterThanOrEqual(to);
  }
});

test('segments overlap if they share a revision, also with a joined segment that started much earlier', () => {
  const [joined, inside, atItsEnd, adjacent] = [
    { first: 1n, last: 10n },
    { first: 2n, last: 3n },
    { first: 10n, last: 12n },
    { first: 13n, last: 14n },
  ] as const;
  expect(overlappingPairs([adjacent, atItsEnd, inside, joined])).toEqual([
    [joined, inside],
    [joined, atItsEnd],
  ]);
});
