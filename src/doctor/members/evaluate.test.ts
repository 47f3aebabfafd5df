import { describe, expect, test } from 'vitest';
import { CLUSTER, memberView, clusterViewOf } from '../../../test/support/etcd/membership.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { conditionsOf, evaluateMembers } from './evaluate.ts';
import { pastGracePeriod, parseFirstSeen, firstSeenOf } from './grace-period.ts';

const [m1, m2, m3] = [memberView(1n), memberView(2n), memberView(3n)];
const DAY = 24 * 3_600_000;

function findingLines(view: ClusterView, samples: Readonly<Record<string, { quotaBytes?: number; clockAheadMs?: number }>> = {}): string[] {
  return evaluateMembers(view, { samples: new Map(Object.entries(samples)) }).map(({ code, measured }) => `${code}: ${measured}`);
}

test('three healthy members, or a single one, yield no finding', () => {
  expect(findingLines(clusterViewOf([m1, m2, m3]))).toEqual([]);
  expect(findingLines(clusterViewOf([m1]))).toEqual([]);
});

describe('missing members', () => {
  test('the verdict depends on how many more may fail', () => {
    const five = [m1, m2, m3, memberView(4n), memberView(5n, { is: 'down' })];
    expect(findingLines(clusterViewOf(five))).toEqual([
      'member-down: m5 does not respond at http://10.0.0.5:2379: m5 is down; 4 of 5 voters respond, 3 are needed: 1 more may fail',
    ]);
    expect(findingLines(clusterViewOf([m1, m2, memberView(3n, { is: 'deaf' })]))).toEqual([
      'no-spare-member: m3 responds at http://10.0.0.3:2379, but is not part of the quorum: m3 is deaf; 2 of 3 voters respond, 2 are needed: one more failure loses quorum',
    ]);
  });

  test('a member whose address cannot be reached from this host may be healthy', () => {
    const hidden = { ...memberView(3n, { is: 'down' }), askedAt: undefined };
    expect(findingLines(clusterViewOf([m1, m2, hidden]))).toEqual([]);
    const rejecting = { ...memberView(3n, { is: 'down' }), error: { code: 'tls-failed' as const, message: 'its certificate has expired' } };
    expect(findingLines(clusterViewOf([m1, m2, rejecting]))).toEqual([]);
  });

  test('quorum proves that more members are healthy than respond to this host', () => {
    expect(findingLines(clusterViewOf([m1, memberView(2n, { is: 'down' }), memberView(3n, { is: 'down' })], { quorum: true }))).toEqual([
      expect.stringMatching(/^member-down: m2 .*; 1 of 3 voters responds here, but the cluster has quorum: check the network/),
    ]);
  });

  test('lost quorum is reported as the only finding', () => {
    const [finding, ...others] = evaluateMembers(
      clusterViewOf([m1, memberView(2n, { is: 'down' }), memberView(3n, { is: 'unstarted' })], { quorum: false }),
    );
    expect(others).toEqual([]);
    expect(finding).toMatchObject({
      code: 'no-quorum',
      measured: '1 of 3 voters responds, and 2 are needed',
      evidence: ['3 (http://10.0.0.3:2380) was never started', 'm2 does not respond at http://10.0.0.2:2379: m2 is down'],
    });
  });

  test('quorum cannot be determined from learners alone', () => {
    expect(findingLines(clusterViewOf([memberView(4n, { learner: true })], { quorum: false, listed: undefined }))).toEqual([]);
  });

  test('quorum can be lost although all members respond', () => {
    const deaf = [1n, 2n, 3n].map((id) => memberView(id, { is: 'deaf' }));
    expect(findingLines(clusterViewOf(deaf))).toEqual([
      'no-quorum: 3 of 3 voters respond, but they do not agree on a leader: check the network between them',
    ]);
  });
});

describe('a wrong number of members', () => {
  test('an even number of voters is reported', () => {
    expect(findingLines(clusterViewOf([m1, m2]))).toEqual(['even-voters: the cluster has 2 voters: if either fails, it accepts no writes']);
    expect(findingLines(clusterViewOf([m1, m2, m3, memberView(4n)]))).toEqual([
      'even-voters: the cluster has 4 voters and tolerates 1 failure, as with 3',
    ]);
  });

  test('a learner that is down is reported, unless it cannot be queried from this host', () => {
    const down = memberView(4n, { learner: true, is: 'down' });
    expect(findingLines(clusterViewOf([m1, m2, m3, down]))).toEqual([
      expect.stringMatching(/^learner-left: m4 is still a learner, and does not respond/),
    ]);
    expect(findingLines(clusterViewOf([m1, m2, m3, { ...down, askedAt: undefined }]))).toEqual([]);
  });

  test('a learner that has caught up is reported, but not one that may still be catching up', () => {
    expect(evaluateMembers(clusterViewOf([m1, m2, m3, memberView(4n, { learner: true })]))).toMatchObject([
      { code: 'learner-left', subject: 'm4' },
    ]);
    expect(findingLines(clusterViewOf([m1, m2, memberView(4n, { learner: true, lag: 100_000n })]))).toEqual([]);
  });
});

test('foreign and removed members at addresses of the cluster are reported', () => {
  const stray = {
    endpoint: 'http://10.0.0.3:2379',
    clusterId: 0xabcn,
    memberId: 3n,
    version: '3.6.16',
    advertisedBy: 'm3',
    removed: false,
  };
  const lost = { ...memberView(3n, { is: 'down' }), askedAt: undefined };
  expect(evaluateMembers(clusterViewOf([m1, m2, lost], { strays: [stray] }))).toMatchObject([
    {
      code: 'foreign-member',
      subject: 'm3',
      measured: 'a member of cluster abc, not of c1, responds at http://10.0.0.3:2379, which m3 advertises; 2 of 3 voters respond',
    },
  ]);
  const removed = { ...stray, clusterId: CLUSTER, memberId: 9n, advertisedBy: undefined, removed: true };
  expect(findingLines(clusterViewOf([m1, m2, m3], { strays: [removed] }))).toEqual([
    'removed-member: member 9 responds at http://10.0.0.3:2379, but is not in the member list',
  ]);
});

test('a configured endpoint that belongs to no member is reported', () => {
  const silent = [{ endpoint: 'http://10.0.0.9:2379', error: { code: 'unreachable', message: 'connect ECONNREFUSED' } as const }];
  expect(findingLines(clusterViewOf([m1, m2, m3], { silent }))).toEqual([
    'endpoint-silent: http://10.0.0.9:2379 does not respond (connect ECONNREFUSED), and no member advertises it',
  ]);
  // The endpoint may be an alias of the member that is down.
  expect(findingLines(clusterViewOf([m1, m2, memberView(3n, { is: 'down' })], { silent }))).toEqual([
    expect.stringMatching(/^no-spare-member/),
  ]);
});

test('a CORRUPT alarm is reported whether or not it names a member', () => {
  const alarmed = (memberId: bigint) => evaluateMembers(clusterViewOf([m1, m2, m3], { alarms: [{ type: 'CORRUPT', memberId }] }));
  expect(alarmed(2n)).toMatchObject([
    {
      code: 'corrupt-alarm',
      measured: 'the CORRUPT alarm is active for m2',
    },
  ]);
  expect(alarmed(0n)).toMatchObject([{ code: 'corrupt-alarm', measured: 'the CORRUPT alarm is active, but names no member' }]);
});

describe('members that should be consistent', () => {
  test('versions', () => {
    expect(evaluateMembers(clusterViewOf([memberView(1n, { version: '3.5.9' }), memberView(2n, { version: '3.5.21' }), m3]))).toMatchObject(
      [
        {
          code: 'mixed-versions',
          measured: 'm1: etcd 3.5.9; m2: etcd 3.5.21; m3: etcd 3.6.16',
          remedy: 'Upgrade m1 from 3.5.9 to 3.6.16. Take a backup first.',
        },
      ],
    );
  });

  const downgrading = { version: '3.7.3', downgradeTarget: '3.6.0' };
  test.each([
    [
      'during a downgrade',
      [downgrading, downgrading, { version: '3.6.16', downgradeTarget: '3.6.0' }],
      /^Finish the downgrade: install etcd 3\.6 on m1, m2, one/,
    ],
    [
      'during a downgrade to a release that does not report it',
      [{ version: '3.5.35' }, { version: '3.5.35' }, { downgradeTarget: '3.5.0', lag: 1n }],
      /^Finish the downgrade: install etcd 3\.5 on m3, one/,
    ],
    [
      'after a cancellation that one member has missed',
      [{ version: '3.7.3' }, { ...downgrading, lag: 1n }, {}],
      /^Upgrade m3 from 3\.6\.16 to 3\.7\.3\. /,
    ],
    [
      'if no member can report a downgrade',
      [{ version: '3.5.35' }, { version: '3.5.35' }, { version: '3.4.45' }],
      /^Upgrade m3 .*, unless you are downgrading/,
    ],
    [
      'that differ only in the patch',
      [{ version: '3.5.35' }, { version: '3.5.35' }, { version: '3.5.9' }],
      /^Upgrade m3 from 3\.5\.9 to 3\.5\.35\. /,
    ],
  ])('versions %s', (_, members, remedy) => {
    const view = clusterViewOf(members.map((member, index) => memberView(BigInt(index + 1), member)));
    expect(evaluateMembers(view)).toMatchObject([{ code: 'mixed-versions', remedy: expect.stringMatching(remedy) }]);
  });

  test('quotas', () => {
    const GIB = 2 ** 30;
    const quotas = (...bytes: number[]) => Object.fromEntries(bytes.map((quotaBytes, index) => [String(index + 1), { quotaBytes }]));
    expect(findingLines(clusterViewOf([m1, m2, m3]), quotas(8 * GIB, 8 * GIB, 8 * GIB))).toEqual([]);
    expect(findingLines(clusterViewOf([m1, m2, m3]), quotas(8 * GIB, 2 * GIB, -1))).toEqual([
      'quotas-differ: m2: 2.00 GiB; m1: 8.00 GiB; m3: no quota',
    ]);
  });

  test('raft lag', () => {
    expect(findingLines(clusterViewOf([m1, m2, memberView(3n, { lag: 4_000n })]))).toEqual([]);
    expect(findingLines(clusterViewOf([m1, m2, memberView(3n, { lag: 6_000n })]))).toEqual([
      'member-behind: m3 has applied 6000 fewer raft entries than the most advanced member has received',
    ]);
  });

  test('clocks: the majority is correct, even against the local clock', () => {
    const clocks = (...seconds: number[]) =>
      Object.fromEntries(seconds.map((one, index) => [String(index + 1), { clockAheadMs: one * 1000 }]));
    const three = clusterViewOf([m1, m2, m3]);
    expect(findingLines(three, clocks(0, -1, 0))).toEqual([]);
    expect(findingLines(three, clocks(0, 14, 0))).toEqual(['clock-skew: the clock of m2 is 14 s ahead of that of m1, m3']);
    expect(findingLines(three, clocks(60, 60, 59))).toEqual(['clock-skew: the clock of this host is 60 s behind that of m1, m2, m3']);
    expect(findingLines(clusterViewOf([m1]), clocks(-30))).toEqual(['clock-skew: the clock of m1 is 30 s behind that of this host']);
  });
});

test('a scheduled run reports only conditions that outlast a restart or an upgrade', () => {
  const restarting = clusterViewOf([m1, memberView(2n, { version: '3.5.21' }), memberView(3n, { is: 'down' })]);
  const codes = (sinceMs: number) => {
    const conditions = conditionsOf(restarting);
    const since = firstSeenOf(conditions, parseFirstSeen(JSON.parse(JSON.stringify(firstSeenOf(conditions, {}, 0)))), sinceMs);
    return pastGracePeriod(conditions, since, sinceMs).map(({ finding }) => finding.code);
  };
  expect(codes(0)).toEqual([]);
  expect(codes(DAY / 96)).toEqual(['no-spare-member']);
  expect(codes(DAY)).toEqual(['no-spare-member', 'mixed-versions']);
  expect(parseFirstSeen([null, 'x'])).toEqual({});
});
