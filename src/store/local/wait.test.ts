import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { disksHang, fromDisk, nameDisk, takeTurns } from './wait.ts';

const NEVER = (): Promise<never> => new Promise(() => {});

describe('a call to a disk', () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  test('returns its result or its error', async () => {
    expect(await fromDisk('/a/file', async () => Promise.resolve(1))).toBe(1);
    await expect(fromDisk('/a/file', async () => Promise.reject(new Error('EIO')))).rejects.toThrow('EIO');
  });

  test('that hangs times out after two minutes, and blocks further calls to that disk only until it returns', async () => {
    nameDisk('/hung/store');
    const call = Promise.withResolvers<string>();
    const first = fromDisk('/hung/store/a/file', () => call.promise);
    first.catch(() => {});
    await vi.advanceTimersByTimeAsync(120_000);
    await expect(first).rejects.toMatchObject({ code: 'disk-failed', message: 'the disk of /hung/store has not responded for 2m' });
    const second = vi.fn<() => Promise<never>>(NEVER);
    await expect(fromDisk('/hung/store/other', second)).rejects.toMatchObject({ code: 'disk-failed' });
    expect(second).not.toHaveBeenCalled();
    expect(await fromDisk('/hung/other', async () => Promise.resolve('fine'))).toBe('fine');
    call.resolve('late');
    await vi.advanceTimersByTimeAsync(0);
    expect(await fromDisk('/hung/store/other', async () => Promise.resolve('again'))).toBe('again');
  });

  test('closes a file that was opened after the caller stopped waiting', async () => {
    const file = { close: vi.fn<() => Promise<void>>(async () => Promise.resolve()) };
    const opening = Promise.withResolvers<typeof file>();
    const opened = fromDisk('/late/file', () => opening.promise, { limitMs: 1000 });
    opened.catch(() => {});
    await vi.advanceTimersByTimeAsync(1000);
    opening.resolve(file);
    await vi.advanceTimersByTimeAsync(0);
    expect(file.close).toHaveBeenCalledOnce();
  });

  test('may clean up after an abort, but only for a short grace period', async () => {
    const stop = new AbortController();
    const hung = fromDisk('/stopped/file', NEVER, { signal: stop.signal, limitMs: Infinity });
    hung.catch(() => {});
    const tidy = fromDisk('/stopped/file', () => new Promise((_, reject) => setTimeout(() => reject(new Error('tidied up')), 1000)), {
      signal: stop.signal,
    });
    tidy.catch(() => {});
    stop.abort(new Error('stop'));
    await vi.advanceTimersByTimeAsync(2000);
    await expect(tidy).rejects.toThrow('tidied up');
    await expect(hung).rejects.toThrow('stop');
  });

  test('fails when the daemon has detected that the disk hangs, and the disk is retried a minute later', async () => {
    nameDisk('/told');
    const waiting = fromDisk('/told/file', NEVER, { limitMs: Infinity });
    waiting.catch(() => {});
    const elsewhere = fromDisk('/elsewhere/file', () => new Promise((resolve) => setTimeout(resolve, 1000, 'fine')));
    disksHang(['/told']);
    await expect(waiting).rejects.toMatchObject({ code: 'disk-failed', message: 'the disk of /told has not responded' });
    await vi.advanceTimersByTimeAsync(1000);
    expect(await elsewhere).toBe('fine');

    nameDisk('/idle');
    disksHang(['/idle']);
    await expect(fromDisk('/idle/file', async () => Promise.resolve('x'))).rejects.toMatchObject({ code: 'disk-failed' });
    await vi.advanceTimersByTimeAsync(60_000);
    expect(await fromDisk('/idle/file', async () => Promise.resolve('x'))).toBe('x');
  });

  test('is queued in a process that serves many clusters, so that a disk with several stores occupies one thread', async () => {
    for (const folder of ['/share/a', '/share/b']) takeTurns(folder, '00:32');
    const hung = Promise.withResolvers<string>();
    const called: string[] = [];
    const ask = (name: string, call = async (): Promise<string> => name): Promise<string> =>
      fromDisk(`/share/${name}`, () => (called.push(name), call()), { inTurn: true });
    const calls = Promise.allSettled([ask('a', () => hung.promise), ask('b')]);
    await vi.advanceTimersByTimeAsync(119_000);
    expect(called).toEqual(['a']);
    await vi.advanceTimersByTimeAsync(1_000);
    expect((await calls).map(({ status }) => status)).toEqual(['rejected', 'rejected']);
    await expect(ask('b')).rejects.toMatchObject({ code: 'disk-failed' });
    expect(called).toEqual(['a']);
    hung.resolve('late');
    await vi.advanceTimersByTimeAsync(0);
    expect(await ask('b')).toBe('b');
  });
});
