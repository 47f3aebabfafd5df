/** Tracks how long conditions have lasted, so that a scheduled run does not report restarts and upgrades. Pure. */
import type { Condition } from './types.ts';

/** When each condition was first observed, in ms since the Unix epoch, by condition key. */
export type FirstSeen = Readonly<Record<string, number>>;

/** @param value the state of an earlier doctor run, which may have any shape */
export function parseFirstSeen(value: unknown): FirstSeen {
  return Object.fromEntries(
    Object.entries(Object(value) as Readonly<Record<string, unknown>>).filter((entry): entry is [string, number] =>
      Number.isFinite(entry[1]),
    ),
  );
}

export function firstSeenOf(conditions: readonly Condition[], before: FirstSeen, nowMs: number): FirstSeen {
  return Object.fromEntries(conditions.map(({ key }) => [key, Math.min(before[key] ?? nowMs, nowMs)]));
}

export function pastGracePeriod(conditions: readonly Condition[], since: FirstSeen, nowMs: number): Condition[] {
  return conditions.filter(({ key, graceMs }) => nowMs - (since[key] ?? nowMs) >= graceMs);
}
