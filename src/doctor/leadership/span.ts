/** What a member did between two metrics samples, or since it started. */
import type { MetricsSample } from '../metrics-sample.ts';
import { above, type Histogram, minus, quantile } from './histogram.ts';

export interface Span {
  readonly ms: number;
  /** The uptime of the process. */
  readonly ageMs: number | undefined;
  /** Whether the member started during this period, in which case the counts start then. */
  readonly restarted: boolean;
  readonly leaderChanges: number;
  readonly lateHeartbeats: number;
  readonly failedWrites: number;
  readonly fsync: Histogram;
  /** Round-trip times by hex peer ID. */
  readonly roundTrips: Readonly<Record<string, Histogram>>;
  readonly disconnects: number;
}

const NONE: Histogram = { count: 0, sum: 0, buckets: [] };
/** The start time is derived from the wall clock, which may be adjusted between samples. */
const START_TIME_TOLERANCE_MS = 2_000;

export function spanBetween(before: MetricsSample, after: MetricsSample): Span {
  const restarted = hasRestarted(before, after);
  return restarted ? { ...spanSinceStart(after), restarted } : span(before, after, after.atMs - before.atMs);
}

export function spanSinceStart(sample: MetricsSample): Span {
  return span(undefined, sample, ageMs(sample) ?? 0);
}

function ageMs({ startedSeconds, atMs, clockAheadMs = 0 }: MetricsSample): number | undefined {
  return startedSeconds === undefined ? undefined : Math.max(0, atMs + clockAheadMs - startedSeconds * 1000);
}

function hasRestarted(before: MetricsSample, after: MetricsSample): boolean {
  const moved = Math.abs((after.startedSeconds ?? 0) - (before.startedSeconds ?? 0)) * 1000 > START_TIME_TOLERANCE_MS;
  const fell = (['cpuSeconds', 'leaderChanges', 'lateHeartbeats'] as const).some((name) => (after[name] ?? 0) < (before[name] ?? 0));
  return moved || fell;
}

function span(before: MetricsSample | undefined, after: MetricsSample, ms: number): Span {
  const increase = (name: 'leaderChanges' | 'lateHeartbeats' | 'failedWrites'): number => (after[name] ?? 0) - (before?.[name] ?? 0);
  const disconnects = Object.entries(after.disconnects ?? {}).map(([id, count]) => count - (before?.disconnects?.[id] ?? 0));
  return {
    ms,
    ageMs: ageMs(after),
    restarted: false,
    // A member learns of the leader when it starts, which is not a leader change.
    leaderChanges: Math.max(0, increase('leaderChanges') - (before === undefined ? 1 : 0)),
    lateHeartbeats: increase('lateHeartbeats'),
    failedWrites: increase('failedWrites'),
    fsync: minus(after.fsync ?? NONE, before?.fsync),
    roundTrips: Object.fromEntries(Object.entries(after.roundTrips ?? {}).map(([id, one]) => [id, minus(one, before?.roundTrips?.[id])])),
    disconnects: disconnects.reduce((sum, one) => sum + Math.max(0, one), 0),
  };
}

/**
 * Whether the slowest 1% take longer than the limit. Each pause of a process can make one fsync appear slow: a follower
 * that was paused four times had 4 slow fsyncs in 152. So a few slow values count only if they are a significant share.
 */
export function isSlow(histogram: Histogram, limitSeconds: number): boolean {
  const slow = above(histogram, limitSeconds);
  if (slow < 10) return slow >= 3 && slow >= histogram.count / 10;
  return (quantile(histogram, 0.99) ?? 0) > limitSeconds;
}

export function mean({ count, sum }: Histogram): number | undefined {
  return count > 0 ? sum / count : undefined;
}
