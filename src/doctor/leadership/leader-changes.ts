/** Determines whether the leader keeps changing. Pure. */
import { HEALTH_THRESHOLDS } from '../../telemetry/thresholds.ts';
import { MINUTE_MS } from '../../util/units.ts';
import type { Span } from './span.ts';

export interface ElectionCount {
  readonly count: number;
  readonly ms: number;
}

/** `now`: the leader changed between the samples. `before`: it changed often since the members started, but may have stopped. */
export type LeaderChurn = 'now' | 'before' | 'none';

const PERIOD_MS = HEALTH_THRESHOLDS.leaderChanges.minutes * MINUTE_MS;
/** Healthy clusters elect a leader only when a host restarts, so repeated changes within such a short window are no coincidence. */
const SHORT_WINDOW_MS = MINUTE_MS;
/** The elections per hour that count as frequent over a long period. This is below the alert threshold. */
const FREQUENT_PER_HOUR = 1;

/**
 * Counts the leader changes that a majority of the members observed. A member that loses contact counts a change
 * whenever it finds the old leader again, while the others count none.
 */
export function electionsIn(spans: readonly Span[]): ElectionCount {
  const uninterrupted = spans.filter(({ restarted }) => !restarted);
  const sorted = (uninterrupted.length > 0 ? uninterrupted : spans).toSorted((a, b) => rate(a) - rate(b));
  const middle = sorted[Math.floor((sorted.length - 1) / 2)];
  return middle === undefined ? { count: 0, ms: 0 } : { count: middle.leaderChanges, ms: middle.ms };
}

/**
 * @param started the number of members that started during this period, each of which may have caused one election
 * @param hasSlowDisk makes even a single change suspicious
 */
export function churnOf(recent: ElectionCount, sinceStart: ElectionCount, started: number, hasSlowDisk: boolean): LeaderChurn {
  const often =
    sinceStart.count >= HEALTH_THRESHOLDS.leaderChanges.count && sinceStart.count * 60 * MINUTE_MS >= FREQUENT_PER_HOUR * sinceStart.ms;
  if (recent.count >= HEALTH_THRESHOLDS.leaderChanges.count * Math.max(1, recent.ms / PERIOD_MS)) return 'now';
  const unexplained = recent.count - started;
  if (often && unexplained > 0) return 'now';
  // One change is what a planned stop or `move-leader` causes.
  const tolerated = hasSlowDisk ? 0 : 1;
  if (unexplained > tolerated && recent.ms <= SHORT_WINDOW_MS) return 'now';
  return often ? 'before' : 'none';
}

export function isYoung(ageMs: number | undefined): boolean {
  return ageMs !== undefined && ageMs < PERIOD_MS;
}

function rate({ leaderChanges, ms }: Span): number {
  return ms > 0 ? leaderChanges / ms : 0;
}
