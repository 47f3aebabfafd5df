/**
 * Determines who fills the history, from its latest revisions. The live keys alone cannot show that: they lack what a
 * client has deleted again, and they count every renewal of a lease since its creation.
 */
import { withMember } from '../../etcd/client/member-client.ts';
import { watchMember } from '../../etcd/client/watch.ts';
import { countKeys } from '../../etcd/kv/live-data.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { largestOf, largestOfLiveBytes, LEVELS } from '../../inspect/writers/largest-writer.ts';
import { type LiveKeyCounts, LiveKeyTally } from '../../inspect/writers/live-key-tally.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { abortAfter } from '../../util/timeouts.ts';
import type { TopWriter } from '../planner/types.ts';

/** Half of the limit in etcd/kv/pages.ts, because clients keep writing until etcd starts the replay. */
const SAMPLED_REVISIONS = 32n;
/** One small request can delete any number of keys, and etcd loads a record for each. */
const MAX_DELETED_KEYS = 50_000n;
const LATEST = 0n;
const TIMEOUT_MS = 2_000;
/** What the database needs for a record, in addition to its key and value. */
const RECORD_OVERHEAD_BYTES = 100;
/** Writes that are this many times smaller than the average revision have not filled the history. */
const MAX_SIZE_FACTOR = 4;

export interface HistorySample {
  readonly writes: LiveKeyTally;
  readonly revisions: number;
}

/** Returns undefined if the history cannot be read in time, or only with too much load. */
export async function sampleHistory(
  access: ClusterAccess,
  endpoint: string,
  probed: { readonly revision: bigint; readonly compactRevision: bigint },
  signal: AbortSignal,
): Promise<HistorySample | undefined> {
  // Revision 1 is the empty database.
  const startOf = (last: bigint): bigint => [1n, probed.compactRevision, last - SAMPLED_REVISIONS].reduce((a, b) => (a > b ? a : b));
  if (startOf(probed.revision) >= probed.revision) return undefined;
  const deadline = abortAfter(TIMEOUT_MS, signal);
  try {
    const { deletedKeys, revision } = await withMember(access, endpoint, async (client) => {
      const [earlier, now] = await Promise.all([
        countKeys(client, startOf(probed.revision), deadline),
        countKeys(client, LATEST, deadline),
      ]);
      // The revision of the probe may be seconds old.
      return { deletedKeys: earlier - now, revision: (await client.status(deadline)).revision };
    });
    const before = startOf(revision);
    if (before >= revision || deletedKeys > MAX_DELETED_KEYS) return undefined;
    const writes = await tallyWrites(access, endpoint, { from: before + 1n, to: revision }, deadline);
    return { writes, revisions: Number(revision - before) };
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}

/**
 * Names nobody rather than a client that only happened to write last. For example, 900 values of 1 MB are followed by
 * heartbeats. The sample then has only heartbeats, but the live keys show the large values, unless they were deleted.
 */
export function historyWriterOf(
  sample: HistorySample | undefined,
  liveKeys: LiveKeyTally,
  history: { readonly bytes: number; readonly revisions: number },
): TopWriter | undefined {
  if (sample === undefined) return undefined;
  const isTypical = ({ keys, bytes }: LiveKeyCounts, revisions: number): boolean =>
    (MAX_SIZE_FACTOR * (bytes + keys * RECORD_OVERHEAD_BYTES)) / revisions >= history.bytes / history.revisions;
  if (isTypical(sample.writes.result().total, sample.revisions)) return topWriterOf(largestOfLiveBytes(sample.writes));

  const rows = liveKeys.result().rows.filter((row) => isTypical(row, row.keys));
  const overwriter = largestOf(rows.map(({ origin, bytes, writtenBytes }) => ({ origin, bytes: writtenBytes - bytes })));
  const explainsHistory = overwriter !== undefined && overwriter.bytes >= history.bytes / 2;
  return explainsHistory ? topWriterOf(overwriter) : undefined;
}

function topWriterOf(largest: TopWriter | undefined): TopWriter | undefined {
  return largest && { writer: largest.writer, place: largest.place };
}

async function tallyWrites(
  access: ClusterAccess,
  endpoint: string,
  { from, to }: { readonly from: bigint; readonly to: bigint },
  signal: AbortSignal,
): Promise<LiveKeyTally> {
  const tally = new LiveKeyTally(LEVELS);
  await watchMember(access, {
    endpoint,
    from,
    signal,
    progressIntervalMs: TIMEOUT_MS,
    onResponse({ events, canceled, fragment }) {
      const records = events.map(({ record }) => parseKeyValue(record));
      for (const record of records) if (record.modRevision <= to) tally.take(record);
      const isComplete = !fragment && records.some(({ modRevision }) => modRevision >= to);
      return canceled || isComplete ? 'stop' : undefined;
    },
  });
  return tally;
}
