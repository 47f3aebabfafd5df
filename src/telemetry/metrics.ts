/** The Prometheus metrics registry of a process. */
import { Counter, Gauge, Histogram, Registry } from '@prometheus-io/client';
import { ERRORS, WardenError, type ErrorCode } from '../errors.ts';
import { METRICS, type MetricDefinition, type MetricName } from './metric-table.ts';

type Labels<N extends MetricName> = (typeof METRICS)[N]['labels'] extends readonly []
  ? Readonly<Record<string, never>>
  : Readonly<Partial<Record<(typeof METRICS)[N]['labels'][number], string>>>;
type NamesOf<T extends MetricDefinition['type']> = { [N in MetricName]: (typeof METRICS)[N]['type'] extends T ? N : never }[MetricName];

export interface Metrics {
  set<N extends NamesOf<'gauge'>>(name: N, labels: Labels<N>, value: number): void;
  add<N extends NamesOf<'counter'>>(name: N, labels: Labels<N>, by?: number): void;
  observe<N extends NamesOf<'histogram'>>(name: N, labels: Labels<N>, value: number): void;
  /** Removes one series, so that a stale value does not look current. */
  remove<N extends MetricName>(name: N, labels: Labels<N>): void;
  /** Removes the series of a cluster that a reload dropped: all of them, or those of the matching metrics. */
  forgetCluster(cluster: string, names?: RegExp): void;
  forgetStore(cluster: string, store: string): void;
  text(): Promise<string>;
  readonly contentType: string;
}

export function createMetrics(): Metrics {
  const registry = new Registry();
  const all = new Map<string, Gauge<string> | Counter<string> | Histogram<string>>();
  /** The labels of every series of a cluster, by metric. */
  const series = new Map<string, Map<string, Record<string, string>>>();
  for (const [name, { type, help, labels, buckets = [] }] of Object.entries<MetricDefinition>(METRICS)) {
    const common = { name, help, labelNames: labels, registers: [registry] };
    all.set(
      name,
      type === 'gauge' ? new Gauge(common) : type === 'counter' ? new Counter(common) : new Histogram({ ...common, buckets: [...buckets] }),
    );
    series.set(name, new Map());
  }
  const gauge = (name: NamesOf<'gauge'>): Gauge<string> => all.get(name) as Gauge<string>;
  const counter = (name: NamesOf<'counter'>): Counter<string> => all.get(name) as Counter<string>;

  function trackSeries(name: string, labels: object): Record<string, string> {
    const plain = { ...labels } as Record<string, string>;
    if ('cluster' in plain) series.get(name)!.set(JSON.stringify(plain), plain);
    return plain;
  }

  function drop(name: string, labels: Record<string, string>): void {
    all.get(name)!.remove(labels);
    series.get(name)!.delete(JSON.stringify(labels));
  }

  let cpuSeconds = 0;
  function measureProcess(): void {
    const { user, system } = process.cpuUsage();
    const total = (user + system) / 1e6;
    counter('process_cpu_seconds_total').inc(Math.max(0, total - cpuSeconds));
    cpuSeconds = total;
    gauge('process_resident_memory_bytes').set(process.memoryUsage.rss());
  }
  gauge('process_start_time_seconds').set(Math.round(Date.now() / 1000 - process.uptime()));

  return {
    set: (name, labels, value) => gauge(name).set(trackSeries(name, labels), value),
    add: (name, labels, by = 1) => counter(name).inc(trackSeries(name, labels), by),
    observe: (name, labels, value) => (all.get(name) as Histogram<string>).observe(trackSeries(name, labels), value),
    remove: (name, labels) => drop(name, { ...labels } as Record<string, string>),
    forgetCluster(cluster, names) {
      for (const [name, known] of series) {
        if (names?.test(name) === false) continue;
        for (const labels of known.values()) if (labels['cluster'] === cluster) drop(name, labels);
      }
    },
    forgetStore(cluster, store) {
      for (const [name, known] of series)
        for (const labels of known.values()) if (labels['cluster'] === cluster && labels['store'] === store) drop(name, labels);
    },
    async text() {
      measureProcess();
      return registry.metrics();
    },
    contentType: registry.contentType,
  };
}

export function codeLabel(error: unknown): ErrorCode {
  const code = error instanceof WardenError ? error.code : (error as { code?: unknown } | undefined)?.code;
  return typeof code === 'string' && Object.hasOwn(ERRORS, code) ? (code as ErrorCode) : 'failed';
}
