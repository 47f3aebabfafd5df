import { runsOf } from './formats/cron.ts';
import type { TimeWindow } from './values.ts';

export interface WindowState {
  readonly open: boolean;
  readonly startedMs: number | undefined;
  readonly nextMs: number | undefined;
}

export function windowAt(window: TimeWindow | undefined, nowMs: number): WindowState {
  if (window === undefined) return { open: false, startedMs: undefined, nextMs: undefined };
  const runs = runsOf(window.cron, window.timeZone);
  const startedMs = runs.latest(nowMs);
  const nextMs = runs.next(nowMs);
  return { open: startedMs !== undefined && nowMs < startedMs + window.lengthMs, startedMs, nextMs };
}
