import { expect, test } from 'vitest';
import { viewOfStatuses } from '../../test/support/etcd/membership.ts';
import type { MemberStatus } from '../etcd/types.ts';
import { observedClusterOf } from './observed-cluster.ts';

test('one member that lags does not lower the counters of its cluster', () => {
  const member: Partial<MemberStatus> = { endpoint: 'http://a:2379', clusterId: 10n, memberId: 1n, alarms: [] };
  const ahead = { ...member, revision: 50n, raftTerm: 7n, raftIndex: 60n } as MemberStatus;
  const behind = { ...ahead, endpoint: 'http://b:2379', memberId: 2n, revision: 30n, raftTerm: 6n, raftIndex: 40n };
  const observed = observedClusterOf(viewOfStatuses([behind, ahead], { quorum: true }));
  expect(observed).toEqual({ clusterId: 'a', hasQuorum: true, revision: 50n, raftTerm: 7n, raftIndex: 60n });
});
