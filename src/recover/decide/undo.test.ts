import { expect, test } from 'vitest';
import {
  clusterOf,
  decideOn,
  type Given,
  joinRun,
  LOST_TWO,
  observed,
  QUORUM,
  rebuildRun,
  saying,
  type State,
  succession,
  withLearner,
} from '../../../test/support/recovery-facts.ts';
import type { Read } from './types.ts';

const UNDO = { action: 'undo' };
const served = rebuildRun({ successor: 'b2', mayHaveServed: true, done: ['restore'] });
const undone = rebuildRun({ state: 'undone', owesStores: true });
const UNREAD: Read[] = [{ member: 'n1', outcome: 'unknown', reason: 'login failed' }];

const overruled = (predecessor: string, successor: string) =>
  succession({ predecessor, successor, choice: { clusterId: predecessor, serial: 1, time: 'noon' } });

function leaving(states: State[], learner = ''): Given {
  return { journal: joinRun(), successor: observed([], { clusters: [withLearner(clusterOf(states), learner)], reads: QUORUM }) };
}

test.each<[string, object, Given]>([
  ['refuses without a journal', { rule: 'nothing-to-undo' }, {}],
  ['does nothing twice', { why: 'undone' }, { journal: { ...undone, owesStores: false } }],
  ['repeats a withdrawal that the stores have missed', { again: ['undo-withdraw'] }, { journal: undone }],
  ['repeats no withdrawal without stores', { why: 'undone' }, { journal: undone, host: { hasStores: false } }],
  [
    'continues when the old data is back already',
    UNDO,
    { journal: { ...served, state: 'undoing', done: ['restore', 'undo-stop-etcd'] }, host: { clusterId: 'c1' } },
  ],
  ['refuses after a later restore', saying('holds cluster e5 by now'), { journal: served, host: { clusterId: 'e5' } }],
  ['probes the new cluster, also if its data is gone', { fact: 'successor' }, { journal: served, host: { clusterId: undefined } }],
  ['needs no moved data before any was moved', UNDO, { journal: rebuildRun(), host: { hasLostOldData: true } }],
  [
    'ends a cluster whose other members are declared off',
    { undeclared: [{ name: 'n2' }, { name: 'n3' }] },
    { journal: served, successor: observed(LOST_TWO) },
  ],
  ['waits for the last other member', saying('another running member: n2'), { journal: served, successor: observed(['self', 'responds']) }],
  [
    'refuses after a later recovery',
    saying('e5 has superseded'),
    { journal: served, successor: observed(['self'], { successions: [succession({ predecessor: 'b2', successor: 'e5' })] }) },
  ],
  [
    'follows a choice of the old cluster',
    UNDO,
    {
      journal: served,
      successor: observed(['self'], { successions: [succession({ choice: { clusterId: 'c1', serial: 1, time: 'noon' } })] }),
    },
  ],
  [
    'follows a choice of the cluster before the old one',
    UNDO,
    { journal: served, successor: observed(['self'], { successions: [overruled('d1', 'c1'), overruled('c1', 'b2')] }) },
  ],
  [
    'follows that choice also if that cluster was recovered itself',
    UNDO,
    {
      journal: served,
      successor: observed(['self'], {
        successions: [succession({ predecessor: 'e5', successor: 'd1' }), overruled('d1', 'c1'), overruled('c1', 'b2')],
      }),
    },
  ],
  ['of a learner ends no quorum', { endsQuorum: false }, leaving(['self', 'responds', 'unknown'], 'n1')],
  ['of the second voter leaves a quorum of one', { endsQuorum: false }, leaving(['self', 'responds'])],
  ['does not count a learner that stays', { rule: 'ends-quorum' }, leaving(['self', 'responds', 'unknown', 'responds'], 'n4')],
  [
    'leaves an unreadable cluster that is declared lost',
    UNDO,
    { journal: joinRun(), command: { mode: 'undo', lost: ['c1'] }, successor: observed(['self', 'listens'], { reads: UNREAD }) },
  ],
])('an undo %s', (_, expected, given) => {
  expect(decideOn({ command: { mode: 'undo' }, host: { clusterId: 'b2' }, ...given })).toMatchObject(expected);
});
