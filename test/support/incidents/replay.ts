/** Replays recorded scrapes through the shipped rules. Each scrape holds until the next one. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { PrometheusRelease } from '../../../tools/programs.ts';
import { isTimestamp, LAST_TICK, metricOf, queryRules } from '../../../tools/soak/year/alerts.ts';
import { START_MS } from '../../../tools/soak/year/clock.ts';
import { removeDirectory, temporaryDirectory } from '../watchdog.ts';
import type { TimedScrape } from './recorder.ts';
import type { Labels } from './routing.ts';

const RULES = join(import.meta.dirname, '../../../deploy/prometheus/etcd-warden.rules.yaml');
/** A longer recording, which no incident has, is evaluated less often than every minute. */
const MAX_EVALUATIONS = 400;

export interface FiringAlert {
  readonly name: string;
  readonly severity: string;
  /** The cluster, or else the instance or the job. Empty if the alert has none of them. */
  readonly subject: string;
  readonly minute: number;
  readonly labels: Labels;
}

export function replay(scrapes: readonly TimedScrape[], release: PrometheusRelease): FiringAlert[] {
  const rules = readFileSync(RULES, 'utf8');
  const first = scrapes[0]!.minute;
  const length = scrapes.at(-1)!.minute - first;
  const interval = Math.ceil(length / MAX_EVALUATIONS);
  const minutes = Array.from({ length: Math.floor(length / interval) + 1 }, (_, index) => first + index * interval);

  const recorded = new Set(scrapes.flatMap(({ scrape }) => [...scrape.keys()]));
  const used = [...recorded].filter((series) => rules.includes(metricOf(series)));
  const test = {
    interval: `${interval}m`,
    input_series: used.map((series) => ({ series, values: valuesOf(series, minutes, scrapes) })),
    // The value of each sample is its minute.
    promql_expr_test: minutes.map((minute) => ({
      expr: `${minute} * max without (alertstate) (ALERTS{alertstate="firing"})`,
      eval_time: `${minute - first}m`,
      exp_samples: [],
    })),
  };
  const directory = temporaryDirectory('replay');
  try {
    return queryRules(rules, test, directory, release).map(({ labels, value }) => ({
      name: labels['alertname']!,
      severity: labels['severity']!,
      subject: labels['cluster'] ?? labels['instance'] ?? labels['job'] ?? '',
      minute: value,
      labels,
    }));
  } finally {
    removeDirectory(directory);
  }
}

/** The clock of promtool starts at 0, with the first of the minutes. */
function valuesOf(series: string, minutes: readonly number[], scrapes: readonly TimedScrape[]): string {
  const metric = metricOf(series);
  const zeroSeconds = START_MS / 1000 + minutes[0]! * 60;
  const values = minutes.map((minute) => {
    const held = scrapes.findLast((each) => each.minute <= minute)!;
    const value = held.scrape.get(series);
    if (value === undefined) return 'stale';
    const tickedSeconds = metric === LAST_TICK ? (minute - held.minute) * 60 : 0;
    return isTimestamp(metric) ? Math.round(value - zeroSeconds) + tickedSeconds : value;
  });
  return values.join(' ');
}
