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

/** Selects one of our metrics for the chosen clusters. */
function ours(name: string, ...matchers: readonly string[]): string {
  return `etcd_warden_${name}{${[CLUSTER, ...matchers].join(',')}}`;
}

const LEADER = ours('leader');
const MAX_AGES = ours('backup_max_age_seconds');
const FAILURES = ours('backup_consecutive_failures');
const MEMBERS = ours('etcd_members');

const STALLED = 'time() - etcd_warden_scheduler_last_tick_timestamp_seconds > 300';

/** Takes the maximum over the daemons whose scheduler runs. The others still export their last values. */
function current(series: string): string {
  return `max by (cluster) (${series} unless on (instance) ${STALLED})`;
}

const BACKUP_AGE = `time() - max by (cluster) (etcd_warden_backup_last_success_timestamp_seconds{${CLUSTER},store=""})`;
const MAX_AGE = `max by (cluster) (${MAX_AGES})`;
const AGE_SHARE = `(${BACKUP_AGE}) / ${MAX_AGE}`;
/** The file of a timer that has stopped says that nothing failed. Only the age of its backup shows that it is stale. */
const OVERDUE = `${AGE_SHARE} > 1`;
const FAILED_BACKUPS = `${current(FAILURES)} > 0 or ${current(FAILURES)} unless ${OVERDUE}`;
const SERIOUS = maxOverActiveDaemons(ours('finding', 'verdict="bad"'), 'cluster, code');
const SERIOUS_FINDINGS = `count by (cluster) (${SERIOUS}) or 0 * ${current(`${LEADER} == 1`)} unless ${OVERDUE}`;

function inState(state: string): string {
  return ours('etcd_members', `state="${state}"`);
}

/** A daemon that reaches no member keeps the last share. */
const QUOTA_USAGE = current(`etcd_warden_etcd_quota_share{${CLUSTER}} unless on (cluster, instance) ${inState('reachable')} == 0`);

/** If no daemon reaches a member, the unknown ones count too. */
const UNREACHED_CLUSTER = `${current(MEMBERS)} and ${current(inState('reachable'))} == 0`;

/** Selects the series of the active daemon, or of a timer. A standby has other directories, and old results. */
function active(series: string, by = 'cluster'): string {
  return maxOverActiveDaemons(`(${series} unless on (instance) ${STALLED})`, by);
}

/** Is 1 for each cluster whose daemon or timer still runs. */
const REPORTING = `(${active(LEADER)} unless (${OVERDUE} and on (cluster) ${ours('run_exit_code')}))`;

/** The value of a tile for a cluster that reports, but not on this subject. */
const NOT_APPLICABLE = -1;

function optionalTile(query: string): Tile {
  return { query: `${query} or ${NOT_APPLICABLE} * ${REPORTING}`, source: LEADER };
}

/** Counts the series of all `problems`. Without any, the tile is green only if `evidence` shows that they are checked. */
function problemTile(problems: readonly string[], evidence: string): Tile {
  const count = `count by (cluster) (${problems.join(' or ')})`;
  return { ...optionalTile(`${count} or 0 * ${active(evidence)} and ${REPORTING}`), red: 1 };
}

function storesWhere(series: string): string {
  return active(series, 'cluster, store');
}

/** A timer reports only that a part of its run has failed. */
function failedRun(code: string): string {
  return active(ours('run_failed', `code="${code}"`));
}

const REACHABLE = ours('store_reachable');
const UNREACHABLE_STORES = [
  storesWhere(`${REACHABLE} == 0`),
  storesWhere(`${REACHABLE} and on (instance, store) etcd_warden_store_hangs == 1`),
];
const INCOMPLETE_STORES = [storesWhere(`${ours('backup_copies_missing')} > 0`), failedRun('copies-missing')];
const FAILED_VERIFICATIONS = [storesWhere(`${ours('verify_failed')} == 1`), failedRun('verification-failed')];
const DRILL_PROBLEMS = [storesWhere(`${ours('drill_failed')} == 1`), storesWhere(`${ours('drill_overdue')} == 1`)];
const DRILL_AGES = `time() - ${storesWhere(ours('drill_last_success_timestamp_seconds'))}`;
const CHANGE_LOG_PROBLEMS = [
  active(ours('finding', 'code=~"changes-(behind|broken|gap)"'), 'cluster, code'),
  active(`${ours('changes_verify_failed')} == 1`),
];

/** Looks back over the whole time range, so that a graph keeps a member that has been replaced. */
function inRange(series: string): string {
  return `last_over_time(${series}[$__range] @ end())`;
}

const SELECTED_MEMBERS = `etcd_server_id{${JOB}} and on (server_id) ${inRange(ours('etcd_member_info'))}`;
const OTHER_CLUSTERS = inRange('etcd_warden_leader{cluster!~"$cluster"}');
/** A timer reports no members. So nothing is hidden while all clusters are selected. */
const HIDDEN_MEMBERS = `etcd_server_has_leader{${JOB}} and on () ${OTHER_CLUSTERS} unless on (job, instance) (${SELECTED_MEMBERS})`;

/** Limits a query on the metrics of etcd, which have no label `cluster`, to the members of the selected clusters. */
function ofMembers(query: string): string {
  return `${query} unless on (job, instance) (${HIDDEN_MEMBERS})`;
}

/** Widths are in 24ths of the page, and heights are in Grafana grid units. */
const SIZES = { stat: { w: 4, h: 5 }, timeseries: { w: 12, h: 8 } };

/** Grafana would show a missing value in the color of a good one. */
const NO_DATA = { type: 'special', options: { match: 'null+nan', result: { text: 'No data', color: 'orange' } } };
const NO_SUBJECT = { type: 'value', options: { [NOT_APPLICABLE]: { text: 'n/a', color: 'text' } } };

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
  return `histogram_quantile(0.99, sum by (instance, le) (${ofMembers(`rate(${histogram}_bucket{${JOB}}[5m])`)}))`;
}

const BY_STORE = '{{cluster}} {{store}}';

export const PANELS: readonly Panel[] = [
  // The limit depends on the schedule, so only the share has a threshold.
  stat('Age of the newest backup', 's', { query: BACKUP_AGE, source: MAX_AGES }),
  stat('Age as a share of its limit', 'percentunit', { query: `${AGE_SHARE} or ${MAX_AGE} * Inf`, source: MAX_AGES, red: 1 }),
  stat('Failed backups since the last success', 'none', { query: FAILED_BACKUPS, source: FAILURES, red: 1 }),
  stat('Quota usage', 'percentunit', { query: QUOTA_USAGE, source: MEMBERS, red: 0.8 }),
  stat('Unreachable members', 'none', { query: `${UNREACHED_CLUSTER} or ${current(inState('unreachable'))}`, source: MEMBERS, red: 1 }),
  stat('Serious findings', 'none', { query: SERIOUS_FINDINGS, source: LEADER, red: 1 }),
  stat('Unreachable stores', 'none', problemTile(UNREACHABLE_STORES, REACHABLE)),
  stat('Stores that lack copies', 'none', problemTile(INCOMPLETE_STORES, MAX_AGES)),
  stat('Failed verifications', 'none', problemTile(FAILED_VERIFICATIONS, MAX_AGES)),
  stat('Failed or overdue drills', 'none', problemTile(DRILL_PROBLEMS, ours('drill_overdue'))),
  stat('Age of the last successful drill', 's', optionalTile(`min by (cluster) (${DRILL_AGES})`)),
  stat('Change log problems', 'none', problemTile(CHANGE_LOG_PROBLEMS, ours('changes_revision'))),
  graph('Backups per hour by outcome', 'none', {
    '{{cluster}} {{outcome}}': `sum by (cluster, outcome) (increase(etcd_warden_backups_total{${CLUSTER}}[1h]))`,
  }),
  graph('Backup size', 'bytes', { '{{cluster}} {{kind}}': `max by (cluster, kind) (etcd_warden_backup_bytes{${CLUSTER}})` }),
  graph('Age of the newest backup in each store', 's', {
    [BY_STORE]: `time() - ${storesWhere(ours('backup_last_success_timestamp_seconds', 'store!=""'))}`,
  }),
  graph('Size of the backups in each store', 'bytes', { [BY_STORE]: storesWhere(ours('store_backups_bytes')) }),
  graph('Age of the last successful drill from each store', 's', { [BY_STORE]: DRILL_AGES }),
  graph('Recovery time in drills', 's', { [BY_STORE]: storesWhere(ours('drill_recovery_seconds')) }),
  graph('Change log lag', 's', { '{{cluster}}': active(ours('changes_lag_seconds')) }),
  graph('Point-in-time recovery window', 's', {
    '{{cluster}}': `${active(ours('changes_stored_timestamp_seconds'))} - ${active(ours('changes_window_start_timestamp_seconds'))}`,
  }),
  graph('Database size', 'bytes', {
    '{{instance}} file': ofMembers(`etcd_mvcc_db_total_size_in_bytes{${JOB}}`),
    '{{instance}} in use': ofMembers(`etcd_mvcc_db_total_size_in_use_in_bytes{${JOB}}`),
    quota: `max(${ofMembers(`etcd_server_quota_backend_bytes{${JOB}}`)})`,
  }),
  graph('Disk latency (99th percentile)', 's', {
    '{{instance}} fsync': p99('etcd_disk_wal_fsync_duration_seconds'),
    '{{instance}} commit': p99('etcd_disk_backend_commit_duration_seconds'),
  }),
  graph('Leader changes per hour', 'none', { '{{instance}}': ofMembers(`increase(etcd_server_leader_changes_seen_total{${JOB}}[1h])`) }),
  graph('Requests per second', 'reqps', {
    '{{grpc_method}}': `sum by (grpc_method) (${ofMembers(`rate(grpc_server_handled_total{${JOB}}[5m])`)})`,
  }),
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
    const mappings = type === 'stat' ? [NO_DATA, NO_SUBJECT] : [];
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
