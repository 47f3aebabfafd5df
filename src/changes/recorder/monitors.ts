/** What a recorder polls beside its watch: the hash of a member's data, and the revision of etcd's users and roles. */
import { windowAt } from '../../config/time-window.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError, WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { findKnownMembers } from '../../etcd/cluster/known-members.ts';
import { withClusterLock } from '../../etcd/coordination/cluster-lock.ts';
import { openCoordination } from '../../etcd/coordination/coordination.ts';
import { upstreamMessage } from '../../etcd/error-causes.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { BackupNeed } from '../recorder-state.ts';
import { encodeHash } from '../segments/frames.ts';
import { connectToCluster } from './start-inputs.ts';
import type { NewestBackup } from './start-position.ts';

// Periodically requests the hash of a member's data (HashKV) and records the response. A point-in-time restore can then
// prove that it built the same data. HashKV blocks writes on the member, so the `proof` limits apply, and the cluster
// lock keeps other work out.

/** Predicts how long HashKV takes on a member, in milliseconds. */
export type PredictStall = (bytes: number, keyCount: number) => number;

/** Estimates the key count from the database size. Kubernetes objects are larger, so the estimate is conservative. */
const ESTIMATED_BYTES_PER_KEY = 400;

export class Checkpoints {
  readonly #cluster: ClusterConfig;
  readonly #predict: PredictStall;
  readonly #context: Pick<JobContext, 'logger' | 'now'>;
  /** The factor by which the last HashKV was slower than predicted. */
  #slowdown = 1;

  constructor(cluster: ClusterConfig, predict: PredictStall, context: Pick<JobContext, 'logger' | 'now'>) {
    this.#cluster = cluster;
    this.#predict = predict;
    this.#context = context;
  }

  /**
   * Never rejects.
   * @param revision a recorded revision that etcd still has
   * @returns a segment entry; undefined if no member may be queried now
   */
  async fetchHashEntry(revision: bigint, signal: AbortSignal): Promise<Buffer | undefined> {
    const { name, coordinate, keyPrefix, proof } = this.#cluster;
    const { logger } = this.#context;
    if (!proof.enabled) return undefined;
    const access = accessOf(this.#cluster);
    const coordination = coordinate ? openCoordination(access, { keyPrefix, logger }) : undefined;
    try {
      // Like maintenance, this can wait: it is skipped if the lock is busy or there is no quorum.
      const options = { work: 'maintenance', purpose: `change log hash of ${name}`, keyPrefix, logger } as const;
      return await withClusterLock(coordination, options, signal, () => this.#hash(revision, signal));
    } catch (error) {
      logger.debug({ error: asError(error) }, 'skipped the hash checkpoint for the change log');
      return undefined;
    } finally {
      await coordination?.close();
    }
  }

  async #hash(revision: bigint, signal: AbortSignal): Promise<Buffer | undefined> {
    const { proof } = this.#cluster;
    const { logger, now } = this.#context;
    const { client } = await connectToCluster(accessOf(this.#cluster), { signal, logger });
    try {
      const { dbSizeInUse } = await client.status(signal);
      const expectedMs = this.#predict(dbSizeInUse, dbSizeInUse / ESTIMATED_BYTES_PER_KEY);
      const inWindow = windowAt(proof.window, now().getTime()).open;
      if (!inWindow && expectedMs * this.#slowdown > proof.maxStallMs) return undefined;
      const { hash, compactRevision, hashRevision, tookMs } = await client.hashKv(revision, { timeoutMs: proof.timeoutMs, signal });
      this.#slowdown = Math.max(1, tookMs / Math.max(1, expectedMs));
      // Since etcd 3.6, a member can respond with a cached hash of a different revision.
      return hashRevision === undefined || hashRevision === revision ? encodeHash(revision, compactRevision, hash) : undefined;
    } finally {
      client.close();
    }
  }
}

// Detects changes to etcd's users and roles. Passwords cannot be read from etcd, only from a backup.

/** Each query adds an entry to the raft log. */
const POLL_INTERVAL_MS = 60_000;

export class AuthMonitor {
  readonly #access: ClusterAccess;
  readonly #context: { readonly logger: Logger; readonly now: () => Date };
  #polledMs = -Infinity;
  #observed: { readonly revision: bigint; readonly sinceMs: number } | undefined;
  #isUnsupported = false;

  constructor(access: ClusterAccess, context: { readonly logger: Logger; readonly now: () => Date }) {
    this.#access = access;
    this.#context = context;
  }

  /**
   * Queries etcd at most once a minute.
   * @param saved the auth revision that a backup holds
   * @returns a new auth revision that the backup holds, or why a new backup is needed. Never rejects.
   */
  async poll(saved: bigint | undefined, backup: NewestBackup | undefined, signal: AbortSignal): Promise<bigint | BackupNeed | undefined> {
    if (!this.#isUnsupported && performance.now() - this.#polledMs >= POLL_INTERVAL_MS) await this.#fetchAuthRevision(signal);
    if (this.#observed === undefined || this.#observed.revision === saved) return undefined;
    const { revision, sinceMs } = this.#observed;
    // Revision 1 means that there has never been a user.
    if ((saved === undefined && revision <= 1n) || (backup !== undefined && backup.timeMs >= sinceMs)) return revision;
    return { reason: 'users-changed', sinceMs, from: 0n };
  }

  /** Remembered members are queried only after all configured endpoints have failed. */
  async *#findEndpoints(signal: AbortSignal): AsyncGenerator<string> {
    yield* this.#access.endpoints;
    const fallback = await findKnownMembers(this.#access, signal);
    for (const { endpoint } of fallback?.statuses ?? []) yield endpoint;
  }

  async #fetchAuthRevision(signal: AbortSignal): Promise<void> {
    const { logger, now } = this.#context;
    this.#polledMs = performance.now();
    for await (const endpoint of this.#findEndpoints(signal)) {
      try {
        const revision = await withMember(this.#access, endpoint, (client) => client.authRevision(signal));
        if (revision !== this.#observed?.revision) this.#observed = { revision, sinceMs: now().getTime() };
        return;
      } catch (thrown) {
        if (signal.aborted) return;
        const error = asError(thrown);
        logger.debug({ endpoint, error }, 'cannot check whether etcd users have changed');
        // The user lacks the root role, or etcd is older than 3.5.
        this.#isUnsupported =
          error instanceof WardenError && (error.code === 'permission-denied' || /unknown method/.test(upstreamMessage(error)));
        if (this.#isUnsupported) return;
      }
    }
  }
}
