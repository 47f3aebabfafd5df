/**
 * Renews the lock of a cluster until it is released. A lost lock is taken again as soon as
 * possible: the loss does no harm as long as no other process has the lock.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { asError } from '../errors.ts';
import type { Logger } from '../telemetry/logger.ts';
import { describeHolder, type LeasedKey } from './leased-key.ts';

export interface Lock {
  /** The cluster that holds the key: the lock protects nothing elsewhere. */
  readonly clusterId: bigint | undefined;
  /**
   * Called with undefined when the lease may have ended. Called with the holder, and then never
   * again, when another process has the lock.
   */
  onLost(listener: (heldByOther: string | undefined) => void): void;
  /** Asks etcd for another holder. @throws WardenError when etcd cannot tell */
  heldByOther(signal?: AbortSignal): Promise<string | undefined>;
  /** By the clock of this machine. */
  readonly held: boolean;
  release(): Promise<void>;
}

export function holdLock(key: LeasedKey, ttlSeconds: number, logger: Logger): Lock {
  const stop = new AbortController();
  const listeners: ((heldByOther: string | undefined) => void)[] = [];
  const tell = (holder: string | undefined): void => {
    for (const listener of listeners) listener(holder);
  };

  async function keepRenewing(): Promise<void> {
    const periodMs = (ttlSeconds * 1000) / 3;
    let restMs = periodMs;
    let lost = false;
    let lastReason = '';
    for (;;) {
      await sleep(restMs, undefined, { signal: stop.signal, ref: false });
      restMs = periodMs;
      if (!lost) {
        const asked = performance.now();
        const renewed = await key.renew(stop.signal);
        if (renewed === 'renewed' || (renewed === 'unclear' && key.alive)) {
          // After a renewal without an answer, the lease would end before the next one.
          restMs = Math.max(0, asked + periodMs - performance.now());
          continue;
        }
        lost = true;
        tell(undefined);
      }
      const again = await key.acquire(stop.signal);
      if (again.outcome === 'held') {
        logger.info({}, 'took the lock of the cluster again');
        lost = false;
        lastReason = '';
      } else if (again.outcome === 'held-by-other') {
        tell(describeHolder(again.holder));
        return;
      } else if (again.error.code !== lastReason) {
        lastReason = again.error.code;
        logger.warn({ reason: again.error.message, error: again.error }, 'lost the lock of the cluster, and cannot take it again');
      }
    }
  }

  const renewing = keepRenewing().catch((error: unknown) => {
    if (!stop.signal.aborted) logger.error({ err: asError(error) }, 'stopped renewing the lock of the cluster');
  });

  return {
    clusterId: key.clusterId,
    onLost: (listener) => {
      listeners.push(listener);
    },
    heldByOther: async (signal) => {
      const holder = await key.otherHolder(signal);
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
