import { tmpdir } from 'node:os';
import { expect, test } from 'vitest';
import { readFreeBytes } from './free-space.ts';

test('a file system without a size, such as /proc, does not count as full', async () => {
  expect(await readFreeBytes('/proc')).toBeUndefined();
  expect(await readFreeBytes(tmpdir())).toBeGreaterThan(0);
});
