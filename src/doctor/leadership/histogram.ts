/** Prometheus histograms, as plain JSON. */

export interface Histogram {
  readonly count: number;
  readonly sum: number;
  /** Each bucket has an upper bound and a cumulative count. They are in ascending order, without the final +Inf bucket. */
  readonly buckets: readonly (readonly [upTo: number, values: number])[];
}

/** @param p between 0 and 1; values inside a bucket are assumed to be evenly distributed, as in PromQL */
export function quantile({ count, buckets }: Histogram, p: number): number | undefined {
  if (count <= 0) return undefined;
  const rank = p * count;
  let [lower, below] = [0, 0];
  for (const [upTo, values] of buckets) {
    if (values >= rank) return lower + ((upTo - lower) * (rank - below)) / Math.max(values - below, 1);
    [lower, below] = [upTo, values];
  }
  return lower;
}

/** Counts the values that are certainly above the limit. */
export function above({ count, buckets }: Histogram, limit: number): number {
  const bucket = buckets.find(([upTo]) => upTo >= limit);
  return count - (bucket?.[1] ?? count);
}

export function minus(later: Histogram, earlier: Histogram | undefined): Histogram {
  // The daemon may have kept a sample from a different etcd-warden version.
  if (earlier === undefined || !('buckets' in earlier)) return later;
  const before = new Map(earlier.buckets);
  return {
    count: later.count - earlier.count,
    sum: later.sum - earlier.sum,
    buckets: later.buckets.map(([upTo, values]) => [upTo, values - (before.get(upTo) ?? 0)]),
  };
}
