import { existsSync, mkdirSync, readdirSync } from 'node:fs';
import { rename } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../../test/support/watchdog.ts';
import { startRoot } from './root.ts';

test('a directory that disappears between its check and a write is not created again', async () => {
  const parent = temporaryDirectory('root');
  onTestFinished(() => removeDirectory(parent));
  const path = join(parent, 'store');
  mkdirSync(path);
  const confirmAndMoveAway = () => rename(path, join(parent, 'away'));
  const root = startRoot(path, confirmAndMoveAway, vi.fn<() => void>());
  await expect(root.forWriting()).rejects.toMatchObject({ code: 'store-unavailable' });
  expect(existsSync(path)).toBe(false);
});

test('nothing stays on the mount point of a disk that is unmounted between its check and a write', async () => {
  const path = temporaryDirectory('root');
  onTestFinished(() => removeDirectory(path));
  const confirm = vi.fn<() => Promise<void>>().mockResolvedValueOnce().mockRejectedValue(new Error('is empty'));
  await expect(startRoot(path, confirm, vi.fn<() => void>()).forWriting()).rejects.toThrow('is empty');
  expect(readdirSync(path)).toEqual([]);
});
