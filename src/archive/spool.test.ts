import { createHash } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { type ErrnoName, systemError } from '../../test/support/system-error.ts';
import { createSpool, Spool, type SpoolHandle } from './spool.ts';

const never = new AbortController().signal;
let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'spool-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

/** A fake disk that accepts `room` bytes, and whose fsync fails if `sync` is set. */
function disk(options: { room?: number; code?: ErrnoName; sync?: ErrnoName; step?: number }): { handle: SpoolHandle; calls: string[] } {
  let room = options.room ?? Infinity;
  const calls: string[] = [];
  const handle: SpoolHandle = {
    writev<T extends readonly NodeJS.ArrayBufferView[]>(buffers: T) {
      const length = buffers.reduce((sum, buffer) => sum + buffer.byteLength, 0);
      const bytesWritten = Math.min(length, room, options.step ?? Infinity);
      calls.push(`write ${bytesWritten}`);
      if (bytesWritten === 0 && length > 0) return Promise.reject(systemError(options.code ?? 'ENOSPC'));
      room -= bytesWritten;
      return Promise.resolve({ bytesWritten, buffers });
    },
    datasync() {
      calls.push('sync');
      return options.sync === undefined ? Promise.resolve() : Promise.reject(systemError(options.sync, 'fdatasync'));
    },
    close() {
      calls.push('close');
      return Promise.resolve();
    },
  };
  return { handle, calls };
}

describe('spool', () => {
  test('readers follow the file while it grows, and get length and checksums at the end', async () => {
    const path = join(directory, 'a.tmp');
    const spool = await createSpool(path, 1000);
    const seen: number[] = [];
    const reader = (async () => {
      for (;;) {
        const before = seen.at(-1) ?? 0;
        await spool.waitBeyond(before, never);
        seen.push(spool.available);
        if (spool.available === before) return;
      }
    })();
    await spool.append([Buffer.from('one '), Buffer.alloc(0), Buffer.from('two ')]);
    await spool.append([]);
    await spool.append([Buffer.from('three')]);
    const checksums = spool.end();
    await reader;
    await spool.sync();
    await spool.close();
    const bytes = readFileSync(path);
    expect(bytes.toString()).toBe('one two three');
    expect(checksums).toEqual({
      length: 13,
      sha256: createHash('sha256').update(bytes).digest('hex'),
      crc32: crc32(bytes).toString(16).padStart(8, '0'),
    });
    expect(await spool.finished).toEqual(checksums);
    expect(seen.at(-1)).toBe(13);
  });

  test.each([0o000, 0o077, 0o777])('the file has mode 0600 with umask %o', async (mask) => {
    const before = process.umask(mask);
    try {
      const path = join(directory, 'masked.tmp');
      const spool = await createSpool(path, 10);
      expect(statSync(path).mode & 0o7777).toBe(0o600);
      await spool.remove();
    } finally {
      process.umask(before);
    }
  });

  test('refuses an existing file, a symbolic link and a missing directory', async () => {
    const taken = join(directory, 'taken');
    writeFileSync(taken, 'mine');
    symlinkSync('/etc/hostname', join(directory, 'link'));
    await expect(createSpool(taken, 10)).rejects.toMatchObject({
      code: 'disk-failed',
      message: expect.stringContaining('already exists') as string,
    });
    await expect(createSpool(join(directory, 'link'), 10)).rejects.toMatchObject({ code: 'disk-failed' });
    await expect(createSpool(join(directory, 'none', 'x'), 10)).rejects.toMatchObject({
      code: 'disk-failed',
      message: expect.stringMatching(/no such directory/),
    });
    await expect(createSpool(join(taken, 'x'), 10)).rejects.toMatchObject({
      code: 'disk-failed',
      message: expect.stringMatching(/not a directory/),
    });
    expect(readFileSync(taken, 'utf8')).toBe('mine');
  });

  test.each([0, 7, 11])('the error for a disk that fills up at byte %i reports the path and the free and needed bytes', async (room) => {
    const { handle } = disk({ room });
    const spool = new Spool(handle, join(directory, 'x.tmp'), 12);
    const waiting = spool.waitBeyond(11, never);
    waiting.catch(() => undefined);
    await expect(spool.append([Buffer.from('0123'), Buffer.from('45678901')])).rejects.toMatchObject({
      code: 'disk-full',
      message: expect.stringMatching(new RegExp(`${directory}/x.tmp.*ENOSPC.*\\d+ bytes free, about ${12 - room} more`)) as string,
    });
    await expect(waiting).rejects.toMatchObject({ code: 'disk-full' });
    await expect(spool.finished).rejects.toMatchObject({ code: 'disk-full' });
    await expect(spool.append([Buffer.from('x')])).rejects.toMatchObject({ code: 'disk-full' });
    expect(() => spool.end()).toThrow(/ENOSPC/);
  });

  test('a quota counts as a full disk', async () => {
    const spool = new Spool(disk({ room: 0, code: 'EDQUOT' }).handle, join(directory, 'x'), 12);
    await expect(spool.append([Buffer.from('x')])).rejects.toMatchObject({
      code: 'disk-full',
      message: expect.stringContaining('quota') as string,
    });
  });

  test('EIO on write fails the spool', async () => {
    const spool = new Spool(disk({ room: 3, code: 'EIO' }).handle, join(directory, 'x'), 12);
    await expect(spool.append([Buffer.from('12345')])).rejects.toMatchObject({
      code: 'disk-failed',
      message: expect.stringContaining('EIO') as string,
    });
  });

  test('a failed fsync is not retried', async () => {
    const { handle, calls } = disk({ sync: 'EIO' });
    const spool = new Spool(handle, join(directory, 'x'), 12);
    await spool.append([Buffer.from('12345')]);
    spool.end();
    await expect(spool.sync()).rejects.toMatchObject({ code: 'disk-failed', message: expect.stringContaining('sync') as string });
    await expect(spool.sync()).rejects.toMatchObject({ code: 'disk-failed' });
    expect(calls).toEqual(['write 5', 'sync']);
  });

  test('syncs every 32 MiB, and throws when a sync fails', async () => {
    const block = Buffer.alloc(8 * 2 ** 20);
    const good = disk({});
    const spool = new Spool(good.handle, join(directory, 'x'), 12);
    for (let i = 0; i < 9; i += 1) await spool.append([block]);
    spool.end();
    await spool.sync();
    await spool.close();
    await spool.close();
    expect(good.calls.filter((call) => call === 'sync').length).toBe(3); // after 32, after 64, at the end
    expect(good.calls.filter((call) => call === 'close').length).toBe(1);
    const bad = disk({ sync: 'EIO' });
    const failing = new Spool(bad.handle, join(directory, 'x'), 12);
    for (let i = 0; i < 4; i += 1) await failing.append([block]);
    await expect(failing.sync()).rejects.toMatchObject({ code: 'disk-failed' });
    expect(bad.calls.filter((call) => call === 'sync').length).toBe(1);
  });

  test('continues after partial writes', async () => {
    const { handle, calls } = disk({ step: 3 });
    const spool = new Spool(handle, join(directory, 'x'), 12);
    await spool.append([Buffer.from('12'), Buffer.from('3456'), Buffer.from('7')]);
    expect(spool.available).toBe(7);
    expect(calls).toEqual(['write 3', 'write 3', 'write 1']);
  });

  test('an abort rejects a waiting reader', async () => {
    const spool = new Spool(disk({}).handle, join(directory, 'x'), 12);
    const stop = new AbortController();
    const waiting = spool.waitBeyond(0, stop.signal);
    stop.abort(new Error('enough'));
    await expect(waiting).rejects.toThrow('enough');
    await expect(spool.waitBeyond(0, stop.signal)).rejects.toThrow('enough');
  });

  test('remove deletes the file, fails waiting readers, and is idempotent', async () => {
    const path = join(directory, 'gone');
    const spool = await createSpool(path, 10);
    const waiting = spool.waitBeyond(0, never);
    waiting.catch(() => undefined);
    await spool.remove();
    await spool.remove();
    expect(() => statSync(path)).toThrow(/ENOENT/);
    await expect(waiting).rejects.toMatchObject({ code: 'interrupted' });
  });
});
