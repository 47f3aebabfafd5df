import { expect, test } from 'vitest';
import { encode } from '../../../test/support/etcd/protobuf.ts';
import { outvotedIn } from './hash-comparison.ts';

/** KeyValue { key 1, value 5 }. */
const page = (...values: string[]) => ({
  records: values.map((value, index) => encode([1, Buffer.from(`/${index}`)], [5, Buffer.from(value)])),
});

test('the majority decides on each key, and the first differing key is reported', () => {
  expect(outvotedIn([page('a', 'b'), page('a', 'b'), page('a', 'x')], 3)).toEqual(new Map([[2, '"/1"']]));
  expect(outvotedIn([page('a', 'b'), page('a'), page('a', 'b')], 3)).toEqual(new Map([[1, '"/1"']]));
  expect(outvotedIn([page('a'), page('a', 'b'), page('a')], 3)).toEqual(new Map([[1, '"/1"']]));
  expect(outvotedIn([page('a'), page('a'), page('a')], 3)).toEqual(new Map());
  expect(outvotedIn([page('x', 'b'), page('a', 'x'), page('a', 'b')], 3)).toEqual(
    new Map([
      [0, '"/0"'],
      [1, '"/1"'],
    ]),
  );
});

test('the vote is inconclusive without a majority of all voters', () => {
  expect(outvotedIn([page('a'), page('b'), page('c')], 3)).toBeUndefined();
  expect(outvotedIn([page('a'), page('a'), page('b')], 5)).toBeUndefined();
});
