/** Counts etcd's Raft elections from the members' metrics, by the same rules as the doctor. */
import type { ClusterConfig } from '../config/types.ts';
import type { SamplesByMember } from '../doctor/metrics-sample.ts';
import type { ClusterView } from '../etcd/types.ts';

/** @returns a function that counts the elections since its last call */
export type ElectionCounter = (config: () => ClusterConfig, signal: AbortSignal) => (view: ClusterView) => Promise<number | undefined>;

export const createElectionCounter: ElectionCounter = (config, signal) => {
  let before: SamplesByMember = {};
  return async (view) => {
    // Loaded on the first probe, like the etcd client.
    const [{ readMetricsSamples }, { spanBetween }, { electionsIn }] = await Promise.all([
      import('../doctor/metrics-sample.ts'),
      import('../doctor/leadership/span.ts'),
      import('../doctor/leadership/leader-changes.ts'),
    ]);
    const earlier = before;
    const samples = await readMetricsSamples(config(), view, signal);
    before = samples;
    const spans = Object.entries(samples).flatMap(([id, now]) => (earlier[id] === undefined ? [] : [spanBetween(earlier[id], now)]));
    return spans.length === 0 ? undefined : electionsIn(spans).count;
  };
};
