/** Determines whether the leader keeps changing. Pure. */
import { TROUBLE } from '../../telemetry/limits.ts';
import type { Span } from './span.ts';

export interface Elections {
  readonly count: number;
  readonly ms: number;
}

/** `now`: the leader changed between the samples. `before`: it changed often since the members started, but may have stopped. */
export type Movement = 'now' | 'before' | 'none';

const MINUTE_MS = 60_000;
const PERIOD_MS = TROUBLE.leaderChanges.minutes * MINUTE_MS;
/** Healthy clusters elect a leader only when a host restarts, so a change within such a short window is no coincidence. */
const MOMENT_MS = MINUTE_MS;
/** The elections per hour that count as frequent over a long period. This is below the alert threshold. */
const HOURLY = 1;

/**
 * Counts the leader changes that a majority of the members observed. A member that loses contact counts a change
 * whenever it finds the old leader again, while the others count none.
 */
export function electionsIn(spans: readonly Span[]): Elections {
  const whole = spans.filter(({ restarted }) => !restarted);
  const sorted = (whole.length > 0 ? whole : spans).toSorted((a, b) => rate(a) - rate(b));
  const middle = sorted[Math.floor((sorted.length - 1) / 2)];
  return middle === undefined ? { count: 0, ms: 0 } : { count: middle.leaderChanges, ms: middle.ms };
}

/** @param started the number of members that started during this period, each of which may have caused one election */
export function movementOf(lately: Elections, life: Elections, started: number): Movement {
  const often = life.count >= TROUBLE.leaderChanges.count && life.count * 60 * MINUTE_MS >= HOURLY * life.ms;
  if (lately.count >= TROUBLE.leaderChanges.count * Math.max(1, lately.ms / PERIOD_MS)) return 'now';
  if (lately.count > started && (often || lately.ms <= MOMENT_MS)) return 'now';
  return often ? 'before' : 'none';
}

export function isYoung(ageMs: number | undefined): boolean {
  return ageMs !== undefined && ageMs < PERIOD_MS;
}

function rate({ leaderChanges, ms }: Span): number {
  return ms > 0 ? leaderChanges / ms : 0;
}
