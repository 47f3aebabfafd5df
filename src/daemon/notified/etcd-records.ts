/** Reads and changes the records of sent notifications in etcd. The daemon loads this module only when it needs it. */
import { withOnlyConfirmedMembers } from '../../config/known-members.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { accessOf } from '../../etcd/client/access.ts';
import type { Attempt } from '../../etcd/kv/endpoint-link.ts';
import { FailoverClient } from '../../etcd/kv/failover-client.ts';
import { ownKeyIn } from '../../etcd/kv/own-keys.ts';
import { readKey, swapKey } from '../../etcd/kv/single-key.ts';
import { RANGE_PAGE } from '../../etcd/transport/codecs.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { decodeNotices } from '../../notify/sent-notice.ts';
import { type Change, type Entry, withChanges } from './records.ts';

/** A host has up to three records, and only once it has notified a problem. */
const MAX_RECORDS = 1_000n;

export async function readEntries(cluster: ClusterConfig, signal: AbortSignal): Promise<Entry[]> {
  const directory = directoryOf(cluster);
  // `0` follows the slash.
  const range = { key: Buffer.from(`${directory}/`), rangeEnd: Buffer.from(`${directory}0`), limit: MAX_RECORDS };
  const page = await runInEtcd(cluster, `reading ${directory}`, signal, ({ call }) => call(RANGE_PAGE, range));
  return page.records.map(parseKeyValue).flatMap(({ key, value }) => {
    const record = key.subarray(range.key.length).toString();
    return decodeNotices(value).map((notice) => ({ record, notice }));
  });
}

export async function writeChanges(cluster: ClusterConfig, changes: readonly Change[], signal: AbortSignal): Promise<void> {
  const directory = directoryOf(cluster);
  const byRecord = Map.groupBy(changes, ({ record }) => record);
  await runInEtcd(cluster, `updating ${directory}`, signal, async (attempt) => {
    for (const [record, ofRecord] of byRecord) await changeRecord(attempt, directory, record, ofRecord);
  });
}

async function changeRecord(attempt: Attempt, directory: string, record: string, changes: readonly Change[]): Promise<void> {
  const key = `${directory}/${record}`;
  let found = await readKey(attempt, key);
  for (;;) {
    const before = found === undefined ? [] : decodeNotices(found.value);
    const entries = before.map((notice) => ({ record, notice }));
    const value = JSON.stringify(withChanges(entries, changes).map(({ notice }) => notice));
    if (value === JSON.stringify(before)) return;
    const swapped = await swapKey(attempt, { key, value, modRevision: found?.modRevision ?? 0n });
    if (swapped.done) return;
    // Another process wrote first. The deadline of the attempt bounds this loop.
    found = swapped.found;
  }
}

async function runInEtcd<T>(
  cluster: ClusterConfig,
  what: string,
  signal: AbortSignal,
  operation: (attempt: Attempt) => Promise<T>,
): Promise<T> {
  const client = new FailoverClient(accessOf(withOnlyConfirmedMembers(cluster)));
  try {
    return await client.run(what, signal, operation);
  } finally {
    client.close();
  }
}

function directoryOf({ keyPrefix, name }: ClusterConfig): string {
  return ownKeyIn(keyPrefix, 'notified', name);
}
