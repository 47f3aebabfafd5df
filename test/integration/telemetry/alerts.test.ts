// @programs prometheus
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { FindingMetrics } from '../../../src/daemon/status/finding-metrics.ts';
import { hasAlert } from '../../../src/telemetry/findings/types.ts';
import { DAEMON_FINDINGS } from '../../../src/telemetry/findings/daemon.ts';
import { FINDINGS, type FindingCode } from '../../../src/telemetry/findings/findings.ts';
import { createMetrics } from '../../../src/telemetry/metrics.ts';
import { ALERT_GROUPS } from '../../../tools/monitoring/alerts.ts';
import { ALERT_CASES, EVALUATION_INTERVAL, seriesOf } from '../../support/alert-cases.ts';
import { runPromtool } from '../../support/promtool.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const RULES = join(import.meta.dirname, '../../../deploy/prometheus/etcd-warden.rules.yaml');
const NAMES = ALERT_GROUPS.flatMap(({ alerts }) => alerts.map(({ name }) => name));

let directory: string;
beforeAll(() => {
  directory = temporaryDirectory('alerts');
});
afterAll(() => removeDirectory(directory));

/** Returns the series of an active daemon with these findings, whose gauges show no problem. */
async function exportFindings(codes: readonly FindingCode[]): Promise<{ series: string; values: string }[]> {
  const metrics = createMetrics();
  metrics.set('etcd_warden_build_info', { version: '1' }, 1);
  metrics.set('etcd_warden_leader', { cluster: 'prod' }, 1);
  metrics.set('etcd_warden_backup_max_age_seconds', { cluster: 'prod' }, 7200);
  metrics.set('etcd_warden_backup_last_success_timestamp_seconds', { cluster: 'prod', store: '' }, 0);
  new FindingMetrics(metrics).update(new Map(codes.map((code) => [code in DAEMON_FINDINGS ? '' : 'prod', [{ code, measured: '' }]])));
  // Prometheus drops empty labels when it scrapes.
  const text = (await metrics.text()).replaceAll(/\w+="",|,\w+=""/g, '');
  return Array.from(text.matchAll(/^(etcd_warden_\w+\{.*)\} (\S+)$/gm), ([, start, value]) => ({
    series: `${start},instance="a"}`,
    values: `${value}x70`,
  }));
}

// `npm run test:all` evaluates five times as often, and on two releases.
describe('the alerts, checked by promtool', { timeout: 600_000 }, () => {
  test('are valid Prometheus rules', async () => {
    expect(await runPromtool(['check', 'rules', RULES])).toContain(`${NAMES.length} rules found`);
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
    const output = await runPromtool(['test', 'rules', ...files]);
    expect(output.match(/SUCCESS/g)).toHaveLength(NAMES.length);
  });

  test('fire for every reason that makes the active daemon unready, although etcd is not scraped and a standby sees no problem', async () => {
    const reasons = (Object.keys(FINDINGS) as FindingCode[]).filter(
      (code) => FINDINGS[code].unready === true && hasAlert(FINDINGS[code].behavior),
    );
    const alerts = ALERT_GROUPS.flatMap((group) => group.alerts);
    const standby = [
      { series: 'etcd_warden_leader{cluster="prod",instance="b"}', values: '0x70' },
      { series: 'etcd_warden_backup_last_success_timestamp_seconds{cluster="prod",instance="b"}', values: '0+60x70' },
    ];
    const tests = [];
    for (const code of reasons) {
      const names = alerts.flatMap((alert) => ('finding' in alert && alert.finding === code ? alert.name : []));
      const expr = `group(ALERTS{alertname=~"${names.join('|')}",alertstate="firing"})`;
      const firing = { expr, eval_time: '65m', exp_samples: [{ labels: '{}', value: 1 }] };
      tests.push({ name: code, interval: '1m', input_series: [...(await exportFindings([code])), ...standby], promql_expr_test: [firing] });
    }
    const quiet = { expr: 'ALERTS', eval_time: '65m', exp_samples: [] };
    tests.push({ name: 'ready', interval: '1m', input_series: [...(await exportFindings([])), ...standby], promql_expr_test: [quiet] });
    const file = join(directory, 'unready.test.yaml');
    writeFileSync(file, stringify({ rule_files: [RULES], evaluation_interval: EVALUATION_INTERVAL, tests }));
    expect(await runPromtool(['test', 'rules', file])).toContain('SUCCESS');
  });

  test('keep firing while another finding hides their problem from a restarted daemon, and then end', async () => {
    const hidden = [
      ['EtcdWardenNoQuorum', 'no-quorum', 'cluster-unreachable'],
      ['EtcdWardenNoBackup', 'no-backup', 'backups-unknown'],
    ];
    const labels = 'cluster="prod",instance="a"';
    const tests = hidden.map(([name, code, hiding]) => {
      const expr = `group(ALERTS{alertname="${name}",alertstate="firing"})`;
      return {
        name,
        interval: '1m',
        input_series: [
          { series: `etcd_warden_leader{${labels}}`, values: '1x120' },
          { series: `etcd_warden_finding{${labels},code="${code}"}`, values: '1x69 stale' },
          { series: `etcd_warden_finding{${labels},code="${hiding}"}`, values: '_x70 1x30 stale' },
        ],
        promql_expr_test: [
          { expr, eval_time: '95m', exp_samples: [{ labels: '{}', value: 1 }] },
          { expr, eval_time: '105m', exp_samples: [] },
        ],
      };
    });
    const file = join(directory, 'hidden.test.yaml');
    writeFileSync(file, stringify({ rule_files: [RULES], evaluation_interval: '1m', tests }));
    expect(await runPromtool(['test', 'rules', file])).toContain('SUCCESS');
  });

  test('fire for failed removals, although the prune job has succeeded', async () => {
    const prunes = { series: 'etcd_warden_jobs_total{instance="a",verb="prune",outcome="ok"}', values: '0+1x70' };
    const expr = 'group(ALERTS{alertname="EtcdWardenRetentionFails",alertstate="firing"})';
    const caseOf = async (code: FindingCode, expected: readonly object[]): Promise<object> => ({
      name: code,
      interval: '1m',
      input_series: [...(await exportFindings([code])), prunes],
      promql_expr_test: [{ expr, eval_time: '10m', exp_samples: expected }],
    });
    const tests = [await caseOf('retention-failed', [{ labels: '{}', value: 1 }]), await caseOf('lifecycle-conflict', [])];
    const file = join(directory, 'removals.test.yaml');
    writeFileSync(file, stringify({ rule_files: [RULES], evaluation_interval: EVALUATION_INTERVAL, tests }));
    expect(await runPromtool(['test', 'rules', file])).toContain('SUCCESS');
  });

  test('treat a job without any target as a scraping fault only while every cluster freshly reports a quorum', async () => {
    const critical = ['EtcdNoLeader', 'EtcdInsufficientMembers', 'EtcdMemberDown'];
    const names = [...critical, 'EtcdNotScraped'];
    const daemon = (cluster: string, instance: string, quorum: string, leader = '1x40', tick = '0+60x40'): Record<string, string> => ({
      [`etcd_warden_etcd_quorum{cluster="${cluster}",instance="${instance}"}`]: quorum,
      [`etcd_warden_leader{cluster="${cluster}",instance="${instance}"}`]: leader,
      [`etcd_warden_scheduler_last_tick_timestamp_seconds{instance="${instance}"}`]: tick,
    });
    const healthy = daemon('prod', 'a', '1x40');
    const leaderless = { 'up{job="etcd",instance="m1"}': '1x40', 'etcd_server_has_leader{job="etcd",instance="m1"}': '0x40' };
    const cases: Record<string, readonly [Record<string, string>, readonly string[]]> = {
      'a quorum': [healthy, ['EtcdNotScraped']],
      'a standby that is cut off': [{ ...healthy, ...daemon('prod', 'b', '0x40', '0x40') }, ['EtcdNotScraped']],
      'no daemon': [{}, critical],
      'no quorum': [{ ...daemon('prod', 'a', '0x40'), ...daemon('prod', 'b', '1x40', '0x40') }, critical],
      'a hung daemon': [daemon('prod', 'a', '1x40', '1x40', '0x40'), critical],
      'another cluster without a quorum': [{ ...healthy, ...daemon('other', 'b', '0x40') }, critical],
      'another cluster whose daemon is gone': [{ ...healthy, ...daemon('other', 'b', '1x5', '1x5', '0+60x5') }, critical],
      'a member without a leader': [{ ...healthy, ...leaderless }, critical],
    };
    const down = Object.fromEntries(['m1', 'm2', 'm3'].map((instance) => [`up{job="etcd",instance="${instance}"}`, '0x40']));
    const tests = Object.entries(cases).map(([name, [series, firing]]) => ({
      name,
      interval: '1m',
      input_series: Object.entries({ ...down, ...series }).map(([each, values]) => ({ series: each, values })),
      promql_expr_test: names.map((alert) => ({
        expr: `group(ALERTS{alertname="${alert}",alertstate="firing"})`,
        eval_time: '35m',
        exp_samples: firing.includes(alert) ? [{ labels: '{}', value: 1 }] : [],
      })),
    }));
    const file = join(directory, 'scraping.test.yaml');
    writeFileSync(file, stringify({ rule_files: [RULES], evaluation_interval: EVALUATION_INTERVAL, tests }));
    expect(await runPromtool(['test', 'rules', file])).toContain('SUCCESS');
  });
});
