import { mkdtempSync, readdirSync, readlinkSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { seeded } from '../../test/support/random.ts';
import { createScratch, OpenScratch, type ScratchHandle } from './scratch.ts';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'scratch-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

/** Lists this process's file descriptors that point into the directory, as the kernel reports them. */
function openFiles(): { readonly target: string; readonly mode: number; readonly fd: string }[] {
  return readdirSync('/proc/self/fd').flatMap((fd) => {
    try {
      const target = readlinkSync(`/proc/self/fd/${fd}`);
      return target.startsWith(directory) ? [{ fd, target, mode: statSync(`/proc/self/fd/${fd}`).mode & 0o7777 }] : [];
    } catch {
      return []; // this was the descriptor used for the listing itself
    }
  });
}

/** An in-memory disk that accepts `room` bytes in total, and at most `step` bytes per call. */
function disk(options: { room?: number; step?: number; readError?: string; short?: boolean } = {}): {
  handle: ScratchHandle;
  bytes: Buffer;
  closed: () => boolean;
} {
  const bytes = Buffer.alloc(1 << 16);
  let room = options.room ?? Infinity;
  let closed = false;
  const handle = {
    write(source: Buffer, at: number, length: number, position: number) {
      const bytesWritten = Math.min(length, room, options.step ?? Infinity);
      if (bytesWritten === 0) return Promise.reject(Object.assign(new Error('ENOSPC: injected failure'), { code: 'ENOSPC' }));
      room -= bytesWritten;
      source.copy(bytes, position, at, at + bytesWritten);
      return Promise.resolve({ bytesWritten, buffer: source });
    },
    read(target: Buffer, at: number, length: number, position: number) {
      if (options.readError !== undefined) return Promise.reject(Object.assign(new Error('injected failure'), { code: options.readError }));
      const bytesRead = options.short === true ? 0 : Math.min(length, options.step ?? Infinity);
      bytes.copy(target, at, position, position + bytesRead);
      return Promise.resolve({ bytesRead, buffer: target });
    },
    close() {
      closed = true;
      return Promise.resolve();
    },
  } as unknown as ScratchHandle;
  return { handle, bytes, closed: () => closed };
}

describe('scratch files', () => {
  test.each([false, true])('reads any part of the appended bytes (encrypted: %s)', async (encrypted) => {
    const random = seeded(7);
    const scratch = createScratch(join(directory, 'made', 'here'), { encrypted });
    const file = await scratch.create();
    const content = random.fill(Buffer.alloc(700_000));
    for (let at = 0; at < content.length;) {
      const length = random.below(8) === 0 ? 300_001 : random.below(5000);
      const piece = Buffer.from(content.subarray(at, at + length));
      await file.append(piece);
      piece.fill(0); // the caller may reuse the buffer
      at += length;
    }
    expect(file.size).toBe(content.length);
    for (let i = 0; i < 50; i += 1) {
      const offset = random.below(content.length);
      const length = random.below(Math.min(70_000, content.length - offset) + 1);
      expect((await file.read(offset, length)).equals(content.subarray(offset, offset + length))).toBe(true);
    }
    expect((await file.read(content.length, 0)).length).toBe(0);
    await file.close();
  });

  test('files are unlinked and have mode 0600, their directory has 0700, and closing frees the space', async () => {
    const inside = join(directory, 'tmp');
    const scratch = createScratch(inside, { encrypted: false });
    const files = [await scratch.create(), await scratch.create()];
    expect(readdirSync(inside)).toEqual([]);
    expect(statSync(inside).mode & 0o7777).toBe(0o700);
    expect(openFiles().map(({ mode }) => mode)).toEqual([0o600, 0o600]);
    expect(openFiles().every(({ target }) => target.endsWith('(deleted)'))).toBe(true);
    for (const file of files) await file.close();
    expect(openFiles()).toEqual([]);
  });

  test('with encryption no plain byte reaches the disk, and each file has its own key', async () => {
    const secret = Buffer.from('password: correct horse battery staple'.repeat(20));
    const [one, other] = [disk(), disk()];
    await new OpenScratch(one.handle, '/x', true).append(secret);
    await new OpenScratch(other.handle, '/x', true).append(secret);
    expect(one.bytes.includes('correct')).toBe(false);
    expect(one.bytes.subarray(0, secret.length).equals(other.bytes.subarray(0, secret.length))).toBe(false);
    const plain = disk();
    await new OpenScratch(plain.handle, '/x', false).append(secret);
    expect(plain.bytes.subarray(0, secret.length).equals(secret)).toBe(true);
  });

  test('continues after partial reads and writes', async () => {
    const file = new OpenScratch(disk({ step: 7 }).handle, '/x', true);
    const bytes = Buffer.from('thirty-three bytes of some content');
    await file.append(bytes);
    expect((await file.read(3, 20)).equals(bytes.subarray(3, 23))).toBe(true);
  });

  test('the error for a full disk reports the path and the free and needed bytes', async () => {
    const path = join(directory, 'warden-x');
    const file = new OpenScratch(disk({ room: 100 }).handle, path, false);
    await expect(file.append(Buffer.alloc(300))).rejects.toMatchObject({
      code: 'disk-full',
      message: expect.stringMatching(
        new RegExp(`^cannot write ${path}: no space left on the device \\(ENOSPC\\), \\d+ bytes free, about 200 more needed$`, 'u'),
      ),
    });
  });

  test('accepts appends while earlier appends are still in flight', async () => {
    for (const encrypted of [false, true]) {
      const file = await createScratch(directory, { encrypted }).create();
      const parts = Array.from({ length: 20 }, (_, i) => Buffer.alloc(1000 + i, i));
      await Promise.all(parts.map((part) => file.append(part)));
      expect(file.size).toBe(parts.reduce((sum, { length }) => sum + length, 0));
      expect((await file.read(0, file.size)).equals(Buffer.concat(parts))).toBe(true);
      await file.close();
    }
  });

  test('the error for a failing disk reports the path, and a read outside the file is refused', async () => {
    const broken = new OpenScratch(disk({ readError: 'EIO' }).handle, '/x/y', false);
    await broken.append(Buffer.alloc(10));
    await expect(broken.read(0, 5)).rejects.toMatchObject({ code: 'disk-failed', message: 'cannot read /x/y: the device failed (EIO)' });
    for (const [offset, length] of [
      [-1, 1],
      [0, -1],
      [6, 5],
    ] as const) {
      await expect(broken.read(offset, length)).rejects.toMatchObject({ code: 'verification-failed' });
    }
    const cut = disk({ short: true });
    const short = new OpenScratch(cut.handle, '/x/y', false);
    await short.append(Buffer.alloc(10));
    await expect(short.read(0, 5)).rejects.toMatchObject({ code: 'verification-failed' });
    await short.close();
    expect(cut.closed()).toBe(true);
  });

  test('a directory that cannot be created is an error', async () => {
    writeFileSync(join(directory, 'file'), '');
    await expect(createScratch(join(directory, 'file', 'below'), { encrypted: false }).create()).rejects.toMatchObject({
      code: 'disk-failed',
    });
  });
});

test('the temporary directory of a store is not created, because its disk may have been unmounted', async () => {
  const scratch = createScratch(join(directory, 'store/.tmp'), { encrypted: false });
  await expect(scratch.create()).rejects.toMatchObject({ code: 'disk-failed' });
  expect(readdirSync(directory)).toEqual([]);
});
