import { describe, expect, test } from 'vitest';
import { bytesField, numberField } from '../build/directory/encoding.ts';
import { dataEntry, emptyEntry } from './scratch-member.ts';

function entry(type: number, data: Buffer): Buffer {
  return Buffer.concat([numberField(1, type), numberField(2, 4), numberField(3, 70), bytesField(4, data)]);
}

const HEADER = bytesField(100, numberField(1, 5));

describe('a raft log entry', () => {
  test.each([
    ['a put', bytesField(4, bytesField(1, Buffer.from('key')))],
    ['a lease', bytesField(8, numberField(1, 60))],
    ['an alarm, which determines whether later writes are applied', bytesField(10, numberField(2, 1))],
    ['a new user', bytesField(1100, bytesField(1, Buffer.from('root')))],
  ])('is kept if it is %s', (_, request) => {
    const original = entry(0, Buffer.concat([HEADER, request]));
    expect(dataEntry(original)).toBe(original);
  });

  test.each([
    ['adds or removes a member', entry(1, numberField(2, 1))],
    ['sets the name of a member', entry(0, Buffer.concat([HEADER, bytesField(1301, numberField(1, 7))]))],
    ['sets the cluster version', entry(0, Buffer.concat([HEADER, bytesField(1300, bytesField(1, Buffer.from('3.6.0')))]))],
    ['writes to the v2 store', entry(0, Buffer.concat([numberField(1, 9), bytesField(2, Buffer.from('PUT'))]))],
  ])('becomes empty if it %s', (_, original) => {
    expect(dataEntry(original)).toEqual(emptyEntry(4, 70));
  });
});
