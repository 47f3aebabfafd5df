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
import type { PastRebuild, Read } from './types.ts';
import { bumpConsentOf } from './undo.ts';

const UNDO = { action: 'undo' };
const OF_E5 = { mode: 'undo', undone: 'e5' } as const;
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
  [
    'leaves the join of an earlier cluster alone',
    { why: 'never-joined' },
    { command: OF_E5, journal: joinRun({ successor: 'b2', state: 'finished' }) },
  ],
  ['only starts a host without a journal', { why: 'never-joined' }, { command: OF_E5 }],
  ['does not start a host without data', saying('has no data'), { command: OF_E5, host: { hasData: false } }],
  ['does not start a member of the named cluster', saying('has not added it'), { command: OF_E5, host: { clusterId: 'e5' } }],
  ['refuses beside an unfinished run for another cluster', saying('not e5'), { command: OF_E5, journal: served }],
  [
    'takes back a join that still waits for the named cluster',
    UNDO,
    { command: OF_E5, journal: { mode: 'join', joining: joinRun().joining, state: 'running', done: [] } },
  ],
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

const finished: PastRebuild = {
  ...served,
  state: 'finished',
  rebuild: { ...served.rebuild, bump: '1000000000', clusters: [clusterOf(LOST_TWO)] },
};
const ALL_JOINED = leaving(['self', 'responds', 'responds']).successor!;
const joined = (changes: object = {}): Given => ({ journal: joinRun({ state: 'finished' }), successor: { ...ALL_JOINED, ...changes } });
const recordOf = (changes: object) => [succession({ successor: joinRun().successor!, revision: '1000000007', ...changes })];
const alone = observed(['self']);

test.each<[string, string | undefined, Given]>([
  ['a finished recovery', 'optional', { journal: finished, successor: alone }],
  ['a recovery without a bump', undefined, { journal: { ...served, state: 'finished' }, successor: alone }],
  ['a recovery that has served nobody', undefined, { journal: { ...finished, state: 'running', mayHaveServed: false } }],
  ['an unfinished recovery that has served', 'under-way', { journal: { ...finished, state: 'running' }, successor: alone }],
  ['a recovery that its other hosts have left', 'under-way', { journal: finished, successor: { ...alone, hasRemovedMembers: true } }],
  ['the first host that joined', 'optional', joined({ successions: recordOf({}) })],
  ['a cluster in which a member was only replaced', 'optional', joined({ successions: recordOf({}), hasRemovedMembers: true })],
  ['a join without a bump', undefined, joined({ successions: recordOf({ source: { kind: 'disk', revision: '1000000007' } }) })],
  ['a join to a recovery that is undone', 'under-way', joined({ successions: recordOf({ withdrawn: true }) })],
  ['a join beside a host that runs its old member', 'under-way', joined({ clusters: [clusterOf(['self', 'responds', 'replaced'])] })],
])('the undo of %s takes back a bump: %s', (_, expected, given) => {
  const decision = decideOn({ ...given, host: { clusterId: 'b2' }, command: { mode: 'undo' } });
  expect(decision.action === 'undo' ? decision.revertsBump : decision).toBe(expected);
});

test('a prompt names the way back that bumps, and --yes also needs --no-bump unless the undo is under way', () => {
  const named = { warnings: [expect.stringContaining('with a bump instead, run X')], refusal: undefined };
  expect(bumpConsentOf('optional', 'run X', {})).toEqual(named);
  expect(bumpConsentOf('optional', 'run X', { yes: true, bump: false })).toEqual(named);
  expect(bumpConsentOf('optional', 'run X', { yes: true }).refusal?.hint).toMatch(/run X.*--no-bump/);
  expect(bumpConsentOf('under-way', 'run X', { yes: true }).refusal).toBeUndefined();
});
