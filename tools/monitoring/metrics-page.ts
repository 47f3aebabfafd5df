/** Writes docs/reference/metrics.md. */
import { METRICS, type MetricDefinition } from '../../src/telemetry/metric-table.ts';

const HEADER = `# Metrics

\`GET /metrics\` on \`http.listen\` (127.0.0.1:9378) returns metrics in the Prometheus text format. Dashboards can [rely on](compatibility.md#programs-keep-working) the names and labels. Ready-made [alerts](alerts.md) use these metrics.

<!-- Generated from src/telemetry/metric-table.ts by \`npm run generate\`. -->

| metric | type | labels | meaning |
|---|---|---|---|
`;

export function metricsMarkdown(): string {
  const rows = Object.entries<MetricDefinition>(METRICS).map(([name, { type, help, labels, buckets, values }]) => {
    const extra = [buckets === undefined ? undefined : `Buckets: ${buckets.join(', ')}.`, values === undefined ? undefined : `(${values})`];
    return `| \`${name}\` | ${type} | ${labels.map((label) => `\`${label}\``).join(', ')} | ${[help, ...extra].filter((part) => part !== undefined).join(' ')} |`;
  });
  return `${HEADER}${rows.join('\n')}\n`;
}
