import { expect, test } from 'vitest';
import { memberView } from '../../../test/support/etcd/membership.ts';
import { certainOf, differencesOf, isSame, stillTrue } from './membership.ts';

const stored = (id: bigint, isLearner = false) => ({ id, name: `m${id}`, peerUrls: [], clientUrls: [], isLearner });
const list = { members: [stored(1n), stored(2n, true), stored(0xabcn)], removed: [0xabcn] };
const [m1, m2, m2Learner, old] = [memberView(1n), memberView(2n), memberView(2n, { learner: true }), memberView(0xabcn)];

test('removed members and promotions that were not persisted are detected', () => {
  expect(differencesOf(list, [m1, m2])).toEqual({ returning: [{ id: 'abc', name: 'm2748' }], demoted: [{ id: '2', name: 'm2' }] });
  expect(isSame(differencesOf(list, [m1, m2Learner, old]))).toBe(true);
});

test('a member that was removed, added or promoted while the database was read is not a difference', () => {
  expect(isSame(differencesOf(list, [m1, m2Learner, old], [m1, m2]))).toBe(true);
  expect(isSame(differencesOf(list, [m1, m2Learner], [m1, m2Learner, old]))).toBe(true);
  expect(differencesOf(list, [m1, old], [m1, m2, old]).demoted).toEqual([]);
});

test('without an earlier list, only members that the database also lists as removed are certain', () => {
  const differences = differencesOf(list, [m1, m2]);
  expect(certainOf(differences, list)).toEqual({ returning: differences.returning, demoted: [] });
  expect(isSame(certainOf(differences, { ...list, removed: [] }))).toBe(true);
});

test('a difference is dropped when the member has rejoined or left', () => {
  const differences = differencesOf(list, [m1, m2]);
  expect(stillTrue(differences, [m1, m2])).toEqual(differences);
  expect(isSame(stillTrue(differences, [m1, old]))).toBe(true);
});
