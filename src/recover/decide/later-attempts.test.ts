import { expect, test } from 'vitest';
import { advising, decideOn, observed, rebuildRun, runningOnN2, succession } from '../../../test/support/recovery-facts.ts';
import { isOvertaken } from './progress.ts';
import { rivalsOf } from './rivals.ts';

const built = rebuildRun({ successor: 'b2', done: ['stop-etcd', 'restore'] });

test.each([
  ['its own data', false, { clusterId: 'b2', hasLostOldData: true }],
  ['restored data', true, { clusterId: 'e5', hasLostOldData: false }],
  ['only the old data', false, { clusterId: undefined, hasLostOldData: false }],
  ['no data at all', true, { clusterId: undefined, hasLostOldData: true }],
])('an interrupted rebuild that finds %s is overtaken: %s', (_, expected, host) => {
  expect(isOvertaken(built, host)).toBe(expected);
});

test('an overtaken rebuild does not continue, and its undo keeps the data', () => {
  const given = { journal: built, host: { clusterId: 'e5', isOvertaken: true } };
  expect(decideOn(given)).toMatchObject(advising('recover --undo'));
  expect(decideOn({ ...given, command: { mode: 'undo' } })).toMatchObject({ action: 'undo', keepsData: true });
});

test('an undo that a later restore prevents names the way back', () => {
  const host = { clusterId: 'e5', waysBack: ['the way back'] };
  expect(decideOn({ command: { mode: 'undo' }, journal: { ...built, state: 'finished' }, host })).toMatchObject(advising('the way back'));
});

test('after an undo, the cluster of the newest backup is a rival of the restored one only if it runs', () => {
  const members = [{ name: 'n1', id: '1', peerUrls: [], clientUrls: [], voter: true }];
  const successions = [succession({ withdrawn: true, members }), succession({ id: '2', predecessor: 'a0', members, withdrawn: true })];
  expect(rivalsOf(observed(['self'], { successions }), 'b2')).toEqual([]);
  expect(rivalsOf(observed(['self'], { successions, running: runningOnN2('a0') }), 'b2')).toMatchObject([{ clusterId: 'a0' }]);
});
