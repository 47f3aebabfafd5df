import { describe, expect, test } from 'vitest';
import {
  advising,
  ALL_UP,
  decideOn,
  type Given,
  joinRun,
  QUORUM,
  rebuildRun,
  saying,
  situation,
  succession,
  without,
} from '../../../test/support/recovery-facts.ts';
import type { Succession } from '../../format/succession.ts';
import { type Joiner, joinStartOf, targetOf } from './join.ts';
import type { GatheredFacts, PastRun, Read, Target } from './types.ts';

test.each<[string, unknown, PastRun]>([
  ['a finished join of the same host', 'new', joinRun()],
  ['a rebuild that clients may have used', 'new', rebuildRun({ mayHaveServed: true })],
  [
    'half an undo of that',
    expect.objectContaining({ rule: 'unfinished' }),
    rebuildRun({ mayHaveServed: true, state: 'undoing', done: ['undo-stop-etcd'] }),
  ],
  ['half a new control plane', expect.objectContaining({ rule: 'unfinished' }), rebuildRun({}, { controlPlane: { isNewHost: true } })],
])('a join after %s starts as %o', (_, expected, journal) => {
  expect(joinStartOf(journal, 'n2')).toEqual(expected);
});

describe('a join', () => {
  const at = (found: Target, more: Partial<GatheredFacts['target']> = {}): Given => ({
    target: { endpoint: 'https://10.0.0.2:2379', found, isAnnounced: false, isFinal: true, ...more },
  });
  const SAME = { kind: 'same', clusterId: 'b2' } as const;
  const UNRELATED = { kind: 'unrelated', clusterId: 'e5', predecessor: 'c1' } as const;
  const JOIN = { action: 'join' };
  const reads = ['n1', 'n2', 'n3'].map((member): Read => ({ member, outcome: 'ok' }));
  const command = { mode: 'join', joinHost: 'n2' } as const;
  const joined: Given = { command, host: { clusterId: 'b2' }, journal: joinRun(), situation: situation(ALL_UP, { reads }), ...at(SAME) };
  const barred = targetOf(
    { clusterId: 'b2', records: [succession({ contested: true })] },
    { name: 'n1', peerUrls: [], clusterId: 'c1' },
    [],
  );

  test.each<[string, object, Given]>([
    ['that is repeated does nothing', { why: 'joined' }, {}],
    ['that is repeated first waits for a recovery there', { fact: 'target' }, at(SAME, { isFinal: false })],
    ['follows a new recovery there', { ...JOIN, endsQuorum: false }, at(SAME, { isAnnounced: true })],
    [
      'follows a successor at once',
      { succession: succession() },
      at({ kind: 'successor', succession: succession(), origin: succession() }, { isFinal: false }),
    ],
    ['is new after the join of another cluster', JOIN, { journal: joinRun({ successor: 'a1' }) }],
    ['is new after an undo', JOIN, { journal: joinRun({ state: 'undone' }) }],
    ['is new under an alarm', JOIN, { situation: situation(ALL_UP, { reads, hasAlarm: true }) }],
    [
      'is new if this member has no quorum',
      JOIN,
      { situation: situation(ALL_UP, { reads: [...QUORUM, { member: 'n1', outcome: 'no-quorum' }] }) },
    ],
    ['refuses a contested successor', { rule: 'disputed' }, at(barred)],
    ['gives an unrelated cluster time to be recovered', { fact: 'target' }, at(UNRELATED, { isFinal: false })],
    ['names a member without data in its refusal', saying('a cluster with the member n1'), at({ ...UNRELATED, predecessor: undefined })],
    [
      'advises an undo on a host that has recovered too',
      advising('--undo'),
      { ...at(UNRELATED), journal: rebuildRun({ state: 'finished', successor: 'b2' }) },
    ],
    ['advises no undo of an overtaken recovery', advising('member add'), { ...at(UNRELATED), journal: rebuildRun({ state: 'finished' }) }],
    ['advises no undo of what it would take back', advising('member add'), { ...at(UNRELATED), journal: rebuildRun({ successor: 'b2' }) }],
  ])('%s', (_, expected, given) => {
    expect(decideOn({ ...joined, ...given })).toMatchObject(expected);
  });

  test('shows the recovery whose data it gets, if its host has missed an earlier attempt', () => {
    const second = succession({ id: 'second', predecessor: 'b2', successor: 'e5' });
    const found = targetOf({ clusterId: 'e5', records: [succession(), second] }, { name: 'n1', peerUrls: [], clusterId: 'c1' }, []);
    expect(decideOn({ ...joined, ...at(found) })).toMatchObject({ succession: { successor: 'e5' } });
  });

  test('reads the old cluster as long as its member is in place, and always the target', () => {
    const waiting = without(joinRun({ state: 'running', done: ['stop-etcd'] }), 'successor');
    for (const journal of [joinRun(), waiting]) expect(decideOn({ command, journal })).toMatchObject({ fact: 'situation' });
    expect(decideOn({ command, situation: situation(ALL_UP) })).toMatchObject({ fact: 'target' });
  });
});

describe('cluster b2 at the address after --join', () => {
  const members = [{ name: 'n1', id: 'a1', peerUrls: ['peer'], clientUrls: [], voter: true }];
  const record = succession({ members });
  const later = succession({ id: '2', predecessor: 'b2', successor: 'e5', host: 'n3' });
  const UNRELATED = { kind: 'unrelated' };

  test.each<[string, object, Succession[], Partial<Joiner>?, Succession[]?]>([
    ['is the same for its own member', { kind: 'same' }, [record], { clusterId: 'b2' }],
    ['is the successor of a listed member without data', { kind: 'successor' }, [record], { clusterId: undefined }],
    ['is unrelated to another name', UNRELATED, [record], { clusterId: undefined, name: 'n9' }],
    ['is unrelated to another address', UNRELATED, [record], { clusterId: undefined, peerUrls: ['other'] }],
    ['is unrelated to another cluster', UNRELATED, [record], { clusterId: 'd1' }],
    ['is unrelated as a clone with the records of others', UNRELATED, [succession({ successor: 'e5', contested: true })]],
    ['is unrelated after its undo', UNRELATED, [succession({ withdrawn: true })]],
    [
      'succeeds a member that has missed a recovery',
      { succession: { id: '1' } },
      [succession({ successor: 'e5' }), succession({ id: '2', predecessor: 'e5' })],
    ],
    ['sends the member on to its own successor', { refusal: advising('--join n3') }, [record], {}, [later]],
    ['is barred while it is contested', { refusal: advising('accept-cluster') }, [succession({ contested: true })]],
    [
      'is barred after a choice against it',
      { refusal: advising('--undo') },
      [succession({ choice: { clusterId: 'c1', serial: 1, time: 'noon' } })],
    ],
  ])('%s', (_, expected, records, joiner = {}, known = []) => {
    const member = { name: 'n1', peerUrls: ['peer'], clusterId: 'c1', ...joiner };
    expect(targetOf({ clusterId: 'b2', records }, member, known)).toMatchObject(expected);
  });
});
