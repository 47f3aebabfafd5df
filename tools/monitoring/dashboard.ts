/** Writes deploy/grafana/etcd-warden.json, which shows the state of backups and of etcd on one page. */
import { maxOverActiveDaemons } from './alerts-backups.ts';

export interface Panel {
  readonly title: string;
  readonly type: 'stat' | 'timeseries';
  /** The Grafana unit ID. */
  readonly unit: string;
  /** The panel turns red at this value. */
  readonly red?: number;
  /** PromQL expressions, keyed by legend. */
  readonly queries: Readonly<Record<string, string>>;
}

const CLUSTER = 'cluster=~"$cluster"';
const JOB = 'job=~"$job"';

const BACKUP_AGE = `time() - max by (cluster) (etcd_warden_backup_last_success_timestamp_seconds{${CLUSTER},store=""})`;
const MAX_AGE = `max by (cluster) (etcd_warden_backup_max_age_seconds{${CLUSTER}})`;
const SERIOUS = maxOverActiveDaemons(`etcd_warden_finding{${CLUSTER},verdict="bad"}`, 'cluster, code');

function members(filter: string): string {
  return `max by (cluster) (etcd_warden_etcd_members{${CLUSTER}${filter}})`;
}

/** If no daemon reaches a member, the unknown ones count too. Up to 1.8.0, a daemon then counts none. */
const UNREACHED_CLUSTER = `clamp_min(${members('')}, 1) and ${members(',state="reachable"')} == 0`;

/** Widths are in 24ths of the page, and heights are in Grafana grid units. */
const SIZES = { stat: { w: 4, h: 5 }, timeseries: { w: 12, h: 8 } };

/** Grafana would show a missing value in the color of a good one. */
const NO_DATA = { type: 'special', options: { match: 'null+nan', result: { text: 'No data', color: 'orange' } } };

function stat(title: string, unit: string, red: number, query: string): Panel {
  return { title, type: 'stat', unit, red, queries: { '{{cluster}}': query } };
}

function graph(title: string, unit: string, queries: Panel['queries']): Panel {
  return { title, type: 'timeseries', unit, queries };
}

function p99(histogram: string): string {
  return `histogram_quantile(0.99, sum by (instance, le) (rate(${histogram}_bucket{${JOB}}[5m])))`;
}

export const PANELS: readonly Panel[] = [
  // The limit depends on the schedule, so only the share has a threshold.
  { title: 'Age of the newest backup', type: 'stat', unit: 's', queries: { '{{cluster}}': BACKUP_AGE } },
  stat('Age as a share of its limit', 'percentunit', 1, `(${BACKUP_AGE}) / ${MAX_AGE} or ${MAX_AGE} * Inf`),
  stat('Failed backups since the last success', 'none', 1, `max by (cluster) (etcd_warden_backup_consecutive_failures{${CLUSTER}})`),
  stat('Quota usage', 'percentunit', 0.8, `max by (cluster) (etcd_warden_etcd_quota_share{${CLUSTER}})`),
  stat('Unreachable members', 'none', 1, `${UNREACHED_CLUSTER} or ${members(',state="unreachable"')}`),
  stat('Serious findings', 'none', 1, `count by (cluster) (${SERIOUS}) or 0 * max by (cluster) (etcd_warden_leader{${CLUSTER}})`),
  graph('Backups per hour by outcome', 'none', {
    '{{cluster}} {{outcome}}': `sum by (cluster, outcome) (increase(etcd_warden_backups_total{${CLUSTER}}[1h]))`,
  }),
  graph('Backup size', 'bytes', { '{{cluster}} {{kind}}': `max by (cluster, kind) (etcd_warden_backup_bytes{${CLUSTER}})` }),
  graph('Database size', 'bytes', {
    '{{instance}} file': `etcd_mvcc_db_total_size_in_bytes{${JOB}}`,
    '{{instance}} in use': `etcd_mvcc_db_total_size_in_use_in_bytes{${JOB}}`,
    quota: `max(etcd_server_quota_backend_bytes{${JOB}})`,
  }),
  graph('Disk latency (99th percentile)', 's', {
    '{{instance}} fsync': p99('etcd_disk_wal_fsync_duration_seconds'),
    '{{instance}} commit': p99('etcd_disk_backend_commit_duration_seconds'),
  }),
  graph('Leader changes per hour', 'none', { '{{instance}}': `increase(etcd_server_leader_changes_seen_total{${JOB}}[1h])` }),
  graph('Requests per second', 'reqps', { '{{grpc_method}}': `sum by (grpc_method) (rate(grpc_server_handled_total{${JOB}}[5m]))` }),
];

export function dashboardJson(): string {
  const datasource = { type: 'prometheus', uid: '${datasource}' };
  let [x, y, height] = [0, 0, 0];
  const panels = PANELS.map(({ title, type, unit, queries, red }, index) => {
    const { w, h } = SIZES[type];
    if (x + w > 24) [x, y] = [0, y + height];
    const gridPos = { x, y, w, h };
    [x, height] = [x + w, h];
    const steps =
      red === undefined
        ? [{ color: 'text', value: null }]
        : [
            { color: 'green', value: null },
            { color: 'red', value: red },
          ];
    const mappings = type === 'stat' ? [NO_DATA] : [];
    return {
      id: index + 1,
      title,
      type,
      gridPos,
      datasource,
      fieldConfig: { defaults: { unit, min: 0, mappings, thresholds: { mode: 'absolute', steps } }, overrides: [] },
      targets: Object.entries(queries).map(([legendFormat, expr], query) => ({
        refId: String.fromCharCode(65 + query),
        expr,
        legendFormat,
      })),
    };
  });
  const variable = (name: string, query: string): object => ({
    name,
    type: 'query',
    datasource,
    query: { query, refId: name },
    includeAll: true,
    multi: true,
    refresh: 2,
    current: { text: 'All', value: '$__all' },
  });
  const dashboard = {
    uid: 'etcd-warden',
    title: 'etcd-warden',
    schemaVersion: 39,
    refresh: '1m',
    time: { from: 'now-24h', to: 'now' },
    templating: {
      list: [
        { name: 'datasource', type: 'datasource', query: 'prometheus' },
        variable('cluster', 'label_values(etcd_warden_leader, cluster)'),
        variable('job', 'label_values(etcd_server_has_leader, job)'),
      ],
    },
    panels,
  };
  return `${JSON.stringify(dashboard, null, 2)}\n`;
}
