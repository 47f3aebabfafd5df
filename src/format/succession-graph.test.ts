import { describe, expect, test } from 'vitest';
import { sampleSuccession } from '../../test/support/backups/successions.ts';
import { asContested, asWithdrawn, mergeSuccessions, type Succession, withChoice } from './succession.ts';
import { graphOf, linkOf } from './succession-graph.ts';

const recovery = (predecessor: string, successor: string): Succession =>
  sampleSuccession({ id: `${successor}${predecessor}`, predecessor, successor });
const chosen = (record: Succession, clusterId: string): Succession => withChoice(record, clusterId, new Date(0));
const declaredLost = (record: Succession): Succession => ({ ...record, members: [] });

const ab = recovery('a', 'b');
const ac = recovery('a', 'c');
const bc = recovery('b', 'c');

function supersedersOf(records: readonly Succession[], clusterIds: readonly string[]): (string | undefined)[] {
  return clusterIds.map((id) => graphOf(records).supersededBy(id));
}

describe('a link', () => {
  test.each([
    ['in-force', 'without a mark', ab],
    ['contested', 'if the old cluster kept its quorum', asContested(ab)],
    ['in-force', 'once an operator has chosen the successor', chosen(asContested(ab), 'b')],
    ['overruled', 'once an operator has chosen the predecessor', chosen(asContested(ab), 'a')],
    ['undone', 'after an undo, whatever was chosen', asWithdrawn(chosen(asContested(ab), 'b'))],
  ])('is %s %s', (state, _, record) => {
    expect(linkOf(record)).toMatchObject({ state, isDeclaredLost: false });
    expect(linkOf(declaredLost(record))).toMatchObject({ state, isDeclaredLost: true });
  });

  test('can be suspected of a contest, unless a choice or an undo has decided it', () => {
    const records = [ab, chosen(bc, 'c'), asWithdrawn(ac), recovery('c', 'd')];
    const graph = graphOf(records).withSuspectedContests([ab.id, bc.id, ac.id]);
    expect(graph.links.map(({ state }) => state)).toEqual(['contested', 'in-force', 'undone', 'in-force']);
    expect(graph.records).toEqual(records);
  });
});

describe('a family', () => {
  const bd = recovery('b', 'd');
  const graph = graphOf([asWithdrawn(ab), ac, bd, recovery('e', 'f')]);

  test('has every cluster that links connect, in either direction', () => {
    expect([...graph.familyOf('c').clusterIds]).toEqual(['a', 'b', 'c', 'd']);
    expect([...graph.familyByDistanceFrom('c')]).toEqual(['c', 'a', 'b', 'd']);
  });

  test('falls apart without its undone links', () => {
    expect(graph.withoutUndone().familyOf('c').records).toEqual([ac]);
  });

  test('does not include a clone that inherited its records', () => {
    expect(graph.familyOf('9').records).toEqual([]);
  });

  test('is followed only back for an ancestry, and only forward for a descent', () => {
    expect(graph.ancestryOf('d').records).toEqual([asWithdrawn(ab), bd]);
    expect(graph.descentOf(['b']).records).toEqual([bd]);
  });
});

describe('the winner', () => {
  test('is the successor, through every later recovery', () => {
    expect(supersedersOf([ab, bc], ['a', 'b', 'c', 'f'])).toEqual(['c', 'c', undefined, undefined]);
  });

  test('is the predecessor after an undo, and a later recovery supersedes both', () => {
    const undone = mergeSuccessions([chosen(ab, 'b'), asWithdrawn(ab), ab]);
    expect(supersedersOf(undone, ['a', 'b'])).toEqual([undefined, 'a']);
    expect(supersedersOf([...undone, ac], ['a', 'b', 'c'])).toEqual(['c', 'c', undefined]);
  });

  test('of two recoveries of one cluster is the newer one, which does not supersede the other', () => {
    expect(supersedersOf([ab, ac], ['a', 'b'])).toEqual(['c', undefined]);
  });

  test('is missing during a contest', () => {
    expect(supersedersOf(mergeSuccessions([ab, asContested(ab)]), ['a', 'b'])).toEqual([undefined, undefined]);
  });

  test('is missing if damaged records lead into a cycle', () => {
    expect(supersedersOf([ab, bc, recovery('c', 'b')], ['a', 'b', 'c'])).toEqual([undefined, undefined, undefined]);
  });
});

describe('the possible writers', () => {
  test('are the cluster itself until a recovery replaces it', () => {
    expect(graphOf([]).possibleWritersFor('a')).toEqual(['a']);
    expect(graphOf([ab, bc]).possibleWritersFor('a')).toEqual(['c']);
  });

  test('include the successor of a contested recovery', () => {
    expect(graphOf([asContested(ab)]).possibleWritersFor('a')).toEqual(['b']);
  });

  test('are both clusters after the undo of a recovery that had declared one of them lost', () => {
    const graph = graphOf([ab, asWithdrawn(ac), asWithdrawn(declaredLost(bc))]);
    expect(graph.possibleWritersFor('a')).toEqual(['b', 'a']);
  });

  test('include the cluster that an undo has started again, although its newest link leads to a lost one', () => {
    const graph = graphOf([asWithdrawn(ac), asWithdrawn(declaredLost(bc))]);
    expect(graph.possibleWritersFor('c')).toEqual(['b', 'a']);
  });
});
