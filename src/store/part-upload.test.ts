/** Uploads over a simulated link, in simulated time. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { Diagnosis } from './faults.ts';
import { uploadInParts, type Destination, type SendPart } from './part-upload.ts';
import { TUNING } from './tuning.ts';
import type { GrowingFile } from './types.ts';

// The file is not on a disk, because real I/O would race with the simulated time.
vi.mock('./spool-reader.ts', () => ({
  withSpool({ maxLength }: GrowingFile, _options: unknown, work: (spool: object) => unknown) {
    let left = maxLength;
    const fill = async ({ length }: Buffer): Promise<number> => {
      const filled = Math.min(left, length);
      left -= filled;
      return filled;
    };
    return work({ fill, confirm: async () => {} });
  },
}));
vi.mock('node:timers/promises', () => ({ setTimeout: (ms: number) => new Promise((resolve) => setTimeout(resolve, ms)) }));

const PART = 1 << 10;
const TICK_MS = 20;
const STALL_MS = 60_000;
const OVERLOAD: Diagnosis = { fault: 'transient', code: 'SlowDown', status: 503, message: '', retryAfterMs: 0 };

beforeEach(() => void vi.useFakeTimers({ loopLimit: 100_000 }));
afterEach(() => void vi.useRealTimers());

/** Rates are in parts per second. */
class Link {
  totalRate: number;
  maxConnections = Infinity;
  countedFailures = 0;
  readonly completed: number[] = [];
  /** For each part: when it started, how many were then in flight, and how long it took. */
  readonly parts: { startedMs: number; inFlight: number; durationMs: number }[] = [];
  readonly #connectionRate: number;
  #inFlight = 0;

  constructor(totalRate: number, connectionRate = Infinity) {
    this.totalRate = totalRate;
    this.#connectionRate = connectionRate;
  }

  readonly send: SendPart = async (number, _bytes, { signal, slot }) => {
    await slot!.acquire(signal);
    while (this.#inFlight >= this.maxConnections) {
      if (!slot!.fail(OVERLOAD)) this.countedFailures += 1;
      await tick();
      await slot!.acquire(signal);
    }
    this.#inFlight += 1;
    const part = { startedMs: performance.now(), inFlight: this.#inFlight, durationMs: 0 };
    this.parts.push(part);
    for (
      let sent = 0;
      sent < 1 && !signal.aborted;
      sent += (Math.min(this.#connectionRate, this.totalRate / this.#inFlight) * TICK_MS) / 1000
    )
      await tick();
    part.durationMs = performance.now() - part.startedMs;
    this.#inFlight -= 1;
    signal.throwIfAborted();
    this.completed.push(number);
  };

  get inFlight(): number[] {
    return this.parts.map(({ inFlight }) => inFlight);
  }

  get mostInFlight(): number {
    return this.inFlight.reduce((most, each) => Math.max(most, each));
  }
}

function tick(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, TICK_MS));
}

/** @returns the simulated duration */
async function upload(link: Link, parts: number, { maxRate = 0, buckets = 1, neededMs = 0 } = {}): Promise<number> {
  const stored = { key: 'k', size: 0, crc32: '', confirmed: 'checksum' } as const;
  const destination: Destination = {
    tuning: { ...TUNING, partBytes: PART, sharedBufferBytes: (TUNING.sharedBufferBytes / TUNING.partBytes) * PART },
    requestTimeoutMs: STALL_MS,
    refuseExisting: async () => {},
    putWhole: async () => stored,
    putParts: (sendAll) => sendAll(link.send).then(() => stored),
  };
  const yieldsUntil = new Promise<void>((resolve) => setTimeout(resolve, neededMs));
  const options = { signal: new AbortController().signal, maxRate, yieldsUntil };
  const startedMs = performance.now();
  const uploads = Array.from({ length: buckets }, () => uploadInParts({ maxLength: parts * PART } as GrowingFile, options, destination));
  await vi.runAllTimersAsync();
  await Promise.all(uploads);
  return performance.now() - startedMs;
}

test('where each connection is slow, 40 parts take 6 turns instead of 20', async () => {
  const link = new Link(Infinity, 1);
  expect(Math.round((await upload(link, 40)) / 1000)).toBe(6);
  expect(link.mostInFlight).toBe(10);
});

test('connections that take 10 s for a part are added one by one', async () => {
  const link = new Link(Infinity, 0.1);
  await upload(link, 100);
  expect(link.inFlight.slice(0, 8).every((count) => count <= 4)).toBe(true);
  expect(link.mostInFlight).toBe(10);
});

test('on a full uplink, parts that only delay each other are withdrawn', async () => {
  const link = new Link(0.2);
  await upload(link, 60);
  expect(link.mostInFlight).toBe(3);
  expect(link.inFlight.filter((count) => count > 2).length).toBeLessThan(30);
});

test('on an uplink so slow that another part could stall, none is tried', async () => {
  const link = new Link(0.08);
  await upload(link, 20);
  expect(link.mostInFlight).toBe(2);
  expect(link.parts.every(({ durationMs }) => durationMs < STALL_MS / 2)).toBe(true);
});

test.each([0.25, 1])('when the link slows down to %d parts per second, the extra parts are withdrawn', async (rate) => {
  const link = new Link(Infinity, 1);
  setTimeout(() => (link.totalRate = rate), 4_000);
  await upload(link, 70);
  expect(link.mostInFlight).toBe(10);
  expect(link.inFlight.slice(-10).every((count) => count <= 3)).toBe(true);
});

test('a store that allows two connections costs no retries', async () => {
  const link = new Link(Infinity, 1);
  link.maxConnections = 2;
  await upload(link, 40);
  expect(link.parts).toHaveLength(40);
  expect(link.countedFailures).toBe(0);
});

test('parts never start faster than maxRate, also while the upload catches up', async () => {
  const link = new Link(Infinity, 1);
  await upload(link, 40, { maxRate: 5 * PART });
  const gapsMs = link.parts.slice(1).map(({ startedMs }, index) => startedMs - link.parts[index]!.startedMs);
  expect(gapsMs.every((gapMs) => gapMs >= 200)).toBe(true);
  expect(link.mostInFlight).toBeGreaterThanOrEqual(5);
});

test('three buckets share the buffers, and hold 12 parts together', async () => {
  const link = new Link(Infinity, 1);
  await upload(link, 30, { buckets: 3 });
  expect(link.mostInFlight).toBe(12);
});

test('three buckets leave a slow uplink to the stream and the proof, and then send every part', async () => {
  const link = new Link(0.05);
  const startedMs = performance.now();
  await upload(link, 3, { buckets: 3, neededMs: 30_000 });
  const sharing = link.parts.filter((part) => part.startedMs - startedMs < 30_000);
  expect(sharing.map(({ durationMs }) => Math.round(durationMs / 1000))).toEqual([4, 4, 4, 4, 4, 4]);
  expect(link.completed.toSorted((a, b) => a - b)).toEqual([1, 1, 1, 2, 2, 2, 3, 3, 3]);
});

test('on a fast link, no part waits for the stream or the proof', async () => {
  const link = new Link(2);
  expect(Math.round((await upload(link, 40, { neededMs: 60_000 })) / 1000)).toBe(60);
  expect(link.parts).toHaveLength(40);
  expect(link.parts.at(-1)!.startedMs - link.parts[0]!.startedMs).toBeLessThan(20_000);
});
