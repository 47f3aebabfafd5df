import { describe, expect, test } from 'vitest';
import {
  ALL_UP,
  claimOf,
  clusterOf,
  joinRun,
  observed,
  QUORUM,
  rebuildRun,
  runningOnN2,
  type State,
  succession,
  UNCHANGED,
  withLearner,
  without,
} from '../../../test/support/recovery-facts.ts';
import { evaluateOthers, findSecondQuorum } from './gates.ts';
import type { Observation, PastRebuild, PastRun } from './types.ts';

test.each<[string, object, PastRebuild]>([
  ['ends a run that has changed nothing', { rule: 'quorum-returned', code: 'refused' }, rebuildRun(UNCHANGED)],
  ['interrupts a run that has stopped etcd', { rule: 'quorum-returned', code: 'surprise' }, rebuildRun()],
  ['has to stop for a named source', { action: 'wait' }, rebuildRun({}, { named: 'B1' })],
  ['has to stop if it existed at the question', { action: 'wait' }, rebuildRun({}, { hadQuorum: true })],
])('a quorum of the old cluster %s', (_, expected, run) => {
  expect(evaluateOthers(observed(ALL_UP, { reads: QUORUM }), run, [])).toMatchObject(expected);
});

test('a recovery waits for a member of its second old cluster that runs at the address of a member of the first', () => {
  const clusters = [clusterOf(['self', 'replaced']), { ...clusterOf(['self', 'responds']), clusterId: 'd4' }];
  const found = observed([], { clusters, running: runningOnN2('d4') });
  expect(evaluateOthers(found, rebuildRun({}, { clusters }), [])).toMatchObject({ action: 'wait', members: [{ name: 'n2' }] });
});

describe('after an undo, the old member', () => {
  const STOPPED: State[] = ['self', 'stopped', 'stopped'];
  const running = runningOnN2('b2');
  const withdrawn = [succession({ withdrawn: true })];
  const elsewhere = joinRun({ joining: { host: 'new', endpoint: 'https://new:2379' } });
  type More = Partial<Parameters<typeof findSecondQuorum>[2]>;
  const find = (observation: Observation, run: PastRun, more?: More) =>
    findSecondQuorum(observation, run, { lost: [], joinedPeer: undefined, ...more });

  test.each<[string, Observation, PastRun, More?]>([
    ['as the only one, even if it forces a new cluster', observed(['self']), rebuildRun(), { isForced: true }],
    [
      'if the record declares the others lost',
      observed(STOPPED, { running, successions: [succession({ lost: ['n2', 'n3'] })] }),
      joinRun(),
    ],
    [
      'if only a learner could start too',
      observed([], { running, clusters: [withLearner(clusterOf(['self', 'replaced', 'stopped']), 'n3')] }),
      joinRun(),
    ],
    ['beside its own cluster', observed(ALL_UP, { running: runningOnN2('c1') }), joinRun()],
    ['beside a successor that was undone', observed(STOPPED, { running, successions: withdrawn }), joinRun()],
    ['if that successor does not respond', observed(STOPPED, { successions: withdrawn }), joinRun()],
    ['if it has never joined that successor', observed(STOPPED, { running, successions: withdrawn }), without(joinRun(), 'successor')],
    ['if the new host of the recovery is declared lost', observed(STOPPED), elsewhere, { lost: ['new'] }],
  ])('starts %s', (_, observation, run, more) => {
    expect(find(observation, run, more)).toBeUndefined();
  });

  test.each<[string, RegExp, Observation, PastRun, More?]>([
    ['if members that are declared lost run', /--join 10.0.0.2`$/, observed(ALL_UP, { running }), joinRun(), { lost: ['n2,n3'] }],
    [
      'if a member that only the record lists may run again, although it was declared lost',
      /--join 10.0.0.2`$/,
      observed(['self', 'replaced'], {
        running,
        successions: [succession({ lost: ['n3'], members: clusterOf(STOPPED).members.map((each) => ({ ...each, voter: true })) })],
      }),
      joinRun(),
    ],
    ['beside a rival that does not respond', /add --lost b2$/, observed(STOPPED, { successions: [succession()] }), rebuildRun()],
    ['beside a rival that runs', /--join 10.0.0.2`$/, observed(STOPPED, { running, successions: [succession()] }), rebuildRun()],
    ['beside its successor and a claim', /--join 10.0.0.2`$/, observed(STOPPED, { running, claims: [claimOf('e5')] }), joinRun()],
    [
      'if its own cluster was undone',
      /member replace/,
      observed(STOPPED, { successions: [succession({ predecessor: 'd1', successor: 'c1', withdrawn: true })] }),
      rebuildRun(),
    ],
    ['while the new host of the recovery may start', /add --lost new$/, observed(STOPPED), elsewhere],
  ])('stays stopped %s', (_, hint, observation, run, more) => {
    expect(find(observation, run, more)?.hint).toMatch(hint);
  });
});
