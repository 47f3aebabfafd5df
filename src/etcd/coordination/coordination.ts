/**
 * Daemons with the same configuration coordinate through a few small keys in etcd:
 * - `<prefix>/lock`: the cluster lock, see cluster-lock.ts
 * - `<prefix>/leader/<name>`: the active daemon, which runs the schedule of the cluster configured as <name>
 * - `<prefix>/standby/<name>`: a standby whose retention rules differ, see retention-dispute.ts
 * - `<prefix>/slots/<name>`: the last served slot of that schedule, with the daemon and the backup
 * - `<prefix>/identity`: a random value, written once, that distinguishes etcd clusters with the same IDs
 * Maintenance also writes its record to `<prefix>/maintenance/<name>`, and tests writes with a put to `<prefix>/probe`.
 * For `<prefix>/succession` and `<prefix>/voters`, see src/backup/succession.
 */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { asError, WardenError } from '../../errors.ts';
import { type Logger, silentLogger } from '../../telemetry/logger.ts';
import { hex } from '../ids.ts';
import { FailoverClient } from '../kv/failover-client.ts';
import { ownKey, ownKeyIn } from '../kv/own-keys.ts';
import { readKey, swapKey } from '../kv/single-key.ts';
import type { ClusterAccess } from '../types.ts';
import { type BeforeTakeover, type Campaign, runCampaign } from './leader-election.ts';
import { describeHolder, type Holder, isStuck, LeasedKey, MAX_TTL_SECONDS } from './leased-key.ts';
import { RetentionDispute } from './retention-dispute.ts';

export type LockResult =
  | { readonly outcome: 'held'; readonly lock: Lock }
  | { readonly outcome: 'held-by-other'; readonly holder: string }
  | {
      /** The key exists, but no etcd-warden process holds it, and it does not expire. */
      readonly outcome: 'stuck';
      readonly reason: string;
      readonly elected: string | undefined;
    }
  | {
      readonly outcome: 'unavailable';
      readonly reason: string;
      readonly code: WardenError['code'];
      /** The active daemon. Set only while NOSPACE or CORRUPT is active. */
      readonly elected?: string | undefined;
    };

export interface LockOptions {
  /** A blocked leader renews no leases. Before a defragmentation, set this to more than three times the predicted pause. */
  readonly ttlSeconds?: number | undefined;
  /** Wait until the other holder renews its lease, or the lease expires. */
  readonly outlive?: boolean;
}

/** A field is undefined if its key does not exist. */
export interface Holders {
  readonly elected: Holder | undefined;
  readonly lock: Holder | undefined;
  /** A standby whose retention rules differ from those of the active daemon. */
  readonly standby?: Holder | undefined;
}

export interface Coordination {
  /** Makes one attempt. Use cluster-lock.ts, which decides what to do without the lock. */
  lock(purpose: string, signal?: AbortSignal, options?: LockOptions): Promise<LockResult>;
  /**
   * Returns the active daemon of this cluster, or undefined if there is none.
   * @throws WardenError if the key cannot be read
   */
  readActiveDaemon(signal?: AbortSignal): Promise<string | undefined>;
  /** Returns the active daemon and the lock holder, as stored in etcd. @throws WardenError if the keys cannot be read */
  readHolders(signal?: AbortSignal): Promise<Holders>;
  /**
   * @param slot an RFC 3339 timestamp
   * @throws WardenError if the key cannot be read
   */
  isSlotServed(slot: string, signal?: AbortSignal): Promise<boolean>;
  /** Returns when a daemon last stored a scheduled backup, in Unix milliseconds. @throws WardenError if the key cannot be read */
  readLastServedMs(signal?: AbortSignal): Promise<number | undefined>;
  /** Never replaces a newer slot with an older one. @throws WardenError */
  recordSlot(slot: string, id: string, signal?: AbortSignal): Promise<void>;
  /**
   * The revision at which the identity key was written; writes the key if it is missing.
   * @throws WardenError
   */
  ensureIdentityRevision(signal?: AbortSignal): Promise<bigint>;
  campaign(purpose: string, beforeTakeover?: BeforeTakeover): Campaign;
  close(): Promise<void>;
}

export interface CoordinationOptions {
  readonly keyPrefix: string;
  /** Defaults to the cluster that a majority of the reachable endpoints belong to. */
  readonly clusterId?: bigint | undefined;
  readonly logger?: Logger | undefined;
  readonly lockTtlSeconds?: number | undefined;
  readonly leaderTtlSeconds?: number | undefined;
  /** How long the retention rules of two daemons may differ. */
  readonly rolloutMs?: number | undefined;
}

/** Sends no request yet. @throws WardenError `config-invalid` if an endpoint cannot be used */
export function openCoordination(access: ClusterAccess, options: CoordinationOptions): Coordination {
  const { lockTtlSeconds = 30, leaderTtlSeconds = 15 } = options;
  const holder = `${hostname()} pid ${process.pid} ${randomBytes(3).toString('hex')}`;
  const { keyPrefix: prefix } = options;
  const logger = (options.logger ?? silentLogger).child({ cluster: access.name });
  const client = new FailoverClient(access, { clusterId: options.clusterId, logger });
  const held = new Set<Lock>();
  const campaigns = new Set<Campaign>();
  const slotKey = ownKeyIn(prefix, 'slots', access.name);
  const leaderKey = ownKeyIn(prefix, 'leader', access.name);
  const value = (purpose: string): Holder => ({ holder, purpose, since: new Date().toISOString() });

  async function lock(
    purpose: string,
    signal?: AbortSignal,
    { ttlSeconds: wantedSeconds = lockTtlSeconds, outlive = false }: LockOptions = {},
  ): Promise<LockResult> {
    // Two locks in the same process also exclude each other.
    const own = { ...value(purpose), holder: `${holder} ${randomBytes(3).toString('hex')}` };
    const ttlSeconds = Math.min(wantedSeconds, MAX_TTL_SECONDS);
    const key = new LeasedKey(client, ownKey(prefix, 'lock'), own, { ttlSeconds });
    let acquired = await key.acquire(signal);
    const mayExpire = acquired.outcome === 'held-by-other' && !isStuck(acquired.holder);
    if (outlive && mayExpire && !(await key.isHolderAlive(signal))) acquired = await key.acquire(signal);
    if (acquired.outcome === 'held-by-other') return heldBy(acquired.holder, signal);
    if (acquired.outcome === 'unavailable') return unavailable(acquired.error, signal);
    const lock = holdLock(key, ttlSeconds, logger);
    held.add(lock);
    return { outcome: 'held', lock };
  }

  async function heldBy(other: Holder, signal: AbortSignal | undefined): Promise<LockResult> {
    if (!isStuck(other)) return { outcome: 'held-by-other', holder: describeHolder(other) };
    const reason = `the key ${ownKey(prefix, 'lock')} has ${other.stuckWith}, so no etcd-warden process holds it (its value: ${describeHolder(other)})`;
    // A failed read must not stop a backup. Two concurrent NOSPACE recoveries choose the same steps.
    const elected = await readActiveDaemon(signal).catch(() => undefined);
    signal?.throwIfAborted();
    return { outcome: 'stuck', reason, elected };
  }

  async function unavailable({ code, message }: WardenError, signal: AbortSignal | undefined): Promise<LockResult> {
    if (code !== 'no-space' && code !== 'corrupt') return { outcome: 'unavailable', reason: message, code };
    try {
      const leader = await readActiveDaemon(signal);
      const alarm = code === 'no-space' ? 'NOSPACE' : 'CORRUPT';
      // acquire() read the key before it requested a lease, so no other process holds the lock.
      const daemon = leader === undefined ? '' : `, active daemon: ${leader}`;
      const reason = `${alarm} is active, so etcd grants no leases; no process holds the lock${daemon}`;
      return { outcome: 'unavailable', reason, code, elected: leader };
    } catch (error) {
      if (!(error instanceof WardenError) || signal?.aborted === true) throw error;
      return { outcome: 'unavailable', reason: error.message, code: error.code };
    }
  }

  /** A stuck leader key would make every daemon a standby forever, so it is replaced. */
  function electionKey(purpose = ''): LeasedKey {
    return new LeasedKey(client, leaderKey, value(purpose), { ttlSeconds: leaderTtlSeconds, replacesStuck: true });
  }

  async function readActiveDaemon(signal?: AbortSignal): Promise<string | undefined> {
    const found = await electionKey().read(signal);
    return found && describeHolder(found);
  }

  function standbyKey(purpose = ''): LeasedKey {
    const key = ownKeyIn(prefix, 'standby', access.name);
    return new LeasedKey(client, key, value(purpose), { ttlSeconds: leaderTtlSeconds, replacesStuck: true });
  }

  return {
    lock,
    readActiveDaemon,
    readHolders: async (signal) => {
      const key = new LeasedKey(client, ownKey(prefix, 'lock'), value(''), { ttlSeconds: lockTtlSeconds });
      const [leader, lockHolder, standby] = await Promise.all([electionKey().read(signal), key.read(signal), standbyKey().read(signal)]);
      return { elected: leader, lock: lockHolder, standby };
    },
    isSlotServed: async (slot, signal) => isSlotServed(await readSlot(client, slotKey, signal), slot, Date.now()),
    readLastServedMs: async (signal) => servedMsOf(await readSlot(client, slotKey, signal), Date.now()),
    recordSlot: (slot, id, signal) => recordSlot(client, slotKey, { slot, id, by: holder, at: new Date().toISOString() }, signal),
    ensureIdentityRevision: (signal) => ensureIdentityRevision(client, ownKey(prefix, 'identity'), signal),
    campaign: (purpose, beforeTakeover) => {
      const dispute = new RetentionDispute(standbyKey(purpose), options.rolloutMs);
      const campaign = runCampaign(electionKey(purpose), leaderTtlSeconds, logger, beforeTakeover, dispute);
      campaigns.add(campaign);
      return campaign;
    },
    close: async () => {
      // Nothing can be released without quorum. The leases then expire.
      await Promise.allSettled([...[...held].map((one) => one.release()), ...[...campaigns].map((one) => one.resign())]);
      client.close();
    },
  };
}

/**
 * All etcd instances started with default settings have the same cluster ID and member ID, but the revision of this key
 * differs. A copy of a cluster has the key too, so the key alone never proves identity.
 */
async function ensureIdentityRevision(client: FailoverClient, key: string, signal: AbortSignal | undefined): Promise<bigint> {
  return client.run(`reading ${key}`, signal, async (attempt) => {
    const present = await readKey(attempt, key);
    if (present !== undefined) return present.modRevision;
    const { done, revision, found } = await swapKey(attempt, { key, value: randomBytes(16).toString('hex'), modRevision: 0n });
    // Another process may have written the key in between.
    return done || found === undefined ? revision : found.modRevision;
  });
}

// Renews the cluster lock until it is released. A lost lock is reacquired as soon as possible: the loss is harmless as
// long as no other process holds the lock.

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

// Records the last served slot of a schedule, so that no other daemon serves it again.

export interface SlotRecord {
  /** An RFC 3339 timestamp. */
  readonly slot: string;
  readonly id: string;
  readonly by: string;
  readonly at: string;
}

/** A record further in the future than this comes from a wrong clock, and must not suppress backups until then. */
const CLOCK_TOLERANCE_MS = 10 * 60_000;

async function readSlot(client: FailoverClient, key: string, signal: AbortSignal | undefined): Promise<SlotRecord | undefined> {
  return client.run(`reading ${key}`, signal, async (attempt) => {
    const found = await readKey(attempt, key);
    return found === undefined ? undefined : parseSlot(found.value.toString(), attempt.clusterId);
  });
}

/** Whether this slot or a later one was served. Slots before a served slot no longer need a backup. */
export function isSlotServed(record: SlotRecord | undefined, slot: string, now: number): boolean {
  if (record === undefined) return false;
  const recorded = Date.parse(record.slot);
  const requested = Date.parse(slot);
  if (recorded === requested) return true;
  return recorded > requested && recorded <= now + CLOCK_TOLERANCE_MS;
}

/** Returns when the backup of the record was stored. A time in the future comes from a wrong clock, so it does not count. */
function servedMsOf(record: SlotRecord | undefined, now: number): number | undefined {
  if (record === undefined) return undefined;
  const atMs = Date.parse(record.at);
  return atMs <= now ? atMs : undefined;
}

/** Uses compare-and-swap, so that the newer slot wins if two daemons finish concurrently. */
export async function recordSlot(client: FailoverClient, key: string, record: SlotRecord, signal: AbortSignal | undefined): Promise<void> {
  await client.run(`recording ${key}`, signal, async (attempt) => {
    let found = await readKey(attempt, key);
    for (;;) {
      const present = found === undefined ? undefined : parseSlot(found.value.toString(), attempt.clusterId);
      if (isSlotServed(present, record.slot, Date.now())) return;
      const value = JSON.stringify({ ...record, cluster: hex(attempt.clusterId) });
      const swapped = await swapKey(attempt, { key, value, modRevision: found?.modRevision ?? 0n });
      if (swapped.done) return;
      // Another daemon wrote first. The deadline of the attempt bounds this loop.
      found = swapped.found;
    }
  });
}

/**
 * An unreadable record counts as absent, because an extra backup is better than none. So does the record of another
 * cluster, which `etcdctl make-mirror` copies after each of its backups.
 */
function parseSlot(text: string, clusterId: bigint): SlotRecord | undefined {
  try {
    const value: unknown = JSON.parse(text);
    if (typeof value !== 'object' || value === null) return undefined;
    const { slot, id, by, at, cluster } = value as Readonly<Record<string, unknown>>;
    if (cluster !== undefined && cluster !== hex(clusterId)) return undefined;
    if (typeof slot !== 'string' || Number.isNaN(Date.parse(slot))) return undefined;
    return { slot, id: String(id), by: String(by), at: String(at) };
  } catch {
    return undefined;
  }
}
