/** Determines each member's quota with few requests. Since etcd 3.6.6, members report it in their status. */
import type { ClusterConfig } from '../../config/types.ts';
import { asError } from '../../errors.ts';
import type { MemberStatus } from '../../etcd/types.ts';
import { quotaOf } from '../../maintenance/observe/metrics-parser.ts';
import type { Quota } from '../../maintenance/planner/types.ts';
import type { Logger } from '../../telemetry/logger.ts';

/** Reads the metrics endpoint of one member. */
export type ReadQuota = (
  cluster: ClusterConfig,
  endpoint: string,
  signal: AbortSignal,
) => Promise<{ readonly memberId: string | undefined; readonly quotaBytes?: number | undefined }>;

export const readQuotaFromMetrics: ReadQuota = async (cluster, endpoint, signal) => {
  const [{ openMetrics }, { accessOf }] = await Promise.all([
    import('../../maintenance/observe/metrics.ts'),
    import('../../etcd/client/access.ts'),
  ]);
  return openMetrics(accessOf(cluster), cluster.maintenance.metrics).read(endpoint, { signal });
};

/** A quota changes only when its member restarts, and reading the metrics takes several milliseconds. */
const CACHE_TTL_MS = 10 * 60_000;

export class QuotaCache {
  readonly #read: ReadQuota;
  readonly #logger: Logger;
  /** Per member. Failed attempts are cached too, so that unavailable metrics are not requested every minute. */
  readonly #cache = new Map<bigint, { readonly atMs: number; readonly quotaBytes?: number | undefined }>();

  constructor(read: ReadQuota, logger: Logger) {
    this.#read = read;
    this.#logger = logger;
  }

  /**
   * Never rejects.
   * @returns the configured quota, or etcd's default, if the member does not report one
   */
  async fetch(cluster: ClusterConfig, status: MemberStatus, monotonicMs: number, signal: AbortSignal): Promise<Quota> {
    const { endpoint, memberId: id, dbSizeQuota } = status;
    const before = this.#cache.get(id);
    if (dbSizeQuota === undefined && (before === undefined || monotonicMs - before.atMs >= CACHE_TTL_MS)) {
      let quotaBytes = before?.quotaBytes;
      try {
        const found = await this.#read(cluster, endpoint, signal);
        // Behind a load balancer, a different member may have responded.
        if (found.memberId === undefined || found.memberId === id.toString(16)) quotaBytes = found.quotaBytes;
      } catch (error) {
        this.#logger.debug({ endpoint, error: asError(error) }, "cannot read a member's metrics, so its quota is unknown");
      }
      this.#cache.set(id, { atMs: monotonicMs, quotaBytes });
    }
    return quotaOf(status, { quotaBytes: this.#cache.get(id)?.quotaBytes }, cluster.maintenance.quota);
  }
}
