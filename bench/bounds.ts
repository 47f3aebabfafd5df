/** Evaluates a result. Exceeding a limit is a miss, which fails the benchmark. A missed goal is only reported. */

/** A number alone is a limit. */
export type Bound = number | { readonly limit: number; readonly goal: number };

/** Medians of the same executable differ by up to a fifth on a virtual host. */
export const LIMIT_TO_OTHER_EXECUTABLE = 1.2;

export function isWithin(value: number, bound: Bound | undefined): boolean {
  return bound === undefined || value <= limitOf(bound);
}

/** Formats a value with its limit, and says if it misses that, or its goal. */
export function verdict(value: number, bound: Bound | undefined, unit = ''): string {
  const result = `${value.toFixed(2)}${unit}`;
  if (bound === undefined) return result;
  if (!isWithin(value, bound)) return `${result} > ${limitOf(bound)}${unit}, MISS`;
  const withLimit = `${result} <= ${limitOf(bound)}${unit}`;
  const missesGoal = typeof bound !== 'number' && value > bound.goal;
  return missesGoal ? `${withLimit}, misses the goal of ${bound.goal}${unit}` : withLimit;
}

function limitOf(bound: Bound): number {
  return typeof bound === 'number' ? bound : bound.limit;
}
