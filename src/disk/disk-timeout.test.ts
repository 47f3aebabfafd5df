import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { listAwaitedStores } from './awaited-stores.ts';
import {
  closeOnDisk,
  markDisksHung,
  registerDisk,
  registerResolvedPath,
  serializeDiskCalls,
  syncTimeoutOf,
  withDiskTimeout,
  withWorkingStores,
} from './disk-timeout.ts';

const NEVER = (): Promise<never> => new Promise(() => {});

describe('a call to a disk', () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  test('returns its result or its error', async () => {
    expect(await withDiskTimeout('/a/file', async () => Promise.resolve(1))).toBe(1);
    await expect(withDiskTimeout('/a/file', async () => Promise.reject(new Error('EIO')))).rejects.toThrow('EIO');
  });

  test('that hangs times out after two minutes, and blocks further calls to that disk only until it returns', async () => {
    registerDisk('/hung/store');
    const call = Promise.withResolvers<string>();
    const first = withDiskTimeout('/hung/store/a/file', () => call.promise);
    first.catch(() => {});
    await vi.advanceTimersByTimeAsync(120_000);
    await expect(first).rejects.toMatchObject({ code: 'disk-failed', message: 'the disk of /hung/store has not responded for 2m' });
    const second = vi.fn<() => Promise<never>>(NEVER);
    await expect(withDiskTimeout('/hung/store/other', second)).rejects.toMatchObject({ code: 'disk-failed' });
    expect(second).not.toHaveBeenCalled();
    expect(await withDiskTimeout('/hung/other', async () => Promise.resolve('fine'))).toBe('fine');
    call.resolve('late');
    await vi.advanceTimersByTimeAsync(0);
    expect(await withDiskTimeout('/hung/store/other', async () => Promise.resolve('again'))).toBe('again');
  });

  test('closes a file that was opened after the caller stopped waiting', async () => {
    const file = { close: vi.fn<() => Promise<void>>(async () => Promise.resolve()) };
    const opening = Promise.withResolvers<typeof file>();
    const opened = withDiskTimeout('/late/file', () => opening.promise, { timeoutMs: 1000 });
    opened.catch(() => {});
    await vi.advanceTimersByTimeAsync(1000);
    opening.resolve(file);
    await vi.advanceTimersByTimeAsync(0);
    expect(file.close).toHaveBeenCalledOnce();
  });

  test('may clean up after an abort, but only for a short grace period', async () => {
    const stop = new AbortController();
    const hung = withDiskTimeout('/stopped/file', NEVER, { signal: stop.signal, timeoutMs: Infinity });
    hung.catch(() => {});
    const tidy = withDiskTimeout(
      '/stopped/file',
      () => new Promise((_, reject) => setTimeout(() => reject(new Error('tidied up')), 1000)),
      {
        signal: stop.signal,
      },
    );
    tidy.catch(() => {});
    stop.abort(new Error('stop'));
    await vi.advanceTimersByTimeAsync(2000);
    await expect(tidy).rejects.toThrow('tidied up');
    await expect(hung).rejects.toThrow('stop');
  });

  test('waits for an aborted call without taking a thread, and fails at the timeout of that call', async () => {
    registerDisk('/aborted', 'nas');
    const stop = new AbortController();
    withDiskTimeout('/aborted', NEVER, { signal: stop.signal, queued: true }).catch(() => {});
    await vi.advanceTimersByTimeAsync(15_000);
    expect(listAwaitedStores(15_000)).toContain('nas');
    stop.abort(new Error('too slow'));
    const second = vi.fn<() => Promise<never>>(NEVER);
    const outcome = Promise.allSettled([withDiskTimeout('/aborted', second, { queued: true })]);
    await vi.advanceTimersByTimeAsync(105_000);
    expect(await outcome).toMatchObject([{ reason: { code: 'disk-failed' } }]);
    expect(second).not.toHaveBeenCalled();
    expect(listAwaitedStores(0)).not.toContain('nas');
  });

  test('goes on once an aborted call has returned, as after a disk has spun up', async () => {
    const stop = new AbortController();
    const spinUp = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, 10_000));
    withDiskTimeout('/asleep/file', spinUp, { signal: stop.signal, queued: true }).catch(() => {});
    stop.abort(new Error('too slow'));
    const second = withDiskTimeout('/asleep/file', async () => 'awake', { queued: true });
    await vi.advanceTimersByTimeAsync(10_000);
    expect(await second).toBe('awake');
  });

  test('to a store leaves one of the four threads to other stores', async () => {
    registerDisk('/limited', 'limited');
    registerResolvedPath('/limited', '/mounted/limited');
    const call = vi.fn<() => Promise<never>>(NEVER);
    const outcomes = Promise.allSettled(
      Array.from({ length: 8 }, () => withDiskTimeout('/limited', () => withDiskTimeout('/limited/nested', call))),
    );
    await vi.advanceTimersByTimeAsync(120_000);
    expect((await outcomes).filter(({ status }) => status === 'rejected')).toHaveLength(8);
    expect(call).toHaveBeenCalledTimes(3);
    await expect(withDiskTimeout('/mounted/limited/file', call)).rejects.toThrow('the disk of /limited has not responded');
    expect(await withDiskTimeout('/mounted/healthy', async () => 'fine')).toBe('fine');
  });

  test('that closes a file is made once the disk responds again', async () => {
    registerDisk('/closing');
    const hung = Promise.withResolvers<void>();
    withDiskTimeout('/closing', () => hung.promise).catch(() => {});
    await vi.advanceTimersByTimeAsync(120_000);
    const file = { close: vi.fn<() => Promise<void>>(async () => Promise.resolve()) };
    await closeOnDisk('/closing/file', file);
    expect(file.close).not.toHaveBeenCalled();
    hung.resolve();
    await vi.advanceTimersByTimeAsync(0);
    expect(file.close).toHaveBeenCalledOnce();
  });

  test('that syncs a backup in a store gets more time for more bytes, and any other sync gets ten minutes', () => {
    registerDisk('/syncing', 'nas');
    const timeoutsIn = (path: string): number[] => [0, 6_000_000, 2 ** 30].map((bytes) => syncTimeoutOf(path, bytes));
    const inBackup = (path: string): number[] =>
      withWorkingStores(
        () => ['nas', 'bucket'],
        () => timeoutsIn(path),
      );
    expect(inBackup('/syncing/spool')).toEqual([120_000, 180_000, 600_000]);
    registerDisk('/no-store');
    expect(inBackup('/no-store/spool')).toEqual([600_000, 600_000, 600_000]);
    expect(timeoutsIn('/syncing/copy')).toEqual([600_000, 600_000, 600_000]);
  });

  test.each([
    [['sole'], ['10m']],
    [
      ['first', 'last'],
      ['2m', '10m'],
    ],
  ])('to each of the stores %j of a backup times out after %j', async (stores, limits) => {
    for (const store of stores) registerDisk(`/${store}`, store);
    const calls = withWorkingStores(
      () => stores,
      () => Promise.allSettled(stores.map((store) => withDiskTimeout(`/${store}`, NEVER))),
    );
    await vi.advanceTimersByTimeAsync(599_000);
    expect(listAwaitedStores(0)).toContain(stores.at(-1));
    await vi.advanceTimersByTimeAsync(1_000);
    expect(await calls).toMatchObject(limits.map((limit) => ({ reason: { message: expect.stringContaining(`responded for ${limit}`) } })));
  });

  test('fails when the daemon has detected that the disk hangs, and the disk is retried a minute later', async () => {
    registerDisk('/told');
    const waiting = withDiskTimeout('/told/file', NEVER, { timeoutMs: Infinity });
    waiting.catch(() => {});
    const elsewhere = withDiskTimeout('/elsewhere/file', () => new Promise((resolve) => setTimeout(resolve, 1000, 'fine')));
    markDisksHung(['/told']);
    await expect(waiting).rejects.toMatchObject({ code: 'disk-failed', message: 'the disk of /told has not responded' });
    await vi.advanceTimersByTimeAsync(1000);
    expect(await elsewhere).toBe('fine');

    registerDisk('/idle');
    markDisksHung(['/idle']);
    await expect(withDiskTimeout('/idle/file', async () => Promise.resolve('x'))).rejects.toMatchObject({ code: 'disk-failed' });
    await vi.advanceTimersByTimeAsync(60_000);
    expect(await withDiskTimeout('/idle/file', async () => Promise.resolve('x'))).toBe('x');
  });

  test('is queued in a process that serves many clusters, so that a disk with several stores occupies one thread', async () => {
    for (const directory of ['/share/a', '/share/b']) serializeDiskCalls(directory, '00:32');
    const hung = Promise.withResolvers<string>();
    const called: string[] = [];
    const callDisk = (name: string, call = async (): Promise<string> => name): Promise<string> =>
      withDiskTimeout(`/share/${name}`, () => (called.push(name), call()), { queued: true });
    const calls = Promise.allSettled([callDisk('a', () => hung.promise), callDisk('b')]);
    await vi.advanceTimersByTimeAsync(119_000);
    expect(called).toEqual(['a']);
    await vi.advanceTimersByTimeAsync(1_000);
    expect((await calls).map(({ status }) => status)).toEqual(['rejected', 'rejected']);
    await expect(callDisk('b')).rejects.toMatchObject({ code: 'disk-failed' });
    expect(called).toEqual(['a']);
    hung.resolve('late');
    await vi.advanceTimersByTimeAsync(0);
    expect(await callDisk('b')).toBe('b');
  });
});
