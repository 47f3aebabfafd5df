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
    ...changes,
  };
  const series = Object.entries(metrics).map(([start, value]) => [
    `etcd_warden_${start}cluster="${cluster}",instance="${cluster}"}`,
    `${value}x${hours} stale`,
  ]);
  return Object.fromEntries(series);
}

const OF_DAEMON = ['Failed backups since the last success', 'Quota usage', 'Unreachable members', 'Serious findings'];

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
    daemon('main', 6, { 'backup_last_success_timestamp_seconds{': '0' }),
    ['Failed backups since the last success', 'Serious findings'],
  ],
])('if a cluster %s, the tiles with stale values show no data beside a healthy cluster', async ([, series, withoutData]) => {
  const samplesOf = (...clusters: string[]): object[] => clusters.map((cluster) => ({ labels: `{cluster="${cluster}"}`, value: 1 }));
  const queries = TILES.flatMap(({ title, targets }) => {
    const query = targets[0].expr.replaceAll('$cluster', '.+').replaceAll('$__range', '24h');
    const withData = withoutData.includes(title) ? ['healthy'] : ['healthy', 'main'];
    // No comparison is true for NaN.
    return [
      { expr: `group by (cluster) (${query})`, eval_time: '6h', exp_samples: samplesOf('healthy', 'main') },
      { expr: `group by (cluster) ((${query}) >= 0)`, eval_time: '6h', exp_samples: samplesOf(...withData) },
    ];
  });
  const replay = testRules([], '1h', [{ name: 'tiles', series: { ...daemon('healthy', 6), ...series }, queries }]);
  await expect(replay).resolves.toBeUndefined();
});
