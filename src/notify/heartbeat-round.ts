/** Sends the heartbeats of a command that backs up each of its clusters once. */
import { findHeartbeatPeers } from '../config/heartbeats.ts';
import type { ClusterConfig } from '../config/types.ts';

/** A URL gets one ping, once all its clusters have succeeded. It does not wait for the clusters of other URLs. */
export class HeartbeatRound {
  readonly #pending: Map<string, ClusterConfig>;

  constructor(clusters: readonly ClusterConfig[]) {
    this.#pending = new Map(clusters.map((cluster) => [cluster.name, cluster]));
  }

  /** Never rejects. @returns the error of the ping */
  async reportSuccess(cluster: ClusterConfig, signal: AbortSignal): Promise<Error | undefined> {
    this.#pending.delete(cluster.name);
    const { heartbeatUrl } = cluster.backup;
    if (heartbeatUrl === undefined || findHeartbeatPeers(cluster, this.#pending.values()).length > 0) return undefined;
    const { sendHeartbeat } = await import('./heartbeat.ts');
    return sendHeartbeat(heartbeatUrl, signal);
  }
}
