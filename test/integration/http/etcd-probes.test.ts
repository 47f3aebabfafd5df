// @programs etcd-3.6
import { expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { startDaemon } from '../../support/run-warden.ts';

async function get(url: string): Promise<{ status: number; body: string }> {
  const response = await fetch(url);
  return { status: response.status, body: (await response.text()).trim() };
}

test('under NOSPACE, /health and /livez respond as those of etcd do', async () => {
  await using cluster = await startCluster({ minor: '3.6' });
  const member = cluster.members[0]!;
  await cluster.raiseAlarm('NOSPACE', member);
  const main = { endpoints: cluster.endpoints, backup: { enabled: false }, maintenance: { enabled: false } };
  const daemon = await startDaemon({ clusters: { main } });
  onTestFinished(async () => void (await daemon.stop()));
  const unhealthy = { status: 503, body: '{"health":"false","reason":"no-space"}' };
  await until(
    async () => (await get(`${daemon.url}/health`)).body === unhealthy.body,
    () => daemon.output(),
  );

  expect(await get(`${daemon.url}/health`)).toEqual(unhealthy);
  expect(await get(`${member.metrics}/health`)).toEqual({ status: 503, body: '{"health":"false","reason":"ALARM NOSPACE"}' });
  for (const path of ['/livez', '/health?exclude=NOSPACE', '/health?exclude=NOSPACE&serializable=true'])
    expect(await get(daemon.url + path), path).toEqual(await get(member.metrics + path));
});
