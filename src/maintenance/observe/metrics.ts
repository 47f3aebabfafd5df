/** Reads one member's /metrics from its client address or from `maintenance.metricsUrl`. */
import { status as Code } from '@grpc/grpc-js';
import type { MaintenanceConfig } from '../../config/types.ts';
import { asError, WardenError } from '../../errors.ts';
import { explainCall } from '../../etcd/client/call-errors.ts';
import { fetchMetrics, metricsTls, metricsUrl } from '../../etcd/client/member-metrics.ts';
import type { MetricsPage, MetricsParser } from '../../etcd/client/metrics-page.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { abortAfter, isTimeUp } from '../../util/timeouts.ts';
import { metricsParser, type MetricsReading } from './metrics-parser.ts';
import { maskQuery } from '../../util/net/mask-query.ts';

const TIMEOUT_MS = 5_000;

interface MetricsOptions {
  readonly signal?: AbortSignal | undefined;
  /** The timeout for the whole response; 5 s by default. */
  readonly timeoutMs?: number | undefined;
  /**
   * Metrics of any other member are rejected. `isSilent`: the member has already missed one deadline, so only the
   * request timeout applies.
   */
  readonly member?: { readonly id: string; readonly isSilent: boolean };
}

export interface MetricsReader {
  /**
   * @param endpoint the member's client address, as normalized by `parseEndpoint`
   * @throws WardenError `unreachable`, `timeout`, `tls-failed`, `etcd-failed` for a response without etcd metrics,
   *   `config-invalid`
   */
  read(endpoint: string, options?: MetricsOptions): Promise<MetricsReading>;
}

export interface PageReader {
  /** Like `MetricsReader.read`, but for other series. */
  read<T extends { readonly memberId?: string | undefined }>(
    endpoint: string,
    createParser: () => MetricsParser<T>,
    options?: MetricsOptions,
  ): Promise<MetricsPage<T>>;
}

export function openMetrics(access: ClusterAccess, config: MaintenanceConfig['metrics']): MetricsReader {
  const pages = openPages(access, config);
  return { read: async (endpoint, options) => (await pages.read(endpoint, metricsParser, options)).content };
}

export function openPages(access: ClusterAccess, config: MaintenanceConfig['metrics']): PageReader {
  const tls = metricsTls(access, config);
  return {
    async read(
      endpoint,
      createParser,
      { signal, member, timeoutMs = member?.isSilent === true ? access.requestTimeoutMs : TIMEOUT_MS } = {},
    ) {
      const url = metricsUrl(endpoint, config.url);
      const limited = abortAfter(timeoutMs, signal);
      try {
        const page = await fetchMetrics(url, tls, createParser, limited);
        const { memberId } = page.content;
        // The address may be a load balancer, or `maintenance.metricsUrl` may lack {host}.
        if (member !== undefined && memberId !== undefined && memberId !== member.id)
          throw new WardenError('etcd-failed', `this address serves the metrics of a different member, ${memberId}`);
        return page;
      } catch (error) {
        throw explain(error, url, { signal, timeoutMs }, limited);
      }
    },
  };
}

function explain(thrown: unknown, url: URL, { signal, timeoutMs }: MetricsOptions, limited: AbortSignal): WardenError {
  if (thrown instanceof WardenError) return thrown;
  const call = { endpoint: url.origin, method: `GET ${url.pathname}`, user: undefined, signal };
  if (isTimeUp(limited) && !signal?.aborted)
    return new WardenError('timeout', `${maskQuery(url.href)} did not respond within ${timeoutMs} ms`, { cause: thrown });
  // Wrap it as a gRPC error, so that refused connections get the same messages as everywhere else.
  const error = asError(thrown);
  const refused = Object.assign(new Error(error.message, { cause: error }), { code: Code.UNAVAILABLE, details: error.message });
  return explainCall(refused, { ...call, deadlineMs: undefined });
}
