import { expect, test } from 'vitest';
import { type DiskUsers, headroomOf } from './size.ts';

const GB = 1e9;

function bytesOf(capacity: number, users: DiskUsers): number | undefined {
  return headroomOf({ device: 1, capacityBytes: capacity * GB, freeBytes: 0 }, users)?.bytes;
}

test('a disk that nobody else needs may be filled', () => {
  expect(bytesOf(100, {})).toBeUndefined();
});

test.each([
  [0.25, 0.05 * GB],
  [1, 0.128 * GB],
  [5, 0.5 * GB],
  [1000, 2 ** 30],
])('on a disk of %d GB, etcd keeps %d bytes for its WAL, and room for a copy of its database', (capacity, walBytes) => {
  expect(bytesOf(capacity, { etcd: { databaseBytes: 7000 } })).toBe(walBytes + 7000);
});

test.each([
  [60, 16],
  [16, 15.5],
  [15, 11],
  [9, 6],
])("if other data leaves %d percent of a kubelet's disk, backups leave %d", (others, left) => {
  expect(bytesOf(100, { kubelet: { freeWithoutUs: others * GB } })).toBe(left * GB);
});

test('the larger need decides, and that of etcd remains below every threshold of the kubelet', () => {
  const etcd = { databaseBytes: GB };
  expect(bytesOf(100, { etcd, kubelet: { freeWithoutUs: 50 * GB } })).toBe(16 * GB);
  expect(bytesOf(100, { etcd, kubelet: { freeWithoutUs: 4 * GB } })).toBe(GB + 2 ** 30);
});
