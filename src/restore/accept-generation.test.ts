import { expect, test } from 'vitest';
import { backupAt } from '../../test/support/backups/generations.ts';
import { viewOfStatuses } from '../../test/support/etcd/membership.ts';
import type { MemberStatus } from '../etcd/types.ts';
import { replacementEvidenceOf, type RunningCluster } from './accept-generation.ts';

const emptied = backupAt(2, { revision: '5', history: { relation: 'other', raftIndex: '9', records: [] } });
const LOSS = { cluster: 'prod', emptied, firstEmptied: emptied, lastWithData: backupAt(1) };

test.each([
  [50n, 60n, undefined],
  [1_000_000_050n, 60n, 'its revision has jumped from 5 to 1000000050'],
  [1_000_000_050n, 1_000_000_000_060n, 'its revision has jumped from 5 to 1000000050'],
])('revisions without raft entries show a restore since the emptied backup: revision %i, index %i', (revision, raftIndex, evidence) => {
  const ids = { clusterId: BigInt(`0x${emptied.manifest.clusterId}`), memberId: 1n, leader: 1n, role: 'leader' };
  const status = { ...ids, name: 'm1', endpoint: 'http://a:2379', revision, raftIndex, raftTerm: 2n, alarms: [] };
  const running = { view: viewOfStatuses([status as unknown as MemberStatus]) } as RunningCluster;
  expect(replacementEvidenceOf(LOSS, running, undefined)).toBe(evidence);
});
