import { expect, test } from 'vitest';
import type { LocalMember } from './host/types.ts';
import type { Rebuild } from './journal.ts';
import { restartSteps } from './next-steps.ts';
import { raftLogOf, type Revisions } from './source.ts';

const BEHIND: Revisions = { source: 100n, seen: 150n, bump: 1_000_000_050n };
const COMPLETE: Revisions = { source: 100n, seen: 100n, bump: undefined, isComplete: true };

function restartsLogins(log: Partial<Rebuild>, after: 'recovered' | 'undone'): boolean {
  const rebuild = { auth: true, kubernetes: false, ...log } as Rebuild;
  return restartSteps({ rebuild }, after).some(({ title }) => title.includes('password'));
}

test.each<[string, Revisions, bigint, boolean, boolean]>([
  ['the default bump', BEHIND, 150n, false, false],
  ['the own data of a sole member', COMPLETE, 100n, true, false],
  ['the own data of a sole member, which an undo has brought back', COMPLETE, 1_000_000_100n, true, true],
  ['--no-bump', { ...BEHIND, bump: undefined }, 150n, false, true],
  ['a small bump', { ...BEHIND, bump: 1_000n }, 150n, false, true],
])('the raft index, and the restart of clients with a password, after %s', (_, revisions, highestRevision, keepsIndex, restarts) => {
  const log = raftLogOf(revisions, { highestRevision });
  expect([log.keepsRaftIndex === true, restartsLogins(log, 'recovered')]).toEqual([keepsIndex, restarts]);
  expect(restartsLogins(log, 'undone')).toBe(true);
});

test.each([
  ['stacked', ['kube-apiserver'], false],
  ['external', [], true],
])("the API servers are left to the operator unless they run beside kubeadm's etcd: %s", (_, pods, isLeft) => {
  const rebuild = { kubernetes: true, clusters: [], source: { kind: 'backup' } } as unknown as Rebuild;
  const member = { platform: 'kubeadm', pods, peerUrls: ['https://10.0.0.1:2380'] } as unknown as LocalMember;
  const steps = restartSteps({ rebuild, member, apiServers: ['10.0.0.21'] }, 'recovered');
  expect(steps.some(({ title, where }) => title.includes('API servers') && where === '10.0.0.21')).toBe(isLeft);
});

test('a recovery that 3.0.0 began restarts clients with a password', () => {
  expect(restartsLogins({ auth: undefined }, 'recovered')).toBe(true);
});
