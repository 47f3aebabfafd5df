/**
 * Reads and conditionally writes individual keys of a live cluster. After an ambiguous failure the caller must read
 * before it writes again: etcd may have applied the transaction, and its condition may hold again.
 */
import { asError, WardenError } from '../../errors.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { count } from '../../util/words.ts';
import { keysDenied, isTokenRejected } from '../client/call-errors.ts';
import { LEASE_TTL, RANGE_PAGE, TXN } from '../transport/codecs.ts';
import { FailoverClient } from './failover-client.ts';
import { isTooLargeError, upstreamMessage } from '../error-causes.ts';
import { COMPARE_MOD } from './single-key.ts';
import type { ClusterAccess } from '../types.ts';

export interface LiveKey {
  readonly createRevision: bigint;
  readonly modRevision: bigint;
  readonly value: Buffer;
  /** 0n = no lease. */
  readonly lease: bigint;
}

export interface ConditionalPut {
  readonly key: Buffer;
  readonly value: Buffer;
  /** The key is written only if it still has this mod revision; 0n = only if it is absent. */
  readonly modRevision: bigint;
  /** 0n = no lease, `keep` = the lease of the present key. */
  readonly lease: bigint | 'keep';
}

/** `changed`: a condition failed, so nothing was written. `unclear`: the response was lost, so read the keys first. */
export type PutOutcome = { readonly outcome: 'put' | 'changed' } | { readonly outcome: 'unclear'; readonly error: WardenError };

/** Encodes a key as a string. Two strings are equal exactly when the bytes are equal. */
export function keyText(key: Buffer): string {
  return key.toString('latin1');
}

/** A value is at most 1.5 MiB by default, so 16 responses need 24 MiB. */
const READ_CONCURRENCY = 16;
const MAX_REPLY_BYTES = 64 * 1024 * 1024;
/** etcd allows 128 by default (--max-txn-ops), counted separately for conditions and operations. */
const KEYS_PER_PROBE = 100;
/** The LESS value of Compare.result. */
const COMPARE_LESS = 2;

const AMBIGUOUS_CODES = new Set<WardenError['code']>([
  'unreachable',
  'timeout',
  'no-quorum',
  'request-timed-out',
  'tls-failed',
  'etcd-failed',
]);
/** etcd returns these errors before it proposes the transaction. */
const REJECTED_BEFORE_PROPOSAL = /duplicate key|requested lease not found/;

export class KeysClient {
  readonly #access: ClusterAccess;
  readonly #client: FailoverClient;
  #clusterId: bigint | undefined;

  constructor(access: ClusterAccess) {
    this.#access = access;
    this.#client = new FailoverClient(access, { maxReplyBytes: MAX_REPLY_BYTES });
  }

  /**
   * Reads those keys that exist. Each read is linearizable, but they are not all at the same revision.
   * @returns a map keyed by {@link keyText}
   * @throws WardenError `permission-denied`, or the reason why no endpoint responds
   */
  async read(keys: readonly Buffer[], signal: AbortSignal | undefined): Promise<Map<string, LiveKey>> {
    const found = new Map<string, LiveKey>();
    for (let at = 0; at < keys.length; at += READ_CONCURRENCY) await this.#read(keys.slice(at, at + READ_CONCURRENCY), found, signal);
    return found;
  }

  /**
   * Sends one Range request per key. One transaction could read them all, but while NOSPACE is active, etcd before
   * 3.4.20 and from 3.5.0 to 3.5.6 rejects even read-only transactions.
   */
  async #read(keys: readonly Buffer[], into: Map<string, LiveKey>, signal: AbortSignal | undefined): Promise<void> {
    try {
      const replies = await this.#client.run(`reading ${count(keys.length, 'key')}`, signal, ({ call }) =>
        Promise.all(keys.map((key) => call(RANGE_PAGE, { key }))),
      );
      for (const { clusterId, records } of replies) {
        this.#clusterId = clusterId;
        for (const { key, createRevision, modRevision, value, lease } of records.map(parseKeyValue))
          into.set(keyText(key), { createRevision, modRevision, value, lease });
      }
    } catch (error) {
      throw this.#explain(error, 'read');
    }
  }

  /**
   * Looks a key up at several revisions in one transaction. etcd responds from its index, and loads no value.
   * @returns the first of these revisions at which the key existed
   * @throws WardenError `revision-compacted` if any of them is compacted
   */
  async findRevisionWith(key: Buffer, revisions: readonly bigint[], signal: AbortSignal): Promise<bigint | undefined> {
    const success = revisions.map((revision) => ({ requestRange: { key, revision, countOnly: true } }));
    try {
      const { responses } = await this.#client.run('reading the history of a key', signal, ({ call }) => call(TXN, { success }));
      return revisions.find((_, index) => (responses[index]?.responseRange?.count ?? 0n) > 0n);
    } catch (error) {
      throw this.#explain(error, 'read');
    }
  }

  /**
   * Checks whether these keys may be written, without writing them. etcd checks permissions before the condition, which
   * never holds here because no revision is negative. This also detects NOSPACE and lost quorum.
   * @throws WardenError `permission-denied`, `no-space`, `no-quorum` and so on
   */
  async probe(keys: readonly Buffer[], signal: AbortSignal | undefined): Promise<void> {
    for (let at = 0; at < keys.length; at += KEYS_PER_PROBE) {
      const batch = keys.slice(at, at + KEYS_PER_PROBE);
      try {
        await this.#client.run('checking write permission for the keys', signal, ({ call }) =>
          call(TXN, {
            compare: [{ key: batch[0]!, target: COMPARE_MOD, result: COMPARE_LESS, modRevision: 0n }],
            success: batch.map((key) => ({ requestPut: { key } })),
          }),
        );
      } catch (error) {
        throw this.#explain(error, 'write');
      }
    }
  }

  /**
   * Writes all keys atomically in one transaction, which is sent once, to one endpoint.
   * @throws WardenError if etcd rejected it for a missing permission or its size, so nothing was written; `no-space`,
   *   after which it may have been written
   */
  async put(puts: readonly ConditionalPut[], signal: AbortSignal | undefined): Promise<PutOutcome> {
    let sent = false;
    try {
      const reply = await this.#client.run(`putting ${count(puts.length, 'key')}`, signal, async ({ call }) => {
        // After an ambiguous failure the client would try the next endpoint, but the caller must read first.
        if (sent) return undefined;
        sent = true;
        try {
          return await call(TXN, {
            compare: puts.map(({ key, modRevision }) => ({ key, target: COMPARE_MOD, modRevision })),
            success: puts.map(({ key, value, lease }) => ({
              requestPut: { key, value, ...(lease === 'keep' ? { ignoreLease: true } : { lease }) },
            })),
          });
        } catch (error) {
          // etcd checks the token first, so the transaction was not applied. It is resent to the same endpoint with a new token.
          if (isTokenRejected(error)) sent = false;
          throw error;
        }
      });
      if (reply === undefined) return { outcome: 'unclear', error: new WardenError('timeout', 'the response to a transaction was lost') };
      return { outcome: reply.succeeded ? 'put' : 'changed' };
    } catch (error) {
      const explained = this.#explain(error, 'write');
      if (AMBIGUOUS_CODES.has(explained.code) && !REJECTED_BEFORE_PROPOSAL.test(upstreamMessage(explained)) && !isTooLargeError(explained))
        return { outcome: 'unclear', error: explained };
      throw explained;
    }
  }

  /** The cluster that served the last read. */
  clusterId(): bigint | undefined {
    return this.#clusterId;
  }

  async isLeaseAlive(lease: bigint, signal: AbortSignal | undefined): Promise<boolean> {
    try {
      const reply = await this.#client.run(`checking lease ${lease.toString(16)}`, signal, ({ call }) => call(LEASE_TTL, lease));
      return reply.left > 0n;
    } catch (error) {
      if (upstreamMessage(error).includes('lease not found')) return false;
      throw this.#explain(error, 'read');
    }
  }

  close(): void {
    this.#client.close();
  }

  #explain(thrown: unknown, what: 'read' | 'write'): WardenError {
    const error = thrown instanceof WardenError ? thrown : new WardenError('etcd-failed', asError(thrown).message, { cause: thrown });
    return error.code === 'permission-denied' ? keysDenied(error, this.#access.user, what) : error;
  }
}
