import { expect, test } from 'vitest';
import { clusterViewOf, memberView } from '../../../test/support/etcd/membership.ts';
import type { Member } from '../../etcd/types.ts';
import { type RestartFacts, restartGates } from './gates.ts';

const [m1, m2, m3] = [memberView(1n), memberView(2n), memberView(3n)];
const down = (id: bigint): Member => memberView(id, { is: 'down' });
/** The first member is the one of this host. */
const among = (...members: Member[]): Partial<RestartFacts> => ({ view: clusterViewOf(members), own: members[0] });
const UNKNOWN = { view: new Error('certificate has expired'), own: undefined };

test.each<[string, Partial<RestartFacts>, string[]]>([
  ['one of three healthy voters', {}, []],
  ['one of the two voters that are left', among(m1, m2, down(3n)), ['overridden quorum-after']],
  ['the only member', among(m1), ['overridden quorum-after']],
  ['a learner', among(memberView(4n, { learner: true }), m1), []],
  ['a hung member', { ...among(down(1n), m2, m3), isServing: false }, []],
  ['a member without a quorum', among(memberView(1n, { is: 'deaf' }), down(2n), down(3n)), []],
  ['a running member of a cluster that cannot be queried', UNKNOWN, ['overridden quorum-after']],
  ['a stopped member of such a cluster', { ...UNKNOWN, isServing: false }, []],
  ['a member with --force-new-cluster', { forcesNewCluster: true }, ['refused start-settings']],
  ['a member whose data is gone', { dataProblem: 'no data' }, ['refused wrong-data']],
  ['a member that a recovery keeps stopped', { hold: 'a drop-in' }, ['refused change-under-way']],
  ['a unit that this user may not stop', { obstacle: 'not root' }, ['refused out-of-reach']],
])('the restart of %s', (_, part, expected) => {
  const usual = {
    label: 'etcd.service',
    isServing: true,
    forcesNewCluster: false,
    dataProblem: undefined,
    hold: undefined,
    obstacle: undefined,
  };
  const gates = restartGates({ ...usual, view: clusterViewOf([m1, m2, m3]), own: m1, ...part });
  expect(gates.filter(({ verdict }) => verdict !== 'passed').map(({ verdict, rule }) => `${verdict} ${rule}`)).toEqual(expected);
});
