import { describe, expect, test } from 'vitest';
import { seeded } from '../../test/support/random.ts';
import { findRestorePath, nearestRestorable, bracketTime, restorableRanges, searchFrom } from './point-in-time.ts';

const base = (revision: number, first = revision) => ({ revision: BigInt(revision), first: BigInt(first) });
const range = (first: number, last: number) => ({ first: BigInt(first), last: BigInt(last) });

describe('the restore path to a revision', () => {
  const bases = [base(10), base(50), base(90, 70)];
  const segments = [range(11, 30), range(31, 60), range(61, 65)];

  test('starts from the newest backup whose change log is complete', () => {
    expect(findRestorePath(60n, bases, segments)).toEqual({ base: bases[1], segments: [segments[1]] });
    expect(findRestorePath(49n, bases, segments)).toEqual({ base: bases[0], segments: segments.slice(0, 2) });
    // Without the changes after 50, the older backup cannot help either.
    expect(findRestorePath(66n, bases, segments)).toBeUndefined();
    expect(findRestorePath(9n, bases, segments)).toBeUndefined();
  });

  test('needs no changes if a backup ends there', () => {
    expect(findRestorePath(50n, bases, segments)).toEqual({ base: bases[1], segments: [] });
  });

  test('a gap lies between the nearest revisions that can be restored', () => {
    const ranges = restorableRanges(bases, segments);
    expect(ranges).toEqual([range(10, 65), range(70, 90)]);
    expect(nearestRestorable(ranges, 67n)).toEqual({ before: 65n, after: 70n });
    expect(nearestRestorable(ranges, 20n)).toEqual({ before: 20n, after: 21n });
    expect(nearestRestorable(ranges, 95n)).toEqual({ before: 90n, after: undefined });
    expect(nearestRestorable(ranges, 5n)).toEqual({ before: undefined, after: 10n });
  });

  test('changes without a backup before them are useless', () => {
    expect(restorableRanges([base(50)], [range(10, 40), range(45, 60)])).toEqual([range(50, 60)]);
  });
});

describe('the revision at a time', () => {
  const marks = [
    { timeMs: 100, revision: 5n },
    { timeMs: 200, revision: 8n },
    // The recorder closed its file later than it wrote the next one.
    { timeMs: 250, revision: 9n },
    { timeMs: 260, revision: 8n },
  ];

  test('is the last one that was seen by then, with the marks around it', () => {
    expect(bracketTime(marks, 199)).toEqual({ before: marks[0], after: marks[1] });
    expect(bracketTime(marks, 200)).toEqual({ before: marks[1], after: marks[2] });
    expect(bracketTime(marks, 300)).toEqual({ before: marks[2], after: undefined });
    expect(bracketTime(marks, 99)).toBeUndefined();
  });

  test('property: the search finds the last item for any guess, with few probes if the guess is good', async () => {
    const { below } = seeded(5);
    for (let run = 0; run < 200; run += 1) {
      const count = 1 + below(500);
      const last = below(count + 1) - 1;
      let probes = 0;
      const probe = (index: number): Promise<boolean> => {
        expect(index).toBeGreaterThanOrEqual(0);
        expect(index).toBeLessThan(count);
        probes += 1;
        return Promise.resolve(index <= last);
      };
      expect(await searchFrom(below(count), count, probe)).toBe(last);
      expect(probes).toBeLessThan(25);
      probes = 0;
      expect(await searchFrom(last, count, probe)).toBe(last);
      expect(probes).toBeLessThan(4);
    }
  });
});
