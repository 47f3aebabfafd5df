import { createHash, randomFillSync } from 'node:crypto';
import { expect, test } from 'vitest';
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

test('a thread can be closed before the digest', async () => {
  const thread = createHashThread();
  await thread.update(Buffer.allocUnsafeSlow(1000));
  await thread.close();
});
