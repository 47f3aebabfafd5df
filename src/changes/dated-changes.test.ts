import { expect, test } from 'vitest';
import { GENERATION_ONE } from '../../test/support/backups/manifests.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { writeSegment } from '../../test/support/backups/change-log.ts';
import { saltOf } from '../catalog/history/fingerprints.ts';
import { encodeKeyValue } from '../mvcc/key-value.ts';
import { encodeRevision } from '../mvcc/revision.ts';
import { readDatedChanges } from './dated-changes.ts';
import { encodeEarlier, encodeRecord, Tail } from './segments/frames.ts';
import { readStoredChanges } from './segments/segments.ts';

const { signal } = new AbortController();

test('reports a segment that continues a different history, although no revision is missing', async () => {
  const store = memoryStore('a');
  const record = (main: bigint, text: string) => {
    const key = encodeRevision({ main, sub: 0n, tombstone: false });
    const fields = { createRevision: main, modRevision: main, version: 1n, lease: 0n, unknown: [] };
    return { main, key, value: encodeKeyValue({ ...fields, key: Buffer.from('k'), value: Buffer.from(text) }) };
  };
  const put = (first: bigint, last: bigint, text: string, before: string | undefined): void => {
    const records = Array.from({ length: Number(last - first) + 1 }, (_, index) => record(first + BigInt(index), text));
    const tail = new Tail(saltOf({ cluster: 'prod', clusterId: '1' }));
    if (before !== undefined) tail.add([record(first - 1n, before)]);
    const entries = [
      ...(before === undefined ? [] : [encodeEarlier(tail.records)]),
      ...records.map(({ key, value }) => encodeRecord(key, value)),
    ];
    const { key, body } = writeSegment({ cluster: 'prod', lineage: GENERATION_ONE, first, last, entries, records: records.length });
    store.objects.set(key, { body, modified: new Date(Number(last)) });
  };
  put(11n, 20n, 'first', undefined);
  put(21n, 30n, 'first', 'first');
  put(31n, 40n, 'second', 'second');
  const { segments } = await readStoredChanges([store], 'prod', signal);
  const gaps: unknown[] = [];
  const found: bigint[] = [];
  const options = { stores: [store], identities: undefined, signal };
  for await (const { kept } of readDatedChanges(
    segments,
    options,
    ({ main }) => main,
    (...gap) => gaps.push(gap),
  ))
    found.push(kept);
  expect(found).toHaveLength(30);
  expect(gaps).toEqual([[30n, 31n, 'other-history']]);
});
