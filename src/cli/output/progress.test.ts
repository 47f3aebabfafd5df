import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { recordedOutput } from '../../../test/support/recorded-output.ts';
import { awaitStore } from '../../disk/awaited-stores.ts';
import { describeProgress, progressLine } from './progress.ts';

const MIB = 2 ** 20;

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

describe('progress', () => {
  test('shows the work, the bytes, the rate and the time left', () => {
    const event = { step: 'stream', message: 'streaming from m1', bytes: 512 * MIB, totalBytes: 2048 * MIB };
    expect(describeProgress(event, 2000)).toBe('streaming from m1: 512 MiB of 2.00 GiB, 256 MiB/s, 6.0s left');
  });

  test('without a total, shows no time left; without bytes, shows the duration of long steps', () => {
    expect(describeProgress({ step: 'copy', subject: 's3', bytes: MIB }, 1000)).toBe('copy s3: 1.00 MiB, 1.00 MiB/s');
    expect(describeProgress({ step: 'choose', message: 'querying the members' }, 500)).toBe('querying the members');
    expect(describeProgress({ step: 'choose', message: 'querying the members' }, 12_000)).toBe('querying the members (12s)');
  });

  test('shows no rate at the very start of a step', () => {
    const event = { step: 'stream', message: 'streaming', bytes: MIB, totalBytes: 2 * MIB };
    for (const elapsedMs of [0, 0.007]) expect(describeProgress(event, elapsedMs)).toBe('streaming: 1.00 MiB of 2.00 MiB');
  });

  test('a terminal gets one line that is replaced at most ten times a second, and cleared at the end', () => {
    const output = recordedOutput({ live: true });
    const progress = progressLine(output, { quiet: false });
    for (let tenths = 0; tenths < 100; tenths++) {
      progress.update({ step: 'stream', message: 'streaming', bytes: tenths });
      vi.advanceTimersByTime(10);
    }
    expect(output.drawn.length).toBeGreaterThan(5);
    expect(output.drawn.length).toBeLessThanOrEqual(11);
    progress.end();
    expect(output.drawn.at(-1)).toBe('');
    expect(output.errLines).toEqual([]);
  });

  test('the live line names a store for as long as the command waits for it', async () => {
    const output = recordedOutput({ live: true });
    const progress = progressLine(output, { quiet: false });
    const listing = Promise.withResolvers<void>();
    const awaited = awaitStore('slow-nas', listing.promise);
    progress.update({ step: 'ask', message: 'querying the stores' });
    vi.advanceTimersByTime(1000);
    expect(output.drawn.at(-1)).toBe('querying the stores');
    vi.advanceTimersByTime(2000);
    expect(output.drawn.at(-1)).toBe('waiting for the store slow-nas; querying the stores (3.0s)');
    listing.resolve();
    await awaited;
    vi.advanceTimersByTime(1000);
    expect(output.drawn.at(-1)).toBe('querying the stores (4.0s)');
    progress.end();
  });

  test('the live line is truncated to the terminal width', () => {
    const output = recordedOutput({ live: true, errWidth: 40 });
    const progress = progressLine(output, { quiet: false });
    progress.update({ step: 'read', message: 'x'.repeat(100) });
    vi.advanceTimersByTime(1000);
    progress.end();
    expect(output.drawn[0]).toHaveLength(39);
    const chinese = recordedOutput({ live: true, errWidth: 40 });
    const wide = progressLine(chinese, { quiet: false });
    wide.update({ step: 'read', message: '备'.repeat(100) });
    vi.advanceTimersByTime(1000);
    wide.end();
    expect(chinese.drawn[0]).toBe('备'.repeat(19));
  });

  test('the result of a step stays in a terminal; a log file gets it only if the command takes 10 s', () => {
    const done = { step: 'defrag', message: 'm2 was defragmented in 4s', finished: true };
    const live = recordedOutput({ live: true });
    const watched = progressLine(live, { quiet: false });
    watched.update({ step: 'defrag', message: 'm2 is defragmented' });
    vi.advanceTimersByTime(1000);
    watched.update(done);
    expect(live.errLines).toEqual(['m2 was defragmented in 4s']);
    expect(live.drawn.at(-1)).toBe('');
    watched.end();
    const output = recordedOutput();
    const progress = progressLine(output, { quiet: false });
    progress.update(done);
    vi.advanceTimersByTime(9_999);
    expect(output.errLines).toEqual([]);
    vi.advanceTimersByTime(1);
    progress.update({ ...done, message: 'm3 was defragmented in 5s' });
    expect(output.errLines).toEqual(['m2 was defragmented in 4s', 'still working (10s)', 'm3 was defragmented in 5s']);
    progress.end();
    const quiet = recordedOutput({ live: true });
    progressLine(quiet, { quiet: true }).update(done);
    expect(quiet.errLines).toEqual([]);
  });

  test('a log file gets a line every 10 s, even without new events', () => {
    const output = recordedOutput();
    const progress = progressLine(output, { quiet: false });
    progress.update({ step: 'stream', message: 'streaming', bytes: 10 * MIB, totalBytes: 100 * MIB });
    vi.advanceTimersByTime(9_999);
    expect(output.errLines).toEqual([]);
    vi.advanceTimersByTime(20_001);
    expect(output.errLines).toEqual([
      'streaming: 10.0 MiB of 100 MiB, 1.00 MiB/s, 1m30s left',
      'streaming: 10.0 MiB of 100 MiB, 512 KiB/s, 3m left',
      'streaming: 10.0 MiB of 100 MiB, 341 KiB/s, 4m30s left',
    ]);
    progress.end();
    vi.advanceTimersByTime(60_000);
    expect(output.errLines).toHaveLength(3);
    expect(output.drawn).toEqual([]);
  });

  test('each object has its own rate', () => {
    const output = recordedOutput();
    const progress = progressLine(output, { quiet: false });
    progress.update({ step: 'read', message: 'reading a', bytes: 0 });
    vi.advanceTimersByTime(9000);
    progress.update({ step: 'read', message: 'reading b', bytes: 2 * MIB });
    vi.advanceTimersByTime(1000);
    progress.end();
    expect(output.errLines).toEqual(['reading b: 2.00 MiB, 2.00 MiB/s']);
  });

  test('a note clears the live line first', () => {
    const output = recordedOutput({ live: true });
    const progress = progressLine(output, { quiet: false });
    progress.update({ step: 'read', message: 'reading' });
    vi.advanceTimersByTime(1000);
    progress.note('SIGINT: stopping');
    progress.end();
    expect(output.drawn).toEqual(['reading', '']);
    expect(output.errLines).toEqual(['SIGINT: stopping']);
  });

  test('after a prompt or a printed plan, progress is reported within 10 s, even without new events', () => {
    const output = recordedOutput();
    const progress = progressLine(output, { quiet: false });
    progress.update({ step: 'look', message: 'probing the members' });
    progress.note('the plan');
    vi.advanceTimersByTime(10_000);
    const resume = progress.pause();
    vi.advanceTimersByTime(60_000);
    resume();
    vi.advanceTimersByTime(10_000);
    progress.end();
    expect(output.errLines).toEqual(['the plan', 'probing the members (10s)', 'probing the members (10s)']);
  });

  test('--quiet prints nothing', () => {
    const output = recordedOutput({ live: true });
    const progress = progressLine(output, { quiet: true });
    progress.update({ step: 'read', message: 'reading' });
    vi.advanceTimersByTime(60_000);
    progress.end();
    expect([...output.drawn, ...output.errLines]).toEqual([]);
  });
});
