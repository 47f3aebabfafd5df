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

interface Tile {
  readonly query: string;
  /** Selects series that exist for each cluster to which the tile applies. */
  readonly source: string;
  readonly red?: number;
}

const CLUSTER = 'cluster=~"$cluster"';
const JOB = 'job=~"$job"';

const LEADER = `etcd_warden_leader{${CLUSTER}}`;
const MAX_AGES = `etcd_warden_backup_max_age_seconds{${CLUSTER}}`;
const FAILURES = `etcd_warden_backup_consecutive_failures{${CLUSTER}}`;
const MEMBERS = `etcd_warden_etcd_members{${CLUSTER}}`;

/** Takes the maximum over the daemons whose scheduler runs. The others still export their last values. */
function current(series: string): string {
  return `max by (cluster) (${series} unless on (instance) time() - etcd_warden_scheduler_last_tick_timestamp_seconds > 300)`;
}

const BACKUP_AGE = `time() - max by (cluster) (etcd_warden_backup_last_success_timestamp_seconds{${CLUSTER},store=""})`;
const MAX_AGE = `max by (cluster) (${MAX_AGES})`;
const AGE_SHARE = `(${BACKUP_AGE}) / ${MAX_AGE}`;
/** The file of a timer that has stopped says that nothing failed. Only the age of its backup shows that it is stale. */
const OVERDUE = `${AGE_SHARE} > 1`;
const FAILED_BACKUPS = `${current(FAILURES)} > 0 or ${current(FAILURES)} unless ${OVERDUE}`;
const SERIOUS = maxOverActiveDaemons(`etcd_warden_finding{${CLUSTER},verdict="bad"}`, 'cluster, code');
const SERIOUS_FINDINGS = `count by (cluster) (${SERIOUS}) or 0 * ${current(`${LEADER} == 1`)} unless ${OVERDUE}`;

function inState(state: string): string {
  return `etcd_warden_etcd_members{${CLUSTER},state="${state}"}`;
}

/** A daemon that reaches no member keeps the last share. */
const QUOTA_USAGE = current(`etcd_warden_etcd_quota_share{${CLUSTER}} unless on (cluster, instance) ${inState('reachable')} == 0`);

/** If no daemon reaches a member, the unknown ones count too. Up to 1.8.0, a daemon then counts none. */
const UNREACHED_CLUSTER = `clamp_min(${current(MEMBERS)}, 1) and ${current(inState('reachable'))} == 0`;

/** Widths are in 24ths of the page, and heights are in Grafana grid units. */
const SIZES = { stat: { w: 4, h: 5 }, timeseries: { w: 12, h: 8 } };

/** Grafana would show a missing value in the color of a good one. */
const NO_DATA = { type: 'special', options: { match: 'null+nan', result: { text: 'No data', color: 'orange' } } };

/**
 * A cluster that had `source` in the time range, or whose daemon is gone, shows "No data" while the query has no value for it.
 * Its tile would otherwise disappear beside those of healthy clusters.
 */
function stat(title: string, unit: string, { query, source, red }: Tile): Panel {
  const expected = `last_over_time(${source}[$__range]) or ALERTS{${CLUSTER},alertname="EtcdWardenGone",cluster!=""}`;
  const queries = { '{{cluster}}': `(${query}) or group by (cluster) (${expected}) * NaN` };
  return { title, type: 'stat', unit, queries, ...(red === undefined ? {} : { red }) };
}

function graph(title: string, unit: string, queries: Panel['queries']): Panel {
  return { title, type: 'timeseries', unit, queries };
}

function p99(histogram: string): string {
  return `histogram_quantile(0.99, sum by (instance, le) (rate(${histogram}_bucket{${JOB}}[5m])))`;
}

export const PANELS: readonly Panel[] = [
  // The limit depends on the schedule, so only the share has a threshold.
  stat('Age of the newest backup', 's', { query: BACKUP_AGE, source: MAX_AGES }),
  stat('Age as a share of its limit', 'percentunit', { query: `${AGE_SHARE} or ${MAX_AGE} * Inf`, source: MAX_AGES, red: 1 }),
  stat('Failed backups since the last success', 'none', { query: FAILED_BACKUPS, source: FAILURES, red: 1 }),
  stat('Quota usage', 'percentunit', { query: QUOTA_USAGE, source: MEMBERS, red: 0.8 }),
  stat('Unreachable members', 'none', { query: `${UNREACHED_CLUSTER} or ${current(inState('unreachable'))}`, source: MEMBERS, red: 1 }),
  stat('Serious findings', 'none', { query: SERIOUS_FINDINGS, source: LEADER, red: 1 }),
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
        // With a range, a tile would show the last value that it had.
        ...(type === 'stat' ? { instant: true, range: false } : {}),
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
        // "All" includes a cluster that has been gone for the whole time range.
        { ...variable('cluster', 'label_values(etcd_warden_leader, cluster)'), allValue: '.+' },
        variable('job', 'label_values(etcd_server_has_leader, job)'),
      ],
    },
    panels,
  };
  return `${JSON.stringify(dashboard, null, 2)}\n`;
}
