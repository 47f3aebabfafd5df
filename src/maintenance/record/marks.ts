/** Combines revision marks, and keeps their number small enough for a key in etcd. */
import type { RevisionMark } from '../planner/types.ts';
import { minimum } from '../../util/arrays.ts';

/** With this many, the gap between two marks stays below a third of their age, even after years. */
export const MAX_MARKS = 96;

/** A later mark with a lower revision means that the cluster was rolled back and reused revision numbers for different writes. */
export function withoutRolledBack(marks: readonly RevisionMark[]): RevisionMark[] {
  const kept: RevisionMark[] = [];
  for (const mark of marks.toReversed()) if (kept.length === 0 || mark.revision <= kept.at(-1)!.revision) kept.push(mark);
  return kept.toReversed();
}

/**
 * Returns the marks of both lists, oldest first. Old marks are thinned more than recent ones. A missing mark only makes
 * a compaction keep more history.
 */
export function mergedMarks(a: readonly RevisionMark[] = [], b: readonly RevisionMark[] = []): readonly RevisionMark[] | undefined {
  const byTime = new Map([...b, ...a].map((mark) => [mark.timeMs, mark]));
  const marks = withoutRolledBack([...byTime.values()].sort((x, y) => x.timeMs - y.timeMs));
  while (marks.length > MAX_MARKS) {
    const newestMs = marks.at(-1)!.timeMs;
    // The gap that the removal of each inner mark would leave, relative to its age.
    const gaps = marks.slice(2).map(({ timeMs }, before) => (timeMs - marks[before]!.timeMs) / (newestMs - marks[before]!.timeMs));
    marks.splice(gaps.indexOf(minimum(gaps)) + 1, 1);
  }
  return marks.length === 0 ? undefined : marks;
}
