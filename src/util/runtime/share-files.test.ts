import { closeSync, openSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { temporaryDirectory } from '../../../test/support/watchdog.ts';
import { createSpool } from '../../archive/spool.ts';
import { mountOf } from '../mounts.ts';
import { runBinary } from '../run-binary.ts';
import { handOverShareFiles } from './share-files.ts';

vi.mock(import('../mounts.ts'), async (original) => ({ ...(await original()), isShare: () => true, mountOf: vi.fn<typeof mountOf>() }));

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

test('the files are handed over although another thread closes one of them meanwhile', async () => {
  const directory = temporaryDirectory('share');
  await using _kept = await open(join(directory, 'kept'), 'w');
  // The pipes of the shell get these lower descriptors, and not the closed one.
  const spare = Array.from({ length: 8 }, () => openSync('/dev/null', 'r'));
  const closing = openSync(join(directory, 'closing'), 'w');
  for (const descriptor of spare) closeSync(descriptor);
  vi.mocked(mountOf).mockImplementation((path) => void (path.endsWith('/closing') && closeSync(closing)));
  expect(handOverShareFiles('/bin/true')).toBe(true);
});
