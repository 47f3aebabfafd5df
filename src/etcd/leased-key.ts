/**
 * A key that exists while its holder lives: created only if absent, and bound to a lease that the holder
 * renews. The lock and the election use it. The holder chooses the lease id, and writes a unique name
 * into the key. So a call that is repeated after an unclear failure recognizes its own earlier success.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { asError, WardenError } from '../errors.ts';
import { LEASE_GRANT, LEASE_KEEP_ALIVE, LEASE_REVOKE } from './codecs.ts';
import type { Attempt, CoordinationClient } from './coordination-client.ts';
import { upstreamMessage } from './error-causes.ts';
import { hex } from './ids.ts';
import { LEASE_TTL } from './lease-ttl.ts';
import { readKey, swapKey } from './single-key.ts';
import { within } from './time-limit.ts';

/** The content of the key, readable with etcdctl. */
export interface Holder {
  /** Host, process id and a random part. */
  readonly holder: string;
  readonly purpose: string;
  /** RFC 3339. */
  readonly since: string;
}

/** The id of the cluster in which the key was written, in hex. Older versions wrote none. */
interface Stored extends Holder {
  readonly cluster?: string | undefined;
}

export type Acquired =
  | { readonly outcome: 'held' }
  | { readonly outcome: 'held-by-other'; readonly holder: Holder; readonly stays?: boolean }
  | { readonly outcome: 'unavailable'; readonly error: WardenError };

const EXPIRY_MS = 2_000;
const LOOK_AGAIN_MS = 1_000;
/** After so many questions without an answer the holder counts as alive. */
const SILENT_LOOKS = 10;

interface Present {
  readonly holder: Holder;
  readonly modRevision: bigint;
  /**
   * The holder does not hold the key any more, in one of two cases. The lease ended more than a second
   * ago: while CORRUPT is armed, etcd revokes no lease, not even an expired one
   * (server/etcdserver/apply/corrupt.go). Or the key was written in another cluster: a backup has the
   * lock under which it was taken, and each restore brings it back with a fresh lease.
   */
  readonly dead: boolean;
  /** The key has no lease: it was written by hand, and stays until it is deleted. */
  readonly stays: boolean;
}

/** Another process changed the key between two requests. */
const UNKNOWN: Holder = { holder: 'unknown process', purpose: '', since: '' };

export class LeasedKey {
  readonly #client: CoordinationClient;
  readonly #key: string;
  readonly #value: Holder;
  readonly #ttlSeconds: number;
  #lease = 0n;
  /** The cluster in which the key was acquired: it protects nothing in another one. */
  #clusterId: bigint | undefined;
  /** performance.now() until which etcd keeps the lease for certain, counted from before the request. */
  #until = 0;

  constructor(client: CoordinationClient, key: string, value: Holder, ttlSeconds: number) {
    this.#client = client;
    this.#key = key;
    this.#value = value;
    this.#ttlSeconds = ttlSeconds;
  }

  get clusterId(): bigint | undefined {
    return this.#clusterId;
  }

  /** By the clock of this machine. */
  get alive(): boolean {
    return performance.now() < this.#until;
  }

  /** Once acquired, the key can only be acquired again in the same cluster; see {@link leave}. */
  async acquire(signal: AbortSignal | undefined): Promise<Acquired> {
    try {
      // Read first: to grant and revoke a lease costs two writes for every attempt of a waiting daemon.
      const present = await this.#present(signal);
      if (present !== undefined && !present.dead && present.holder.holder !== this.#value.holder)
        return { outcome: 'held-by-other', holder: present.holder, stays: present.stays };
      const dead = present?.dead === true ? present.modRevision : undefined;
      const lease = newLeaseId();
      const asked = performance.now();
      const ttlSeconds = this.#ttlSeconds;
      const { found, clusterId } = await this.#run(`taking ${this.#key}`, signal, async (attempt) => {
        await grant(attempt, lease, ttlSeconds);
        return { found: await this.#create(attempt, lease, dead), clusterId: attempt.clusterId };
      });
      if (found !== undefined && found.holder !== this.#value.holder) {
        await this.#revoke(lease, signal).catch(() => {}); // the lease ends by itself
        return { outcome: 'held-by-other', holder: found };
      }
      this.#lease = lease;
      this.#clusterId = clusterId;
      this.#until = asked + ttlSeconds * 1000;
      return { outcome: 'held' };
    } catch (error) {
      const known = error instanceof WardenError ? error : new WardenError('etcd-failed', asError(error).message, { cause: error });
      if (known.code === 'interrupted') throw known;
      return { outcome: 'unavailable', error: known };
    }
  }

  /** Ignores a holder that is {@link Present.dead}. @throws WardenError when etcd cannot tell */
  async read(signal: AbortSignal | undefined): Promise<Holder | undefined> {
    const present = await this.#present(signal);
    return present === undefined || present.dead ? undefined : present.holder;
  }

  /**
   * The holder, if it is another process. If the key is gone, it is no longer {@link alive} here either.
   * @throws WardenError when etcd cannot tell
   */
  async otherHolder(signal: AbortSignal | undefined): Promise<Holder | undefined> {
    const present = await this.read(signal);
    if (present?.holder === this.#value.holder) return undefined;
    this.#until = 0;
    return present;
  }

  /**
   * `lost`: the lease or the key is gone, or the endpoints belong to another cluster. `unclear`: only
   * {@link alive} can tell. The key is read after each renewal, because etcd may renew a lease that it
   * is just revoking: before 3.4.38, 3.5.23 and 3.6.5, and again since 3.7 with FastLeaseKeepAlive.
   */
  async renew(signal: AbortSignal | undefined): Promise<'renewed' | 'lost' | 'unclear'> {
    const asked = performance.now();
    // One renewal must end before the next, and one endpoint gets half of that time: a member that
    // is frozen by a defragmentation accepts the call and does not answer.
    const periodMs = Math.ceil((this.#ttlSeconds * 1000) / 3);
    try {
      const ttl = await within(periodMs, signal, (inTime) =>
        this.#run(`renewing ${this.#key}`, inTime, (attempt) => this.#keepAlive(attempt), periodMs / 2),
      );
      if (ttl <= 0) {
        this.#until = 0;
        return 'lost';
      }
      this.#until = asked + ttl * 1000;
      return 'renewed';
    } catch (error) {
      if (error instanceof WardenError && error.code === 'interrupted') throw error;
      if (!fromOtherCluster(error)) return 'unclear';
      this.#until = 0;
      return 'lost';
    }
  }

  /**
   * Only a renewal of the lease proves that the other holder lives: a restored cluster can have the id of
   * the old one, and bring back the key of a dead process with a fresh lease. So this watches the
   * remaining time until it rises, or the lease ends. A key that disappears before its lease ends was
   * released by a living holder.
   */
  async holderLives(signal: AbortSignal | undefined): Promise<boolean> {
    let before: { readonly lease: bigint; readonly ttl: number; readonly untilMs: number } | undefined;
    for (let silent = 0; silent < SILENT_LOOKS;) {
      const kv = await this.#run(`reading ${this.#key}`, signal, (attempt) => readKey(attempt, this.#key));
      if (kv === undefined) return before !== undefined && performance.now() < before.untilMs;
      if (kv.lease === 0n) return true;
      const ttl = await this.#secondsLeft(kv.lease, signal);
      if (ttl !== undefined && ttl < 0) return false;
      if (before !== undefined && (before.lease !== kv.lease || (ttl !== undefined && ttl > before.ttl))) return true;
      if (ttl === undefined) silent++;
      else before = { lease: kv.lease, ttl, untilMs: performance.now() + ttl * 1000 };
      await sleep(LOOK_AGAIN_MS, undefined, { signal }).catch(() => undefined);
    }
    return true;
  }

  /** Gives up the cluster in which the key was held, because most endpoints now belong to another one. */
  leave(): void {
    this.#until = 0;
    this.#lease = 0n;
    this.#clusterId = undefined;
    this.#client.chooseAgain();
  }

  /** Revokes the lease, and so removes the key. That works even while NOSPACE is armed. */
  async release(signal?: AbortSignal): Promise<void> {
    this.#until = 0;
    if (this.#lease === 0n) return;
    const lease = this.#lease;
    this.#lease = 0n;
    await this.#revoke(lease, signal);
  }

  async #present(signal: AbortSignal | undefined): Promise<Present | undefined> {
    const { kv, clusterId } = await this.#run(`reading ${this.#key}`, signal, async (attempt) => ({
      kv: await readKey(attempt, this.#key),
      clusterId: attempt.clusterId,
    }));
    if (kv === undefined) return undefined;
    const { cluster, ...holder } = parseHolder(kv.value.toString());
    const { modRevision } = kv;
    const stays = kv.lease === 0n;
    if (cluster !== undefined && cluster !== hex(clusterId)) return { holder, modRevision, dead: true, stays };
    // The remaining time is cut to whole seconds: at 0 the lease may still live, so only -1 counts as expired.
    const ttl = stays || holder.holder === this.#value.holder ? undefined : await this.#secondsLeft(kv.lease, signal);
    return { holder, modRevision, dead: ttl !== undefined && ttl < 0, stays };
  }

  /** Undefined when etcd does not answer, for example because the leader is frozen. */
  async #secondsLeft(lease: bigint, signal: AbortSignal | undefined): Promise<number | undefined> {
    try {
      return await within(EXPIRY_MS, signal, (inTime) =>
        this.#run(`asking for the lease of ${this.#key}`, inTime, async ({ call }) => Number((await call(LEASE_TTL, lease)).left)),
      );
    } catch (error) {
      if (signal?.aborted === true) throw error;
      return undefined;
    }
  }

  /** @returns seconds left; 0 = lost */
  async #keepAlive(attempt: Attempt): Promise<number> {
    const ttl = await keepAliveOnce(attempt, this.#lease);
    if (ttl <= 0) return 0;
    const kv = await readKey(attempt, this.#key);
    return kv?.lease === this.#lease ? ttl : 0;
  }

  /**
   * @param dead mod revision of a key to take over, because its holder is {@link Present.dead}
   * @returns undefined when this process holds the key, otherwise the holder
   */
  async #create(attempt: Attempt, lease: bigint, dead: bigint | undefined): Promise<Holder | undefined> {
    const stored: Stored = { ...this.#value, cluster: hex(attempt.clusterId) };
    const own = { key: this.#key, value: JSON.stringify(stored), lease };
    const { done, found } = await swapKey(attempt, { ...own, modRevision: 0n });
    if (done) return undefined;
    if (found === undefined) return UNKNOWN;
    const present = parseHolder(found.value.toString());
    if (found.modRevision !== dead && (present.holder !== this.#value.holder || found.lease === lease)) return present;
    // The key belongs to a dead process, or to an earlier lease of this process, with which it would end.
    const moved = await swapKey(attempt, { ...own, modRevision: found.modRevision });
    return moved.done ? undefined : UNKNOWN;
  }

  #run<T>(what: string, signal: AbortSignal | undefined, operation: (attempt: Attempt) => Promise<T>, timeoutMs?: number): Promise<T> {
    return this.#client.run(what, signal, operation, { timeoutMs, clusterId: this.#clusterId });
  }

  async #revoke(lease: bigint, signal: AbortSignal | undefined): Promise<void> {
    await this.#run(`releasing ${this.#key}`, signal, async ({ call }) => {
      try {
        await call(LEASE_REVOKE, { id: lease });
      } catch (error) {
        if (!upstreamMessage(error).includes('lease not found')) throw error;
      }
    });
  }
}

/**
 * The endpoint that answered belongs to another cluster, or the endpoints belong to several without
 * a majority.
 */
export function fromOtherCluster(error: unknown): error is WardenError {
  return error instanceof WardenError && error.code === 'cluster-ids-disagree';
}

async function grant({ call }: Attempt, lease: bigint, ttlSeconds: number): Promise<void> {
  try {
    await call(LEASE_GRANT, { id: lease, ttl: BigInt(ttlSeconds) });
  } catch (error) {
    // An earlier attempt granted it, and the answer was lost.
    if (!upstreamMessage(error).includes('lease already exists')) throw error;
  }
}

/**
 * etcd renews over a stream. One message each way leaves nothing open between renewals.
 * @returns seconds left, 0 = gone
 */
function keepAliveOnce({ converse }: Attempt, lease: bigint): Promise<number> {
  return converse(LEASE_KEEP_ALIVE, { id: lease }, { answered: ({ ttl }) => Number(ttl), ends: true });
}

/** 62 random bits: positive, and never 0, which asks etcd to choose. */
function newLeaseId(): bigint {
  return (randomBytes(8).readBigUInt64BE() & 0x3fff_ffff_ffff_ffffn) | 1n;
}

function parseHolder(text: string): Stored {
  try {
    const value: unknown = JSON.parse(text);
    if (typeof value === 'object' && value !== null && 'holder' in value && typeof value.holder === 'string') {
      const { purpose, since, cluster } = value as { purpose?: unknown; since?: unknown; cluster?: unknown };
      return {
        holder: value.holder,
        purpose: typeof purpose === 'string' ? purpose : '',
        since: typeof since === 'string' ? since : '',
        cluster: typeof cluster === 'string' ? cluster : undefined,
      };
    }
  } catch {
    // Written by hand.
  }
  return { holder: text.slice(0, 100) || UNKNOWN.holder, purpose: '', since: '' };
}

/** For example `host pid 12 (backup of a) since 2026-…`: without the random words that only tell holders apart. */
export function describeHolder({ holder, purpose, since }: Holder): string {
  return `${holder.replace(/( pid \d+)(?: [\da-f]{6})+$/, '$1')}${purpose === '' ? '' : ` (${purpose})`}${since === '' ? '' : ` since ${since}`}`;
}
