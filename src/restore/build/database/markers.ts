/** Builds the records that make Patroni wait for an operator: the key `status` of each scope, with a marker. Pure. */
import { encodeKeyValue, keyOf, parseKeyValue } from '../../../mvcc/key-value.ts';
import { type PatroniScopes, scopeKeyOf, WAIT_LEASE, type WaitMarker } from '../../../mvcc/patroni.ts';
import type { RawRecord } from '../../../mvcc/records.ts';
import { encodeRevision, isTombstone, mainOf, subOf } from '../../../mvcc/revision.ts';

/**
 * Each marker becomes a further change of the last revision, because that also works for a key that does not exist.
 * @param records all records up to the restored revision, in order
 */
export async function buildMarkerRecords(
  records: AsyncIterable<readonly RawRecord[]>,
  scopes: PatroniScopes,
  isRestored: (key: Buffer) => boolean,
): Promise<RawRecord[]> {
  let last = { main: 1n, sub: 0n };
  for await (const batch of records) {
    for (const { key, value } of batch) {
      const scopeKey = scopeKeyOf(keyOf(value));
      if (scopeKey !== undefined) scopes.update(scopeKey, isTombstone(key) ? undefined : parseKeyValue(value).value);
    }
    const revision = batch.at(-1)?.key;
    if (revision !== undefined) last = { main: mainOf(revision), sub: subOf(revision) };
  }
  return scopes.markers(isRestored).map((marker, index) => recordOf(marker, last.main, last.sub + 1n + BigInt(index)));
}

function recordOf({ key, value }: WaitMarker, main: bigint, sub: bigint): RawRecord {
  return {
    key: encodeRevision({ main, sub, tombstone: false }),
    value: encodeKeyValue({ key, value, createRevision: main, modRevision: main, version: 1n, lease: WAIT_LEASE, unknown: [] }),
  };
}
