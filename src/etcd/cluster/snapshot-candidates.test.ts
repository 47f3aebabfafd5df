import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { viewOfStatuses } from '../../../test/support/etcd/membership.ts';
import { chooseMembers } from './snapshot-candidates.ts';
import type { ClusterView, MemberStatus } from '../types.ts';

const CLUSTER = 0xaan;

function status(name: string, changes: Partial<MemberStatus> = {}): MemberStatus {
  return {
    endpoint: `http://${name}:2379`,
    clusterId: CLUSTER,
    memberId: BigInt(name.replace('m', '')),
    name,
    role: 'follower',
    leader: 1n,
    version: '3.6.16',
    storageVersion: '3.6.0',
    dbSize: 1,
    dbSizeInUse: 1,
    dbSizeQuota: undefined,
    raftIndex: 10_000n,
    raftAppliedIndex: 10_000n,
    raftTerm: 2n,
    revision: 5_000n,
    alarms: [],
    ...changes,
  };
}

function view(...statuses: readonly MemberStatus[]): ClusterView {
  return viewOfStatuses(statuses, { quorum: statuses.some((one) => one.leader !== 0n && one.role !== 'learner') });
}

function order(given: ClusterView, preference: string): string[] {
  return chooseMembers(given, preference).map((candidate) => candidate.status.name);
}

const LEADER = status('m1', { role: 'leader' });

describe('choosing a member', () => {
  test('the preferred role ranks first, and the other candidates list their drawbacks', () => {
    const three = view(status('m2'), LEADER, status('m3', { role: 'learner' }));
    expect(order(three, 'leader')).toEqual(['m1', 'm2', 'm3']);
    expect(order(three, 'follower')).toEqual(['m2', 'm1', 'm3']);
    expect(order(three, 'learner')).toEqual(['m3', 'm2', 'm1']);
    expect(chooseMembers(three, 'leader').map((candidate) => candidate.drawbacks)).toEqual([
      [],
      ['m2 is a follower, not the leader'],
      ['m3 is a learner, not the leader'],
    ]);
  });

  test.each(['http://m2:2379', 'm2:2379', 'm2'])('a member can be selected as %s', (preference) => {
    expect(order(view(LEADER, status('m2'), status('m3')), preference)).toEqual(['m2', 'm1', 'm3']);
    expect(chooseMembers(view(LEADER), preference)[0]!.drawbacks).toEqual([`m1 is not the preferred member ${preference}`]);
  });

  test('a lagging member ranks after up-to-date members, even if it is preferred', () => {
    const given = view(LEADER, status('m2', { raftAppliedIndex: 8_000n }));
    expect(order(given, 'follower')).toEqual(['m1', 'm2']);
    expect(chooseMembers(given, 'follower')[1]!.drawbacks).toEqual(['m2 is 2000 raft entries behind']);
    expect(chooseMembers(view(LEADER, status('m2', { raftAppliedIndex: 9_500n })), 'follower')[0]!.drawbacks).toEqual([]);
  });

  test('a member without a leader ranks last, and lost quorum is reported if no member has a leader', () => {
    const cutOff = status('m2', { leader: 0n });
    expect(chooseMembers(view(LEADER, cutOff), 'follower')[1]!.drawbacks).toEqual(['m2 has no leader, but m1 does: m2 may be partitioned']);
    const alone = chooseMembers(view(cutOff), 'follower');
    expect(alone[0]!.drawbacks).toEqual(['the cluster has no quorum: writes that reached only the lost members are missing']);
  });

  test('a learner that still reports a lost leader does not rank before the remaining voter', () => {
    const left = view(status('m2', { leader: 0n }), status('m4', { role: 'learner' }));
    expect(order(left, 'leader')).toEqual(['m2', 'm4']);
    const learners = chooseMembers(view(status('m4', { role: 'learner' })), 'learner');
    expect(learners[0]!.drawbacks).toEqual([expect.stringContaining('only learners respond')]);
  });

  test('a NOSPACE alarm does not affect the ranking', () => {
    const alarms = [{ type: 'NOSPACE' as const, memberId: 1n }];
    expect(chooseMembers(view({ ...LEADER, alarms }, status('m2', { alarms })), 'leader')[0]).toEqual({
      status: { ...LEADER, alarms },
      drawbacks: [],
    });
  });

  test('a leader with a CORRUPT alarm ranks after other members and is suspect', () => {
    const alarms = [{ type: 'CORRUPT' as const, memberId: 1n }];
    const [first, second] = chooseMembers(view({ ...LEADER, alarms }, status('m2', { alarms })), 'leader');
    expect(first).toMatchObject({
      status: { name: 'm2' },
      drawbacks: ['m2 is a follower, not the leader', 'the CORRUPT alarm is active for member 1'],
    });
    expect(first!.suspect).toBeUndefined();
    expect(second).toMatchObject({ status: { name: 'm1' }, suspect: 'the CORRUPT alarm is active for m1' });
    expect(chooseMembers(view({ ...LEADER, alarms }), 'leader')[0]!.suspect).toBe('the CORRUPT alarm is active for m1');
  });

  test('a CORRUPT alarm without a member ID makes all members suspect', () => {
    const alarms = [{ type: 'CORRUPT' as const, memberId: 0n }];
    const candidates = chooseMembers(view({ ...LEADER, alarms }, status('m2', { alarms })), 'leader');
    expect(candidates.map((candidate) => candidate.suspect)).toEqual(Array(2).fill('a CORRUPT alarm without a member ID is active'));
  });

  test('a learner that cannot serve snapshots ranks last, even if learners are preferred', () => {
    const learner = status('m3', { role: 'learner', version: '3.4.23' });
    expect(order(view(learner, LEADER), 'learner')).toEqual(['m1', 'm3']);
    expect(order(view({ ...learner, version: '3.4.28' }, LEADER), 'learner')).toEqual(['m3', 'm1']);
  });

  test('a release with a known data loss bug is avoided and reported', () => {
    const bad = { ...LEADER, version: '3.5.1' };
    expect(order(view(bad, status('m2', { version: '3.5.35' })), 'leader')).toEqual(['m2', 'm1']);
    expect(chooseMembers(view(bad), 'leader')[0]!.drawbacks).toEqual([expect.stringContaining('#13766')]);
  });

  test('every member is a candidate exactly once, regardless of its state', () => {
    const member = fc.record({
      role: fc.constantFrom('leader' as const, 'follower' as const, 'learner' as const),
      leader: fc.constantFrom(0n, 1n),
      version: fc.constantFrom('3.4.23', '3.5.1', '3.6.16', 'unknown', ''),
      raftAppliedIndex: fc.bigInt(0n, 20_000n),
      alarms: fc.array(fc.record({ type: fc.constantFrom('NOSPACE' as const, 'CORRUPT' as const), memberId: fc.bigInt(0n, 5n) })),
    });
    fc.assert(
      fc.property(
        fc.array(member, { maxLength: 7 }),
        fc.constantFrom('leader', 'follower', 'learner', 'm2', 'http://elsewhere:1'),
        (members, preference) => {
          const statuses = members.map((changes, index) => status(`m${index}`, changes));
          expect(order(view(...statuses), preference).sort()).toEqual(statuses.map(({ name }) => name).sort());
        },
      ),
    );
  });
});
