/** etcd logs every request that exceeds `--warning-apply-duration`, by default 100 ms. Only those of a second or more are stalls. */
import type { LogEvent } from '../../etcd/log/events.ts';

const STALL_MS = 1_000;

export function isStalledRequest(event: LogEvent): boolean {
  return event.kind === 'slow-request' && event.ms >= STALL_MS;
}

/** A line that was cut before the duration is neither this nor a stall. */
export function isSubsecondRequest(event: LogEvent): boolean {
  return event.kind === 'slow-request' && event.ms > 0 && event.ms < STALL_MS;
}
