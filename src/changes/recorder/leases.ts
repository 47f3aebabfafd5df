/**
 * Fetches the granted TTL of each lease that a change refers to. An etcd watch does not report the TTL, and a key with
 * an unknown lease would never expire after a restore.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { LeaseTtl } from '../../etcd/transport/codecs.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { encodeLease } from '../segments/frames.ts';

/** Leases arrive in bursts when a client starts. */
const MAX_CONCURRENT_QUERIES = 8;
/** Bounds memory use. An evicted lease ID is queried again. */
const MAX_CACHED_LEASES = 100_000;
const ATTEMPTS = 5;
const RETRY_MS = 500;

/**
 * Collects the lease entries that belong to one local segment. Otherwise, a restore that needs only the later of two
 * segments would lack the leases of its records.
 */
export class LeaseEntries {
  #entries: Buffer[] = [];
  #open = 0;
  #idle: (() => void)[] = [];

  queryStarted(): void {
    this.#open += 1;
  }

  queryFinished(entry: Buffer | undefined): void {
    if (entry !== undefined) this.#entries.push(entry);
    this.#open -= 1;
    if (this.#open === 0) for (const resolve of this.#idle.splice(0)) resolve();
  }

  drain(): readonly Buffer[] {
    const entries = this.#entries;
    this.#entries = [];
    return entries;
  }

  /** Resolves when all queries have completed or failed. */
  async settled(): Promise<void> {
    if (this.#open > 0) await new Promise<void>((resolve) => this.#idle.push(resolve));
  }
}

interface LeaseQuery {
  readonly id: bigint;
  readonly leaseEntries: LeaseEntries;
}

export class Leases {
  readonly #fetchTtl: (id: bigint) => Promise<LeaseTtl>;
  readonly #nowMs: () => number;
  /** Aborts all queries. */
  readonly #signal: AbortSignal;
  /** When each lease expires unless a client renews it. After that, a client may reuse its ID. */
  readonly #untilMs = new Map<bigint, number>();
  readonly #queued = new Set<bigint>();
  readonly #waiting: LeaseQuery[] = [];
  /** Leases for which no member responded. They are retried for the next local segment, so they are missing only briefly. */
  #late: bigint[];
  #running = 0;

  /** @param late leases that an earlier process did not query */
  constructor(fetchTtl: (id: bigint) => Promise<LeaseTtl>, nowMs: () => number, signal: AbortSignal, late: readonly bigint[] = []) {
    this.#late = [...late];
    this.#fetchTtl = fetchTtl;
    this.#nowMs = nowMs;
    this.#signal = signal;
  }

  track(ids: readonly bigint[], leaseEntries: LeaseEntries): void {
    const late = this.#late;
    this.#late = [];
    for (const id of late.length === 0 ? ids : [...late, ...ids]) {
      if (this.#queued.has(id) || (this.#untilMs.get(id) ?? -Infinity) > this.#nowMs()) continue;
      this.#queued.add(id);
      leaseEntries.queryStarted();
      this.#waiting.push({ id, leaseEntries });
    }
    while (this.#running < MAX_CONCURRENT_QUERIES && this.#waiting.length > 0) void this.#work();
  }

  async #work(): Promise<void> {
    this.#running += 1;
    for (let next = this.#waiting.pop(); next !== undefined; next = this.#waiting.pop()) {
      const entry = await this.#fetchEntry(next.id);
      this.#queued.delete(next.id);
      next.leaseEntries.queryFinished(entry);
    }
    this.#running -= 1;
  }

  /** Returns undefined if no member responds. */
  async #fetchEntry(id: bigint): Promise<Buffer | undefined> {
    for (let attempt = 1; !this.#signal.aborted; attempt += 1) {
      try {
        const { left, granted } = await this.#fetchTtl(id);
        const hasExpired = left < 0n;
        if (this.#untilMs.size >= MAX_CACHED_LEASES) this.#untilMs.clear();
        this.#untilMs.set(id, this.#nowMs() + (hasExpired ? 0 : Number(left) * 1000));
        return encodeLease(id, hasExpired ? 0n : granted);
      } catch {
        if (attempt === ATTEMPTS) {
          this.#late.push(id);
          return undefined;
        }
        // In the meantime, the recorder may have switched to another member.
        await sleep(RETRY_MS * attempt, undefined, { signal: this.#signal }).catch(() => undefined);
      }
    }
    return undefined;
  }
}

/** Finds the leases that the records of a local segment refer to, but whose TTL was not recorded before a crash. */
export function unresolvedLeases(localSegment: Buffer): readonly bigint[] {
  const referenced = new Set<bigint>();
  const resolved = new Set<bigint>();
  for (let at = 0; localSegment.length - at > 4; at += 4 + localSegment.readUInt32LE(at)) {
    const entry = localSegment.subarray(at + 4, at + 4 + localSegment.readUInt32LE(at));
    // `P`, a revision of 17 bytes, and the KeyValue; or `L`, and the lease ID (docs/reference/formats.md).
    if (entry[0] === 0x50) referenced.add(parseKeyValue(entry.subarray(18)).lease);
    else if (entry[0] === 0x4c) resolved.add(entry.readBigInt64LE(1));
  }
  return [...referenced].filter((id) => id !== 0n && !resolved.has(id));
}
