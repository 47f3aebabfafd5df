import { expect, test } from 'vitest';
import type { WantedCluster } from '../../platform/instances/match.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { findFitting } from './host-cluster.ts';

const { signal } = new AbortController();

function stoppedAt(port: number, platform: 'systemd' | 'plain', clusterId?: string): EtcdInstance {
  const launch = { name: `m${port}`, listenClientUrls: [`http://127.0.0.1:${port}`], clientUrls: [], peerUrls: [] };
  const identity = clusterId === undefined ? undefined : { clusterId, memberId: '1' };
  return { platform, unit: `etcd-${port}`, next: launch, effective: launch, identity } as unknown as EtcdInstance;
}

const running = (instance: EtcdInstance): EtcdInstance => ({ ...instance, pid: process.pid });
const [BARE, UNIT] = [stoppedAt(2379, 'plain'), stoppedAt(2479, 'systemd')];

const BY_ENDPOINT = { main: { endpoints: ['http://127.0.0.1:2379'] }, events: { endpoints: ['http://127.0.0.1:2479'] } };
const BY_ID = { main: { clusterIds: ['aa', 'bb'], endpoints: [] }, events: { clusterIds: ['cc'], endpoints: [] } };

test.each<[string, EtcdInstance[], Record<string, WantedCluster>, string[]]>([
  ['an empty member fits the cluster whose endpoint it would serve', [stoppedAt(2479, 'systemd')], BY_ENDPOINT, ['events']],
  ['a member fits the cluster that has had its ID', [stoppedAt(2379, 'systemd', 'aa')], BY_ID, ['main']],
  ['a member of an unknown cluster fits none', [stoppedAt(2379, 'systemd', 'dd')], BY_ID, []],
  ['two units fit two clusters', [stoppedAt(2379, 'systemd'), stoppedAt(2479, 'systemd')], BY_ENDPOINT, ['main', 'events']],
  ['a unit that is down comes before a running bare process', [running(BARE), UNIT], BY_ENDPOINT, ['events']],
  ['a running unit does not come before a stopped etcd', [BARE, running(UNIT)], BY_ENDPOINT, ['main', 'events']],
  ['a running unit does not come before a running bare process', [running(BARE), running(UNIT)], BY_ENDPOINT, ['main', 'events']],
  ['two members that are down fit two clusters', [BARE, UNIT], BY_ENDPOINT, ['main', 'events']],
])('%s', async (_, instances, clusters, expected) => {
  expect(await findFitting(instances, Object.keys(clusters), (name) => Promise.resolve(clusters[name]!), signal)).toEqual(expected);
});

test('none fits if one cluster cannot be read, because it might fit too', async () => {
  const read = (name: string) => (name === 'main' ? Promise.resolve(BY_ID.main) : Promise.reject(new Error('no access')));
  expect(await findFitting([stoppedAt(2379, 'systemd', 'aa')], ['main', 'events'], read, signal)).toEqual([]);
});
