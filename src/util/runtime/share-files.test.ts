import { once } from 'node:events';
import { openSync, readFileSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { expect, test, vi } from 'vitest';
import { temporaryDirectory } from '../../../test/support/watchdog.ts';
import { createSpool } from '../../archive/spool.ts';
import { runBinary } from '../run-binary.ts';
import { handOverShareFiles } from './share-files.ts';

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

test('a file that another thread is about to close is not handed over, and the others are', async () => {
  const directory = temporaryDirectory('share');
  const shell = join(directory, 'shell');
  writeFileSync(shell, `#!/bin/sh\n[ "$2" != exit ] || /bin/ls -l /proc/$$/fd/ >${directory}/inherited\n`, { mode: 0o755 });
  await using _kept = await open(join(directory, 'kept'), 'w');
  const closeLate = `
    require('node:worker_threads').parentPort.postMessage('running');
    for (const end = performance.now() + 300; performance.now() < end; ) for (let spin = 0; spin < 1e6; spin++);
    require('node:fs').closeSync(${openSync(join(directory, 'closing'), 'w')});`;
  await using worker = new Worker(closeLate, { eval: true, trackUnmanagedFds: false });
  await once(worker, 'message');
  expect(handOverShareFiles(shell)).toBe(true);
  expect(readFileSync(join(directory, 'inherited'), 'utf8').match(/\/(kept|closing)$/gm)).toEqual(['/kept']);
});
