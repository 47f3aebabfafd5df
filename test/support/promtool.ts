/** Replays series through some of the shipped rules. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import { program } from '../../tools/programs.ts';
import { run } from './processes.ts';
import { removeDirectory, temporaryDirectory } from './watchdog.ts';

const RULES = join(import.meta.dirname, '../../deploy/prometheus/etcd-warden.rules.yaml');

/** The values are in promtool notation. */
export type Series = Readonly<Record<string, string>>;

export interface Scenario {
  readonly series: Series;
  /** For each time, the alerts that fire then: a name, and its labels other than `severity`, as in `Name{cluster="a"}`. */
  readonly firing: Readonly<Record<string, readonly string[]>>;
}

interface Replay {
  /** Selects the rules by name, because promtool evaluates each at every step. */
  readonly alerts: RegExp;
  /** The time between two samples, and between two evaluations. */
  readonly interval: string;
}

/** @throws with the output of promtool, unless exactly the expected alerts fire in each scenario */
export async function expectAlerts({ alerts, interval }: Replay, scenarios: Readonly<Record<string, Scenario>>): Promise<void> {
  const { groups } = parse(readFileSync(RULES, 'utf8')) as { groups: { rules: { alert: string }[] }[] };
  const rules = groups.flatMap((group) => group.rules).filter(({ alert }) => alerts.test(alert));
  const tests = Object.entries(scenarios).map(([name, { series, firing }]) => ({
    name,
    interval,
    input_series: Object.entries(series).map(([each, values]) => ({ series: each, values })),
    promql_expr_test: Object.entries(firing).map(([time, expected]) => ({
      // promtool prints the query of a failed test, but not its name.
      expr: `group without (alertstate, severity) (ALERTS{alertstate="firing",scenario!=${JSON.stringify(name)}})`,
      eval_time: time,
      exp_samples: expected.map((alert) => ({ labels: alert.replace(/^(\w+)\{/, '{alertname="$1",'), value: 1 })),
    })),
  }));
  const directory = temporaryDirectory('promtool');
  try {
    writeFileSync(join(directory, 'rules.json'), JSON.stringify({ groups: [{ name: 'rules', rules }] }));
    writeFileSync(join(directory, 'test.json'), JSON.stringify({ rule_files: ['rules.json'], evaluation_interval: interval, tests }));
    await run(program('promtool'), ['test', 'rules', join(directory, 'test.json')], { timeoutMs: 120_000 });
  } finally {
    removeDirectory(directory);
  }
}
