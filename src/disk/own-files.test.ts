import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { temporaryDirectory } from '../../test/support/watchdog.ts';
import { createSpool } from '../archive/spool.ts';
import { markDisksHung, registerDisk } from './disk-timeout.ts';
import { removeRemainingFiles } from './own-files.ts';

test('a spool on a disk that was given up, but is only slow, is removed before the exit', async () => {
  const directory = temporaryDirectory('slow');
  registerDisk(directory, 'slow');
  const spool = await createSpool(join(directory, 'spool'), 10);
  await spool.close();
  markDisksHung([directory]);
  await spool.remove();
  expect(readdirSync(directory)).toEqual(['spool']);
  await removeRemainingFiles();
  expect(readdirSync(directory)).toEqual([]);
});
