// @programs helm prometheus
import { expect, test } from 'vitest';
import { render } from '../../support/kubernetes/kube-chart.ts';
import { expectAlerts, type RuleGroup } from '../../support/promtool.ts';

const stores = { offsite: { type: 's3', bucket: 'etcd-backups', retention: { keepMonthly: 12 } } };
const clusters = { main: { endpoints: ['https://10.0.0.1:2379'] } };

interface Rule {
  readonly alert: string;
  readonly annotations: Readonly<Record<string, string>>;
}

async function renderGroups(mode: string, values: object): Promise<RuleGroup[]> {
  const { manifests } = await render({ mode, config: { clusters, stores }, monitoring: { prometheusRule: { enabled: true, ...values } } });
  const { spec } = manifests.find(({ kind }) => kind === 'PrometheusRule')!;
  return (spec as unknown as { groups: RuleGroup[] }).groups;
}

test.each([
  ['deployment', 'EtcdSlowFsync', 'reference/alerts.md#etcdwardengone'],
  ['cronjob', 'EtcdWardenJobGone', 'guides/kubernetes.md#jobs'],
])('in %s mode, an alert can be left out, and the others link to a runbook only with an address', async (mode, alert, page) => {
  const rulesOf = async (values: object): Promise<Rule[]> => (await renderGroups(mode, values)).flatMap(({ rules }) => rules as Rule[]);
  // `null` removes the keys, which the values of an older release lack too.
  const all = await rulesOf({ alertLabels: null, disabledAlerts: null, runbookUrl: null });
  expect(all.map((rule) => rule.alert)).toContain(alert);
  expect(all.filter(({ annotations }) => 'runbook_url' in annotations)).toEqual([]);
  const chosen = await rulesOf({ disabledAlerts: [alert], runbookUrl: 'https://wiki.example/docs/' });
  expect(chosen).toMatchObject(all.filter((rule) => rule.alert !== alert));
  expect(chosen[0]!.annotations['runbook_url']).toBe(`https://wiki.example/docs/${page}`);
});

test('the status page gets the address of the runbooks, also without the alerts', async () => {
  const monitoring = { prometheusRule: { runbookUrl: 'https://wiki.example/docs/' } };
  const { manifests } = await render({ mode: 'deployment', config: { clusters, stores }, monitoring });
  expect(JSON.stringify(manifests.filter(({ kind }) => kind === 'ConfigMap'))).toContain('runbookUrl: https://wiki.example/docs\\n');
});

test.each([
  ['a pinned tag, which may lack the option', 'https://wiki.example/docs', { tag: '3.0.0' }],
  ['a pinned digest', 'https://wiki.example/docs', { digest: `sha256:${'0'.repeat(64)}` }],
  ['an address with a query, which the daemon refuses', 'https://wiki.example/page?title=etcd', {}],
  ['an address without a scheme', 'wiki.example/docs', {}],
])('only the alerts get the address of the runbooks with %s', async (_, runbookUrl, image) => {
  const monitoring = { prometheusRule: { enabled: true, runbookUrl } };
  const { manifests } = await render({ mode: 'deployment', config: { clusters, stores }, monitoring, image });
  const textOf = (wanted: string): string => JSON.stringify(manifests.filter(({ kind }) => kind === wanted));
  expect(textOf('ConfigMap')).not.toContain('runbookUrl');
  expect(textOf('PrometheusRule')).toContain(runbookUrl);
});

test('alertLabels fill only the labels that an alert lacks, so that no two alerts collide', async () => {
  const team = 'a "b" {{ $value }}';
  const groups = await renderGroups('deployment', {
    alertLabels: { namespace: 'backups', job: 'warden', severity: 'info', team, tier: '' },
  });
  expect(JSON.stringify(groups)).not.toContain('info\\"');
  const series = {
    'up{job="warden",namespace="backups",instance="a"}': '0x20',
    'up{job="etcd",namespace="one",instance="m1"}': '0x20',
    'up{job="etcd",namespace="two",instance="m1"}': '0x20',
  };
  const firing = [
    'EtcdWardenGone{namespace="backups"',
    'EtcdNoLeader{job="etcd",namespace="backups"',
    'EtcdMemberDown{job="etcd",instance="m1",namespace="one"',
    'EtcdMemberDown{job="etcd",instance="m1",namespace="two"',
  ].map((start) => `${start},team=${JSON.stringify(team)}}`);
  const replay = expectAlerts(
    { groups, alerts: /^Etcd(WardenGone|NoLeader|MemberDown)$/, interval: '5m' },
    { filled: { series, firing: { '30m': firing } } },
  );
  await expect(replay).resolves.toBeUndefined();
});

test('alertLabels apply in cronjob mode too', async () => {
  const groups = await renderGroups('cronjob', { alertLabels: { team: 'storage' } });
  for (const rule of groups.flatMap(({ rules }) => rules)) expect(rule).toHaveProperty('labels.team', '{{ or $labels.team "storage" }}');
});

test('a name in alertLabels that Prometheus would reject is refused', async () => {
  await expect(renderGroups('deployment', { alertLabels: { 'app.kubernetes.io/team': 'storage' } })).rejects.toThrow(
    'app.kubernetes.io/team',
  );
});
