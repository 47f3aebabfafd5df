// @programs prometheus
/** Evaluates the queries of the dashboard's tiles, as Grafana sends them. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type Series, testRules } from '../../support/promtool.ts';

interface Tile {
  readonly title: string;
  readonly type: string;
  readonly targets: readonly [{ readonly expr: string; readonly instant?: boolean }];
}

const DASHBOARD = join(import.meta.dirname, '../../../deploy/grafana/etcd-warden.json');
const TILES = (JSON.parse(readFileSync(DASHBOARD, 'utf8')) as { panels: Tile[] }).panels.filter(({ type }) => type === 'stat');
const TITLES = TILES.map(({ title }) => title);

const LAST_DRILL = 'drill_last_success_timestamp_seconds{store="s3",';

/** A healthy daemon with a sample for each hour. `changes` replaces the values of some metrics. */
function daemon(cluster: string, hours: number, changes: Series = {}): Series {
  const metrics = {
    'leader{': '1',
    'backup_max_age_seconds{': '8100',
    'backup_last_success_timestamp_seconds{': '0+3600',
    'backup_consecutive_failures{': '0',
    'etcd_quota_share{': '0.1',
    'etcd_members{state="reachable",': '3',
    'etcd_members{state="unreachable",': '0',
    'scheduler_last_tick_timestamp_seconds{': '0+3600',
    'store_reachable{store="s3",': '1',
    'drill_overdue{store="s3",': '0',
    [LAST_DRILL]: '0',
    'changes_revision{': '7',
    ...changes,
  };
  const series = Object.entries(metrics).map(([start, value]) => [
    `etcd_warden_${start}cluster="${cluster}",instance="${cluster}"}`,
    `${value}x${hours} stale`,
  ]);
  return Object.fromEntries(series);
}

const OF_PROTECTION = [
  'Unreachable stores',
  'Stores that lack copies',
  'Failed verifications',
  'Failed or overdue drills',
  'Age of the last successful drill',
  'Change log problems',
];
const OF_DAEMON = ['Failed backups since the last success', 'Quota usage', 'Unreachable members', 'Serious findings', ...OF_PROTECTION];

function queryOf({ targets }: Tile): string {
  return targets[0].expr.replaceAll('$cluster', '.+').replaceAll('$__range', '24h');
}

test('each tile shows the present, and not the last value of the time range', () => {
  expect(TILES.filter(({ targets }) => targets[0].instant !== true)).toEqual([]);
});

test.for<[string, Series, readonly string[]]>([
  ['is healthy', daemon('main', 6), []],
  ['has had no daemon for hours', daemon('main', 1), TITLES],
  ['has had no daemon for the whole time range', { 'ALERTS{alertname="EtcdWardenGone",cluster="main"}': '1x6' }, TITLES],
  ['has a hung daemon', daemon('main', 6, { 'scheduler_last_tick_timestamp_seconds{': '0' }), OF_DAEMON],
  ['does not respond', daemon('main', 6, { 'etcd_members{state="reachable",': '0' }), ['Quota usage']],
  [
    'has a timer that stopped',
    daemon('main', 6, { 'backup_last_success_timestamp_seconds{': '0', 'run_exit_code{': '0', [LAST_DRILL]: '_' }),
    ['Failed backups since the last success', 'Serious findings', ...OF_PROTECTION],
  ],
])('if a cluster %s, the tiles with stale values show no data beside a healthy cluster', async ([, series, withoutData]) => {
  const samplesOf = (...clusters: string[]): object[] => clusters.map((cluster) => ({ labels: `{cluster="${cluster}"}`, value: 1 }));
  const queries = TILES.flatMap((tile) => {
    const query = queryOf(tile);
    const withData = withoutData.includes(tile.title) ? ['healthy'] : ['healthy', 'main'];
    // No comparison is true for NaN.
    return [
      { expr: `group by (cluster) (${query})`, eval_time: '6h', exp_samples: samplesOf('healthy', 'main') },
      { expr: `group by (cluster) ((${query}) > -Inf)`, eval_time: '6h', exp_samples: samplesOf(...withData) },
    ];
  });
  const replay = testRules([], '1h', [{ name: 'tiles', series: { ...daemon('healthy', 6), ...series }, queries }]);
  await expect(replay).resolves.toBeUndefined();
});

const TIMER: Series = {
  'etcd_warden_leader{cluster="main",instance="node"}': '1x6',
  'etcd_warden_run_exit_code{cluster="main",instance="node"}': '0x6',
  'etcd_warden_backup_max_age_seconds{cluster="main",instance="node"}': '8100x6',
  'etcd_warden_backup_last_success_timestamp_seconds{cluster="main",instance="node"}': '0+3600x6',
};
const failedPart = (code: string): Series => ({ [`etcd_warden_run_failed{cluster="main",instance="node",code="${code}"}`]: '1x6' });
const STANDBY: Series = {
  'etcd_warden_leader{cluster="main",instance="standby"}': '0x6',
  'etcd_warden_store_reachable{cluster="main",instance="standby",store="disk"}': '0x6',
};
const NOT_APPLICABLE = -1;

test('the tiles on stores, drills and the change log count the problems of the active daemon, or of a timer', async () => {
  const main = (changes: Series): Series => daemon('main', 6, changes);
  const cases: readonly [title: string, series: Series, value: number][] = [
    ['Unreachable stores', { ...main({}), ...STANDBY }, 0],
    ['Unreachable stores', main({ 'store_reachable{store="disk",': '0', 'store_reachable{store="s3",': '0' }), 2],
    ['Unreachable stores', { ...main({}), 'etcd_warden_store_hangs{instance="main",store="s3"}': '1x6' }, 1],
    ['Unreachable stores', TIMER, NOT_APPLICABLE],
    ['Stores that lack copies', main({ 'backup_copies_missing{store="s3",': '5', 'backup_copies_missing{store="disk",': '0' }), 1],
    ['Stores that lack copies', TIMER, 0],
    ['Stores that lack copies', { ...TIMER, ...failedPart('copies-missing') }, 1],
    ['Failed verifications', main({ 'verify_failed{store="s3",': '1' }), 1],
    ['Failed verifications', { ...TIMER, ...failedPart('verification-failed') }, 1],
    ['Failed or overdue drills', main({}), 0],
    ['Failed or overdue drills', main({ 'drill_failed{store="s3",': '1' }), 1],
    ['Failed or overdue drills', main({ 'drill_overdue{store="s3",': '1' }), 1],
    ['Failed or overdue drills', TIMER, NOT_APPLICABLE],
    ['Age of the last successful drill', main({ 'drill_last_success_timestamp_seconds{store="disk",': '18000' }), 3600],
    ['Change log problems', main({}), 0],
    ['Change log problems', main({ 'finding{code="changes-behind",': '1', 'changes_verify_failed{': '1' }), 2],
    ['Change log problems', TIMER, NOT_APPLICABLE],
  ];
  const tests = cases.map(([name, series, value]) => {
    const expr = queryOf(TILES.find(({ title }) => title === name)!);
    return { name, series, queries: [{ expr, eval_time: '6h', exp_samples: [{ labels: '{cluster="main"}', value }] }] };
  });
  await expect(testRules([], '1h', tests)).resolves.toBeUndefined();
});
