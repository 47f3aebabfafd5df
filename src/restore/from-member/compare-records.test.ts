import { expect, test } from 'vitest';
import type { RecordSource } from '../../mvcc/records.ts';
import { encodeRevision } from '../../mvcc/revision.ts';
import { compareRecords, type LogCoverage, NO_RECORDS } from './compare-records.ts';

const { signal } = new AbortController();

/** The value at position N has revision N, and the key `kN`. */
function recordsOf(...values: readonly string[]): RecordSource {
  const field = (tag: number, text: string): Buffer => Buffer.concat([Buffer.from([tag, text.length]), Buffer.from(text)]);
  const records = values.map((value, i) => ({
    key: encodeRevision({ main: BigInt(i + 1), sub: 0n, tombstone: false }),
    value: Buffer.concat([field(0x0a, `k${i + 1}`), field(0x2a, value)]),
  }));
  return {
    async *records() {
      yield records;
    },
  };
}

const compare = (own: RecordSource, backup: RecordSource, covered?: LogCoverage) => compareRecords(own, backup, covered, signal);

test('a record that differs is corrected, even if it is the last of the backup, and later ones stay unchecked', async () => {
  expect(await compare(recordsOf('a', 'X', 'c', 'X', 'e'), recordsOf('a', 'b', 'c', 'd'))).toMatchObject({
    corrected: { records: 2, keys: ['k2', 'k4'] },
    unchecked: { records: 1, from: '5', to: '5', keys: ['k5'] },
  });
});

test('nothing stays unchecked if the backup has every record', async () => {
  expect(await compare(recordsOf('a', 'b'), recordsOf('a', 'b'))).toEqual({ kind: 'compared', corrected: null, unchecked: null });
});

test('without a backup, the records after the log stay unchecked', async () => {
  expect(await compare(recordsOf('a', 'b', 'c'), NO_RECORDS, { from: 1n, to: 2n })).toMatchObject({ unchecked: { keys: ['k3'] } });
});

test.each([
  ['a length differs', recordsOf('a', 'long', 'c'), undefined],
  ['its last records differ', recordsOf('a', 'X', 'Y'), undefined],
  ['no record is the same', recordsOf('X'), undefined],
  ['the log confirms the differing record', recordsOf('a', 'X', 'c'), { from: 1n, to: 2n }],
])('a backup is of another history if %s', async (_, backup, covered) => {
  expect(await compare(recordsOf('a', 'b', 'c', 'd'), backup, covered)).toEqual({ kind: 'other-history' });
});

test('the list of keys is bounded', async () => {
  const comparison = await compare(recordsOf(...Array.from({ length: 1_500 }, () => 'v')), NO_RECORDS);
  expect(comparison).toMatchObject({ unchecked: { records: 1_500, keys: { length: 1_000 }, hasMoreKeys: true } });
});
