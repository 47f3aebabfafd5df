import { expect, test } from 'vitest';
import { createMetrics } from '../../telemetry/metrics.ts';
import { FindingMetrics } from './finding-metrics.ts';

test('a finding has one series while it lasts, however many members it affects', async () => {
  const metrics = createMetrics();
  const it = new FindingMetrics(metrics);
  const series = async () => (await metrics.text()).split('\n').filter((line) => line.startsWith('etcd_warden_finding{'));
  const expired = { code: 'certificate-expired', measured: 'x' } as const;
  it.update(
    new Map([
      ['prod', [expired, { ...expired, subject: 'm2' }]],
      ['', [{ code: 'clock-not-set', measured: 'x' }]],
    ]),
  );
  expect(await series()).toEqual([
    'etcd_warden_finding{cluster="prod",code="certificate-expired",verdict="bad"} 1',
    'etcd_warden_finding{cluster="",code="clock-not-set",verdict="warn"} 1',
  ]);
  it.update(new Map([['prod', [expired]]]));
  expect(await series()).toEqual(['etcd_warden_finding{cluster="prod",code="certificate-expired",verdict="bad"} 1']);
  it.update(new Map());
  expect(await series()).toEqual([]);
});

test.each(['cluster-unreachable', 'backups-unknown'] as const)(
  '%s does not claim that the quorum or the backups are lost',
  async (code) => {
    const metrics = createMetrics();
    const exporter = new FindingMetrics(metrics);
    const series = async () => (await metrics.text()).split('\n').filter((line) => line.startsWith('etcd_warden_finding{'));
    exporter.update(new Map([['prod', [{ code, measured: 'x' }]]]));
    expect(await series()).toEqual([`etcd_warden_finding{cluster="prod",code="${code}",verdict="bad"} 1`]);
    exporter.update(new Map());
    expect(await series()).toEqual([]);
  },
);
