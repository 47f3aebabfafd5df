import { expect, test } from 'vitest';
import type { DataSource } from '../../restore/candidates/types.ts';
import {
  findOutsiders,
  findOvertaker,
  findTwoHistories,
  findUndeclaredPods,
  newestFirst,
  type PodFacts,
  progressOf,
  type Volume,
  type VolumeData,
} from './pods.ts';

function pod(ordinal: number, volume: Volume): PodFacts {
  return { name: `etcd-${ordinal}`, claim: `data-etcd-${ordinal}`, volume };
}

function withData(ordinal: number, facts: Partial<DataSource> = {}, objection?: VolumeData['objection']): PodFacts {
  const usual = { clusterId: 'aa', term: '3', index: '900', revision: '800', time: '2026-11-22T10:00:00.000Z', doubts: [] };
  const disk = { kind: 'disk', name: `etcd-${ordinal}`, place: '/data', ...usual, ...facts } as const;
  return pod(ordinal, { kind: 'data', disk, fingerprints: [], objection });
}

const orderOf = (...pods: PodFacts[]) => newestFirst(pods).map(({ name }) => Number(name.at(-1)));
const UNKNOWN = { kind: 'unknown', reason: 'its node n2 is not ready' } as const;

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
  ['another cluster ID', withData(1, { clusterId: 'bb' }), []],
  ['a revision that the newest log cannot reach', withData(1, { term: '2', revision: '811' }), []],
  ['other records at the same revisions', withData(1), ['etcd-1']],
])('a volume with %s has another history, and the operator chooses', (_, other, differing) => {
  const chosen = withData(0, { waiting: 10 });
  expect(findTwoHistories(chosen, [chosen, other], differing)).toMatchObject({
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
  expect(findTwoHistories(chosen, [chosen, other], [])).toBeUndefined();
});

test('every volume that cannot be read has to be declared lost, and an empty one does not', () => {
  const pods = [pod(0, UNKNOWN), pod(1, UNKNOWN), pod(2, { kind: 'empty' })];
  expect(findUndeclaredPods(pods, ['etcd-0'])?.hint).toContain('--lost etcd-0,etcd-1');
  expect(findUndeclaredPods(pods, ['etcd-0', 'etcd-1'])).toBeUndefined();
});

test('members that are no pods have to be listed or declared lost', () => {
  const all = [0, 1].map((index) => ({
    id: '1',
    name: `etcd-${index}`,
    peerUrls: [`http://etcd-${index}:2380`],
    clientUrls: [],
    learner: false,
    state: 'unknown' as const,
  }));
  expect(findOutsiders(all.slice(1), all, [])?.hint).toMatch(/--initial-cluster etcd-0=http:\/\/etcd-0:2380,etcd-1=.* --lost etcd-1$/);
  expect(findOutsiders(all.slice(1), all, ['etcd-1'])).toBeUndefined();
});

test('a resume does not replace data that has arrived since the stop, unless the operator has named the source', () => {
  const run = { successor: 'bb', rebuild: { named: '' }, before: { 'etcd-0': { index: '900' }, 'etcd-1': { index: '900' } } };
  const built = withData(0, { clusterId: 'bb', index: '3' });
  expect(progressOf(run, [built, withData(1)])).toBe('intact');
  expect(progressOf(run, [built, withData(1, { index: '901' })])).toMatchObject({ rule: 'quorum-returned' });
  expect(progressOf({ ...run, rebuild: { named: '--latest' } }, [built, withData(1, { index: '901' })])).toBe('intact');
});

test('a new cluster that has lost most of its volumes does not bind the next run', () => {
  const run = { successor: 'aa', rebuild: { named: '' }, mayHaveServed: true };
  expect(progressOf(run, [withData(0), withData(1), pod(2, UNKNOWN)])).toBe('intact');
  expect(progressOf(run, [withData(0), pod(1, { kind: 'empty' }), pod(2, UNKNOWN)])).toBe('gone');
});

test('a member overtakes the chosen one only with a newer log', () => {
  expect(findOvertaker('etcd-1', [withData(0), withData(1)])).toBeUndefined();
  expect(findOvertaker('etcd-1', [withData(0, { index: '901' }), withData(1)])).toBe('etcd-0');
});
