// @programs helm
import { expect, test } from 'vitest';
import { render } from '../../support/kubernetes/kube-chart.ts';

const stores = { offsite: { type: 's3', bucket: 'etcd-backups' } };
const clusters = { main: { endpoints: ['https://10.0.0.1:2379'] } };

test.each([
  ['deployment', 'EtcdSlowFsync', 'alerts.md#etcdwardengone'],
  ['cronjob', 'EtcdWardenJobGone', 'kubernetes.md#jobs'],
])('in %s mode, an alert can be left out, and the others link to a runbook only with an address', async (mode, alert, page) => {
  const rulesOf = async (values: object): Promise<{ alert: string; annotations: Record<string, string> }[]> => {
    const { manifests } = await render({
      mode,
      config: { clusters, stores },
      monitoring: { prometheusRule: { enabled: true, ...values } },
    });
    const { spec } = manifests.find(({ kind }) => kind === 'PrometheusRule')!;
    return (spec as unknown as { groups: { rules: [] }[] }).groups.flatMap(({ rules }) => rules);
  };
  // `null` removes the keys, which the values of an older release lack too.
  const all = await rulesOf({ disabledAlerts: null, runbookUrl: null });
  expect(all.map((rule) => rule.alert)).toContain(alert);
  expect(all.filter(({ annotations }) => 'runbook_url' in annotations)).toEqual([]);
  const chosen = await rulesOf({ disabledAlerts: [alert], runbookUrl: 'https://wiki.example/docs/' });
  expect(chosen).toMatchObject(all.filter((rule) => rule.alert !== alert));
  expect(chosen[0]!.annotations['runbook_url']).toBe(`https://wiki.example/docs/${page}`);
});
