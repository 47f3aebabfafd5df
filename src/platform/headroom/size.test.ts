import { expect, test } from 'vitest';
import type { DiskUse } from '../../disk/free-space.ts';
import { backupHeadroomOf, type DiskUsers, headroomOf, type Kubelet } from './size.ts';

const GB = 1e9;

function bytesOf(capacity: number, users: DiskUsers): number | undefined {
  return headroomOf({ device: 1, capacityBytes: capacity * GB, freeBytes: 0 }, users)?.bytes;
}

function kubelet(freeWithoutUs: number, threshold: Kubelet['threshold'] = 'imagefs'): Kubelet {
  return { freeWithoutUs: freeWithoutUs * GB, threshold };
}

/** The disk has 100 GB. */
function backupBytesOf(users: DiskUsers, use: DiskUse, startFree: number): number | undefined {
  return backupHeadroomOf({ device: 1, capacityBytes: 100 * GB, freeBytes: 0 }, users, use, startFree * GB)?.bytes;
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
])("if other data leaves %d percent of a kubelet's disk, copies and drills leave %d", (others, left) => {
  for (const threshold of ['imagefs', 'k3s'] as const) expect(bytesOf(100, { kubelet: kubelet(others, threshold) })).toBe(left * GB);
});

test('the larger need decides, and that of etcd remains below every threshold of the kubelet', () => {
  const etcd = { databaseBytes: GB };
  expect(bytesOf(100, { etcd, kubelet: kubelet(50) })).toBe(16 * GB);
  expect(bytesOf(100, { etcd, kubelet: kubelet(4) })).toBe(GB + 2 ** 30);
});

test.each([
  ['imagefs', 15],
  ['nodefs', 10],
  ['k3s', 5],
] as const)('with the %s threshold, a backup may start only above %d percent, and is warned of it', (threshold, percent) => {
  const users = { kubelet: kubelet(30, threshold) };
  expect(backupBytesOf(users, 'store', percent - 0.1)).toBe(percent * GB);
  expect(backupBytesOf(users, 'store', percent + 0.1)).toBeUndefined();
  expect(backupBytesOf(users, 'forecast', percent + 0.1)).toBe(percent * GB);
});

test('a threshold that other data has crossed does not stop a backup', () => {
  expect(backupBytesOf({ kubelet: kubelet(14) }, 'store', 13)).toBeUndefined();
  expect(backupBytesOf({ kubelet: kubelet(4, 'k3s') }, 'store', 3)).toBeUndefined();
});

test('below the threshold, a backup can still be spooled for the other stores', () => {
  expect(backupBytesOf({ kubelet: kubelet(30) }, 'work', 14)).toBeUndefined();
});

test.each(['store', 'work'] as const)("a backup that may cross the kubelet's threshold leaves etcd's headroom (%s)", (use) => {
  expect(backupBytesOf({ etcd: { databaseBytes: GB }, kubelet: kubelet(30) }, use, 16)).toBe(GB + 2 ** 30);
});
