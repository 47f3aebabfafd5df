import { createHash, randomFillSync } from 'node:crypto';
import { once } from 'node:events';
import type { Worker } from 'node:worker_threads';
import { expect, test, vi } from 'vitest';
import { createHashThread } from './hash-thread.ts';

test('a thread hashes buffers in order, and takes ownership of their memory', async () => {
  const expected = createHash('sha256');
  const thread = createHashThread();
  for (let length = 0; length < 40; length += 1) {
    const bytes = randomFillSync(Buffer.allocUnsafeSlow(1 + length * 1000));
    expected.update(bytes);
    await thread.update(bytes);
    expect(bytes.length).toBe(0);
  }
  expect(await thread.digest()).toBe(expected.digest('hex'));
  await thread.close();
});

test('a thread that is closed before the digest exits', async () => {
  const started = once(process, 'worker');
  const thread = createHashThread();
  const [worker] = (await started) as [Worker];
  const exited = vi.fn<() => void>();
  worker.on('exit', exited);
  await thread.update(Buffer.allocUnsafeSlow(1000));
  expect(exited).not.toHaveBeenCalled();
  await thread.close();
  expect(exited).toHaveBeenCalledOnce();
});
