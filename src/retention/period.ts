/**
 * Returns the start of a period that ends now. A gap without backups or changes counts as at most half of the period.
 * Otherwise a clock that is weeks ahead would make everything expire at once.
 * @param times the times of backups and changes, in epoch ms
 */
export function periodStart(nowMs: number, periodMs: number, times: readonly number[]): number {
  let [atMs, ageMs] = [nowMs, 0];
  for (const timeMs of times.filter((time) => time <= nowMs).toSorted((a, b) => b - a)) {
    const countedMs = Math.min(atMs - timeMs, periodMs / 2);
    if (ageMs + countedMs >= periodMs) break;
    [atMs, ageMs] = [timeMs, ageMs + countedMs];
  }
  return atMs - (periodMs - ageMs);
}
