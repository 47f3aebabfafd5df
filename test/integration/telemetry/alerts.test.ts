// @programs prometheus
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { ALERT_GROUPS } from '../../../tools/monitoring/alerts.ts';
import { program } from '../../../tools/programs.ts';
import { ALERT_CASES, EVALUATION_INTERVAL, seriesOf } from '../../support/alert-cases.ts';
import { run } from '../../support/processes.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const RULES = join(import.meta.dirname, '../../../deploy/prometheus/etcd-warden.rules.yaml');
const NAMES = ALERT_GROUPS.flatMap(({ alerts }) => alerts.map(({ name }) => name));

let directory: string;
beforeAll(() => {
  directory = temporaryDirectory('alerts');
});
afterAll(() => removeDirectory(directory));

describe('the alerts, checked by promtool', () => {
  test('are valid Prometheus rules', async () => {
    expect(await run(program('promtool'), ['check', 'rules', RULES])).toContain(`${NAMES.length} rules found`);
  });

  test('each fires where it should and stays quiet where it should not, with two daemons', async () => {
    expect(Object.keys(ALERT_CASES).toSorted()).toEqual(NAMES.toSorted());
    // Each case loads only its own rule, because promtool would otherwise evaluate every rule at every step.
    const { groups } = parse(readFileSync(RULES, 'utf8')) as { groups: { rules: { alert: string }[] }[] };
    const rules = groups.flatMap((group) => group.rules);
    const files = Object.entries(ALERT_CASES).map(([name, { fires, quiet, at = '6h' }]) => {
      const tests = [fires, quiet].map((series, index) => ({
        name: `${name} ${index === 0 ? 'fires' : 'stays quiet'}`,
        interval: '1m',
        input_series: seriesOf(series),
        promql_expr_test: [
          {
            expr: `count by (alertname) (ALERTS{alertname="${name}",alertstate="firing"})`,
            eval_time: at,
            exp_samples: index === 0 ? [{ labels: `{alertname="${name}"}`, value: 1 }] : [],
          },
        ],
      }));
      const rule = join(directory, `${name}.rules.yaml`);
      writeFileSync(rule, stringify({ groups: [{ name, rules: rules.filter(({ alert }) => alert === name) }] }));
      const file = join(directory, `${name}.test.yaml`);
      writeFileSync(file, stringify({ rule_files: [rule], evaluation_interval: EVALUATION_INTERVAL, tests }));
      return file;
    });
    const output = await run(program('promtool'), ['test', 'rules', ...files], { timeoutMs: 240_000 });
    expect(output.match(/SUCCESS/g)).toHaveLength(NAMES.length);
  });
});
