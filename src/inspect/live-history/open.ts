/**
 * Opens the history of the running cluster like that of a backup. No request lists deleted keys, and a watch from an old
 * revision blocks writes while it loads all later ones. So each way here makes etcd load a bounded number of bytes.
 */
import { WardenError } from '../../errors.ts';
import { statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { LiveRange } from '../../etcd/kv/live-range.ts';
import { isReplayBounded } from '../../etcd/kv/pages.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { onlyKey } from '../range.ts';
import { keyRevisionOf } from '../record-directory.ts';
import type { KeyDirectory } from '../types.ts';
import { probeKeyHistory } from './key-probe.ts';
import { replayHistory } from './replay.ts';
import { streamHistory } from './snapshot.ts';
import type { LiveHistory, LiveHistoryRequest } from './types.ts';

/** The history reaches at least the revision that the cluster had at the time of the call. */
export async function openLiveHistory(request: LiveHistoryRequest): Promise<LiveHistory> {
  const { access, range, signal } = request;
  const live = new LiveRange(access);
  const { revision } = await live.pin(range, signal).finally(() => live.close());
  const probed = request.onlyKey && (await probeKeyHistory(request.onlyKey, revision, request));
  if (probed !== undefined) return probed;
  try {
    return await streamHistory(revision, request);
  } catch (error) {
    signal.throwIfAborted();
    // A snapshot needs the root role, and room for a scratch file.
    if (!(error instanceof WardenError)) throw error;
    const endpoint = findSmallMember(request);
    if (endpoint !== undefined) return replayHistory(endpoint, revision, request);
    return { directory: openPresentKeys(access, revision), held: { first: revision, last: revision }, obstacle: error.message };
  }
}

/** Returns the address of a member on which a watch from any revision stays within the limit. The leader does not lag. */
function findSmallMember({ view }: LiveHistoryRequest): string | undefined {
  const small = statusesOf(view).filter(({ role, dbSizeInUse }) => role !== 'learner' && dbSizeInUse > 0 && isReplayBounded(dbSizeInUse));
  return (small.find(({ role }) => role === 'leader') ?? small[0])?.endpoint;
}

/** Without the history, the present keys still show which keys of a backup are missing. */
function openPresentKeys(access: ClusterAccess, revision: bigint): KeyDirectory {
  const live = new LiveRange(access);
  const directory: KeyDirectory = {
    async *entries(range, signal) {
      await live.pin(range, signal, revision);
      for await (const page of live.pages(range, signal))
        for (const record of page) yield { key: Buffer.from(record.key), revisions: [keyRevisionOf(record, record.modRevision, false)] };
    },
    find: async (key, signal) => (await Array.fromAsync(directory.entries(onlyKey(key), signal)))[0],
    value: async ({ key }, _, signal) => (await live.get(key, signal))!.value,
    close: async () => live.close(),
  };
  return directory;
}
