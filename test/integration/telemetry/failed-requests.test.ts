// @programs etcd prometheus
/** `EtcdRequestsFail` on the counters of a real etcd. */
import { expect, test } from 'vitest';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { expectAlerts, type Series } from '../../support/promtool.ts';

/** Returns series in which the requests so far repeat every minute. */
async function readRepeatedRequests({ members }: Cluster): Promise<Series> {
  const text = await (await fetch(`${members[0]!.direct}/metrics`)).text();
  const counters = text.matchAll(/^(grpc_server_handled_total\{.*)\} ([1-9]\d*)$/gm);
  return Object.fromEntries(Array.from(counters, ([, start, count]) => [`${start},job="etcd"}`, `0+${count}x15`]));
}

async function callGateway({ members }: Cluster, path: string, body: object): Promise<void> {
  await (await fetch(`${members[0]!.direct}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })).text();
}

test.for(minorsUnderTest())('with etcd %s, healthy clients fire nothing, and refused writes do', async (minor) => {
  await using cluster = await startCluster({ minor, quotaBackendBytes: 1 << 20 });
  await cluster.etcdctl(['lock', '/lock', 'true']);
  await cluster.etcdctl(['--user=app:unused', 'get', '/key']);
  await callGateway(cluster, 'election/leader', { name: btoa('/no-candidate') });
  const healthy = await readRepeatedRequests(cluster);
  expect(Object.keys(healthy).join('\n')).toMatch(/"FailedPrecondition",grpc_method="Authenticate"/);
  expect(Object.keys(healthy).join('\n')).toMatch(/"Unknown",grpc_method="Leader"/);

  await callGateway(cluster, 'kv/put', { key: btoa('/large'), value: btoa('x'.repeat(1 << 20)) });
  const full = await readRepeatedRequests(cluster);

  const fails = 'EtcdRequestsFail{job="etcd",grpc_service="etcdserverpb.KV",grpc_method="Put"}';
  const replay = expectAlerts(
    { alerts: /^EtcdRequestsFail$/, interval: '1m' },
    { healthy: { series: healthy, firing: { '15m': [] } }, full: { series: full, firing: { '15m': [fails] } } },
  );
  await expect(replay).resolves.toBeUndefined();
});
