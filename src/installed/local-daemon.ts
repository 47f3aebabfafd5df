/** Asks the daemon of this host or pod what it has loaded. */
import type { Config } from '../config/types.ts';
import { createMetricsParser, fetchMetricsPage, type MetricsParser } from '../etcd/client/metrics-page.ts';
import { TlsMaterial } from '../etcd/transport/tls.ts';
import { localUrlOf } from '../http/address.ts';
import { abortAfter } from '../util/timeouts.ts';

const TIMEOUT_MS = 5_000;

export interface LocalDaemon {
  readonly clusters: ReadonlySet<string>;
  readonly receivers: ReadonlySet<string>;
  readonly configLoadedMs: number;
}

/** @returns undefined if no daemon responds at `http.listen`, or if it serves other clusters */
export async function fetchLocalDaemon({ http, clusters }: Config, signal: AbortSignal): Promise<LocalDaemon | undefined> {
  if (http.listen === undefined) return undefined;
  try {
    const url = new URL(localUrlOf(http.listen, '/metrics'));
    const { content } = await fetchMetricsPage(url, new TlsMaterial({}), daemonParser(), abortAfter(TIMEOUT_MS, signal));
    const names = Object.keys(clusters);
    const isOurs = names.length === 0 || names.some((name) => content.clusters.has(name));
    return isOurs ? content : undefined;
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}

function daemonParser(): MetricsParser<LocalDaemon> {
  const clusters = new Set<string>();
  const receivers = new Set<string>();
  let configLoadedMs: number | undefined;
  return createMetricsParser({
    wanted: /^etcd_warden_/,
    series(name, labels, value) {
      const cluster = /\bcluster="([^"]+)"/.exec(labels)?.[1];
      const receiver = /\breceiver="([^"]+)"/.exec(labels)?.[1];
      if (cluster !== undefined) clusters.add(cluster);
      if (receiver !== undefined) receivers.add(receiver);
      if (name === 'etcd_warden_config_loaded_timestamp_seconds') configLoadedMs = value * 1000;
    },
    end: () => (configLoadedMs === undefined ? undefined : { clusters, receivers, configLoadedMs }),
  });
}
