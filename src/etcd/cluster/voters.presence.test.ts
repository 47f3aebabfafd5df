import { expect, test } from 'vitest';
import { clusterViewOf, memberView } from '../../../test/support/etcd/membership.ts';
import type { Member, MemberError } from '../types.ts';
import { isMajorityDown, type PresenceFacts, presenceOf, reachHint } from './voters.ts';

const failing = (id: bigint, connection: NonNullable<MemberError['connection']>): Member => ({
  ...memberView(id, { is: 'down' }),
  error: { code: 'unreachable', message: connection, connection },
});
const link = (connected: bigint[], hasLeader = true): PresenceFacts['links'] => [{ id: 1n, hasLeader, isLeader: hasLeader, connected }];

function presence(member: Member, facts: Partial<PresenceFacts> = {}): Member['presence'] {
  return presenceOf(member, { members: [memberView(1n), memberView(2n), member], quorum: true, links: [], waitedMs: 5_000, ...facts });
}

test('the metrics of its peers decide whether an unreachable member is down', () => {
  expect(presence(failing(3n, 'refused'), { links: link([2n, 3n]) })).toBe('connected');
  expect(presence(failing(3n, 'dropped'), { links: link([2n]) })).toBe('disconnected');
});

test('a member that is cut off from the quorum, or belongs to another cluster, is no witness', () => {
  expect(presence(failing(3n, 'dropped'), { links: link([], false) })).toBe('unknown');
  expect(presence(failing(3n, 'dropped'), { links: [{ id: 9n, hasLeader: true, isLeader: true, connected: [] }] })).toBe('unknown');
});

test('without metrics, only a refused connection means down, and only if most members are reachable', () => {
  const refused = failing(3n, 'refused');
  expect(presence(refused)).toBeUndefined();
  expect(presence(refused, { members: [memberView(1n), failing(2n, 'refused'), refused] })).toBe('unknown');
  expect(presence(failing(3n, 'dropped'))).toBe('unknown');
});

test('a member that hangs although its peers are connected to it is unknown, unless the timeout was short', () => {
  expect(presence(failing(3n, 'dial-timeout'), { links: link([3n]), waitedMs: 2_000 })).toBeUndefined();
  expect(presence(failing(3n, 'dial-timeout'), { links: link([3n]) })).toBe('unknown');
});

test('a stale connection to a dead host counts neither against the leader nor without one', () => {
  const follower = { id: 2n, hasLeader: true, isLeader: false, connected: [1n, 3n] };
  expect(presence(failing(3n, 'dropped'), { links: [...link([2n]), follower] })).toBe('disconnected');
  expect(presence(failing(3n, 'dropped'), { links: link([2n, 3n], false), quorum: false })).toBeUndefined();
});

test('an election is still possible while an unreachable member is connected to its peers', () => {
  const members = [memberView(1n, { is: 'deaf' }), failing(2n, 'dropped')];
  expect(isMajorityDown(clusterViewOf([...members, failing(3n, 'dropped')]))).toBe(true);
  expect(isMajorityDown(clusterViewOf([...members, { ...failing(3n, 'dropped'), presence: 'connected' }]))).toBe(false);
});

test('a login that failed for lack of quorum shows that a majority is down, although no member list could be read', () => {
  const survivor = memberView(1n, { is: 'deaf' });
  expect(isMajorityDown(clusterViewOf([survivor]))).toBe(false);
  expect(isMajorityDown(clusterViewOf([{ ...survivor, error: { code: 'login-needs-quorum', message: 'no quorum' } }]))).toBe(true);
});

test('the hint names a defragmentation only for a member that accepts the connection and then hangs', () => {
  expect(reachHint({ presence: 'unknown', error: { code: 'timeout', message: 'no response' } })).toContain('defragmentation');
  expect(reachHint({ ...failing(3n, 'dropped'), presence: 'unknown' })).not.toContain('defragmentation');
});
