import { expect, test } from 'vitest';
import { absentMemberWarnings, type MemberPresence } from './absent-members.ts';

const member = (n: number) => ({ name: `m${n}`, peerUrls: [`http://10.0.0.${n}:2380`] });
const peer = (n: number, voters = [1, 2, 3], clusterId = 0xabcn) => ({
  member: `m${n}`,
  url: member(n).peerUrls[0]!,
  clusterId,
  started: [],
  voters: voters.map(member),
});
const planned = (numbers: readonly number[], here?: number) => numbers.map((n) => ({ ...member(n), here: n === here }));

function warning(peers: MemberPresence['found']['peers'], changes: Partial<MemberPresence> = {}): string | undefined {
  const old = [1, 2, 3].map(member);
  const found = { peers, endpoints: [] };
  return absentMemberWarnings({
    planned: planned([1, 2, 3], 2),
    old,
    clusterIds: ['abc'],
    found,
    later: undefined,
    ...changes,
  })[0];
}

test('there is no warning if every other host responds, or if the plan is for new hosts', () => {
  expect(warning([peer(1), peer(3)])).toBeUndefined();
  expect(warning([], { planned: planned([4, 5, 6]) })).toBeUndefined();
  expect(warning([], { planned: planned([2], 2) })).toBeUndefined();
});

test('members that do not respond are named, with the command that recovers one member alone', () => {
  expect(warning([])).toMatch(/^m1, m3 do not respond.*never reaches a quorum.*use `recover`/);
  expect(warning([peer(1)])).toMatch(/^m3 does not respond.*the check of the restored cluster fails/);
});

test('a replaced member is named, with the flag for the current members', () => {
  expect(warning([peer(1, [1, 2, 4])])).toMatch(/^this plan is for m3, .*`--initial-cluster m1=\S+,m2=\S+,m4=http:\/\/10\.0\.0\.4:2380`/);
});

test('the members of an unrelated cluster are never suggested', () => {
  expect(warning([peer(1, [1, 4, 5], 0xdefn)])).not.toContain('m4');
});

test('a later backup shows a replacement while no member responds', () => {
  expect(warning([], { later: { backup: 'B', member: 'm7' } })).toContain('the later backup B is from m7');
  expect(warning([], { later: { backup: 'B', member: 'm1' } })).not.toContain('replaced');
});
