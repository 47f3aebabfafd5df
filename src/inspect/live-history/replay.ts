/** Reads the history of a small database with a watch, which needs no more than the permission to read the keys. */
import { WardenError } from '../../errors.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { watchMember } from '../../etcd/client/watch.ts';
import { spanOf } from '../../etcd/kv/live-range.ts';
import { readPages } from '../../etcd/kv/pages.ts';
import type { WatchResponse } from '../../etcd/transport/watch-parser.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { RecordDirectory } from '../record-directory.ts';
import type { LiveHistory, LiveHistoryRequest } from './types.ts';

/** etcd serves a watch that is behind every 100 ms. */
const PROGRESS_INTERVAL_MS = 1000;

export async function replayHistory(endpoint: string, last: bigint, request: LiveHistoryRequest): Promise<LiveHistory> {
  request.progress({ step: 'history', message: 'reading the history of etcd' });
  for (let first = 1n; ;) {
    const directory = new RecordDirectory();
    if (first > 1n) await readState(endpoint, first, directory, request);
    const compacted = await readChanges(endpoint, { first, last }, directory, request);
    if (compacted === undefined) return { directory, held: { first, last } };
    if (compacted > last) throw new WardenError('revision-compacted', `the cluster compacted revision ${last} during the read`);
    first = compacted;
  }
}

async function readState(endpoint: string, revision: bigint, into: RecordDirectory, request: LiveHistoryRequest): Promise<void> {
  const { access, range, signal } = request;
  await withMember(access, endpoint, async (client) => {
    for await (const { records } of readPages((page) => client.page({ ...page, revision }, signal), spanOf(range)))
      for (const record of records) into.addRecord(parseKeyValue(record));
  });
}

/**
 * The watch starts at the oldest revision itself, so that etcd reports a compaction of the next one.
 * @returns the compacted revision, if it is after `first`
 */
async function readChanges(
  endpoint: string,
  { first, last }: LiveHistory['held'],
  into: RecordDirectory,
  { access, range, signal }: LiveHistoryRequest,
): Promise<bigint | undefined> {
  let compacted: bigint | undefined;
  let failure: WardenError | undefined;
  let hasNewEvents = false;
  function onResponse({ created, canceled, cancelReason, compactRevision, events }: WatchResponse): 'stop' | undefined {
    if (compactRevision > 0n) compacted = compactRevision;
    else if (canceled) failure = new WardenError('etcd-failed', `${endpoint} canceled the watch: ${cancelReason}`);
    if (canceled) return 'stop';
    for (const event of events) {
      const record = parseKeyValue(event.record);
      if (record.modRevision > last) return 'stop';
      if (record.modRevision > first) into.addRecord(record, event.deleted);
    }
    // Older releases report progress while a watch is still behind, so only an interval without events shows the end.
    const isIdle = !created && events.length === 0 && !hasNewEvents;
    hasNewEvents = events.length > 0;
    return isIdle ? 'stop' : undefined;
  }
  await watchMember(access, { endpoint, from: first, keys: spanOf(range), signal, onResponse, progressIntervalMs: PROGRESS_INTERVAL_MS });
  if (failure !== undefined) throw failure;
  return compacted;
}
