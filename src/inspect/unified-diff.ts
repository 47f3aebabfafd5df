/** Compares texts like `diff -u`. */
import { structuredPatch, type StructuredPatchHunk } from 'diff';

const CONTEXT_LINES = 3;
/** The search stops at this number of edits, because its time grows quadratically. */
const MAX_EDITS = 1000;

export function unifiedLines(before: readonly string[], after: readonly string[]): string[] {
  const hunks = findHunks(before, after) ?? [replacementHunk(before, after)];
  return hunks.flatMap(({ oldStart, oldLines, newStart, newLines, lines }) => [
    `@@ -${rangeOf(oldStart, oldLines)} +${rangeOf(newStart, newLines)} @@`,
    ...lines,
  ]);
}

/** @returns undefined if the texts differ too much */
function findHunks(before: readonly string[], after: readonly string[]): StructuredPatchHunk[] | undefined {
  const textOf = (lines: readonly string[]): string => lines.map((line) => `${line}\n`).join('');
  const options = { context: CONTEXT_LINES, maxEditLength: MAX_EDITS };
  return structuredPatch('', '', textOf(before), textOf(after), '', '', options)?.hunks;
}

/** Shows both texts in full, from their first difference to their last. */
function replacementHunk(before: readonly string[], after: readonly string[]): StructuredPatchHunk {
  const shorter = Math.min(before.length, after.length);
  let head = 0;
  while (head < shorter && before[head] === after[head]) head += 1;
  let tail = 0;
  while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail += 1;

  const leading = before.slice(0, head).slice(-CONTEXT_LINES);
  const removed = before.slice(head, before.length - tail);
  const added = after.slice(head, after.length - tail);
  const trailing = before.slice(before.length - tail).slice(0, CONTEXT_LINES);
  const start = head - leading.length + 1;
  return {
    oldStart: start,
    oldLines: leading.length + removed.length + trailing.length,
    newStart: start,
    newLines: leading.length + added.length + trailing.length,
    lines: [...marked(' ', leading), ...marked('-', removed), ...marked('+', added), ...marked(' ', trailing)],
  };
}

function marked(mark: string, lines: readonly string[]): string[] {
  return lines.map((line) => `${mark}${line}`);
}

/** As in `diff -u`, an empty range has the number of the preceding line, and a count of 1 is omitted. */
function rangeOf(start: number, count: number): string {
  if (count === 0) return `${start - 1},0`;
  return count === 1 ? String(start) : `${start},${count}`;
}
