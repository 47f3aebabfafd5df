import { expect, test } from 'vitest';
import { encode, type Field } from '../../../test/support/etcd/protobuf.ts';
import { holds, transactionOf, writesOf } from './entry-writes.ts';

const entryOf = (request: Field): Buffer => encode([2, 2], [3, 9], [4, encode(request)]);
const PUT: Field = [2, encode([2, encode([1, 'k'], [2, 'v'])])];
const RECORD = { key: Buffer.from('k'), createRevision: 4n, modRevision: 7n, version: 2n, value: Buffer.from('b'), lease: 0n, unknown: [] };

test.each<[string, Field[], boolean, boolean]>([
  [
    'mod revision = 7',
    [
      [2, 2],
      [6, 7],
    ],
    true,
    false,
  ],
  [
    'mod revision = 0',
    [
      [2, 2],
      [6, 0],
    ],
    false,
    true,
  ],
  [
    'version > 1',
    [
      [1, 1],
      [4, 1],
    ],
    true,
    false,
  ],
  [
    'create revision < 4',
    [
      [1, 2],
      [2, 1],
      [5, 4],
    ],
    false,
    true,
  ],
  [
    'value != a, which is false for a missing key',
    [
      [1, 3],
      [2, 3],
      [7, 'a'],
    ],
    true,
    false,
  ],
])('the comparison %s is evaluated as etcd does', (_, fields, ifPresent, ifMissing) => {
  const [comparison] = transactionOf(entryOf([6, encode([1, encode([3, 'k'], ...fields)], PUT)]))!.comparisons;
  expect([holds(comparison!, RECORD), holds(comparison!, undefined)]).toEqual([ifPresent, ifMissing]);
});

test('a transaction that compares a range, or reads an old revision, is not evaluated', () => {
  expect(transactionOf(entryOf([6, encode([1, encode([3, 'k'], [64, 'l'])], PUT)]))).toBeUndefined();
  expect(transactionOf(entryOf([6, encode(PUT, [2, encode([1, encode([1, 'k'], [4, 3])])])]))).toBeUndefined();
});

test('raising an alarm and adding a user change what etcd accepts, but listing alarms and logging in do not', () => {
  const requests: Field[] = [
    [10, encode([1, 1])],
    [1100, encode([1, 'u'])],
    [10, encode()],
    [1012, encode([1, 'u'])],
  ];
  expect(requests.map((request) => writesOf(entryOf(request)).changesAccess)).toEqual([true, true, false, false]);
});
