// @programs prometheus
/** Operators copy the rules before or after they upgrade, so today's rules must work on the metrics of 1.8.0. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type PrometheusRelease, prometheusReleasesUnderTest } from '../../../tools/programs.ts';
import { isTimestamp, metricOf, queryRules } from '../../../tools/soak/year/alerts.ts';
import { samplesOf } from '../../../tools/soak/year/signals.ts';
import type { Series } from '../../support/promtool.ts';
import { readFromCommit, RELEASE_1_8 } from '../../support/releases.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const ROOT = join(import.meta.dirname, '../../..');
const RULES = 'deploy/prometheus/etcd-warden.rules.yaml';
const STEP_SECONDS = 600;
/** Longer than an alert waits, except for those that wait a day. */
const STEPS = 13;

let oldRules: string;
let directory: string;
beforeAll(async () => {
  oldRules = await readFromCommit(RELEASE_1_8, RULES);
  directory = temporaryDirectory('alerts-beside');
});
afterAll(() => removeDirectory(directory));

/**
 * Returns the series of a target that stays in a recorded state, so its timestamps move with the clock.
 * @param stops the target is down after its third scrape
 */
function recorded(name: string, cluster: string, { stops = false } = {}): Series {
  const text = readFileSync(join(ROOT, 'test/fixtures/metrics-1.8.0', `${name}.prom`), 'utf8');
  const scrapedSeconds = Number(/^# scraped at (\d+)/.exec(text)![1]);
  const job = name.startsWith('timer') ? 'node' : 'etcd-warden';
  const exposition = `${text}\nup 1`.replaceAll('cluster="main"', `cluster="${cluster}"`);
  const series = samplesOf(exposition, `${cluster}/${name}`).map(([each, value]) => {
    const metric = metricOf(each);
    const start = isTimestamp(metric) ? `${Math.round(value - scrapedSeconds)}+${STEP_SECONDS}` : `${value}+0`;
    const afterStop = metric === 'up' ? `0x${STEPS}` : 'stale';
    return [each.replace('{', `{job="${job}",`), stops ? `${start}x2 ${afterStop}` : `${start}x${STEPS}`];
  });
  return Object.fromEntries(series);
}

/** Returns each alert that fires at the end, after its cluster or instance. */
function firing(rules: string, series: Series, release: PrometheusRelease): string[] {
  const used = Object.entries(series).filter(([each]) => rules.includes(metricOf(each)));
  const expr = 'group by (alertname, cluster, instance) (ALERTS{alertstate="firing"})';
  const replay = {
    interval: `${STEP_SECONDS}s`,
    input_series: used.map(([each, values]) => ({ series: each, values })),
    promql_expr_test: [{ expr, eval_time: `${STEPS * STEP_SECONDS}s`, exp_samples: [] }],
  };
  const alerts = queryRules(rules, replay, directory, release);
  return alerts.map(({ labels: { cluster, instance, alertname } }) => `${cluster ?? instance ?? 'all'}: ${alertname}`).toSorted();
}

function compareRules(release: PrometheusRelease, ...targets: readonly Series[]): Record<'kept' | 'lost' | 'added', string[]> {
  const series: Series = Object.assign({}, ...targets);
  const before = firing(oldRules, series, release);
  const now = firing(readFileSync(join(ROOT, RULES), 'utf8'), series, release);
  return {
    kept: before.filter((alert) => now.includes(alert)),
    lost: before.filter((alert) => !now.includes(alert)),
    added: now.filter((alert) => !before.includes(alert)),
  };
}

describe.for(prometheusReleasesUnderTest())('with %s', (release) => {
  test('healthy daemons and timers of 1.8.0 fire nothing, and their faults fire at least what they did', () => {
    const pairs = ['healthy', 'store-fails', 'member-lost', 'no-space'].flatMap((state) => [
      recorded(`active-${state}`, state),
      recorded(`standby-${state}`, state),
    ]);
    const alone = ['active-etcd-down', 'active-emptied', 'timer-healthy', 'timer-store-fails', 'timer-backups-fail'];
    expect(compareRules(release, ...pairs, ...alone.map((name) => recorded(name, name)))).toEqual({
      kept: [
        'active-emptied: EtcdWardenGenerationUnaccepted',
        'active-etcd-down: EtcdDoctorHistoryCut',
        'active-etcd-down: EtcdWardenBackupsFail',
        'active-etcd-down: EtcdWardenNoQuorum',
        'member-lost: EtcdDoctorNoSpareMember',
        'no-space: EtcdDoctorHistoryCut',
        'no-space: EtcdLiveDataGrows',
        'no-space: EtcdNoSpace',
        'store-fails: EtcdWardenCopiesMissing',
        'timer-backups-fail: EtcdWardenBackupsFail',
      ],
      lost: [],
      added: ['active-emptied: EtcdDoctorWritesLeftBehind'],
    });
  });

  test('a stopped daemon of 1.8.0 still fires', () => {
    expect(compareRules(release, recorded('active-healthy', 'prod', { stops: true }))).toEqual({
      kept: ['all: EtcdWardenGone'],
      lost: [],
      added: ['prod/active-healthy: EtcdWardenTargetDown'],
    });
  });

  test('each finding that had an alert in 1.8.0 still has it, except those that no daemon reports', () => {
    const codes = new Set(Array.from(oldRules.matchAll(/code="([\w-]+)"/g), ([, code]) => code!));
    const daemons = Array.from(codes, (code) => ({
      [`etcd_warden_build_info{instance="${code}"}`]: `1x${STEPS}`,
      [`etcd_warden_leader{instance="${code}",cluster="${code}"}`]: `1x${STEPS}`,
      [`etcd_warden_finding{instance="${code}",cluster="${code}",code="${code}"}`]: `1x${STEPS}`,
    }));
    expect(compareRules(release, ...daemons).lost).toEqual([
      'leader-changed: EtcdDoctorLeaderChanged',
      'old-versions-stay: EtcdDoctorOldVersionsStay',
      'shared-device: EtcdDoctorSharedDevice',
      'stopping: EtcdDoctorStopping',
    ]);
  });
});
