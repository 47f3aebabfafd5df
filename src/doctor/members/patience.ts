/** Tracks how long conditions have lasted, so that a scheduled run does not report restarts and upgrades. Pure. */
import type { Condition } from './types.ts';

/** When each condition was first observed, in ms since the Unix epoch, by condition key. */
export type Since = Readonly<Record<string, number>>;

/** @param value the state of an earlier doctor run, which may have any shape */
export function readSince(value: unknown): Since {
  return Object.fromEntries(
    Object.entries(Object(value) as Readonly<Record<string, unknown>>).filter((entry): entry is [string, number] =>
      Number.isFinite(entry[1]),
    ),
  );
}

export function sinceOf(conditions: readonly Condition[], before: Since, nowMs: number): Since {
  return Object.fromEntries(conditions.map(({ key }) => [key, Math.min(before[key] ?? nowMs, nowMs)]));
}

export function lasting(conditions: readonly Condition[], since: Since, nowMs: number): Condition[] {
  return conditions.filter(({ key, normalMs }) => nowMs - (since[key] ?? nowMs) >= normalMs);
}
