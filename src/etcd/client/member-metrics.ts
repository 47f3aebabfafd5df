/** Where and how a member's /metrics are read, and what they say about the start of its process. */
import { isIPv6 } from '../../config/formats/endpoint.ts';
import { WardenError } from '../../errors.ts';
import { maskQuery } from '../../util/net/mask-query.ts';
import { parseEndpoint } from '../transport/endpoint.ts';
import { TlsMaterial } from '../transport/tls.ts';
import type { ClusterAccess, MetricsAccess } from '../types.ts';
import { credentialsOf } from './credentials.ts';
import { createMetricsParser, fetchMetricsPage, type MetricsPage, type MetricsParser } from './metrics-page.ts';

/**
 * Fetches the metrics at a URL. One without a path, as in etcd's --listen-metrics-urls, is tried as it is, because a
 * proxy may serve them there, and then with `/metrics`.
 */
export async function fetchMetrics<T>(
  url: URL,
  tls: TlsMaterial,
  createParser: () => MetricsParser<T>,
  signal: AbortSignal,
): Promise<MetricsPage<T>> {
  try {
    return await fetchMetricsPage(url, tls, createParser(), signal);
  } catch (error) {
    const hasResponded = error instanceof WardenError && error.code === 'etcd-failed';
    if (!hasResponded || url.pathname !== '/') throw error;
    return fetchMetricsPage(new URL(`/metrics${url.search}`, url), tls, createParser(), signal);
  }
}

/** @param whose the members whose metrics were needed */
export function metricsUrlFailureText(template: string, whose: string, reason: string): string {
  return `maintenance.metricsUrl (${maskQuery(template)}) does not work for ${whose}: ${reason}`;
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
  const shown = JSON.stringify(maskQuery(text));
  throw new WardenError('config-invalid', `maintenance.metricsUrl expands to ${shown}, which is not an http or https URL`, {
    hint: "for example 'http://{host}:2381/metrics'",
  });
}

/** Unless the metrics endpoint has its own certificates, those of the client address are used. */
export function metricsTls(access: ClusterAccess, { caFile, certFile, keyFile }: MetricsAccess): TlsMaterial {
  const given = Object.fromEntries(Object.entries({ caFile, certFile, keyFile }).filter(([, path]) => path !== undefined));
  return Object.keys(given).length === 0 ? credentialsOf(access).tls : new TlsMaterial({ ...access.tls, ...given });
}

interface ProcessStart {
  /** In Unix milliseconds, by the member's clock. */
  readonly startedMs: number;
  /** The `Date` header of the response. */
  readonly date: string | undefined;
}

/** Reads when a member's process started. Returns undefined if its metrics cannot be read. */
export async function fetchProcessStart(access: ClusterAccess, endpoint: string, signal: AbortSignal): Promise<ProcessStart | undefined> {
  try {
    const { metrics = {} } = access;
    const { content, date } = await fetchMetrics(metricsUrl(endpoint, metrics.url), metricsTls(access, metrics), startParser, signal);
    return { startedMs: Math.round(content * 1000), date };
  } catch {
    return undefined;
  }
}

function startParser(): MetricsParser<number> {
  let startedSeconds: number | undefined;
  return createMetricsParser({
    wanted: /^process_start_time_seconds /,
    series: (_name, _labels, value) => void (startedSeconds = value),
    end: () => startedSeconds,
  });
}
