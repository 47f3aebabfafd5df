/**
 * Several daemons with the same configuration agree through a few small keys in etcd:
 *
 *   <prefix>/lock           the lock of this cluster, see cluster-lock.ts
 *   <prefix>/leader/<name>  the daemon that serves the schedule of the cluster configured as <name>
 *   <prefix>/slots/<name>   the last served slot of that schedule, with the daemon and the backup
 *   <prefix>/identity       a random value, written once, which other etcds with the same ids lack
 *
 * Maintenance also writes <prefix>/maintenance/<name>, its record, and <prefix>/probe, a put that
 * proves writes.
 */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { WardenError } from '../errors.ts';
import { silentLogger, type Logger } from '../telemetry/logger.ts';
import { CoordinationClient } from './coordination-client.ts';
import { type Campaign, runCampaign } from './election.ts';
import { holdLock, type Lock } from './held-lock.ts';
import { describeHolder, type Holder, LeasedKey } from './leased-key.ts';
import { identityKey } from './own-keys.ts';
import { readKey, swapKey } from './single-key.ts';
import { readSlot, recordSlot, served } from './slots.ts';
import type { ClusterAccess } from './types.ts';

export type { Campaign } from './election.ts';
export type { Lock } from './held-lock.ts';

export type LockResult =
  | { readonly outcome: 'held'; readonly lock: Lock }
  | {
      readonly outcome: 'held-by-other';
      readonly holder: string;
      /** A person wrote the key: without a lease, it never ends by itself. */
      readonly stays?: boolean | undefined;
    }
  | {
      readonly outcome: 'unavailable';
      readonly reason: string;
      readonly code: WardenError['code'];
      /** The elected daemon, when NOSPACE or CORRUPT is armed. */
      readonly elected?: string | undefined;
    };

export interface LockOptions {
  /**
   * A frozen leader renews no lease: before a defragmentation, more than three times the predicted freeze.
   */
  readonly ttlSeconds?: number | undefined;
  /** Wait until the other holder renews its lease, or the lease ends. */
  readonly outlive?: boolean;
}

/** Undefined = the key does not exist. */
export interface Holders {
  readonly elected: Holder | undefined;
  readonly lock: Holder | undefined;
}

export interface Coordination {
  /** Tries once. Use cluster-lock.ts, which knows what to do without the lock. */
  lock(purpose: string, signal?: AbortSignal, options?: LockOptions): Promise<LockResult>;
  /**
   * The daemon that leads this cluster; undefined = none.
   * @throws WardenError when etcd cannot tell
   */
  elected(signal?: AbortSignal): Promise<string | undefined>;
  /** The elected daemon and the lock holder, as stored in etcd. @throws WardenError when etcd cannot tell */
  holders(signal?: AbortSignal): Promise<Holders>;
  /** @param slot RFC 3339. @throws WardenError when etcd cannot tell */
  slotServed(slot: string, signal?: AbortSignal): Promise<boolean>;
  /** Never replaces a newer slot by an older one. @throws WardenError */
  recordSlot(slot: string, id: string, signal?: AbortSignal): Promise<void>;
  /**
   * The revision at which the identity key was written; writes the key if it is missing.
   * @throws WardenError
   */
  identityRevision(signal?: AbortSignal): Promise<bigint>;
  campaign(purpose: string): Campaign;
  close(): Promise<void>;
}

export interface CoordinationOptions {
  readonly keyPrefix: string;
  /** Default: the cluster of most endpoints that answer. */
  readonly clusterId?: bigint | undefined;
  readonly logger?: Logger | undefined;
  readonly lockTtlSeconds?: number | undefined;
  readonly leaderTtlSeconds?: number | undefined;
}

/** @throws WardenError `config-invalid` when an endpoint cannot be used. Sends nothing yet. */
export function openCoordination(access: ClusterAccess, options: CoordinationOptions): Coordination {
  const { lockTtlSeconds = 30, leaderTtlSeconds = 15 } = options;
  const holder = `${hostname()} pid ${process.pid} ${randomBytes(3).toString('hex')}`;
  const prefix = options.keyPrefix.replace(/\/+$/, '');
  const logger = (options.logger ?? silentLogger).child({ cluster: access.name });
  const client = new CoordinationClient(access, { clusterId: options.clusterId, logger });
  const held = new Set<Lock>();
  const campaigns = new Set<Campaign>();
  const slotKey = `${prefix}/slots/${access.name}`;
  const leaderKey = `${prefix}/leader/${access.name}`;
  const value = (purpose: string): Holder => ({ holder, purpose, since: new Date().toISOString() });

  async function lock(
    purpose: string,
    signal?: AbortSignal,
    { ttlSeconds = lockTtlSeconds, outlive = false }: LockOptions = {},
  ): Promise<LockResult> {
    // Two locks of one process exclude each other too.
    const own = { ...value(purpose), holder: `${holder} ${randomBytes(3).toString('hex')}` };
    const key = new LeasedKey(client, `${prefix}/lock`, own, ttlSeconds);
    let acquired = await key.acquire(signal);
    if (outlive && acquired.outcome === 'held-by-other' && !(await key.holderLives(signal))) acquired = await key.acquire(signal);
    if (acquired.outcome === 'held-by-other') return { ...acquired, holder: describeHolder(acquired.holder) };
    if (acquired.outcome === 'unavailable') return unavailable(acquired.error, signal);
    const lock = holdLock(key, ttlSeconds, logger);
    held.add(lock);
    return { outcome: 'held', lock };
  }

  async function unavailable({ code, message }: WardenError, signal: AbortSignal | undefined): Promise<LockResult> {
    if (code !== 'no-space' && code !== 'corrupt') return { outcome: 'unavailable', reason: message, code };
    try {
      const leader = await elected(signal);
      const alarm = code === 'no-space' ? 'NOSPACE' : 'CORRUPT';
      // acquire() read the key before it asked for a lease, so no other process holds the lock.
      const reason = `${alarm} is armed, so etcd grants no lease; no process holds the lock, elected daemon: ${leader ?? 'none'}`;
      return { outcome: 'unavailable', reason, code, elected: leader };
    } catch (error) {
      if (!(error instanceof WardenError) || signal?.aborted === true) throw error;
      return { outcome: 'unavailable', reason: error.message, code: error.code };
    }
  }

  function readHolder(key: string, signal: AbortSignal | undefined): Promise<Holder | undefined> {
    return new LeasedKey(client, key, value(''), leaderTtlSeconds).read(signal);
  }

  async function elected(signal?: AbortSignal): Promise<string | undefined> {
    const found = await readHolder(leaderKey, signal);
    return found && describeHolder(found);
  }

  return {
    lock,
    elected,
    holders: async (signal) => {
      const [leader, lockHolder] = await Promise.all([readHolder(leaderKey, signal), readHolder(`${prefix}/lock`, signal)]);
      return { elected: leader, lock: lockHolder };
    },
    slotServed: async (slot, signal) => served(await readSlot(client, slotKey, signal), slot, Date.now()),
    recordSlot: (slot, id, signal) => recordSlot(client, slotKey, { slot, id, by: holder, at: new Date().toISOString() }, signal),
    identityRevision: (signal) => identityRevision(client, identityKey(prefix), signal),
    campaign: (purpose) => {
      const campaign = runCampaign(new LeasedKey(client, leaderKey, value(purpose), leaderTtlSeconds), leaderTtlSeconds, logger);
      campaigns.add(campaign);
      return campaign;
    },
    close: async () => {
      // Without quorum nothing can be released; the leases end by themselves.
      await Promise.allSettled([...[...held].map((one) => one.release()), ...[...campaigns].map((one) => one.resign())]);
      client.close();
    },
  };
}

/**
 * Every etcd that was started with its defaults has the same cluster id and member id; the revision
 * of this key differs. A copy of a cluster has the key too, so the key is never the only proof.
 */
async function identityRevision(client: CoordinationClient, key: string, signal: AbortSignal | undefined): Promise<bigint> {
  return client.run(`reading ${key}`, signal, async (attempt) => {
    const present = await readKey(attempt, key);
    if (present !== undefined) return present.modRevision;
    const { done, revision, found } = await swapKey(attempt, { key, value: randomBytes(16).toString('hex'), modRevision: 0n });
    // Another process may have written the key in between.
    return done || found === undefined ? revision : found.modRevision;
  });
}
