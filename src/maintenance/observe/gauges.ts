/** Interprets consecutive readings of one member's /metrics. */
import type { MemberGauges } from '../planner/types.ts';
import { minimum } from '../../util/arrays.ts';
import type { MetricsReading } from './metrics-parser.ts';

/** etcd always keeps one read transaction open. */
const BASELINE_OPEN_READS = 1;

/** @param readings at least one, oldest first, some 250 ms apart */
export function gaugesOf(readings: readonly MetricsReading[]): MemberGauges {
  const last = readings.at(-1);
  if (last === undefined) throw new RangeError('no reading');
  const { hashCalls, defragInflight, defragmentCalls, snapshotsApplied, snapshotsSent, snapshotsReceived, startedSeconds } = last;
  return {
    snapshotStreams: streamsOf(readings),
    hashCalls,
    // Only the call count includes calls that are queued behind another defragmentation.
    defragInflight: anyPositive(defragInflight, defragmentCalls),
    raftSnapshotInflight: anyPositive(snapshotsApplied, snapshotsSent, snapshotsReceived),
    startedMs: startedSeconds === undefined ? undefined : startedSeconds * 1000,
  };
}

export function needsAnotherReading(readings: readonly MetricsReading[]): boolean {
  return readings.every(({ snapshotCalls, openReads = 0 }) => snapshotCalls === undefined && openReads > BASELINE_OPEN_READS);
}

/** After a member restarts, both counters start from zero with the next compaction. */
export function isCompactionRunning({ compactionsBegun, compactionsEnded }: MetricsReading): boolean | undefined {
  return compactionsBegun === undefined || compactionsEnded === undefined ? undefined : compactionsBegun > compactionsEnded;
}

/**
 * The Snapshot call count is exact. etcd versions without it expose only the open read transactions, which etcd counts
 * at each commit. Without writes that gauge is stale: 3.4.23 showed a stream that had finished, and 3.6.16 missed one
 * until it finished. Clients that read large ranges raise it too (measured with 10 000 keys: 2 or 3 for several
 * seconds). The lowest of several readings is therefore used.
 */
function streamsOf(readings: readonly MetricsReading[]): number | undefined {
  const calls = readings.at(-1)?.snapshotCalls;
  if (calls !== undefined) return calls;
  const open = readings.flatMap(({ openReads }) => openReads ?? []);
  return open.length === 0 ? undefined : Math.max(0, minimum(open) - BASELINE_OPEN_READS);
}

function anyPositive(...counts: readonly (number | undefined)[]): boolean | undefined {
  const known = counts.filter((one) => one !== undefined);
  return known.length === 0 ? undefined : known.some((one) => one > 0);
}
