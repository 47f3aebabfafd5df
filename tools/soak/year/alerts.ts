/**
 * Evaluates alert rules on recorded metrics with promtool. The recorded hours are joined without the skipped ones.
 * Each scrape holds for its hour, and its timestamps move with it.
 */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { prometheusProgram, type PrometheusRelease } from '../../programs.ts';
import { MINUTE_MS } from './clock.ts';
import type { Scrape, Signal } from './types.ts';

interface ScrapedHour {
  readonly hourMs: number;
  readonly scrape: Scrape;
}

interface AlertSample {
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

const STEP_SECONDS = 600;
const STEPS_PER_HOUR = 3600 / STEP_SECONDS;
/** The scheduler sets this every few seconds. */
export const LAST_TICK = 'etcd_warden_scheduler_last_tick_timestamp_seconds';

/** @returns the alerts that fire in each hour */
export function evaluateAlerts(rules: string, hours: readonly ScrapedHour[], directory: string): Signal[][] {
  const recorded = new Set(hours.flatMap(({ scrape }) => [...scrape.keys()]));
  const used = [...recorded].filter((series) => rules.includes(metricOf(series)));
  const test = {
    interval: `${STEP_SECONDS}s`,
    input_series: used.map((series) => ({ series, values: hours.map((hour, index) => valuesOf(series, hour, index)).join(' ') })),
    // The value of each sample is the index of its hour.
    promql_expr_test: hours.map((_, index) => ({
      expr: `${index} * max by (alertname) (max_over_time(ALERTS{alertstate="firing"}[55m]))`,
      eval_time: `${(index + 1) * 3600 - STEP_SECONDS}s`,
      exp_samples: [],
    })),
  };
  const alerts = hours.map((): Signal[] => []);
  for (const { labels, value } of queryRules(rules, test, directory))
    alerts[value]!.push({ kind: 'alert', name: labels['alertname']!, detail: '' });
  return alerts;
}

/**
 * Returns the samples that the queries of a rule test yield. Each query must expect none, because promtool prints only
 * what it did not expect.
 */
export function queryRules(
  rules: string,
  test: { readonly interval: string },
  directory: string,
  release: PrometheusRelease = 'prometheus',
): AlertSample[] {
  const testFile = join(directory, 'alerts.yaml');
  writeFileSync(join(directory, 'rules.yaml'), rules);
  writeFileSync(testFile, JSON.stringify({ rule_files: ['rules.yaml'], evaluation_interval: test.interval, tests: [test] }));

  const { status, stdout, stderr } = spawnSync(prometheusProgram('promtool', release), ['test', 'rules', testFile], {
    encoding: 'utf8',
    timeout: 10 * MINUTE_MS,
  });
  const output = stdout + stderr;
  const samples = [...output.matchAll(/\{(alertname="\w+"[^}]*)\} ([\d.E+]+)/g)];
  if (status !== 0 && samples.length === 0) throw new Error(`promtool failed: ${output}`);
  return samples.map(([, labels = '', value]) => ({ labels: parseLabels(labels), value: Number(value) }));
}

function parseLabels(text: string): Record<string, string> {
  return Object.fromEntries([...text.matchAll(/(\w+)="([^"]*)"/g)].map(([, name = '', value = '']) => [name, value]));
}

export function isTimestamp(metric: string): boolean {
  return /(_timestamp_seconds|_time|_time_seconds)$/.test(metric);
}

export function metricOf(series: string): string {
  return series.slice(0, series.indexOf('{'));
}

function valuesOf(series: string, { hourMs, scrape }: ScrapedHour, index: number): string {
  const value = scrape.get(series);
  if (value === undefined) return `_x${STEPS_PER_HOUR}`;
  const metric = metricOf(series);
  const moved = isTimestamp(metric) ? Math.round(value - hourMs / 1000) + index * 3600 : value;
  return `${moved}+${metric === LAST_TICK ? STEP_SECONDS : 0}x${STEPS_PER_HOUR - 1}`;
}
