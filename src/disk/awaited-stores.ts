/** Records the calls to stores that this process is waiting for, so that the progress line can name a slow store. */

interface AwaitedCall {
  readonly store: string;
  /** As `performance.now()`. */
  readonly sinceMs: number;
}

const awaitedCalls = new Set<AwaitedCall>();

/** @param store the name of the store. Without it, the call is not recorded */
export async function awaitStore<T>(store: string | undefined, call: Promise<T>): Promise<T> {
  if (store === undefined) return call;
  const awaited = { store, sinceMs: performance.now() };
  awaitedCalls.add(awaited);
  try {
    return await call;
  } finally {
    awaitedCalls.delete(awaited);
  }
}

/** Returns the names of the stores with a call that has lasted at least this long. */
export function listAwaitedStores(minMs: number): string[] {
  const nowMs = performance.now();
  const slow = [...awaitedCalls].filter(({ sinceMs }) => nowMs - sinceMs >= minMs);
  return [...new Set(slow.map(({ store }) => store))].toSorted();
}
