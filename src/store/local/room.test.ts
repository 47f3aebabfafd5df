import { tmpdir } from 'node:os';
import { expect, test } from 'vitest';
import { roomIn } from './room.ts';

test('a file system without a size, such as /proc, does not count as full', async () => {
  expect(await roomIn('/proc')).toBeUndefined();
  expect(await roomIn(tmpdir())).toBeGreaterThan(0);
});
