import { expect, test } from 'vitest';
import { sampleSuccession } from '../../../test/support/backups/successions.ts';
import type { Succession } from '../../format/succession.ts';
import { graphOf } from '../../format/succession-graph.ts';
import { successionVerdictOf, withWinner } from './verdict.ts';
import { expectedVoters } from './in-etcd.ts';

const ab = sampleSuccession();
const bc = sampleSuccession({ id: '20261123T110000000Z-bbbbbb', predecessor: 'b', successor: 'c', voters: 1 });
const ac = sampleSuccession({ id: '20261123T110000000Z-cccccc', successor: 'c' });

/** @param running this cluster first */
function verdictOf(records: readonly Succession[], running: readonly string[], uncertain: readonly string[] = []): unknown {
  const sides = running.map((clusterId) => ({ clusterId, members: [], quorum: true, revision: 1n }));
  return successionVerdictOf({ clusterId: running[0]!, records, uncertain, sides, uninformed: [], unrelated: [] });
}

test('the last cluster of a chain counts on every side', () => {
  for (const own of ['a', 'b', 'c']) expect(verdictOf([ab, bc], [own, 'a', 'b', 'c'])).toEqual({ kind: 'settled', winner: 'c' });
});

test('a contest lasts through a later recovery, and while the other cluster does not respond', () => {
  expect(verdictOf([{ ...ab, contested: true }, bc], ['c'])).toEqual({ kind: 'contested', rivals: ['a', 'c'] });
});

test('an old cluster that may have kept its quorum is not declared superseded', () => {
  expect(verdictOf([ab], ['a', 'b'], [ab.id])).toEqual({ kind: 'contested', rivals: ['a', 'b'] });
});

test('two recoveries of one cluster are contested only while both run', () => {
  expect(verdictOf([ab, ac], ['c', 'b'])).toEqual({ kind: 'contested', rivals: ['c', 'b'] });
  expect(verdictOf([ab, ac], ['c'])).toEqual({ kind: 'settled', winner: 'c' });
});

test.each(['a', 'b', 'c'])('a choice of cluster %s supersedes all others, in a chain and among two recoveries', (winner) => {
  for (const records of [
    [ab, bc],
    [ab, ac],
  ]) {
    const chosen = withWinner(records, winner, new Date(0));
    expect(['a', 'b', 'c'].map((id) => graphOf(chosen).supersededBy(id) ?? id)).toEqual([winner, winner, winner]);
  }
});

test('a second recovery expects the voters from before the first, unless the smaller size was accepted', () => {
  expect(expectedVoters([ab, bc], 'c', {})).toBe(3);
  expect(expectedVoters([ab, bc], 'c', { accepted: { clusterId: 'b', voters: 1 } })).toBe(1);
  expect(expectedVoters([ab], 'b', { accepted: { clusterId: 'a', voters: 1 } })).toBe(3);
});

test('a cluster that has regained its size may shrink again', () => {
  expect([2, 3].map((b) => expectedVoters([ab], 'b', { reached: { a: 3, b } }))).toEqual([3, 0]);
  expect([2, 3].map((b) => expectedVoters([], 'b', { restored: 3, reached: { b } }))).toEqual([3, 0]);
  expect(expectedVoters([ab, bc], 'c', { reached: { a: 3, b: 3 } })).toBe(1);
});
