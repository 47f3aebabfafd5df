import type { ClusterAccess } from '../types.ts';
import { metricsTls, metricsUrl } from './metrics-address.ts';
import { createMetricsParser, fetchMetricsPage } from './metrics-page.ts';

interface ProcessStart {
  /** In Unix milliseconds, by the member's clock. */
  readonly startedMs: number;
  /** The `Date` header of the response. */
  readonly date: string | undefined;
}

/** Reads when a member's process started. Returns undefined if its metrics cannot be read. */
export async function fetchProcessStart(access: ClusterAccess, endpoint: string, signal: AbortSignal): Promise<ProcessStart | undefined> {
  let startedSeconds: number | undefined;
  const parser = createMetricsParser({
    wanted: /^process_start_time_seconds /,
    series: (_name, _labels, value) => void (startedSeconds = value),
    end: () => startedSeconds,
  });
  try {
    const { metrics = {} } = access;
    const { content, date } = await fetchMetricsPage(metricsUrl(endpoint, metrics.url), metricsTls(access, metrics), parser, signal);
    return { startedMs: Math.round(content * 1000), date };
  } catch {
    return undefined;
  }
}
