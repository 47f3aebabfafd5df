import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { temporaryDirectory } from '../../../test/support/watchdog.ts';
import { createSpool } from '../../archive/spool.ts';
import { runBinary } from '../run-binary.ts';

vi.mock(import('../mounts.ts'), async (original) => ({ ...(await original()), isShare: () => true }));

const runChild = async (): Promise<unknown> => (await runBinary('true', [], { timeoutMs: 10_000 })).code;

test('no child process starts while a spool on a share is open', async () => {
  const spool = await createSpool(join(temporaryDirectory('share'), 'spool'), 10);
  expect(await runChild()).toBe('EBUSY');
  await spool.remove();
  expect(await runChild()).toBe(0);
});

test('another open file, such as the lock of a cron job, stops no child process', async () => {
  await using _lock = await open(join(temporaryDirectory('share'), 'lock'), 'w');
  expect(await runChild()).toBe(0);
});
