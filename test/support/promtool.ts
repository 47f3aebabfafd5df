/** Replays series through some of the shipped rules. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import { prometheusProgram, prometheusReleasesUnderTest } from '../../tools/programs.ts';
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
  /** The default is the shipped rule file. */
  readonly groups?: readonly RuleGroup[];
}

export interface RuleGroup {
  readonly rules: readonly { readonly alert: string }[];
}

interface RuleTest {
  readonly name: string;
  readonly series: Series;
  /** These are entries of `promql_expr_test`. */
  readonly queries: readonly object[];
}

/**
 * Runs promtool of each release under test.
 * @returns the output of the last one
 * @throws if one of them fails
 */
export async function runPromtool(args: readonly string[]): Promise<string> {
  let output = '';
  for (const release of prometheusReleasesUnderTest())
    output = await run(prometheusProgram('promtool', release), args, { timeoutMs: 240_000 });
  return output;
}

/** @throws with the output of promtool, unless exactly the expected alerts fire in each scenario */
export async function expectAlerts(replay: Replay, scenarios: Readonly<Record<string, Scenario>>): Promise<void> {
  const { alerts, interval, groups = readShippedGroups() } = replay;
  const rules = groups.flatMap((group) => group.rules).filter(({ alert }) => alerts.test(alert));
  const tests = Object.entries(scenarios).map(([name, { series, firing }]) => ({
    name,
    series,
    queries: Object.entries(firing).map(([time, expected]) => ({
      // promtool prints the query of a failed test, but not its name.
      expr: `group without (alertstate, severity) (ALERTS{alertstate="firing",scenario!=${JSON.stringify(name)}})`,
      eval_time: time,
      exp_samples: expected.map((alert) => ({ labels: alert.replace(/^(\w+)\{/, '{alertname="$1",'), value: 1 })),
    })),
  }));
  await testRules(rules, interval, tests);
}

function readShippedGroups(): RuleGroup[] {
  return (parse(readFileSync(RULES, 'utf8')) as { groups: RuleGroup[] }).groups;
}

/** @throws with the output of promtool, unless each query has its expected result */
export async function testRules(rules: readonly object[], interval: string, cases: readonly RuleTest[]): Promise<void> {
  const tests = cases.map(({ name, series, queries }) => ({
    name,
    interval,
    input_series: Object.entries(series).map(([each, values]) => ({ series: each, values })),
    promql_expr_test: queries,
  }));
  const directory = temporaryDirectory('promtool');
  try {
    writeFileSync(join(directory, 'rules.json'), JSON.stringify({ groups: [{ name: 'rules', rules }] }));
    writeFileSync(join(directory, 'test.json'), JSON.stringify({ rule_files: ['rules.json'], evaluation_interval: interval, tests }));
    await runPromtool(['test', 'rules', join(directory, 'test.json')]);
  } finally {
    removeDirectory(directory);
  }
}
