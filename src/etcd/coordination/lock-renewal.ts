/**
 * Renews the cluster lock until it is released. A lost lock is reacquired as soon as possible: the loss is harmless as
 * long as no other process holds the lock.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { asError } from '../../errors.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { describeHolder, isStuck, type LeasedKey } from './leased-key.ts';

export interface Lock {
  /** The cluster that stores the key. The lock protects nothing in any other cluster. */
  readonly clusterId: bigint | undefined;
  /**
   * The listener is called with undefined when the lease may have expired. It is called one last time with the holder
   * when another process has acquired the lock.
   */
  onLost(listener: (heldByOther: string | undefined) => void): void;
  /** Checks in etcd whether another process holds the lock. @throws WardenError if the key cannot be read */
  fetchOtherHolder(signal?: AbortSignal): Promise<string | undefined>;
  /** Whether the lease is still valid according to the local clock. */
  readonly held: boolean;
  release(): Promise<void>;
}

export function holdLock(key: LeasedKey, ttlSeconds: number, logger: Logger): Lock {
  const stop = new AbortController();
  const listeners: ((heldByOther: string | undefined) => void)[] = [];
  const notifyLost = (holder: string | undefined): void => {
    for (const listener of listeners) listener(holder);
  };

  async function keepRenewing(): Promise<void> {
    const periodMs = (ttlSeconds * 1000) / 3;
    let delayMs = periodMs;
    let lost = false;
    let lastReason = '';
    for (;;) {
      await sleep(delayMs, undefined, { signal: stop.signal, ref: false });
      delayMs = periodMs;
      if (!lost) {
        const startedMs = performance.now();
        const renewed = await key.renew(stop.signal);
        if (renewed === 'renewed' || (renewed === 'unclear' && key.alive)) {
          // Subtract the time spent. Otherwise, after a renewal that timed out, the lease would expire before the next one.
          delayMs = Math.max(0, startedMs + periodMs - performance.now());
          continue;
        }
        lost = true;
        notifyLost(undefined);
      }
      const reacquired = await key.acquire(stop.signal);
      if (reacquired.outcome === 'held') {
        logger.info({}, 'reacquired the cluster lock');
        lost = false;
        lastReason = '';
      } else if (reacquired.outcome === 'held-by-other') {
        // No process works under a stuck key, so a running backup goes on.
        if (isStuck(reacquired.holder)) continue;
        notifyLost(describeHolder(reacquired.holder));
        return;
      } else if (reacquired.error.code !== lastReason) {
        lastReason = reacquired.error.code;
        logger.warn({ reason: reacquired.error.message, error: reacquired.error }, 'lost the cluster lock and cannot reacquire it');
      }
    }
  }

  const renewing = keepRenewing().catch((error: unknown) => {
    if (!stop.signal.aborted) logger.error({ error: asError(error) }, 'stopped renewing the cluster lock');
  });

  return {
    clusterId: key.clusterId,
    onLost: (listener) => {
      listeners.push(listener);
    },
    fetchOtherHolder: async (signal) => {
      const holder = await key.fetchOtherHolder(signal);
      return holder === undefined ? undefined : describeHolder(holder);
    },
    get held() {
      return key.alive;
    },
    release: async () => {
      stop.abort();
      await renewing;
      await key.release();
    },
  };
}
