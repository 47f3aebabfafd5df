/** Measures for how long each voter has been cut off from its peers. All times are monotonic. */
export class PartitionTimer {
  #sinceMs: ReadonlyMap<string, number>;

  /** @param knownMs the durations that another process has measured until now, by member ID */
  constructor(nowMs = 0, knownMs: Readonly<Record<string, number>> = {}) {
    this.#sinceMs = new Map(Object.entries(knownMs).map(([id, ms]) => [id, nowMs - ms]));
  }

  /** Call this after each probe. The time of all other members starts again. */
  observe(ids: readonly string[], nowMs: number): void {
    this.#sinceMs = new Map(ids.map((id) => [id, this.#sinceMs.get(id) ?? nowMs]));
  }

  durationsAt(nowMs: number): Readonly<Record<string, number>> {
    return Object.fromEntries([...this.#sinceMs].map(([id, sinceMs]) => [id, nowMs - sinceMs]));
  }
}
