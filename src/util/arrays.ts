/** Replacements for spreading an array into a call, which overflows the stack at some 120 000 elements. */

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
