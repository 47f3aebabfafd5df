/**
 * Leader election among daemons with the same configuration. The active daemon runs the schedule of a cluster. The
 * election polls instead of watching, because the active daemon reads its key after each renewal anyway.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { asError } from '../../errors.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { type DaemonSettings, describeHolder, type Holder, isClusterMismatch, type LeasedKey, wouldStopBackups } from './leased-key.ts';
import type { RetentionDispute } from './retention-dispute.ts';

/**
 * - `leader`: this daemon is active, and its lease is valid.
 * - `standby`: another daemon was active at the last poll. `stopsBackups`: only this one has a backup schedule.
 *   `otherRetention`: how their retention rules differ, once that has outlasted a rollout.
 * - `unknown`: etcd is unavailable or grants no lease, or this daemon has just yielded. Backups continue, because
 *   duplicates are better than none.
 */
export type Leadership =
  | { readonly role: 'leader' }
  | { readonly role: 'standby'; readonly leader: string; readonly stopsBackups?: true; readonly otherRetention?: string }
  | { readonly role: 'unknown'; readonly reason: string };

export interface Campaign {
  readonly leadership: Leadership;
  /** The listener is called after the first poll and on each change. */
  onChange(listener: (leadership: Leadership) => void): void;
  /** Replaces the settings in the leader key, now or when this daemon is elected. */
  publish(settings: DaemonSettings): void;
  readonly settled: Promise<void>;
  /** Releases the lease, and acquires it again unless a standby does. Has no effect unless this daemon is the leader. */
  yieldToStandby(): void;
  resign(): Promise<void>;
}

/** Delays a standby that finds no leader. It must resolve when the signal aborts: by then, a daemon that yielded has its lease again. */
export type BeforeTakeover = (signal: AbortSignal) => Promise<void>;

/** How long a daemon that yields leaves the key vacant, as a multiple of the lease's TTL. */
const VACANCY_TTLS = 2;
/** Short, because two daemons are active until the one that yields has seen its successor. */
const VACANCY_POLL_INTERVAL_MS = 500;

/** Short, so that a hanging write does not delay the next renewal. */
const PUBLISH_TIMEOUT_MS = 2_000;

/** The reason for `unknown` may differ from poll to poll. That is not a change. */
function identityOf(leadership: Leadership): string {
  return leadership.role === 'standby' ? JSON.stringify(leadership) : leadership.role;
}

export function runCampaign(
  key: LeasedKey,
  ttlSeconds: number,
  logger: Logger,
  beforeTakeover?: BeforeTakeover,
  dispute?: RetentionDispute,
): Campaign {
  const periodMs = (ttlSeconds * 1000) / 3;
  const vacancyMs = ttlSeconds * 1000 * VACANCY_TTLS;
  const stop = new AbortController();
  const listeners: ((leadership: Leadership) => void)[] = [];
  const settled = Promise.withResolvers<void>();
  let leadership: Leadership = { role: 'unknown', reason: 'etcd has not been queried yet' };
  let announced = false;
  let ownSettings: DaemonSettings | undefined;
  /** The active daemon that this one saw last as a standby. */
  let lastLeader: Holder | undefined;
  let hasNewSettings = false;
  let shouldYield = false;
  let wake = new AbortController();

  function transitionTo(next: Leadership): void {
    const changed = !announced || identityOf(next) !== identityOf(leadership);
    leadership = next;
    if (next.role === 'leader') dispute?.end();
    announced = true;
    settled.resolve();
    if (!changed) return;
    logger.debug({ ...next }, 'leadership');
    for (const listener of listeners) listener(next);
  }

  async function poll(): Promise<void> {
    if (leadership.role === 'leader') {
      const renewed = await key.renew(stop.signal);
      if (renewed === 'renewed' || (renewed === 'unclear' && key.alive)) return;
    }
    let acquired = await key.acquire(stop.signal, delayStandby);
    if (acquired.outcome === 'unavailable' && isClusterMismatch(acquired.error)) {
      // A majority of the endpoints now belong to a different cluster, for example after a restore. Campaign there.
      transitionTo({ role: 'unknown', reason: acquired.error.message });
      key.leave();
      acquired = await key.acquire(stop.signal);
    }
    if (acquired.outcome === 'held') transitionTo({ role: 'leader' });
    else if (acquired.outcome === 'held-by-other') standBy(acquired.holder);
    else transitionTo({ role: 'unknown', reason: acquired.error.message });
  }

  function standBy(holder: Holder): void {
    const leader = describeHolder(holder);
    const stopsBackups = wouldStopBackups(holder.settings, ownSettings);
    const isKnown = holder.holder === lastLeader?.holder && wouldStopBackups(lastLeader.settings, ownSettings);
    if (stopsBackups && !isKnown)
      logger.warn({ leader }, 'the active daemon takes no scheduled backups; stop that daemon until this one has taken over');
    lastLeader = holder;
    const otherRetention = dispute?.observe(holder, ownSettings, performance.now());
    transitionTo({
      role: 'standby',
      leader,
      ...(stopsBackups && { stopsBackups }),
      ...(otherRetention !== undefined && { otherRetention }),
    });
  }

  async function delayStandby(): Promise<void> {
    if (leadership.role !== 'standby') return;
    const signal = abortAfter(Math.ceil(vacancyMs + periodMs), stop.signal);
    const mustGoLast = wouldStopBackups(ownSettings, lastLeader?.settings);
    if (mustGoLast) await waitForSuccessor(signal);
    else await beforeTakeover?.(signal);
  }

  /** Releases the lease, and waits for a successor. A lease that cannot be released expires in the meantime. */
  async function vacate(): Promise<void> {
    shouldYield = false;
    if (leadership.role !== 'leader') return;
    transitionTo({ role: 'unknown', reason: 'this daemon has released its lease, so that a standby can take over' });
    const signal = abortAfter(vacancyMs, stop.signal);
    await key.release(signal).catch((error: unknown) => logger.debug({ error: asError(error) }, 'cannot release the lease'));
    await waitForSuccessor(signal);
    stop.signal.throwIfAborted();
  }

  /** Resolves when another daemon holds the key, or when the signal aborts. */
  async function waitForSuccessor(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const successor = await key.fetchOtherHolder(signal).catch(() => undefined);
      if (successor !== undefined) return;
      await sleep(VACANCY_POLL_INTERVAL_MS, undefined, { signal, ref: false }).catch(() => undefined);
    }
  }

  /** Retries after the next poll if the write fails. */
  async function storeSettings(): Promise<void> {
    hasNewSettings = false;
    try {
      await key.rewrite(abortAfter(PUBLISH_TIMEOUT_MS, stop.signal));
    } catch (error) {
      hasNewSettings = true;
      logger.debug({ error: asError(error) }, 'cannot publish the reloaded settings');
    }
  }

  async function publishDispute(signal: AbortSignal | undefined): Promise<void> {
    try {
      await dispute?.publish(ownSettings, abortAfter(PUBLISH_TIMEOUT_MS, signal));
    } catch (error) {
      logger.debug({ error: asError(error) }, 'cannot publish the retention rules of this standby');
    }
  }

  async function run(): Promise<void> {
    for (;;) {
      if (shouldYield) await vacate();
      const startedMs = performance.now();
      wake = new AbortController();
      await poll();
      if (hasNewSettings && leadership.role === 'leader') await storeSettings();
      await publishDispute(stop.signal);
      // Subtract the time spent. Otherwise, after a renewal that timed out, the lease would expire before the next one.
      const spentMs = leadership.role === 'leader' ? performance.now() - startedMs : 0;
      const signal = AbortSignal.any([stop.signal, wake.signal]);
      await sleep(Math.max(0, periodMs - spentMs), undefined, { signal, ref: false }).catch(() => stop.signal.throwIfAborted());
    }
  }

  const running = run().catch((error: unknown) => {
    settled.resolve();
    if (!stop.signal.aborted) logger.error({ error: asError(error) }, 'stopped participating in leader election');
  });

  return {
    get leadership() {
      return leadership;
    },
    onChange: (listener) => {
      listeners.push(listener);
      if (announced) listener(leadership);
    },
    publish: (settings) => {
      ownSettings = settings;
      key.setSettings(settings);
      hasNewSettings = true;
      if (leadership.role === 'leader') wake.abort();
    },
    settled: settled.promise,
    yieldToStandby: () => {
      shouldYield = true;
      wake.abort();
    },
    resign: async () => {
      stop.abort();
      await running;
      transitionTo({ role: 'unknown', reason: 'this daemon has resigned' });
      dispute?.end();
      await Promise.all([key.release(), publishDispute(undefined)]);
    },
  };
}
