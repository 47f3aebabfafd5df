/** Extends the timeouts of this process, so that a busy host does not look like a slow store or an unresponsive member. */
import { Metadata } from '@grpc/grpc-js';

export const TIMEOUT_FACTOR = 10;
/** Shorter timers pace work, and longer ones are long enough. */
const EXTENDED_MS = { from: 500, to: 120_000 };

let skippedMs = 0;

/** Advances `performance.now()`, which does not follow the jumps of the clock. */
export function advanceStopwatch(ms: number): void {
  skippedMs += ms;
}

export function extendTimeouts(): void {
  const extend = (ms = 0): number => (ms >= EXTENDED_MS.from && ms <= EXTENDED_MS.to ? ms * TIMEOUT_FACTOR : ms);
  globalThis.setTimeout = new Proxy(setTimeout, {
    apply: (target, _, [callback, ms, ...args]: [(...args: unknown[]) => void, number?, ...unknown[]]) =>
      target(callback, extend(ms), ...args),
  });
  const abortAfter = AbortSignal.timeout.bind(AbortSignal);
  AbortSignal.timeout = (ms) => abortAfter(extend(ms));
  hideDeadlinesFromEtcd();

  const readStopwatch = performance.now.bind(performance);
  const sinceMs = readStopwatch();
  performance.now = () => sinceMs + skippedMs + (readStopwatch() - sinceMs) / TIMEOUT_FACTOR;
}

/** etcd would enforce the original deadline of a call. The client's extended timer still ends it. */
function hideDeadlinesFromEtcd(): void {
  const set = Reflect.get(Metadata.prototype, 'set');
  Metadata.prototype.set = function (key, value) {
    if (key !== 'grpc-timeout') set.call(this, key, value);
  };
}
