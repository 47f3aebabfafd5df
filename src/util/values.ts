/** Tests, comparisons and small operations on plain values that the standard library lacks. */

export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** For sorting in ascending order. */
export function compareBigints(a: bigint, b: bigint): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

export function maxOf(first: bigint, ...others: readonly bigint[]): bigint {
  return others.reduce((a, b) => (a > b ? a : b), first);
}

export function minOf(a: bigint, b: bigint): bigint {
  return a < b ? a : b;
}

/** Sorts `m2` before `m10`, and `3.5.9` before `3.5.10`. */
export function compareNames(a: string, b: string): number {
  return a.localeCompare(b, 'en', { numeric: true });
}

/** A binary search. Returns the number of leading indices that satisfy `isBefore`, which must stay false once it is false. */
export function partitionPoint(length: number, isBefore: (index: number) => boolean): number {
  let low = 0;
  let high = length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** JSON omits `undefined` fields. The fields that docs/reference/json.md and the API guarantee become `null` instead. */
export function nullable(fields: Readonly<Record<string, unknown>>): Record<string, unknown> {
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, value ?? null]));
}

export function startsWith(bytes: Buffer, prefix: Buffer): boolean {
  return bytes.length >= prefix.length && bytes.compare(prefix, 0, prefix.length, 0, prefix.length) === 0;
}

/** Returns the value of `key`. An absent one is created and stored first. */
export function getOrCreate<Key, Value>(
  map: { get(key: Key): Value | undefined; set(key: Key, value: Value): unknown },
  key: Key,
  create: () => Value,
): Value {
  const known = map.get(key);
  if (known !== undefined) return known;
  const created = create();
  map.set(key, created);
  return created;
}

// Replacements for spreading an array into a call, which overflows the stack at some 120 000 elements.

export function pushAll<Item>(target: Item[], items: Iterable<Item>): void {
  for (const item of items) target.push(item);
}

export function unshiftAll<Item>(target: Item[], items: readonly Item[]): void {
  pushAll(target, [...items, ...target.splice(0)]);
}

/** Like `Math.max`, returns -Infinity for an empty list. */
export function maximum(numbers: readonly number[]): number {
  return numbers.reduce((a, b) => Math.max(a, b), -Infinity);
}

/** Like `Math.min`, returns Infinity for an empty list. */
export function minimum(numbers: readonly number[]): number {
  return numbers.reduce((a, b) => Math.min(a, b), Infinity);
}

/** Returns undefined if `work` throws. It is for input that may be invalid or absent, when the reason does not matter. */
export function orUndefined<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}

/** Returns undefined for invalid JSON. No valid JSON has that value. */
export function tryParseJson(text: string): unknown {
  return orUndefined((): unknown => JSON.parse(text));
}
