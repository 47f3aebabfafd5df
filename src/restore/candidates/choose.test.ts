import { expect, test } from 'vitest';
import type { PeerObservation } from '../../etcd/cluster/address-probes.ts';
import { rankSources, rankSourcesForPods } from './rank.ts';
import type { DataSource } from './types.ts';
import { withUncomparedPeers } from './choose.ts';

const BACKUP: DataSource = { kind: 'backup', name: 'B', place: 'disk', clusterId: 'c1', revision: '100', time: undefined, doubts: [] };
const M1: DataSource = { ...BACKUP, kind: 'member', name: 'm1', place: 'http://m1:2379' };
const M2_MISSED = 'm2 accepts connections at its peer URL http://m2:2380, but its data was not compared';

function peer(member: string, clusterId: bigint | undefined): PeerObservation {
  return { member, url: `http://${member}:2380`, clusterId, started: [] };
}

test.each([
  ['hosts', rankSources([M1, BACKUP])],
  ['pods', rankSourcesForPods({ sources: [M1, BACKUP] })],
])('a plan for %s warns only of the running members that were not compared', (_, ranked) => {
  expect(withUncomparedPeers(ranked, [peer('m1', 0xc1n)], ['c1']).unknown).toBeUndefined();
  expect(withUncomparedPeers(ranked, [peer('m1', 0xc1n), peer('m2', 0xc1n)], ['c1']).unknown).toBe(M2_MISSED);
});

test('a peer counts as a member unless it reports a different cluster', () => {
  const peers = [peer('m1', 0xc2n), peer('m2', undefined)];
  expect(withUncomparedPeers(rankSources([BACKUP]), peers, ['c1']).unknown).toBe(M2_MISSED);
});
