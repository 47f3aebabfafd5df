import { expect, test } from 'vitest';
import type { MemberStatus } from '../../etcd/types.ts';
import { partyOf } from './assess.ts';
import { disputeOf } from './dispute.ts';
import type { Party, RivalVoter } from './verdict.ts';

const OLD: Party = { clusterId: 'old', members: [], revision: '100', isRestored: false };
const EMPTY: Party = { ...OLD, clusterId: 'new', revision: '5' };
const BUSY: Party = { ...EMPTY, revision: '900' };
const RESTORED: Party = { ...EMPTY, revision: '80', isRestored: true };

function outcomeOf(selected: Party, acceptedIds: readonly string[], state: RivalVoter['state']): string {
  const dispute = disputeOf({ selected, rival: OLD, rivalVoters: [{ name: 'm1', peerUrls: [], state, mayHang: false }] }, acceptedIds);
  return dispute === undefined ? 'selected' : (dispute.evidence ?? 'undecided');
}

test.each<[string, string, Party, string[]]>([
  ['started empty', 'revision', EMPTY, []],
  ['started empty, with the stores of a third cluster', 'revision', EMPTY, ['third']],
  ['has passed the old revision', 'undecided', BUSY, []],
  ['has passed the revision of the backed-up cluster', 'stores', BUSY, ['old']],
  ['does not report its revision', 'undecided', { ...EMPTY, revision: undefined }, []],
  ['was restored manually', 'undecided', RESTORED, []],
  ['was restored manually from the backed-up cluster', 'undecided', RESTORED, ['old']],
  ['was restored by a plan', 'selected', RESTORED, ['old', 'new']],
  ['started empty, and was accepted', 'selected', EMPTY, ['old', 'new']],
  ['started empty, and only got the first backup', 'undecided', EMPTY, ['new']],
  ['has the backups and the higher revision', 'selected', BUSY, ['new']],
])('a cluster on the hosts of another that %s: %s', (_, expected, selected, acceptedIds) => {
  expect(outcomeOf(selected, acceptedIds, 'taken')).toBe(expected);
});

test('a cluster that has lost no host to the selected one is a rival only if it has the backups', () => {
  expect(outcomeOf(EMPTY, [], 'absent')).toBe('selected');
  expect(outcomeOf(EMPTY, ['old'], 'absent')).toBe('undecided');
});

test.each([
  [100n, 140n, false],
  [1_000_000_100n, 5n, true],
  [1_000_000_100n, 1_000_000_000_005n, true],
])('whether a cluster at revision %i and raft index %i comes from a snapshot: %s', (revision, raftIndex, isRestored) => {
  const responder = { endpoint: 'http://a:2379', memberId: '1', status: { revision, raftIndex } as MemberStatus };
  expect(partyOf('c', [responder], []).isRestored).toBe(isRestored);
});
