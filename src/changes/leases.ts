/**
 * Fetches the granted TTL of each lease that a change refers to. An etcd watch does not report the TTL, and a key with
 * an unknown lease would never expire after a restore.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { LeaseTtl } from '../etcd/lease-ttl.ts';
import { parseKeyValue } from '../mvcc/key-value.ts';
import { encodeLease } from './frames.ts';

/** Leases arrive in bursts when a client starts. */
const AT_ONCE = 8;
/** Bounds memory use. An evicted lease ID is queried again. */
const MOST_KNOWN = 100_000;
const ATTEMPTS = 5;
const RETRY_MS = 500;

/**
 * Collects the lease entries that belong to one local segment. Otherwise, a restore that needs only the later of two
 * segments would lack the leases of its records.
 */
export class LeaseNotes {
  #answers: Buffer[] = [];
  #open = 0;
  #idle: (() => void)[] = [];

  asked(): void {
    this.#open += 1;
  }

  answered(entry: Buffer | undefined): void {
    if (entry !== undefined) this.#answers.push(entry);
    this.#open -= 1;
    if (this.#open === 0) for (const resolve of this.#idle.splice(0)) resolve();
  }

  /** Returns and clears the entries for the local segment. */
  drain(): readonly Buffer[] {
    const answers = this.#answers;
    this.#answers = [];
    return answers;
  }

  /** Resolves when all queries have completed or failed. */
  async settled(): Promise<void> {
    if (this.#open > 0) await new Promise<void>((resolve) => this.#idle.push(resolve));
  }
}

interface Question {
  readonly id: bigint;
  readonly notes: LeaseNotes;
}

export class Leases {
  readonly #ask: (id: bigint) => Promise<LeaseTtl>;
  readonly #nowMs: () => number;
  /** Aborts all queries. */
  readonly #signal: AbortSignal;
  /** When each lease expires unless a client renews it. After that, a client may reuse its ID. */
  readonly #untilMs = new Map<bigint, number>();
  readonly #queued = new Set<bigint>();
  readonly #waiting: Question[] = [];
  /** Leases for which no member responded. They are retried for the next local segment, so they are missing only briefly. */
  #late: bigint[];
  #running = 0;

  /** @param late leases that an earlier process did not query */
  constructor(ask: (id: bigint) => Promise<LeaseTtl>, nowMs: () => number, signal: AbortSignal, late: readonly bigint[] = []) {
    this.#late = [...late];
    this.#ask = ask;
    this.#nowMs = nowMs;
    this.#signal = signal;
  }

  see(ids: readonly bigint[], notes: LeaseNotes): void {
    const late = this.#late;
    this.#late = [];
    for (const id of late.length === 0 ? ids : [...late, ...ids]) {
      if (this.#queued.has(id) || (this.#untilMs.get(id) ?? -Infinity) > this.#nowMs()) continue;
      this.#queued.add(id);
      notes.asked();
      this.#waiting.push({ id, notes });
    }
    while (this.#running < AT_ONCE && this.#waiting.length > 0) void this.#work();
  }

  async #work(): Promise<void> {
    this.#running += 1;
    for (let next = this.#waiting.pop(); next !== undefined; next = this.#waiting.pop()) {
      const answer = await this.#answer(next.id);
      this.#queued.delete(next.id);
      next.notes.answered(answer);
    }
    this.#running -= 1;
  }

  /** Returns undefined if no member responds. */
  async #answer(id: bigint): Promise<Buffer | undefined> {
    for (let attempt = 1; !this.#signal.aborted; attempt += 1) {
      try {
        const { left, granted } = await this.#ask(id);
        const hasEnded = left < 0n;
        if (this.#untilMs.size >= MOST_KNOWN) this.#untilMs.clear();
        this.#untilMs.set(id, this.#nowMs() + (hasEnded ? 0 : Number(left) * 1000));
        return encodeLease(id, hasEnded ? 0n : granted);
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
export function unansweredLeases(tape: Buffer): readonly bigint[] {
  const named = new Set<bigint>();
  const answered = new Set<bigint>();
  for (let at = 0; tape.length - at > 4; at += 4 + tape.readUInt32LE(at)) {
    const entry = tape.subarray(at + 4, at + 4 + tape.readUInt32LE(at));
    // `P`, a revision of 17 bytes, and the KeyValue; or `L`, and the lease ID (docs/formats.md).
    if (entry[0] === 0x50) named.add(parseKeyValue(entry.subarray(18)).lease);
    else if (entry[0] === 0x4c) answered.add(entry.readBigInt64LE(1));
  }
  return [...named].filter((id) => id !== 0n && !answered.has(id));
}
