/**
 * Periodically requests the hash of a member's data (HashKV) and records the response. A point-in-time restore can then
 * prove that it built the same data. HashKV blocks writes on the member, so the `proof` limits apply, and the cluster
 * lock keeps other work out.
 */
import { windowAt } from '../../config/time-window.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { withClusterLock } from '../../etcd/coordination/cluster-lock.ts';
import { openCoordination } from '../../etcd/coordination/coordination.ts';
import { encodeHash } from '../segments/frames.ts';
import { connectToCluster } from './start-inputs.ts';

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
