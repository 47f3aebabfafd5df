import { expect, test } from 'vitest';
import { clusterViewOf, memberView } from '../../../test/support/etcd/membership.ts';
import type { Backup } from '../../catalog/types.ts';
import { type LagInput, lackedQuorum, lagWarning } from './history.ts';

const status = { memberId: 2n, name: 'm2', leader: 1n, raftIndex: 900n, raftAppliedIndex: 900n };
const member = (responds: boolean) => ({ status: responds ? status : undefined });
const view = (...responding: readonly boolean[]) =>
  ({ members: responding.map(member), voters: responding.length }) as unknown as LagInput['view'];
const only: LagInput = { revision: 1_000n, status, view: view(false, true, false), parent: undefined, recorded: undefined };

test('a backup from the only responding member warns about the data that it may lack', () => {
  expect(lagWarning(only)).toBe(
    'only m2 of 3 voters was queried, at revision 1000. If it is behind the others, the backup lacks the most recent writes',
  );
  const parent = { id: 'ID', manifest: { revision: '5000' } } as unknown as Backup;
  expect(lagWarning({ ...only, parent })).toContain('lacks at least 4000 revisions, because backup ID has revision 5000');
  expect(lagWarning({ ...only, parent, recorded: { revision: 12_000n } })).toContain('at least 11000 revisions, because the change log');
  const lost = { ...status, leader: 0n, raftAppliedIndex: 850n };
  expect(lagWarning({ ...only, status: lost })).toContain(
    '50 raft log entries that the member had not applied; all writes since the member lost its leader',
  );
});

test('there is no warning if another member was compared, or if there is no other member', () => {
  expect(lagWarning({ ...only, view: view(true, true, false) })).toBeUndefined();
  expect(lagWarning({ ...only, view: view(true) })).toBeUndefined();
});

test.each([
  ['has no leader before and after the stream', 0n, 0n, true],
  ['finishes an election during the stream', 0n, 2n, false],
  ['has a leader that this host cannot reach', 2n, 2n, false],
])('a lack of quorum counts only if it was seen: the member %s', (_, leader, leaderAtEnd, expected) => {
  const source = memberView(1n, { leader });
  const probed = clusterViewOf([source, memberView(2n, { is: 'down' }), memberView(3n, { is: 'down' })]);
  expect(lackedQuorum(source.status!, leaderAtEnd, probed)).toBe(expected);
});
