import { describe, expect, test } from 'vitest';
import {
  advising,
  ALL_UP,
  clusterOf,
  decideOn,
  type Given,
  joinRun,
  LOST_TWO,
  observed,
  OWN,
  QUORUM,
  rebuildRun,
  runningOnN2,
  saying,
  situation,
  type State,
  succession,
  UNCHANGED,
} from '../../../test/support/recovery-facts.ts';
import type { Read, StoredCluster } from './types.ts';

const withQuorum = situation(ALL_UP, { reads: QUORUM });
const alone = situation(['self'], { reads: QUORUM });
const UNREAD: Read[] = [{ member: 'n1', outcome: 'unknown', reason: 'the certificate has expired' }];
const named = { named: 'B1' };
const [REBUILD, RESUME, REPAIR, NONE] = [{ action: 'rebuild' }, { action: 'resume' }, { action: 'repair' }, { action: 'none' }];

function backupOf(clusterId: string, states: State[] = [], isRestored = false): StoredCluster {
  return { ...clusterOf(states, clusterId), backupId: 'B1', revision: 20n, isRestored };
}

type Row = [sentence: string, expected: object, given: Given];

function check(_: string, expected: object, given: Given): void {
  expect(decideOn(given)).toMatchObject(expected);
}

test.each<[string, Given]>([
  ['history', { situation: withQuorum, health: 'down' }],
  ['history', { situation: situation(LOST_TWO) }],
  ['writes', { situation: situation(LOST_TWO) }],
  ['source', { situation: situation(LOST_TWO) }],
  ['diagnosis', { situation: situation(LOST_TWO) }],
  ['superseded', { journal: rebuildRun() }],
  ['writes', { journal: rebuildRun(), superseded: observed(LOST_TWO) }],
])('no plan is made without the fact %s', (fact, given) => {
  expect(decideOn({ ...given, [fact]: undefined })).toEqual({ action: 'gather', fact });
});

test('another cluster at an old address does not count as a member that serves', () => {
  const running = [...runningOnN2('c1'), { clusterId: 'e5', endpoint: 'https://10.0.0.3:2379', isIdentified: true }];
  const unclear = situation(['self', 'listens', 'replaced'], { reads: UNREAD, running });
  expect(decideOn({ situation: unclear })).toMatchObject(advising('To rebuild the cluster anyway'));
});

describe('beside a quorum', () => {
  const down = { situation: withQuorum, health: 'down' } as const;
  const superseded = { ...down, situation: { ...withQuorum, successions: [succession()] } };
  const behind = (stored: StoredCluster): Given => ({ situation: { ...withQuorum, stored }, health: 'healthy' });

  test.each<Row>([
    ['a superseded cluster is told to join, and is not repaired', advising('recover --join n2'), superseded],
    ['a superseded pod is not told to join', advising(/^if cluster b2 is gone/), { ...superseded, host: { isPod: true } }],
    [
      'a lost successor leads to its backup by ID',
      advising('B1 for the newest'),
      { ...superseded, command: { lost: ['b2'] }, host: { newestBackup: 'B1' } },
    ],
    ['a lost successor without backups names none', advising('the ID of a backup'), { ...superseded, command: { lost: ['b2'] } }],
    ['a member that a join keeps stopped is not repaired', { rule: 'unfinished' }, { ...down, journal: joinRun({ state: 'running' }) }],
    ['a finished join prevents no repair', REPAIR, { ...down, journal: joinRun() }],
    ['a member without a database is repaired', REPAIR, { ...down, situation: { ...withQuorum, own: undefined } }],
    ['a member on deleted files is repaired', REPAIR, { ...down, health: 'healthy', host: { hasData: false } }],
    ['an only voter on deleted files is rebuilt', REBUILD, { situation: alone, health: 'healthy', host: { hasData: false } }],
    ['an unlisted member joins an only voter', REPAIR, { situation: alone, health: 'replacing' }],
    ['a member that is only stopped may be started', { startMaySuffice: true }, { ...down, host: { isStarted: false } }],
    ['a member that crashes needs more than a start', { startMaySuffice: false }, down],
    [
      'a broken member needs more than a start',
      { ...REPAIR, startMaySuffice: false },
      { ...down, health: 'broken', host: { isStarted: false } },
    ],
    [
      'a rollback leads to the newer backup by ID',
      { ...saying('is at revision 20'), ...advising('add B1') },
      behind(backupOf('c1', ALL_UP)),
    ],
    ['a new cluster leads to the backup of the old one', advising('add B1'), behind(backupOf('d1'))],
    ['a new cluster leads to the old one if that runs', advising('n2 is still running'), behind(backupOf('d1', ALL_UP))],
    ['a restored cluster need not continue the backups', NONE, behind(backupOf('d1', [], true))],
    [
      'a pod gives its newer data up with --lost',
      advising('add --lost n1'),
      { ...down, situation: { ...withQuorum, reported: 3n }, host: { isPod: true } },
    ],
    [
      'a pod that contradicts the backup is not sent to a host',
      advising('add B1. If'),
      {
        situation: { ...withQuorum, own: { ...OWN, differsFromBackup: 'x' } },
        health: 'healthy',
        host: { isPod: true, newestBackup: 'B1' },
      },
    ],
  ])('%s', check);
});

describe('hosts that were restored separately', () => {
  const separate = { ...alone, twins: clusterOf(ALL_UP).members.slice(1) };

  test.each<Row>([
    ['are not healthy', saying('runs separately on n2 .* n3'), { situation: separate, health: 'healthy' }],
    ['have to stop for a rebuild', { running: ['n2', 'n3'] }, { situation: separate, command: named }],
  ])('%s', check);
});

describe('a host whose control plane cannot start', () => {
  const host = { controlPlane: 'unusable' } as const;

  test.each<Row>([
    ['is rebuilt if it is new, and no member runs', REBUILD, { situation: situation(LOST_TWO), host: { controlPlane: 'new' } }],
    ['is repaired beside other voters', REPAIR, { situation: withQuorum, health: 'down', host }],
    ['is rebuilt as the only member, despite its quorum', { ...REBUILD, quorum: 'yes' }, { situation: alone, host }],
    ['is rebuilt as the only member, if that cannot be read', REBUILD, { situation: situation(['self'], { reads: UNREAD }), host }],
    ['needs more than a start', { startMaySuffice: false }, { situation: situation(['self']), host: { ...host, isStarted: false } }],
  ])('%s', check);
});

describe('a fault beside the data', () => {
  const faulty = { situation: situation(['self']), diagnosis: { fault: { message: 'a flag is wrong', fix: 'remove it' } } };

  test.each<Row>([
    ['yields to a named source', REBUILD, { ...faulty, command: named }],
    ['yields to a new control plane', REBUILD, { ...faulty, host: { controlPlane: 'unusable' } }],
    ['yields to damaged files', REBUILD, { ...faulty, host: { hasDamagedFiles: true } }],
    ['does not send a pod to doctor', advising('remove it. To replace'), { ...faulty, host: { isPod: true } }],
  ])('%s', check);
});

describe('a rebuild supersedes', () => {
  const given = (stored: StoredCluster, clusterId: string | undefined, states: State[] = []): Given => ({
    situation: situation(LOST_TWO, { stored }),
    command: named,
    source: { clusterId, members: clusterOf(states).members },
  });
  const ids = (...clusterIds: string[]) => ({ clusters: clusterIds.map((clusterId) => ({ clusterId })) });
  const configured = { clusterId: undefined, members: clusterOf(LOST_TWO).members.map((member) => ({ ...member, id: '0' })) };
  const newHost = situation([], { clusters: [configured] });

  test.each<Row>([
    ['the cluster of the backup too', ids('c1', 'd1'), given(backupOf('d1', LOST_TWO), 'd1')],
    [
      'that cluster also if a restored member only listens at one of its addresses',
      ids('c1', 'd1'),
      given({ ...backupOf('d1', ['self', 'listens', 'unknown']), isRestored: true }, 'd1'),
    ],
    ['that cluster also with data of a third', ids('c1', 'd1'), given(backupOf('d1', LOST_TWO), 'e1')],
    [
      'that cluster also with a file on a new host',
      { clusters: [{}, { clusterId: 'd1' }] },
      { ...given(backupOf('d1', LOST_TWO), undefined), situation: { ...newHost, stored: backupOf('d1', LOST_TWO) } },
    ],
    ['only its own cluster with its own data', ids('c1'), given(backupOf('d1', LOST_TWO), 'c1')],
    ['its cluster once if the backup lists the same members', ids('c1'), given(backupOf('c1', ALL_UP), 'c1')],
    ['the members that only the backup lists', ids('c1', 'c1'), given(backupOf('c1', [...LOST_TWO, 'unknown']), 'c1')],
    [
      'no other cluster that runs, and says how to become its member',
      { rule: 'other-cluster', ...advising('member replace') },
      given(backupOf('d1', ALL_UP), 'd1'),
    ],
    [
      'no other cluster that only the source shows to run',
      { rule: 'other-cluster' },
      { ...given(backupOf('d1'), 'd1', ALL_UP), situation: situation(LOST_TWO, { stored: backupOf('d1'), running: runningOnN2('d1') }) },
    ],
    [
      'the members of its disk, not those of the source',
      { clusters: [clusterOf(LOST_TWO)] },
      { situation: situation(LOST_TWO), source: clusterOf(['self']) },
    ],
    ['the members of initial-cluster if nothing else lists any', { clusters: [configured] }, { situation: newHost }],
  ])('%s', check);
});

describe('the members that an earlier run has told to stop', () => {
  const stopped = situation(['self', 'stopped', 'stopped']);
  const running = ['n2', 'n3'];

  test.each<Row>([
    ['are still awaited', { running }, { situation: stopped, journal: rebuildRun(UNCHANGED, { running }) }],
    ['are forgotten after an undo', { running: [] }, { situation: stopped, journal: rebuildRun({ state: 'undone' }, { running }) }],
    [
      'are forgotten in another cluster',
      { running: [] },
      { situation: stopped, journal: rebuildRun(UNCHANGED, { running, clusters: [clusterOf([], 'd1')] }) },
    ],
  ])('%s', check);
});

describe('a resume', () => {
  const superseded = observed(['self', 'listens', 'listens']);

  test.each<Row>([
    ['refuses beside members that may have a quorum', { rule: 'quorum-unknown' }, { journal: rebuildRun(), superseded }],
    ['goes on there with a named source', RESUME, { journal: rebuildRun({}, named), command: named, superseded }],
    ['goes on there if it began with a quorum', RESUME, { journal: rebuildRun({}, { hadQuorum: true }), superseded }],
    ['goes on there without a control plane', RESUME, { journal: rebuildRun(), host: { controlPlane: 'unusable' }, superseded }],
    [
      'does not restart its member beside a quorum',
      { rule: 'quorum-returned' },
      { journal: rebuildRun({ mayHaveServed: true }), host: { isStarted: false }, superseded: observed(ALL_UP, { reads: QUORUM }) },
    ],
    [
      'does not continue what an undo has begun to take back',
      saying('an undo on this host'),
      { journal: rebuildRun({ state: 'undoing' }) },
    ],
  ])('%s', check);
});

describe('the last steps of a recovery', () => {
  const run = rebuildRun({ successor: 'c1', done: ['record'] }, { hadQuorum: true });
  const healthy = { situation: withQuorum, health: 'healthy' } as const;
  const owing = { ...run, state: 'finished', owesStores: true } as const;

  test.each<Row>([
    ['run in a cluster that has grown', { ...RESUME, quorum: 'yes' }, { ...healthy, journal: run }],
    ['yield to another source', REBUILD, { ...healthy, journal: run, command: named }],
    ['yield to a new loss of the quorum', REBUILD, { situation: situation(LOST_TWO), journal: run }],
    ['do not run in another cluster', NONE, { ...healthy, journal: { ...run, successor: 'a1' } }],
    ['run again for stores that were down', { again: ['publish', 'backup'] }, { ...healthy, journal: owing }],
    ['do not run again if the stores have all', NONE, { ...healthy, journal: { ...owing, owesStores: false } }],
    ['do not run again after a backup', NONE, { ...healthy, journal: owing, host: { backedUp: ['c1'] } }],
    ['do not run again after an undo', NONE, { ...healthy, journal: { ...owing, state: 'undone' } }],
    ['do not run again in another cluster', NONE, { ...healthy, journal: { ...owing, successor: 'a1' } }],
  ])('%s', check);
});

test('the data of a survivor is not replaced by a new cluster that lists its host', () => {
  const displaced = { clusterId: 'e5', revision: 900n };
  const decision = decideOn({ situation: { ...withQuorum, own: undefined, displaced }, health: 'down' });
  expect(decision).toMatchObject(advising('--from-data-dir'));
});
