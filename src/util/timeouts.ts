/**
 * Runs `work` with a signal that aborts with `signal` or after the timeout. Unlike AbortSignal.any with
 * AbortSignal.timeout, it leaks nothing: Node (24.21) retains those two until the timeout, and nested ones forever, at
 * 330 bytes per call.
 */
export async function withTimeout<T>(
  timeoutMs: number,
  signal: AbortSignal | undefined,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const stop = new AbortController();
  const onAbort = (): void => stop.abort(signal?.reason);
  const timer = setTimeout(() => stop.abort(new DOMException('the operation timed out', 'TimeoutError')), timeoutMs);
  if (signal?.aborted === true) onAbort();
  else signal?.addEventListener('abort', onAbort, { once: true });
  try {
    return await work(stop.signal);
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener('abort', onAbort);
  }
}
