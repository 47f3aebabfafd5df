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
