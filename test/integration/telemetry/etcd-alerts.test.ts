// @programs prometheus
/** The alerts on etcd's own metrics stay silent on a healthy day, and last through a bad week. */
import { expect, test } from 'vitest';
import { isEveryVariantTested } from '../../../tools/programs.ts';
import { expectAlerts, type Series } from '../../support/promtool.ts';

const OUTAGE = /^Etcd(NoLeader|InsufficientMembers|MemberDown|NotScraped)$/;
const STEP_MINUTES = 5;
const FOREVER = 2400;

/** Returns a value for each step: absent before `from`, and stale after `until`. Both are in minutes. */
function between(from: number, until: number, value = '1'): string {
  return `${'_ '.repeat(from / STEP_MINUTES)}${value}x${(until - from) / STEP_MINUTES} stale`;
}

/** A target that is up until that minute, and down afterwards. */
function exporter(job: string, instance: string, until = FOREVER): Series {
  return { [`up{job="${job}",instance="${instance}"}`]: between(0, until).replace('stale', `0x${FOREVER / STEP_MINUTES}`) };
}

function member(instance: string, until = FOREVER): Series {
  return { ...exporter('etcd', instance, until), [`etcd_server_has_leader{job="etcd",instance="${instance}"}`]: between(0, until) };
}

interface Life {
  readonly from?: number;
  readonly until?: number;
  readonly fate?: 'leaves' | 'down';
  readonly job?: string;
}

/** A daemon whose clusters have a quorum. Each is configured between its two minutes. */
function daemon(
  instance: string,
  clusters: Record<string, Life>,
  { from = 0, until = FOREVER, fate = 'leaves', job = 'warden' }: Life = {},
): Series {
  const target = `job="${job}",instance="${instance}"`;
  const ofClusters = Object.entries(clusters).flatMap(([cluster, life]) =>
    ['leader', 'etcd_quorum'].map((metric) => [
      `etcd_warden_${metric}{${target},cluster="${cluster}"}`,
      between(life.from ?? from, life.until ?? until),
    ]),
  );
  return {
    ...(fate === 'down' ? exporter(job, instance, until) : { [`up{${target}}`]: between(from, until) }),
    [`etcd_warden_build_info{${target}}`]: between(from, until),
    ...Object.fromEntries(ofClusters),
  };
}

const down = (instance: string): string => `EtcdMemberDown{job="etcd",instance="${instance}"}`;
const NO_LEADER = ['EtcdNoLeader{job="etcd"}', 'EtcdInsufficientMembers{job="etcd"}'];
const NOT_SCRAPED = ['EtcdNotScraped{job="etcd"}'];
const NEVER_SCRAPED = { 'up{job="etcd",instance="m1"}': between(0, FOREVER, '0') };

test('a node exporter is no member, even if its job is named after etcd', async () => {
  const nodes = (job: string, ...ends: number[]): Series => Object.assign({}, ...ends.map((end, index) => exporter(job, `n${index}`, end)));
  const quiet = { '90m': [] };
  const replay = expectAlerts(
    { alerts: OUTAGE, interval: '5m' },
    {
      'one is down for days': { series: nodes('etcd-nodes', FOREVER, FOREVER, 60), firing: { ...quiet, '27h': [] } },
      'all are down': { series: nodes('etcd-nodes', 60, 60, 60), firing: quiet },
      'one was never up': { series: { ...nodes('etcd', FOREVER), ...NEVER_SCRAPED }, firing: quiet },
      'two are down in the job of a member': { series: { ...member('m1'), ...nodes('etcd', 60, 60) }, firing: quiet },
    },
  );
  await expect(replay).resolves.toBeUndefined();
});

test('dead members page for days, also in a job with a live exporter', async () => {
  const outage = [...NO_LEADER, down('m1')];
  const firing = { '80m': outage, '25h10m': outage, '28h': outage };
  const replay = expectAlerts(
    { alerts: OUTAGE, interval: '5m' },
    {
      alone: { series: member('m1', 60), firing },
      'beside exporters': { series: { ...member('m1', 60), ...exporter('etcd', 'n1'), ...exporter('etcd', 'n2') }, firing },
    },
  );
  await expect(replay).resolves.toBeUndefined();
});

test('members count although metric relabeling has changed their instance', async () => {
  const series = { ...exporter('etcd', 'm1', 60), 'etcd_server_has_leader{job="etcd",instance="host1"}': between(0, 60) };
  const firing = { '55m': [], '80m': [...NO_LEADER, down('m1')] };
  await expect(expectAlerts({ alerts: OUTAGE, interval: '5m' }, { relabeled: { series, firing } })).resolves.toBeUndefined();
});

test('a gRPC proxy is no member without a leader', async () => {
  const withoutLeader = (databaseBytes: number): Series => ({
    'up{job="etcd",instance="a"}': '1x6',
    'etcd_server_has_leader{job="etcd",instance="a"}': '0x6',
    'etcd_mvcc_db_total_size_in_bytes{job="etcd",instance="a"}': `${databaseBytes}x6`,
  });
  const replay = expectAlerts(
    { alerts: OUTAGE, interval: '5m' },
    {
      proxy: { series: withoutLeader(0), firing: { '30m': [] } },
      member: { series: withoutLeader(20_480), firing: { '30m': ['EtcdNoLeader{job="etcd"}'] } },
    },
  );
  await expect(replay).resolves.toBeUndefined();
});

const WITH_GONE = { alerts: new RegExp(`${OUTAGE.source}|^EtcdWardenGone$`), interval: '5m' };

test('a name that was removed does not turn a fault in the scraping into a page', async () => {
  const renamed = { main: { until: 60 }, shop: { from: 65 } };
  const installations = {
    'a new name by reload': daemon('a', renamed),
    'a new name while a standby is down': { ...daemon('a', renamed), ...daemon('b', { main: {} }, { until: 30, fate: 'down' }) },
    'a new name, and then a new pod': { ...daemon('a', renamed, { until: 75 }), ...daemon('b', { shop: {} }, { from: 80 }) },
    'a new name in a new pod': { ...daemon('a', { main: {} }, { until: 60 }), ...daemon('b', { shop: {} }, { from: 65 }) },
    'a removed cluster': daemon('a', { main: {}, old: { until: 60 } }),
  };
  const firing = { '70m': NOT_SCRAPED, '75m': NOT_SCRAPED, '100m': NOT_SCRAPED };
  const scenarios = Object.entries(installations).map(([name, series]) => [name, { series: { ...NEVER_SCRAPED, ...series }, firing }]);
  await expect(expectAlerts(WITH_GONE, Object.fromEntries(scenarios))).resolves.toBeUndefined();
});

test('a new name does not page before the next full five minutes either', async () => {
  const target = 'job="warden",instance="a"';
  const names = ['leader', 'etcd_quorum'].flatMap((metric) => [
    [`etcd_warden_${metric}{${target},cluster="main"}`, '1x30 stale'],
    [`etcd_warden_${metric}{${target},cluster="shop"}`, '_x31 1x10'],
  ]);
  const always = { [`up{${target}}`]: '1x40', [`etcd_warden_build_info{${target}}`]: '1x40' };
  const series = { ...NEVER_SCRAPED, ...always, ...Object.fromEntries(names) };
  const firing = { '32m': NOT_SCRAPED, '34m': NOT_SCRAPED, '36m': NOT_SCRAPED };
  await expect(expectAlerts({ ...WITH_GONE, interval: '1m' }, { renamed: { series, firing } })).resolves.toBeUndefined();
});

test('an outage that includes the daemon pages beside a healthy cluster', async () => {
  const healthy = { ...member('m1', 60), ...daemon('z', { other: {} }) };
  const outage = [...NO_LEADER, down('m1')];
  const withGone = [...outage, 'EtcdWardenGone{cluster="main",job="warden"}'];
  const targetDown = { ...healthy, ...daemon('a', { main: {} }, { until: 60, fate: 'down' }) };
  const replay = expectAlerts(WITH_GONE, {
    'its target is down': { series: targetDown, firing: { '25h30m': withGone, ...(isEveryVariantTested() && { '39h': withGone }) } },
    'its daemon has just restarted': {
      series: {
        ...healthy,
        ...daemon('a', { main: { until: 60 } }),
        'etcd_warden_etcd_leader_changes_total{job="warden",instance="a",cluster="main"}': between(0, 90, '0'),
      },
      firing: { '90m': outage },
    },
    'its target has left': { series: { ...healthy, ...daemon('a', { main: {} }, { until: 60 }) }, firing: { '90m': withGone } },
  });
  await expect(replay).resolves.toBeUndefined();

  const withoutGone = expectAlerts(
    { alerts: OUTAGE, interval: '5m' },
    {
      'its target is down': { series: targetDown, firing: { '90m': outage } },
      'its job has left': {
        series: { ...healthy, ...daemon('a', { main: {} }, { until: 60, job: 'sidecar' }) },
        firing: { '90m': outage },
      },
    },
  );
  await expect(withoutGone).resolves.toBeUndefined();
});

test('only requests that etcd could not serve count as failed', async () => {
  const calls = (name: string, code: string, type = 'unary'): Series => {
    const [service, method] = name.split('/');
    const labels = `job="etcd",grpc_service="${service}",grpc_method="${method}",grpc_type="${type}",grpc_code="${code}"`;
    return { [`grpc_server_handled_total{${labels}}`]: '0+10x20' };
  };
  const healthy = {
    ...calls('etcdserverpb.Lease/LeaseKeepAlive', 'Unavailable', 'bidi_stream'),
    ...calls('etcdserverpb.Watch/Watch', 'Unavailable', 'bidi_stream'),
    ...calls('etcdserverpb.Auth/Authenticate', 'FailedPrecondition'),
    ...calls('etcdserverpb.Cluster/MemberPromote', 'FailedPrecondition'),
    ...calls('v3lockpb.Lock/Lock', 'Unknown'),
    ...calls('v3electionpb.Election/Leader', 'Unknown'),
  };
  const refused = {
    ...calls('etcdserverpb.KV/Put', 'ResourceExhausted'),
    ...calls('etcdserverpb.KV/Txn', 'FailedPrecondition'),
    ...calls('etcdserverpb.Auth/Authenticate', 'Unavailable'),
  };
  const fails = (service: string, method: string): string =>
    `EtcdRequestsFail{job="etcd",grpc_service="etcdserverpb.${service}",grpc_method="${method}"}`;
  const replay = expectAlerts(
    { alerts: /^EtcdRequestsFail$/, interval: '1m' },
    {
      healthy: { series: healthy, firing: { '15m': [] } },
      refused: {
        series: { ...healthy, ...refused },
        firing: { '15m': [fails('KV', 'Put'), fails('KV', 'Txn'), fails('Auth', 'Authenticate')] },
      },
    },
  );
  await expect(replay).resolves.toBeUndefined();
});

test('a client that waits for a lock is no slow request', async () => {
  const lock = 'job="etcd",instance="m1",grpc_type="unary",grpc_service="v3lockpb.Lock",grpc_method="Lock"';
  const bucket = (le: string): string => `grpc_server_handling_seconds_bucket{${lock},le="${le}"}`;
  const series = { [bucket('5')]: '0x20', [bucket('+Inf')]: '0+10x20' };
  const replay = expectAlerts({ alerts: /^EtcdSlowRequests$/, interval: '1m' }, { waits: { series, firing: { '20m': [] } } });
  await expect(replay).resolves.toBeUndefined();
});
