// @programs alertmanager
/** The drill of incidents sends recorded alerts through the example. These cases have the alerts that it cannot record. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { ALERT_GROUPS } from '../../../tools/monitoring/alerts.ts';
import { EXAMPLE, type Labels, routeIncident } from '../../support/incidents/routing.ts';

const ALERTS = ALERT_GROUPS.flatMap(({ alerts }) => alerts);
const MAIN = { cluster: 'main' };
const ETCD = { job: 'etcd' };

function alert(alertname: string, labels: Labels): Labels {
  return { alertname, severity: ALERTS.find(({ name }) => name === alertname)!.severity, ...labels };
}

test.for<[string, Labels]>([
  ['', {}],
  [' with an external label `cluster`', { cluster: 'paris' }],
])('a lost quorum that also takes the daemon pages twice%s, and mutes no second cluster', async ([, external]) => {
  const etcd = { ...external, ...ETCD };
  const routing = await routeIncident([
    [alert('EtcdNoLeader', etcd)],
    [alert('EtcdInsufficientMembers', etcd), alert('EtcdWardenNoQuorum', MAIN), alert('EtcdDoctorNoSpareMember', MAIN)],
    ['Put', 'Range'].map((method) => alert('EtcdRequestsFail', { ...etcd, grpc_method: method })),
    [alert('EtcdMemberDown', { ...etcd, instance: 'm2' }), alert('EtcdFailedProposals', etcd), alert('EtcdWardenBackupsFail', MAIN)],
    [alert('EtcdWardenBackupTooOld', MAIN), alert('EtcdWardenGone', { ...MAIN, job: 'etcd-warden', namespace: 'ops' })],
  ]);
  expect(routing).toEqual({
    pages: [
      { prometheus: 'home', ...etcd },
      { prometheus: 'home', ...MAIN },
    ],
    muted: [
      'EtcdDoctorNoSpareMember',
      'EtcdFailedProposals',
      'EtcdInsufficientMembers',
      'EtcdMemberDown',
      'EtcdRequestsFail',
      'EtcdWardenBackupsFail',
    ],
    mutedElsewhere: [],
  });
});

test('each cluster, job, CronJob and Prometheus has its own page, and a warning has none', async () => {
  const job = { alertname: 'EtcdWardenJobFails', severity: 'critical', cronjob: 'backup', job: 'kube-state-metrics' };
  const critical = [
    alert('EtcdNoSpace', MAIN),
    alert('EtcdNoSpace', { cluster: 'events' }),
    alert('EtcdNoSpace', { ...MAIN, prometheus: 'abroad' }),
    alert('EtcdQuotaNear', ETCD),
    alert('EtcdQuotaNear', { job: 'etcd-events' }),
    { ...job, namespace: 'a' },
    { ...job, namespace: 'b' },
  ];
  const warnings = [alert('EtcdWardenBackupsFail', { cluster: 'test' }), alert('EtcdSlowFsync', { job: 'etcd-test' })];
  const { pages } = await routeIncident([[...critical, ...warnings]]);
  expect(pages).toHaveLength(critical.length);
});

test('the inhibit rules name only alerts that exist, and each source is critical', () => {
  type Rule = Record<'source_matchers' | 'target_matchers', string[]>;
  const { inhibit_rules: rules } = parse(readFileSync(EXAMPLE, 'utf8')) as { inhibit_rules: Rule[] };
  const severitiesOf = (matcher: string): (string | undefined)[] => {
    const [, prefix, endings = ''] = /"(\w+)(?:\((.*)\))?"/.exec(matcher)!;
    return endings.split('|').map((ending) => ALERTS.find(({ name }) => name === `${prefix}${ending}`)?.severity);
  };
  expect(new Set(rules.flatMap((rule) => rule.source_matchers.flatMap(severitiesOf)))).toEqual(new Set(['critical']));
  expect(rules.flatMap((rule) => rule.target_matchers.flatMap(severitiesOf))).not.toContain(undefined);
});

test('a warning does not inherit the receiver of the configuration into which the example is merged', () => {
  const { route } = parse(readFileSync(EXAMPLE, 'utf8')) as { route: { routes: object[] } };
  expect(route.routes).toMatchObject([{ receiver: 'tickets' }]);
});
