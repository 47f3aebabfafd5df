const started = performance.now();

/** Prints one line, prefixed with the seconds since the start. */
export function printLine(text: string): void {
  process.stdout.write(`${((performance.now() - started) / 1000).toFixed(1).padStart(6)} s  ${text}\n`);
}

export function printTitle(text: string): void {
  process.stdout.write(`\n${text}\n`);
}
