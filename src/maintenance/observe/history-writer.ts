/**
 * Determines who fills the history, from its latest revisions. The live keys cannot show that: they lack what a client
 * has deleted again, and they count every renewal of a lease since its creation.
 */
import { watchMember } from '../../etcd/client/watch.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { largestOfLiveBytes, LEVELS } from '../../inspect/writers/largest-writer.ts';
import { LiveKeyTally } from '../../inspect/writers/live-key-tally.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { abortAfter } from '../../util/timeouts.ts';
import type { TopWriter } from '../planner/types.ts';

/** etcd loads all requested revisions at once, so more are requested only if the latest ones are small. */
const SAMPLED_REVISIONS = [16n, 128n, 1024n];
const ENOUGH_BYTES = 1024 * 1024;
const TIMEOUT_MS = 1_000;

/** Returns undefined if the history cannot be read in time. */
export async function sampleHistoryWriter(
  access: ClusterAccess,
  endpoint: string,
  { revision, compactRevision }: { readonly revision: bigint; readonly compactRevision: bigint },
  signal: AbortSignal,
): Promise<TopWriter | undefined> {
  // Revision 1 is the empty database.
  const oldest = (compactRevision > 1n ? compactRevision : 1n) + 1n;
  if (oldest > revision) return undefined;
  const deadline = abortAfter(TIMEOUT_MS, signal);
  let top: ReturnType<typeof largestOfLiveBytes>;
  try {
    for (const revisions of SAMPLED_REVISIONS) {
      const isWholeHistory = revision - revisions < oldest;
      const from = isWholeHistory ? oldest : revision - revisions + 1n;
      top = largestOfLiveBytes(await tallyWrites(access, endpoint, { from, to: revision }, deadline));
      if (isWholeHistory || (top?.totalBytes ?? 0) >= ENOUGH_BYTES) break;
    }
  } catch {
    signal.throwIfAborted();
  }
  return top && { writer: top.writer, place: top.place };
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
      for (const record of records) tally.take(record);
      const isComplete = !fragment && records.some(({ modRevision }) => modRevision >= to);
      return canceled || isComplete ? 'stop' : undefined;
    },
  });
  return tally;
}
