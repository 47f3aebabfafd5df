/** Compares the JSON results of one command for root and for the installed product. */

/** Returns one line for each value, such as `checks.quota.verdict: ok`. List items are keyed by their name, or not at all. */
export function linesOf(value: unknown, path: string): string[] {
  if (Array.isArray(value)) return value.flatMap((item: unknown) => linesOf(item, `${path}${keyOf(item)}`));
  if (typeof value === 'object' && value !== null) return Object.entries(value).flatMap(([key, inner]) => linesOf(inner, `${path}.${key}`));
  return [`${path}: ${String(value)}`];
}

function keyOf(item: unknown): string {
  const { check, code, rule } = Object(item) as Record<string, unknown>;
  const key = check ?? code ?? rule;
  return typeof key === 'string' ? `.${key}` : '';
}

/** Returns the lines that only one side has. IDs, hashes and numbers differ between any two runs, so they are masked. */
export function differencesOf(ofRoot: readonly string[], installed: readonly string[]): string[] {
  const [first, second] = [new Set(ofRoot.map(masked)), new Set(installed.map(masked))];
  return [
    ...[...first].filter((line) => !second.has(line)).map((line) => `root ${line}`),
    ...[...second].filter((line) => !first.has(line)).map((line) => `installed ${line}`),
  ];
}

function masked(line: string): string {
  return line
    .replaceAll(/\d{8}T\d{9}Z-\w{6}/g, 'ID')
    .replaceAll(/\b[\da-f]{8,}\b/g, 'N')
    .replaceAll(/(?:\d+(?:\.\d+)?(?: ?(?:[KMG]i)?B\b| ?ms\b| ?s\b|m)?)+/g, 'N');
}
