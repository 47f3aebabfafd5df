import type { Violation } from './types.ts';

export function printLine(text: string): void {
  process.stdout.write(`  ${text}\n`);
}

export function printViolations(violations: readonly Violation[]): void {
  for (const occurrences of Map.groupBy(violations, ({ what }) => what).values()) {
    const { promise, what, detail, hourMs } = occurrences[0]!;
    printLine(`NOT ${promise.toUpperCase()}: ${what} (${occurrences.length}x, first at ${new Date(hourMs).toISOString()})`);
    if (detail !== '') printLine(`  ${detail}`);
  }
}
