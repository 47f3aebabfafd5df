import { expect, test } from 'vitest';
import { CONFIRMED, EMPTY, pod, UNKNOWN, withData, withRebuild } from '../../../../test/support/recovery-model/pods/samples.ts';
import { resolveLost } from '../lost-flag.ts';
import type { OldMember } from '../types.ts';
import { declarationsOf, lostOf } from './declarations.ts';
import { NO_LOSS } from './loss.ts';
import type { PodFacts, SetChange } from './types.ts';

function member(ordinal: number, changes: Partial<OldMember> = {}): OldMember {
  const { name, peerUrls } = pod(ordinal, EMPTY);
  return { id: `f${ordinal}`, name, peerUrls, clientUrls: [], learner: false, state: 'unknown', ...changes };
}

function hintOf(pods: PodFacts[], members: OldMember[], lost: string[], action = 'rebuild'): string | undefined {
  const plan = { action, clusters: [{ clusterId: 'aa', members }], touched: pods, again: [], loss: NO_LOSS } as SetChange;
  const { clusters, findRefusal } = declarationsOf(plan, pods, undefined);
  return findRefusal(resolveLost(lost, clusters))?.hint;
}

test('every volume that cannot be read has to be declared lost, by any of its names, and an empty one does not', () => {
  const pods = [pod(0, UNKNOWN), pod(1, UNKNOWN), pod(2, EMPTY)];
  expect(hintOf(pods, [], ['etcd-0'])).toContain('--lost etcd-0,etcd-1.');
  expect(hintOf(pods, [], ['N0,data-etcd-1'])).toBeUndefined();
});

test('voters that are no pods have to be listed or declared lost, once', () => {
  const members = [member(0), member(1), member(2, { learner: true })];
  expect(hintOf([withData(0)], members, [])).toMatch(/--initial-cluster etcd-0=\S+,etcd-1=http:..etcd-1:2380\. .* --lost etcd-1$/);
  expect(hintOf([withData(0)], members, ['etcd-1'])).toBeUndefined();
  expect(hintOf([withData(0)], members, [], 'resume')).toBeUndefined();
});

test.each([
  ['first', [member(0), member(1)], [member(0)]],
  ['second', [member(0)], [member(0), member(1)]],
])('a voter that only the %s of two lists names has to be declared too', (_, ...lists) => {
  const pods = [withData(0)];
  const clusters = lists.map((members) => ({ clusterId: 'aa', members }));
  const plan = { action: 'rebuild', clusters, touched: pods } as unknown as SetChange;
  expect(declarationsOf(plan, pods, undefined).findRefusal([])?.hint).toMatch(/--lost etcd-1$/);
});

test('a member belongs to a pod by its name or by its peer URL', () => {
  expect(hintOf([withData(0), withData(1)], [member(0, { name: 'f0' }), member(1, { peerUrls: ['http://old:2380'] })], [])).toBeUndefined();
});

test('a member that responds can be declared lost only if its pod can be stopped', () => {
  const members = [member(0, { state: 'responds' }), member(1)];
  expect(() => hintOf([pod(0, UNKNOWN), withData(1)], members, ['etcd-0'])).toThrow('it is running');
  expect(hintOf([withData(0), pod(1, UNKNOWN)], members, ['etcd-0', 'etcd-1'])).toBeUndefined();
});

test('only the same --lost of an unfinished run stands for the members that it meant then', () => {
  const given = ['n1,1234567890abcdef'];
  const run = { ...withRebuild(CONFIRMED, { lost: ['etcd-1'] }), lostAs: given };
  expect(lostOf(given, run)).toEqual(['etcd-1', '1234567890abcdef']);
  expect(lostOf(['n2'], run)).toEqual(['n2']);
  expect(lostOf(given, { ...run, state: 'finished' })).toEqual(given);
  expect(lostOf([], { ...run, lostAs: [] })).toEqual([]);
});

test('nobody is told to turn a working node off because of its volume', () => {
  const unmountable = pod(0, { kind: 'unknown', reason: 'its path does not exist', isNodeUp: true });
  expect(hintOf([unmountable], [], [])).toMatch(/^repair the volume, or give its data up with --lost etcd-0\./);
  expect(hintOf([unmountable, pod(1, UNKNOWN)], [], [])).toContain('the node is off');
});
