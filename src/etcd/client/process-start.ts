import type { ClusterAccess } from '../types.ts';
import { fetchMetrics, metricsTls, metricsUrl } from './metrics-address.ts';
import { createMetricsParser, type MetricsParser } from './metrics-page.ts';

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
