// @programs prometheus
import { expect, test } from 'vitest';
import { expectAlerts, type Series } from '../../support/promtool.ts';

const GONE = { alerts: /^EtcdWardenGone$/, interval: '5m' };

/** Returns one value for each five minutes: absent before `from`, and stale after `until`. Both are in minutes. */
function between(from: number, until: number): string {
  return `${'_ '.repeat(from / 5)}1x${(until - from) / 5} stale`;
}

/** A daemon that Prometheus scrapes between two minutes. Its target then leaves service discovery, or stays down permanently. */
function daemon(
  cluster: string,
  instance: string,
  from: number,
  until: number,
  fate: 'leaves' | 'down' = 'leaves',
  job = 'etcd-warden',
): Series {
  const target = `job="${job}",namespace="ops",instance="${instance}"`;
  const values = between(from, until);
  return {
    [`up{${target}}`]: fate === 'down' ? values.replace('stale', '0x900') : values,
    [`etcd_warden_build_info{${target}}`]: values,
    [`etcd_warden_scheduler_last_tick_timestamp_seconds{${target}}`]: values,
    [`etcd_warden_leader{${target},cluster="${cluster}"}`]: values,
  };
}

const FOREVER = 4500;
const STAGING = daemon('staging', 'z', 0, FOREVER);
const ALL_GONE = 'EtcdWardenGone{}';
const gone = (cluster: string, job = 'etcd-warden'): string => `EtcdWardenGone{cluster="${cluster}",job="${job}",namespace="ops"}`;

test('a cluster whose daemons are all gone fires beside a healthy one', async () => {
  const replay = expectAlerts(GONE, {
    'its target is down': { series: { ...STAGING, ...daemon('prod', 'a', 0, 60, 'down') }, firing: { '70m': [], '80m': [gone('prod')] } },
    'its target has left': { series: { ...STAGING, ...daemon('prod', 'a', 0, 60) }, firing: { '80m': [gone('prod')] } },
    'a pod with two clusters has left': {
      series: { ...STAGING, ...daemon('prod', 'a', 0, 60), ...daemon('test', 'a', 0, 60) },
      firing: { '80m': [gone('prod'), gone('test')] },
    },
    'its target is down, and another daemon has only its second cluster': {
      series: { ...STAGING, ...daemon('prod', 'a', 0, 60, 'down'), ...daemon('staging', 'a', 0, 60, 'down') },
      firing: { '80m': [gone('prod')] },
    },
    'it has the same name in another job': {
      series: { ...STAGING, ...daemon('staging', 'a', 0, 60, 'leaves', 'other') },
      firing: { '80m': [gone('staging', 'other')] },
    },
    'its daemon returns': {
      series: { ...STAGING, ...daemon('prod', 'a', 0, 60), ...daemon('prod', 'b', 100, 200) },
      firing: { '95m': [gone('prod')], '100m': [] },
    },
    'the other daemon is replaced meanwhile': {
      series: { ...daemon('staging', 'y', 0, 90), ...daemon('staging', 'z', 100, 200), ...daemon('prod', 'a', 0, 60) },
      firing: { '150m': [gone('prod')] },
    },
    'it was renamed earlier': {
      series: {
        ...STAGING,
        ...daemon('main', 'a', 0, 60),
        ...daemon('prod', 'a', 0, 120, 'down'),
        'etcd_warden_leader{job="etcd-warden",namespace="ops",instance="a",cluster="prod"}': between(65, 120),
      },
      firing: { '140m': [gone('prod')] },
    },
    'the only installation fires once': { series: daemon('prod', 'a', 0, 60, 'down'), firing: { '80m': [ALL_GONE] } },
    'it goes on when the other one stops too': {
      series: { ...daemon('staging', 'z', 0, 100, 'down'), ...daemon('prod', 'a', 0, 60, 'down') },
      firing: { '105m': [gone('prod')], '120m': [gone('prod'), gone('staging'), ALL_GONE] },
    },
  });
  await expect(replay).resolves.toBeUndefined();
});

test('a rollout, a takeover, a new name and a removed cluster are not a daemon that is gone', async () => {
  const quiet = { '75m': [], '85m': [], '3h': [] };
  const renamed = (instance: string): Series => ({
    ...daemon('prod', instance, 0, FOREVER),
    [`etcd_warden_leader{job="etcd-warden",namespace="ops",instance="${instance}",cluster="main"}`]: between(0, 60),
    [`etcd_warden_leader{job="etcd-warden",namespace="ops",instance="${instance}",cluster="prod"}`]: between(65, FOREVER),
  });
  const installations = {
    'a rollout': { ...daemon('prod', 'a', 0, 60), ...daemon('prod', 'b', 70, FOREVER) },
    'a takeover': { ...daemon('prod', 'a', 0, 60, 'down'), ...daemon('prod', 'b', 0, FOREVER) },
    'a new name on a host': renamed('a'),
    'a new name while a standby is down': { ...renamed('a'), ...daemon('main', 'b', 0, 30, 'down') },
    'a new name in a new pod': { ...daemon('main', 'a', 0, 60), ...daemon('prod', 'b', 50, FOREVER) },
    'a removed cluster': { ...daemon('old', 'a', 0, 60), ...daemon('prod', 'a', 0, FOREVER) },
    'a new pod with one cluster less': { ...daemon('old', 'a', 0, 60), ...daemon('prod', 'a', 0, 60), ...daemon('prod', 'b', 65, FOREVER) },
  };
  const scenarios = Object.entries(installations).map(([name, series]) => [name, { series: { ...STAGING, ...series }, firing: quiet }]);
  await expect(expectAlerts(GONE, Object.fromEntries(scenarios))).resolves.toBeUndefined();
});

test('a target that is down fires for days, and one that has left for a day', async () => {
  // The name of the job does not show that it has daemons.
  const down = ['EtcdWardenTargetDown{job="backups",namespace="ops",instance="a"}', gone('prod', 'backups')];
  const series = { ...STAGING, ...daemon('prod', 'a', 0, 60, 'down', 'backups'), ...daemon('test', 'b', 0, 60, 'leaves', 'backups') };
  const firing = { '24h': [...down, gone('test', 'backups')], '25h10m': down, '27h10m': down, '28h10m': down, '32h': down };
  const replay = expectAlerts({ ...GONE, alerts: /^EtcdWarden(Gone|TargetDown)$/ }, { days: { series, firing } });
  await expect(replay).resolves.toBeUndefined();
});

const PROD = 'cluster="prod",instance="a"';
const ACTIVE = { [`etcd_warden_leader{${PROD}}`]: '1x30' };
const finding = (code: string): Series => ({ [`etcd_warden_finding{${PROD},code="${code}"}`]: '1x30' });

test('a database near its quota fires without the metrics of etcd, unless maintenance keeps its pages or the quota is a guess', async () => {
  const database = (members: number, share: number, inUse: number, source = 'status'): Series => ({
    ...ACTIVE,
    [`etcd_warden_etcd_members{${PROD},state="reachable"}`]: `${members}x30`,
    [`etcd_warden_etcd_quota_share{${PROD}}`]: `${share / 100}x30`,
    [`etcd_warden_etcd_db_in_use_bytes{${PROD}}`]: `${inUse}x30`,
    [`etcd_warden_etcd_quota_bytes{${PROD},source="${source}"}`]: '100x30',
  });
  const [fires, quiet] = [{ '5m': [], '15m': ['EtcdWardenQuotaNear{cluster="prod"}'] }, { '15m': [] }];
  const replay = expectAlerts(
    { alerts: /QuotaNear$/, interval: '5m' },
    {
      'three members': { series: database(3, 96, 70), firing: fires },
      'one member that is full of data': { series: database(1, 97, 96), firing: fires },
      'one member without room': { series: database(1, 99, 70), firing: fires },
      'one member with free pages': { series: database(1, 97, 70), firing: quiet },
      'free pages that the doctor does not count on': { series: { ...database(1, 97, 70), ...finding('quota-near') }, firing: fires },
      'a defragmentation since the doctor run': { series: { ...database(3, 40, 40), ...finding('quota-near') }, firing: quiet },
      'an assumed quota': { series: database(3, 150, 150, 'default'), firing: quiet },
      'NOSPACE after the alert': {
        series: { ...database(3, 99, 99), [`etcd_warden_etcd_alarms{${PROD},alarm="nospace"}`]: '0x3 1x30' },
        firing: { '30m': fires['15m'] },
      },
      NOSPACE: { series: { ...database(3, 100, 100), [`etcd_warden_etcd_alarms{${PROD},alarm="nospace"}`]: '1x30' }, firing: quiet },
    },
  );
  await expect(replay).resolves.toBeUndefined();
});

test('each kind of certificate fires only its worst alert', async () => {
  const expires = (certificate: string, seconds: number): Series => ({
    [`etcd_warden_certificate_expires_timestamp_seconds{${PROD},certificate="${certificate}"}`]: `${seconds}x30`,
  });
  const series = {
    ...finding('certificate-expires-very-soon'),
    ...finding('certificate-expires-soon'),
    ...expires('server', 60),
    ...expires('peer', 5 * 86_400),
    ...expires('client', 20 * 86_400),
  };
  const expected = [
    'EtcdCertificateExpired{cluster="prod",certificate="server"}',
    'EtcdCertificateExpiresVerySoon{cluster="prod",certificate="peer"}',
    'EtcdCertificateExpiresSoon{cluster="prod",certificate="client"}',
  ];
  const replay = expectAlerts({ alerts: /^EtcdCertificate/, interval: '5m' }, { three: { series, firing: { '70m': expected } } });
  await expect(replay).resolves.toBeUndefined();
});

test('a maintenance step that keeps failing fires, but not one that fails once', async () => {
  const rounds = (failed: string, delayed: string): Series => ({
    ...ACTIVE,
    [`etcd_warden_maintenance_rounds_total{${PROD},outcome="failed"}`]: failed,
    [`etcd_warden_maintenance_refused{${PROD},rule="backing-off"}`]: delayed,
  });
  const replay = expectAlerts(
    { alerts: /^EtcdWardenMaintenanceFails$/, interval: '5m' },
    {
      again: {
        series: rounds('0 1x1 2x2 3x4 4x9', '_ _ 1 stale 1x1 stale 1x3 stale 1x8'),
        firing: { '70m': ['EtcdWardenMaintenanceFails{cluster="prod"}'] },
      },
      once: { series: rounds('0 1x20', '_ _ 1 stale'), firing: { '70m': [] } },
    },
  );
  await expect(replay).resolves.toBeUndefined();
});

test('one failed run of a timer fires, but not one failed attempt of a daemon', async () => {
  const attempt = { ...ACTIVE, [`etcd_warden_backup_consecutive_failures{${PROD}}`]: '1x30' };
  const run = { ...attempt, [`etcd_warden_run_failed{${PROD},code="backup-failed"}`]: '1x30' };
  const replay = expectAlerts(
    { alerts: /^EtcdWardenBackupsFail$/, interval: '5m' },
    {
      daemon: { series: attempt, firing: { '5m': [] } },
      timer: { series: run, firing: { '5m': ['EtcdWardenBackupsFail{cluster="prod"}'] } },
    },
  );
  await expect(replay).resolves.toBeUndefined();
});

test('the findings about a host fire from a standby', async () => {
  const series = {
    [`etcd_warden_leader{${PROD}}`]: '0x30',
    ...finding('force-new-cluster-set'),
    ...finding('data-dir-changes'),
    ...finding('cluster-split'),
    ...finding('recovery-unfinished'),
  };
  const alerts = ['RecoveryUnfinished', 'ClusterSplit', 'ForceNewClusterSet', 'DataDirChanges'].map(
    (name) => `EtcdDoctor${name}{cluster="prod"}`,
  );
  const firing = { '10m': alerts.slice(0, 2), '65m': alerts };
  await expect(expectAlerts({ alerts: /^EtcdDoctor/, interval: '5m' }, { standby: { series, firing } })).resolves.toBeUndefined();
});
