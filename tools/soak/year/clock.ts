/** The shifted clock. It replaces `Date` in this process, and translates the times of the servers and files around it. */
import { subscribe } from 'node:diagnostics_channel';
import { statSync, utimesSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import type { S3Client } from '@aws-sdk/client-s3';
import { type Clock, systemClock } from '../../../src/daemon/clock.ts';

export const MINUTE_MS = 60_000;
export const HOUR_MS = 60 * MINUTE_MS;
export const DAY_MS = 24 * HOUR_MS;
/** In the future, so that a certificate that is valid on this clock is valid for etcd too. */
export const START_MS = Date.UTC(2041, 0, 1);
export const DAYS = 400;

/** Longer sleeps of the daemon end only with a jump, so that the speed of the host decides nothing. */
const MAX_REAL_SLEEP_MS = 10;

const RealDate = Date;
const sleepers = new Map<() => void, number>();
let offsetMs = 0;
let jumpedToMs = START_MS;

export const realNow = (): number => RealDate.now();
const now = (): number => realNow() + offsetMs;

export function installClock(): void {
  globalThis.Date = new Proxy(RealDate, {
    construct: (target, args, subclass) => Reflect.construct(target, args.length === 0 ? [now()] : args, subclass) as Date,
    get: (target, name) => (name === 'now' ? now : (Reflect.get(target, name) as unknown)),
  });
  subscribe('http.client.response.finish', (message) => {
    const { headers } = (message as { response: IncomingMessage }).response;
    if (headers.date !== undefined) headers.date = new Date().toUTCString();
  });
}

export function jumpTo(timeMs: number): void {
  offsetMs = timeMs - realNow();
  jumpedToMs = timeMs;
  for (const [wake, dueMs] of sleepers) if (dueMs <= timeMs) wake();
}

export const daemonClock: Clock = {
  now,
  monotonicMs: () => jumpedToMs,
  async sleep(ms, signal) {
    if (ms <= MAX_REAL_SLEEP_MS || signal.aborted) return systemClock.sleep(ms, signal);
    const { promise, resolve } = Promise.withResolvers<void>();
    const wake = (): void => resolve();
    sleepers.set(wake, jumpedToMs + ms);
    signal.addEventListener('abort', wake);
    await promise;
    sleepers.delete(wake);
    signal.removeEventListener('abort', wake);
  },
};

/** Gives a file that the kernel has dated the time of the shifted clock. */
export function redate(path: string): void {
  try {
    if (statSync(path).mtimeMs < START_MS) utimesSync(path, new Date(), new Date());
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
}

/** Makes all S3 clients of this process sign with the real time, which the server insists on. */
export async function signWithRealTime(client: S3Client): Promise<void> {
  const signers = Object.getPrototypeOf(await client.config.signer()) as { sign: (request: unknown, options?: object) => unknown };
  const { sign } = signers;
  signers.sign = function (request, options) {
    return sign.call(this, request, { ...options, signingDate: new RealDate() });
  };
}
