import { expect, test } from 'vitest';
import { birthMarkOf, isSameDisk } from './file-system-identity.ts';

test.each([
  ['is missing', 0n],
  ['has whole seconds, like two ext4 disks that were formatted together', 1_798_660_371_000_000_000n],
])('a birth time that %s is no proof', (_, birthtimeNs) => {
  expect(birthMarkOf({ ino: 2n, birthtimeNs })).toBeUndefined();
});

test('a mount point and the top directory of its disk differ, even if they were born in the same tick', () => {
  const birthtimeNs = 1_798_660_372_754_023_664n;
  expect(birthMarkOf({ ino: 1n, birthtimeNs })).not.toBe(birthMarkOf({ ino: 9_981_122n, birthtimeNs }));
});

test.each([
  ['one common mark at the same location', { location: '/backups', marks: ['b', 'c'] }, true],
  ['no common mark', { location: '/backups', marks: ['c'] }, false],
  ['a common mark at another location', { location: '/mnt/backups', marks: ['a', 'b'] }, false],
  ['an unreadable directory', undefined, false],
])('%s is the same disk: %j, %s', (_, current, isSame) => {
  expect(isSameDisk({ location: '/backups', marks: ['a', 'b'] }, current)).toBe(isSame);
});
