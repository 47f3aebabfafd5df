import { createHash } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { seeded } from '../../test/support/random.ts';
import { hashContent, hashPlain, hashStoredAndDecode } from './decode.ts';
import { FRAME_LENGTH } from './zstd/frames.ts';
import { createArchiveWriter } from './archive-writer.ts';

const { signal } = new AbortController();
const KEY = 'a.db.zst';
const directory = mkdtempSync(join(tmpdir(), 'decode-'));
const store = memoryStore('memory');
const plain = seeded(6).fill(Buffer.alloc(4 * FRAME_LENGTH + 321));

beforeAll(async () => {
  const spoolPath = join(directory, 'spool');
  const writer = await createArchiveWriter({ spoolPath, maxPlainBytes: plain.length, recipients: [], signal });
  await writer.write(plain);
  await writer.finish();
  await store.put(KEY, readFileSync(spoolPath), { signal });
  await writer.abort();
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** Consumes blocks more slowly than they arrive. @returns the peak number of concurrent calls, and the bytes */
async function consumeSlowly(ahead: number | undefined): Promise<{ most: number; taken: Buffer; sha256: string }> {
  let [now, most] = [0, 0];
  const taken: Buffer[] = [];
  const summary = await hashPlain(store, KEY, {
    signal,
    ahead,
    async onPlain(block) {
      most = Math.max(most, ++now);
      for (let i = 0; i < 20; i += 1) await turn();
      taken.push(Buffer.from(block));
      now -= 1;
    },
  });
  return { most, taken: Buffer.concat(taken), sha256: summary.plainSha256 };
}

describe('forwarding plain bytes', () => {
  test('all functions compute the same hashes', async () => {
    const content = await hashContent(store, KEY, { signal });
    const expected = { plainBytes: plain.length, plainSha256: createHash('sha256').update(plain).digest('hex') };
    expect(content).toMatchObject(expected);
    expect(await hashPlain(store, KEY, { signal })).toEqual(expected);
    const { storedBytes, storedSha256, plainBytes } = content;
    expect(await hashStoredAndDecode(store, KEY, { signal })).toEqual({ storedBytes, storedSha256, plainBytes });
  });

  test.each([
    [undefined, 1],
    [2, 3],
  ])('with ahead = %s, at most %s blocks are forwarded concurrently, complete and in order', async (ahead, most) => {
    const result = await consumeSlowly(ahead);
    expect(result.most).toBe(most);
    expect(result.taken.equals(plain)).toBe(true);
    expect(result.sha256).toBe(createHash('sha256').update(plain).digest('hex'));
  });

  test('an error from onPlain is thrown after the pending calls have settled', async () => {
    let [started, done] = [0, 0];
    const failing = hashPlain(store, KEY, {
      signal,
      ahead: 2,
      async onPlain() {
        const callNumber = ++started;
        for (let i = 0; i < 10 * callNumber; i += 1) await turn();
        done += 1;
        if (callNumber === 1) throw new Error('the disk is full');
      },
    });
    await expect(failing).rejects.toThrow('the disk is full');
    expect(done).toBe(started);
  });

  test('damaged bytes fail the read', async () => {
    const stored = Buffer.from(await store.get(KEY, { signal }));
    stored[stored.length >> 1]! ^= 1;
    const damaged = memoryStore('damaged');
    await damaged.put(KEY, stored, { signal });
    await expect(hashPlain(damaged, KEY, { signal, ahead: 2, onPlain: () => turn() })).rejects.toMatchObject({
      code: 'verification-failed',
    });
  });
});
