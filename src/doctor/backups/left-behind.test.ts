import { expect, test, vi } from 'vitest';
import { viewOfStatuses } from '../../../test/support/etcd/membership.ts';
import type { MemberStatus } from '../../etcd/types.ts';
import type { CheckContext } from '../types.ts';
import { checkForRollback } from './left-behind.ts';

test.each([
  [500n, 501n, 1],
  [500n, 5n, 2],
  [500n, 1_000_000_000_005n, 2],
  [1_000_000_000_500n, 1_000_000_000_501n, 1],
])('the daemon lists the stores again only if the raft log has started again: index %i, then %i', async (before, after, listings) => {
  const read = vi.fn<() => Promise<undefined>>(() => Promise.resolve(undefined));
  const common = { state: {}, stored: { read }, newestBackup: 'id', context: { signal: new AbortController().signal } };
  for (const raftIndex of [before, after]) {
    const status = { clusterId: 1n, memberId: 1n, leader: 1n, role: 'leader', name: 'm1', endpoint: 'http://a:2379', alarms: [] };
    const view = viewOfStatuses([{ ...status, revision: 9n, raftTerm: 2n, raftIndex } as unknown as MemberStatus]);
    await checkForRollback({ ...common, view } as unknown as CheckContext);
  }
  expect(read).toHaveBeenCalledTimes(listings);
});
