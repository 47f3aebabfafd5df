import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { unifiedLines } from './unified-diff.ts';

/** Applies a diff like `patch`, by the line numbers of its hunks. */
function patched(before: readonly string[], diff: readonly string[]): string[] {
  const result: string[] = [];
  let at = 0;
  for (const line of diff) {
    const head = /^@@ -(\d+)(?:,(\d+))? \+\d+(?:,\d+)? @@$/u.exec(line);
    if (head !== null) {
      const start = Number(head[1]) - (head[2] === '0' ? 0 : 1);
      while (at < start) result.push(before[at++]!);
    } else if (line.startsWith('+')) result.push(line.slice(1));
    else {
      expect(before[at]).toBe(line.slice(1));
      if (line.startsWith(' ')) result.push(line.slice(1));
      at += 1;
    }
  }
  return [...result, ...before.slice(at)];
}

const text = fc.array(fc.constantFrom('a', 'b', 'c', 'd'), { maxLength: 20 });

describe('unifiedLines', () => {
  test('yields the new lines when applied to the old lines', () => {
    fc.assert(
      fc.property(text, text, (before, after) => {
        expect(patched(before, unifiedLines(before, after))).toEqual(after);
      }),
      { seed: 5 },
    );
  });

  test('prints the same as diff -u', () => {
    const before = Array.from({ length: 30 }, (_, i) => `line ${i}`);
    const after = before.with(2, 'new').with(9, 'other').toSpliced(25, 1);
    expect(unifiedLines(before, after).filter((line) => line.startsWith('@'))).toEqual(['@@ -1,13 +1,13 @@', '@@ -23,7 +23,6 @@']);
    expect(unifiedLines(['a'], ['b'])).toEqual(['@@ -1 +1 @@', '-a', '+b']);
    expect(unifiedLines([], ['a', 'b'])).toEqual(['@@ -0,0 +1,2 @@', '+a', '+b']);
    expect(unifiedLines(['a'], ['a'])).toEqual([]);
  });

  test('shows both texts in full if they differ too much', () => {
    const before = Array.from({ length: 1100 }, (_, i) => `a${i}`);
    const after = Array.from({ length: 1100 }, (_, i) => `b${i}`);
    const lines = unifiedLines(before, after);
    expect(lines).toHaveLength(2201);
    expect(patched(before, lines)).toEqual(after);
  });

  test('leaves out the common start and end of texts that differ too much', () => {
    const before = Array.from({ length: 40 }, (_, i) => `a${i}`);
    const after = before.toSpliced(20, 1, ...Array.from({ length: 1100 }, (_, i) => `b${i}`));
    const lines = unifiedLines(before, after);
    expect(lines[0]).toBe('@@ -18,7 +18,1106 @@');
    expect(patched(before, lines)).toEqual(after);
  });
});
