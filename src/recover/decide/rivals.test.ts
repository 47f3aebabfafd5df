import { expect, test } from 'vitest';
import { advising, claimOf, clusterOf, LOST_TWO, observed, runningOnN2, saying, succession } from '../../../test/support/recovery-facts.ts';
import { type Rival, rivalRefusal, rivalsOf } from './rivals.ts';
import type { Observation } from './types.ts';

const withLost = [clusterOf(LOST_TWO), clusterOf([], 'b2')];
const undone = (predecessor: string, successor: string) => succession({ id: '2', predecessor, successor, withdrawn: true });

test.each<[string, Partial<Rival>[], Partial<Observation>]>([
  ['a lost cluster and its claim are none', [], { clusters: withLost, claims: [claimOf('b2')] }],
  ['a lost cluster that returns is one', [{ clusterId: 'b2', isLive: true }], { clusters: withLost, running: runningOnN2('b2') }],
  ['the live claim of this run is none', [], { claims: [claimOf('a1', true)] }],
  [
    'a live claim is one despite its withdrawal',
    [{ kind: 'claim', isLive: true }],
    { claims: [claimOf('b2', true)], successions: [undone('c1', 'b2')] },
  ],
  ['a stored claim is live if its cluster runs', [{ isLive: true }], { claims: [claimOf('b2')], running: runningOnN2('b2') }],
  [
    'a claim is one again when the run that declared it lost is undone',
    [{ kind: 'claim' }],
    { claims: [claimOf('b2')], successions: [undone('b2', 'e5')] },
  ],
  ['an unreadable cluster at another address is none', [], { clusters: [clusterOf(['self'])], running: runningOnN2('b2', false) }],
  ['a successor stays one after a later undo', [{ kind: 'successor' }], { successions: [succession(), undone('b2', 'e5')] }],
  [
    'a successor stays one after an earlier recovery',
    [{ kind: 'successor' }],
    { successions: [succession({ predecessor: 'd1', successor: 'c1' }), succession()] },
  ],
  [
    'a recovered cluster is one if this one was undone',
    [{ kind: 'predecessor' }],
    { successions: [succession({ predecessor: 'd1' }), undone('b2', 'c1')] },
  ],
  [
    'the first cluster is one after two undos',
    [{ clusterId: 'd1', kind: 'predecessor' }],
    { successions: [undone('d1', 'b2'), undone('b2', 'c1')] },
  ],
  [
    'a superseded cluster is one again after the undo of a recovery that gave up its successor',
    [{ clusterId: 'e5' }, { clusterId: 'b2' }],
    { successions: [succession(), succession({ predecessor: 'b2', successor: 'e5' }), undone('b2', 'f6'), undone('e5', 'f6')] },
  ],
  [
    'a cluster behind two undone recoveries is one',
    [{ clusterId: 'f6', kind: 'recovered' }],
    { successions: [undone('c1', 'b2'), undone('b2', 'e5'), succession({ predecessor: 'e5', successor: 'f6' })] },
  ],
  ['undone recoveries alone leave none', [], { successions: [undone('c1', 'b2'), undone('b2', 'e5')] }],
  [
    'each undo in a chain can leave one behind',
    [{ clusterId: 'e5' }, { clusterId: 'd1' }],
    {
      successions: [
        undone('c1', 'b2'),
        succession({ predecessor: 'b2', successor: 'e5' }),
        undone('e5', 'f6'),
        succession({ predecessor: 'f6', successor: 'd1' }),
      ],
    },
  ],
])('rivals: %s', (_, expected, more) => {
  expect(rivalsOf(observed(LOST_TWO, more), 'a1')).toMatchObject(expected);
});

test.each<[string, object, Partial<Rival>, boolean?]>([
  ['a successor that may be lost', { ...saying(/recovered on n2$/), ...advising(/n2`. If cluster b2 is off/) }, {}],
  ['a live claim', { ...saying('has claimed'), ...advising(/--join n2`$/) }, { kind: 'claim', isLive: true }],
  ['a stored claim', advising('continue or undo it on n2'), { kind: 'claim' }],
  ['an unreadable cluster', advising(/superseded it, back it up.*--join n2.*If it is unrelated/), { kind: 'unidentified' }],
  ['a rival of a cluster that has served', advising('written to both'), {}, true],
])('the refusal says what to do about %s', (_, expected, rival, mayHaveServed) => {
  expect(
    rivalRefusal({ clusterId: 'b2', kind: 'successor', host: 'n2', time: undefined, isLive: false, ...rival }, mayHaveServed),
  ).toMatchObject(expected);
});
