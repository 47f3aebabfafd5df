/** Reads from a member's database what the member would report if it were running. A damaged database shows nothing. */
import { ownKey } from '../../etcd/kv/own-keys.ts';
import { decodeSuccessions, type Succession, successionsAround } from '../../format/succession.ts';
import { keyOf, valueOf } from '../../mvcc/key-value.ts';
import { isTombstone } from '../../mvcc/revision.ts';
import type { KeyOptions } from '../../backup/succession/in-etcd.ts';
import { withRecords } from '../history.ts';

/** Returns the succession records that concern this cluster. A database has no index of its keys, so this reads all of it. */
export async function readSuccessionsOnDisk(
  database: string | undefined,
  clusterId: string,
  { keyPrefix, signal }: KeyOptions,
): Promise<Succession[]> {
  const key = Buffer.from(ownKey(keyPrefix, 'succession'));
  const found = await withRecords(database, signal, async (records) => {
    let newest: Succession[] = [];
    for await (const batch of records.batches({ signal })) {
      const record = batch.findLast(({ value }) => keyOf(value).equals(key));
      if (record !== undefined) newest = isTombstone(record.key) ? [] : decodeSuccessions(valueOf(record.value));
    }
    return newest;
  });
  return successionsAround(found ?? [], clusterId);
}
