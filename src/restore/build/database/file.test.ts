import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { failHandles } from '../../../../test/support/failing-handle.ts';
import { removeDirectory, temporaryDirectory } from '../../../../test/support/watchdog.ts';
import { createDatabaseFile, openDatabaseFile } from './file.ts';

test.each([
  ['created', 'chmod', (path: string) => createDatabaseFile(`${path}.new`, 0)],
  ['opened', 'stat', openDatabaseFile],
] as const)('a database that cannot be %s leaves no file open', async (_, method, work) => {
  const parent = temporaryDirectory('database');
  onTestFinished(() => removeDirectory(parent));
  writeFileSync(join(parent, 'db'), '');
  const areOpen = await failHandles(method, 'EIO');
  await expect(work(join(parent, 'db'))).rejects.toMatchObject({ code: 'disk-failed' });
  expect(areOpen()).toEqual([false]);
});
