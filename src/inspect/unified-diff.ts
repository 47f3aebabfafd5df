/** Compares texts like `diff -u`, with Myers' algorithm ("An O(ND) Difference Algorithm", 1986). */

const CONTEXT_LINES = 3;

/** Beyond this number of edits, the result shows both texts in full. Memory grows quadratically: 8 MiB for 1000 edits. */
const MAX_EDITS = 1000;

interface Edit {
  readonly mark: ' ' | '-' | '+';
  readonly text: string;
}

export function unifiedLines(before: readonly string[], after: readonly string[]): string[] {
  const edits = editsBetween(before, after);
  const lines: string[] = [];
  for (const [start, end] of hunksOf(edits)) {
    const head = edits.slice(0, start);
    const body = edits.slice(start, end);
    lines.push(`@@ -${hunkRange(head, body, '+')} +${hunkRange(head, body, '-')} @@`, ...body.map(({ mark, text }) => `${mark}${text}`));
  }
  return lines;
}

/**
 * Formats `line,count` of a hunk for the side without the `other` lines. As in diff, an empty side gets the number of
 * the preceding line.
 */
function hunkRange(head: readonly Edit[], body: readonly Edit[], other: '-' | '+'): string {
  const count = body.filter(({ mark }) => mark !== other).length;
  const line = head.filter(({ mark }) => mark !== other).length + (count === 0 ? 0 : 1);
  return count === 1 ? String(line) : `${line},${count}`;
}

/** Returns the start and end of each group of edits, including its context. */
function hunksOf(edits: readonly Edit[]): (readonly [number, number])[] {
  const hunks: [number, number][] = [];
  for (const [at, { mark }] of edits.entries()) {
    if (mark === ' ') continue;
    const [start, end] = [Math.max(0, at - CONTEXT_LINES), Math.min(edits.length, at + 1 + CONTEXT_LINES)];
    const last = hunks.at(-1);
    if (last !== undefined && start <= last[1]) last[1] = end;
    else hunks.push([start, end]);
  }
  return hunks;
}

function editsBetween(before: readonly string[], after: readonly string[]): Edit[] {
  let head = 0;
  while (head < before.length && head < after.length && before[head] === after[head]) head += 1;
  let tail = 0;
  while (tail < before.length - head && tail < after.length - head && before.at(-1 - tail) === after.at(-1 - tail)) tail += 1;
  const middle = middleEdits(before.slice(head, before.length - tail), after.slice(head, after.length - tail));
  const same = (text: string): Edit => ({ mark: ' ', text });
  return [...before.slice(0, head).map(same), ...middle, ...before.slice(before.length - tail).map(same)];
}

function middleEdits(before: readonly string[], after: readonly string[]): Edit[] {
  const trace = shortestPath(before, after);
  if (trace === undefined)
    return [...before.map((text): Edit => ({ mark: '-', text })), ...after.map((text): Edit => ({ mark: '+', text }))];
  const edits: Edit[] = [];
  let [x, y] = [before.length, after.length];
  for (let d = trace.length - 1; d >= 0; d -= 1) {
    const reached = trace[d]!;
    const k = x - y;
    const down = k === -d || (k !== d && at(reached, d, k - 1) < at(reached, d, k + 1));
    const previousK = down ? k + 1 : k - 1;
    const previousX = d === 0 ? 0 : at(reached, d, previousK);
    const previousY = previousX - previousK;
    while (x > previousX && y > previousY && x > 0 && y > 0) {
      edits.push({ mark: ' ', text: before[x - 1]! });
      [x, y] = [x - 1, y - 1];
    }
    if (d === 0) break;
    edits.push(down ? { mark: '+', text: after[y - 1]! } : { mark: '-', text: before[x - 1]! });
    [x, y] = [previousX, previousY];
  }
  return edits.reverse();
}

/** @returns for each number of edits the furthest position on each diagonal; undefined for more than {@link MAX_EDITS} */
function shortestPath(before: readonly string[], after: readonly string[]): Int32Array[] | undefined {
  const trace: Int32Array[] = [];
  let reached = new Int32Array(3);
  for (let d = 0; d <= Math.min(MAX_EDITS, before.length + after.length); d += 1) {
    trace.push(reached);
    const next = new Int32Array(2 * d + 5);
    for (let k = -d; k <= d; k += 2) {
      const down = k === -d || (k !== d && at(reached, d, k - 1) < at(reached, d, k + 1));
      let x = d === 0 ? 0 : down ? at(reached, d, k + 1) : at(reached, d, k - 1) + 1;
      while (x < before.length && x - k < after.length && before[x] === after[x - k]) x += 1;
      next[k + d + 2] = x;
      if (x >= before.length && x - k >= after.length) return trace;
    }
    reached = next;
  }
  return undefined;
}

/** The position on diagonal `k` before edit `d`. The array covers the diagonals from -d to d. */
function at(reached: Int32Array, d: number, k: number): number {
  return reached[k + d + 1] ?? 0;
}
