/**
 * A key that exists while its holder is alive: it is created only if absent, and attached to a lease that the holder
 * renews. The cluster lock and leader election use it. The holder chooses the lease ID and writes a unique name into
 * the key, so a call that is retried after an ambiguous failure recognizes its own earlier success.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { asError, WardenError } from '../../errors.ts';
import { isRecord, tryParseJson } from '../../util/values.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { upstreamMessage } from '../error-causes.ts';
import { hex } from '../ids.ts';
import type { Attempt } from '../kv/endpoint-link.ts';
import type { FailoverClient } from '../kv/failover-client.ts';
import { newLeaseId } from '../kv/own-keys.ts';
import { readKey, swapKey } from '../kv/single-key.ts';
import { LEASE_GRANT, LEASE_KEEP_ALIVE, LEASE_REVOKE, LEASE_TTL } from '../transport/codecs.ts';

/** The value of the key, readable with etcdctl. `stuckWith` is not stored. */
export interface Holder {
  /** The host name, process ID and a random suffix. */
  readonly holder: string;
  readonly purpose: string;
  /** An RFC 3339 timestamp. */
  readonly since: string;
  /** Only in the keys of a daemon. */
  readonly settings?: DaemonSettings | undefined;
  /** Set if the key cannot be that of a running etcd-warden process. Completes the sentence "the key has …". */
  readonly stuckWith?: string | undefined;
}

/** `cluster` is the hex ID of the cluster in which the key was written. It may be absent. */
interface StoredHolder extends Holder {
  readonly cluster?: string | undefined;
}

export type AcquireResult =
  | { readonly outcome: 'held' }
  | { readonly outcome: 'held-by-other'; readonly holder: Holder }
  | { readonly outcome: 'unavailable'; readonly error: WardenError };

export interface LeaseOptions {
  readonly ttlSeconds: number;
  /** A stuck key counts as absent, and is overwritten. */
  readonly replacesStuck?: boolean;
}

/** No key of etcd-warden has a longer lease. */
export const MAX_TTL_SECONDS = 3_600;
const TTL_REQUEST_TIMEOUT_MS = 2_000;
const HOLDER_POLL_INTERVAL_MS = 1_000;
/** etcd rounds the remaining TTL down, and looks for expired leases twice a second. */
const EXPIRY_MARGIN_MS = 5_000;
/** The holder is assumed to be alive after this many polls without a response. */
const MAX_FAILED_POLLS = 10;

interface KeyState {
  readonly holder: Holder;
  readonly modRevision: bigint;
  /**
   * The holder no longer holds the key, for one of two reasons. Either the lease expired more than a second ago: while
   * CORRUPT is active, etcd revokes no leases, not even expired ones (server/etcdserver/apply/corrupt.go). Or the key
   * was written in a different cluster: a backup contains the lock under which it was taken, and each restore brings it
   * back with a fresh lease. With {@link LeaseOptions.replacesStuck}, a stuck key counts too.
   */
  readonly dead: boolean;
}

/** The holder that is reported when another process changed the key between two requests. */
const UNKNOWN_HOLDER: Holder = { holder: 'unknown process', purpose: '', since: '' };

export class LeasedKey {
  readonly #client: FailoverClient;
  readonly #key: string;
  #value: Holder;
  readonly #ttlSeconds: number;
  readonly #replacesStuck: boolean;
  #lease = 0n;
  /** The cluster in which the key was acquired. It protects nothing in any other cluster. */
  #clusterId: bigint | undefined;
  /** The performance.now() time until which the lease is guaranteed, measured from before the request. */
  #validUntilMs = 0;

  constructor(client: FailoverClient, key: string, value: Holder, { ttlSeconds, replacesStuck = false }: LeaseOptions) {
    this.#client = client;
    this.#key = key;
    this.#value = value;
    this.#ttlSeconds = ttlSeconds;
    this.#replacesStuck = replacesStuck;
  }

  get clusterId(): bigint | undefined {
    return this.#clusterId;
  }

  /** Whether the lease is still valid according to the local clock. */
  get alive(): boolean {
    return performance.now() < this.#validUntilMs;
  }

  /**
   * Once acquired, the key can only be acquired again in the same cluster; see {@link leave}.
   * @param whenVacant awaited if no other process holds the key. One may take it in the meantime
   */
  async acquire(signal: AbortSignal | undefined, whenVacant?: () => Promise<void>): Promise<AcquireResult> {
    try {
      // Read first: granting and revoking a lease would cost two writes for every attempt by a standby daemon.
      const present = await this.#readState(signal);
      if (present !== undefined && !present.dead && present.holder.holder !== this.#value.holder)
        return { outcome: 'held-by-other', holder: present.holder };
      await whenVacant?.();
      const dead = present?.dead === true ? present.modRevision : undefined;
      const lease = newLeaseId();
      const startedMs = performance.now();
      const ttlSeconds = this.#ttlSeconds;
      const { found, clusterId } = await this.#run(`acquiring ${this.#key}`, signal, async (attempt) => {
        await grant(attempt, lease, ttlSeconds);
        return { found: await this.#create(attempt, lease, dead), clusterId: attempt.clusterId };
      });
      if (found !== undefined && found.holder !== this.#value.holder) {
        await this.#revoke(lease, signal).catch(() => {}); // the lease expires anyway
        return { outcome: 'held-by-other', holder: found };
      }
      this.#lease = lease;
      this.#clusterId = clusterId;
      this.#validUntilMs = startedMs + ttlSeconds * 1000;
      return { outcome: 'held' };
    } catch (error) {
      const wardenError = error instanceof WardenError ? error : new WardenError('etcd-failed', asError(error).message, { cause: error });
      if (wardenError.code === 'interrupted') throw wardenError;
      return { outcome: 'unavailable', error: wardenError };
    }
  }

  /** Sets the settings that the next {@link acquire} or {@link rewrite} stores. */
  setSettings(settings: DaemonSettings): void {
    this.#value = { ...this.#value, settings };
  }

  /**
   * Stores the current value, if this process still holds the key.
   * @throws WardenError if etcd accepts no writes
   */
  async rewrite(signal: AbortSignal): Promise<void> {
    await this.#run(`updating ${this.#key}`, signal, async (attempt) => {
      const kv = await readKey(attempt, this.#key);
      if (kv?.lease !== this.#lease) return;
      const value = this.#storedValue(attempt);
      if (kv.value.toString() !== value) await swapKey(attempt, { key: this.#key, value, lease: kv.lease, modRevision: kv.modRevision });
    });
  }

  /** Ignores a holder that is {@link KeyState.dead}. @throws WardenError if the key cannot be read */
  async read(signal: AbortSignal | undefined): Promise<Holder | undefined> {
    const present = await this.#readState(signal);
    return present === undefined || present.dead ? undefined : present.holder;
  }

  /**
   * Returns the holder if it is another process. If the key is gone, {@link alive} becomes false too.
   * @throws WardenError if the key cannot be read
   */
  async fetchOtherHolder(signal: AbortSignal | undefined): Promise<Holder | undefined> {
    const present = await this.read(signal);
    if (present?.holder === this.#value.holder) return undefined;
    this.#validUntilMs = 0;
    return present;
  }

  /**
   * `lost`: the lease or the key is gone, or the endpoints belong to a different cluster. `unclear`: rely on {@link
   * alive}. The key is read after each renewal, because etcd may renew a lease that it is revoking: before 3.4.38,
   * 3.5.23 and 3.6.5, and again since 3.7 with FastLeaseKeepAlive.
   */
  async renew(signal: AbortSignal | undefined): Promise<'renewed' | 'lost' | 'unclear'> {
    const startedMs = performance.now();
    // A renewal must finish before the next one is due, and each endpoint gets half of that time. A member that is
    // blocked by a defragmentation accepts the call but does not respond.
    const periodMs = Math.ceil((this.#ttlSeconds * 1000) / 3);
    try {
      const ttl = await withTimeout(periodMs, signal, (timeoutSignal) =>
        this.#run(`renewing ${this.#key}`, timeoutSignal, (attempt) => this.#keepAlive(attempt), periodMs / 2),
      );
      if (ttl <= 0) {
        this.#validUntilMs = 0;
        return 'lost';
      }
      this.#validUntilMs = startedMs + ttl * 1000;
      return 'renewed';
    } catch (error) {
      if (error instanceof WardenError && error.code === 'interrupted') throw error;
      if (!isClusterMismatch(error)) return 'unclear';
      this.#validUntilMs = 0;
      return 'lost';
    }
  }

  /**
   * Only a lease renewal proves that the other holder is alive: a restored cluster can have the same ID as the old one,
   * and bring back the key of a dead process with a fresh lease. So this polls the remaining TTL until it increases or
   * the lease expires. A key that disappears before its lease expires was released by a live holder.
   * Renewals in step with the polls always show the same TTL, so a lease that outlasts its first TTL also counts as renewed.
   */
  async isHolderAlive(signal: AbortSignal | undefined): Promise<boolean> {
    let before: { readonly lease: bigint; readonly ttl: number; readonly untilMs: number } | undefined;
    let renewedAfterMs = Infinity;
    for (let failedPolls = 0; failedPolls < MAX_FAILED_POLLS;) {
      const kv = await this.#run(`reading ${this.#key}`, signal, (attempt) => readKey(attempt, this.#key));
      if (kv === undefined) return before !== undefined && performance.now() < before.untilMs;
      if (kv.lease === 0n) return true;
      const ttl = await this.#fetchRemainingTtl(kv.lease, signal);
      if (ttl !== undefined && ttl < 0) return false;
      if (before !== undefined && (before.lease !== kv.lease || (ttl !== undefined && ttl > before.ttl))) return true;
      if (ttl !== undefined && ttl > 0 && performance.now() > renewedAfterMs) return true;
      if (ttl === undefined) failedPolls++;
      else before = { lease: kv.lease, ttl, untilMs: performance.now() + ttl * 1000 };
      renewedAfterMs = Math.min(renewedAfterMs, (before?.untilMs ?? Infinity) + EXPIRY_MARGIN_MS);
      await sleep(HOLDER_POLL_INTERVAL_MS, undefined, { signal }).catch(() => undefined);
    }
    return true;
  }

  /** Abandons the cluster in which the key was held, because a majority of the endpoints now belong to a different one. */
  leave(): void {
    this.#validUntilMs = 0;
    this.#lease = 0n;
    this.#clusterId = undefined;
    this.#client.chooseAgain();
  }

  /** Revokes the lease, which deletes the key. This works even while NOSPACE is active. */
  async release(signal?: AbortSignal): Promise<void> {
    this.#validUntilMs = 0;
    if (this.#lease === 0n) return;
    const lease = this.#lease;
    this.#lease = 0n;
    await this.#revoke(lease, signal);
  }

  async #readState(signal: AbortSignal | undefined): Promise<KeyState | undefined> {
    const { kv, clusterId } = await this.#run(`reading ${this.#key}`, signal, async (attempt) => ({
      kv: await readKey(attempt, this.#key),
      clusterId: attempt.clusterId,
    }));
    if (kv === undefined) return undefined;
    const { cluster, ...holder } = parseHolder(kv.value.toString());
    const { modRevision } = kv;
    if (cluster !== undefined && cluster !== hex(clusterId)) return { holder, modRevision, dead: true };
    const stuck = (stuckWith: string): KeyState => ({ holder: { ...holder, stuckWith }, modRevision, dead: this.#replacesStuck });
    // `etcdctl make-mirror` copies keys without their leases.
    if (kv.lease === 0n) return stuck('no lease');
    const ttl = holder.holder === this.#value.holder ? undefined : await this.#fetchRemainingTtl(kv.lease, signal);
    if (ttl !== undefined && ttl > MAX_TTL_SECONDS) return stuck('a lease of more than an hour');
    // The remaining TTL is truncated to seconds. At 0 the lease may still be valid, so only -1 counts as expired.
    return { holder, modRevision, dead: ttl !== undefined && ttl < 0 };
  }

  /** Returns undefined if etcd does not respond, for example because the leader is blocked. */
  async #fetchRemainingTtl(lease: bigint, signal: AbortSignal | undefined): Promise<number | undefined> {
    try {
      return await withTimeout(TTL_REQUEST_TIMEOUT_MS, signal, (timeoutSignal) =>
        this.#run(`checking the lease of ${this.#key}`, timeoutSignal, async ({ call }) => Number((await call(LEASE_TTL, lease)).left)),
      );
    } catch (error) {
      if (signal?.aborted === true) throw error;
      return undefined;
    }
  }

  /** @returns the remaining seconds, or 0 if the key is lost */
  async #keepAlive(attempt: Attempt): Promise<number> {
    const ttl = await keepAliveOnce(attempt, this.#lease);
    if (ttl <= 0) return 0;
    const kv = await readKey(attempt, this.#key);
    return kv?.lease === this.#lease ? ttl : 0;
  }

  /**
   * @param dead mod revision of a key to take over, because its holder is {@link KeyState.dead}
   * @returns undefined when this process holds the key, otherwise the holder
   */
  async #create(attempt: Attempt, lease: bigint, dead: bigint | undefined): Promise<Holder | undefined> {
    const own = { key: this.#key, value: this.#storedValue(attempt), lease };
    const { done, found } = await swapKey(attempt, { ...own, modRevision: 0n });
    if (done) return undefined;
    if (found === undefined) return UNKNOWN_HOLDER;
    const present = parseHolder(found.value.toString());
    if (found.modRevision !== dead && (present.holder !== this.#value.holder || found.lease === lease)) return present;
    // The key belongs to a dead process, or to an earlier lease of this process and would expire with that lease.
    const moved = await swapKey(attempt, { ...own, modRevision: found.modRevision });
    return moved.done ? undefined : UNKNOWN_HOLDER;
  }

  #storedValue({ clusterId }: Attempt): string {
    const stored: StoredHolder = { ...this.#value, cluster: hex(clusterId) };
    return JSON.stringify(stored);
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
 * Whether the endpoint that responded belongs to a different cluster, or the endpoints belong to several clusters and
 * none has a majority.
 */
export function isClusterMismatch(error: unknown): error is WardenError {
  return error instanceof WardenError && error.code === 'cluster-ids-disagree';
}

async function grant({ call }: Attempt, lease: bigint, ttlSeconds: number): Promise<void> {
  try {
    await call(LEASE_GRANT, { id: lease, ttl: BigInt(ttlSeconds) });
  } catch (error) {
    // An earlier attempt granted the lease, and the response was lost.
    if (!upstreamMessage(error).includes('lease already exists')) throw error;
  }
}

/**
 * etcd renews leases over a stream. Exchanging a single message leaves no stream open between renewals.
 * @returns the remaining seconds, or 0 if the lease is gone
 */
function keepAliveOnce({ exchange }: Attempt, lease: bigint): Promise<number> {
  return exchange(LEASE_KEEP_ALIVE, { id: lease }, { onResponse: ({ ttl }) => Number(ttl), ends: true });
}

function parseHolder(text: string): StoredHolder {
  const value = tryParseJson(text);
  const { holder, purpose, since, cluster, settings } = isRecord(value) ? value : {};
  // The key may have been written manually.
  if (typeof holder !== 'string') return { holder: text.slice(0, 100) || UNKNOWN_HOLDER.holder, purpose: '', since: '' };
  return {
    holder,
    purpose: textOf(purpose) ?? '',
    since: textOf(since) ?? '',
    cluster: textOf(cluster),
    settings: parseDaemonSettings(settings),
  };
}

/** For example `host pid 12 (backup of a) since 2026-…`. Omits the random suffixes that only make holders unique. */
export function describeHolder({ holder, purpose, since }: Holder): string {
  return `${holder.replace(/( pid \d+)(?: [\da-f]{6})+$/, '$1')}${purpose === '' ? '' : ` (${purpose})`}${since === '' ? '' : ` since ${since}`}`;
}

export function isStuck({ stuckWith }: Holder): boolean {
  return stuckWith !== undefined;
}

export function isOnHost({ holder }: Holder, host: string): boolean {
  return holder.startsWith(`${host} pid `);
}

// What the active daemon publishes about its configuration, in its leader key. A file on disk may have changed since.

export interface DaemonSettings {
  /** The backup schedule; undefined if it is off. */
  readonly cron: string | undefined;
  readonly timeZone: string;
  /** The configuration file and its digest; undefined without a file. */
  readonly file: string | undefined;
  readonly digest: string | undefined;
  /** By store: its retention rules in words. Undefined if the daemon takes no scheduled backups, or is of release 3. */
  readonly retention?: Readonly<Record<string, string>> | undefined;
}

/** Returns undefined for a key without settings, such as one that was written manually. */
function parseDaemonSettings(value: unknown): DaemonSettings | undefined {
  const { cron, timeZone, file, digest, retention } = isRecord(value) ? value : {};
  if (typeof timeZone !== 'string') return undefined;
  return { cron: textOf(cron), timeZone, file: textOf(file), digest: textOf(digest), retention: parseRetention(retention) };
}

function parseRetention(value: unknown): DaemonSettings['retention'] {
  if (!isRecord(value)) return undefined;
  return Object.fromEntries(Object.entries(value).map(([store, rules]) => [store, textOf(rules) ?? '']));
}

type Scheduled = Pick<DaemonSettings, 'cron'>;

/** Whether scheduled backups stop if `candidate` is active instead of `other`. Unknown settings decide nothing. */
export function wouldStopBackups(candidate: Scheduled | undefined, other: Scheduled | undefined): boolean {
  if (candidate === undefined || other === undefined) return false;
  return candidate.cron === undefined && other.cron !== undefined;
}

function textOf(value: unknown): string | undefined {
  return typeof value === 'string' ? value : undefined;
}
