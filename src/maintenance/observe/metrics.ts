/** Reads one member's /metrics from its client address or from `maintenance.metricsUrl`. */
import { status as Code } from '@grpc/grpc-js';
import { isIPv6 } from 'node:net';
import type { MaintenanceConfig } from '../../config/types.ts';
import { asError, WardenError } from '../../errors.ts';
import { explainCall } from '../../etcd/client/call-errors.ts';
import { credentialsOf } from '../../etcd/client/credentials.ts';
import { parseEndpoint } from '../../etcd/transport/endpoint.ts';
import { type MetricsPage, type MetricsParser, fetchMetricsPage } from '../../etcd/client/metrics-page.ts';
import { TlsMaterial } from '../../etcd/transport/tls.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { metricsParser, type MetricsReading } from './metrics-parser.ts';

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
    parser: MetricsParser<T>,
    options?: MetricsOptions,
  ): Promise<MetricsPage<T>>;
}

/**
 * @param template `{host}` stands for the member's host. If undefined, the client address is used.
 * @throws WardenError `config-invalid`
 */
export function metricsUrl(endpoint: string, template: string | undefined): URL {
  const { url, host } = parseEndpoint(endpoint, false);
  if (template === undefined) return new URL(`${url}/metrics`);
  const text = template.replaceAll('{host}', isIPv6(host) ? `[${host}]` : host);
  const parsed = URL.canParse(text) ? new URL(text) : undefined;
  // The URL appears in errors and logs, so it must not contain credentials.
  if (parsed !== undefined && (parsed.username !== '' || parsed.password !== ''))
    throw new WardenError('config-invalid', `maintenance.metricsUrl contains a user or password for ${parsed.host}`, {
      hint: "remove the credentials: etcd's metrics endpoint needs none. To restrict access, use a client certificate (`maintenance.metricsCertFile`)",
    });
  if (parsed?.protocol === 'http:' || parsed?.protocol === 'https:') return parsed;
  throw new WardenError('config-invalid', `maintenance.metricsUrl expands to ${JSON.stringify(text)}, which is not an http or https URL`, {
    hint: "for example 'http://{host}:2381/metrics'",
  });
}

export function openMetrics(access: ClusterAccess, config: MaintenanceConfig['metrics']): MetricsReader {
  const pages = openPages(access, config);
  return { read: async (endpoint, options) => (await pages.read(endpoint, metricsParser(), options)).content };
}

/** Unless the metrics endpoint has its own certificates, those of the client address are used. */
export function openPages(access: ClusterAccess, { url: template, ...files }: MaintenanceConfig['metrics']): PageReader {
  const given = Object.fromEntries(Object.entries(files).filter(([, path]) => path !== undefined));
  const tls = Object.keys(given).length === 0 ? credentialsOf(access).tls : new TlsMaterial({ ...access.tls, ...given });
  return {
    async read(endpoint, parser, { signal, member, timeoutMs = member?.isSilent === true ? access.requestTimeoutMs : TIMEOUT_MS } = {}) {
      const url = metricsUrl(endpoint, template);
      const deadline = AbortSignal.timeout(timeoutMs);
      const stop = signal === undefined ? deadline : AbortSignal.any([signal, deadline]);
      try {
        const page = await fetchMetricsPage(url, tls, parser, stop);
        const { memberId } = page.content;
        // The address may be a load balancer, or `maintenance.metricsUrl` may lack {host}.
        if (member !== undefined && memberId !== undefined && memberId !== member.id)
          throw new WardenError('etcd-failed', `this address serves the metrics of a different member, ${memberId}`);
        return page;
      } catch (error) {
        throw explain(error, url, { signal, timeoutMs }, deadline);
      }
    },
  };
}

function explain(thrown: unknown, url: URL, { signal, timeoutMs }: MetricsOptions, deadline: AbortSignal): WardenError {
  if (thrown instanceof WardenError) return thrown;
  const call = { endpoint: url.origin, method: `GET ${url.pathname}`, user: undefined, signal };
  if (deadline.aborted && !signal?.aborted)
    return new WardenError('timeout', `${url.href} did not respond within ${timeoutMs} ms`, { cause: thrown });
  // Wrap it as a gRPC error, so that refused connections get the same messages as everywhere else.
  const error = asError(thrown);
  const refused = Object.assign(new Error(error.message, { cause: error }), { code: Code.UNAVAILABLE, details: error.message });
  return explainCall(refused, { ...call, deadlineMs: undefined });
}
