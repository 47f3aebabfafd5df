/** Finds the last value of one key by looking it up at each revision, newest first. The size of the database does not matter. */
import { WardenError } from '../../errors.ts';
import { isTooLargeError } from '../../etcd/error-causes.ts';
import { KeysClient } from '../../etcd/kv/keys-client.ts';
import { LiveRange } from '../../etcd/kv/live-range.ts';
import { minOf } from '../../util/values.ts';
import { MAX_OPERATIONS } from '../put/execute.ts';
import { RecordDirectory } from '../record-directory.ts';
import type { LiveHistory, LiveHistoryRequest } from './types.ts';

/** These take 500 requests. Beyond them, a snapshot is likely to be faster. */
const MAX_PROBED_REVISIONS = 50_000n;

/** @returns undefined if the history is too long */
export async function probeKeyHistory(key: Buffer, last: bigint, request: LiveHistoryRequest): Promise<LiveHistory | undefined> {
  const { access, range, signal } = request;
  const [client, live] = [new KeysClient(access), new LiveRange(access)];
  try {
    const first = await findOldestNeeded(client, key, last, signal);
    if (first === undefined) return undefined;
    await live.pin(range, signal, first);
    const record = await live.get(key, signal);
    const directory = new RecordDirectory();
    if (record !== undefined) directory.addRecord(record);
    if (record !== undefined && first < last) directory.addRecord({ ...record, modRevision: first + 1n, value: Buffer.alloc(0) }, true);
    return { directory, held: { first, last } };
  } finally {
    client.close();
    live.close();
  }
}

/** Returns the last revision at which the key existed, or else the oldest revision. A bisection could miss a short life of the key. */
async function findOldestNeeded(client: KeysClient, key: Buffer, last: bigint, signal: AbortSignal): Promise<bigint | undefined> {
  let next = last;
  let batchSize = BigInt(MAX_OPERATIONS);
  while (next > 0n && batchSize > 0n) {
    if (last - next >= MAX_PROBED_REVISIONS) return undefined;
    const newest = next;
    const revisions = Array.from({ length: Number(minOf(batchSize, newest)) }, (_, index) => newest - BigInt(index));
    try {
      const found = await client.findRevisionWith(key, revisions, signal);
      if (found !== undefined) return found;
      next -= BigInt(revisions.length);
    } catch (error) {
      if (!(error instanceof WardenError)) throw error;
      const exceedsMaxTxnOps = batchSize > 1n && isTooLargeError(error);
      if (error.code !== 'revision-compacted' && !exceedsMaxTxnOps) throw error;
      batchSize /= 2n;
    }
  }
  return next + 1n;
}
