import { expect, test } from 'vitest';
import { CONFIRMED, EMPTY, pod, UNKNOWN, withData, withRebuild } from '../../../../test/support/recovery-model/pods/samples.ts';
import type { PodFacts } from './types.ts';
import { findOvertaker, findTwoHistories, newestFirst } from './volumes.ts';

const orderOf = (...pods: PodFacts[]) => newestFirst(pods).map(({ name }) => Number(name.at(-1)));

test('the log that raft would elect comes first: the higher term, then the higher index', () => {
  expect(orderOf(withData(0, { index: '950' }), withData(1, { term: '4', index: '901' }), withData(2))).toEqual([1, 0, 2]);
});

test('a member that started on an empty volume comes after one with data, whatever its term', () => {
  expect(orderOf(withData(0, { term: '9', index: '4', revision: '1' }), withData(1))).toEqual([1, 0]);
});

test('data that is damaged or contradicts the backups comes before none, and superseded data after that', () => {
  const pods = [
    pod(0, UNKNOWN),
    withData(1, {}, 'superseded'),
    pod(2, { kind: 'absent' }),
    pod(3, { kind: 'empty' }),
    withData(4, { unfit: true }),
    withData(5, {}, 'other-history'),
  ];
  expect(orderOf(...pods)).toEqual([4, 5, 3, 2, 1, 0]);
});

test.each([
  ['writes only in its raft log', withData(1, { clusterId: 'bb', revision: '1', waiting: 2 }), {}],
  ['another cluster ID', withData(1, { clusterId: 'bb' }), {}],
  ['a revision that the newest log cannot reach', withData(1, { term: '2', revision: '811' }), {}],
  ['other records at the same revisions', withData(1), { 'etcd-1': { kind: 'differs', reason: 'at revision 5' } } as const],
])('a volume with %s has another history, and the operator chooses', (_, other, comparisons) => {
  const chosen = withData(0, { waiting: 10 });
  expect(findTwoHistories(chosen, [chosen, other], comparisons)).toMatchObject({
    rule: 'other-history',
    hint: 'name the data to keep: --from-data-dir data-etcd-0 or --from-data-dir data-etcd-1',
  });
});

test.each([
  ['lags', withData(1, { index: '10', revision: '5' })],
  ['has applied more of the same log', withData(1, { revision: '810' })],
  ['has no write', withData(1, { clusterId: 'bb', revision: '1' })],
  ['is contradicted by the backups', withData(1, { clusterId: 'bb' }, 'other-history')],
])('a volume that %s leaves no choice', (_, other) => {
  const chosen = withData(0, { waiting: 10 });
  expect(findTwoHistories(chosen, [chosen, other], {})).toBeUndefined();
});

test('if the first volume is unusable, no two histories compete', () => {
  const chosen = pod(0, EMPTY);
  expect(findTwoHistories(chosen, [chosen, withData(1)], {})).toBeUndefined();
});

test.each([
  ['has a longer log', withData(1), withData(1, { index: '901' }), 'etcd-1'],
  ['has a later term', withData(1), withData(1, { term: '4', index: '899' }), 'etcd-1'],
  ['has written to another cluster', withData(1, { clusterId: 'cc', index: '5' }), withData(1, { clusterId: 'cc', index: '6' }), 'etcd-1'],
  ['was empty, and has writes', pod(1, EMPTY), withData(1, { index: '5', revision: '3' }), 'etcd-1'],
  ['was empty, and has no write', pod(1, EMPTY), withData(1, { index: '5', revision: '1' }), undefined],
  ['has a longer log of an earlier term', withData(1, { term: '2' }), withData(1, { term: '2', index: '901' }), undefined],
  ['has caught up', withData(1, { index: '10' }), withData(1), undefined],
  ['was ahead on the screen already', withData(1, { index: '950' }), withData(1, { index: '950' }), undefined],
])('after the stop, a volume that %s is compared with the builder again', (_, shown, stopped, overtaker) => {
  expect(findOvertaker(CONFIRMED, [withData(0), shown], [withData(0), stopped])).toBe(overtaker);
});

test.each([
  ['a backup that the recovery has chosen', { source: { kind: 'backup' } }, 'etcd-0'],
  ['a volume that the operator has named', { named: '--from-data-dir data-etcd-0' }, 'etcd-1'],
  ['a backup that the operator has named', { named: '--latest', source: { kind: 'backup' } }, undefined],
  ['a volume of a cluster that had a quorum', { hadQuorum: true }, undefined],
] as const)('writes since the screen stop a recovery from %s, unless the screen has given them up', (_, changes, overtaker) => {
  const stopped = [withData(0, { index: '901' }), withData(1, { index: '902' })];
  expect(findOvertaker(withRebuild(CONFIRMED, changes), [withData(0), withData(1)], stopped)).toBe(overtaker);
});
