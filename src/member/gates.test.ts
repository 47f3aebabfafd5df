import { describe, expect, test } from 'vitest';
import { CLUSTER, memberView, clusterViewOf } from '../../test/support/etcd/membership.ts';
import type { ClusterView, Member } from '../etcd/types.ts';
import { gatesFor } from './gates.ts';
import { type Change, type MemberGate, refusedBy } from './rules.ts';

const THREE = [memberView(1n), memberView(2n), memberView(3n)];

function addition(part: Partial<Extract<Change, { kind: 'add' }>> = {}): Change {
  return { kind: 'add', name: 'm9', peerUrls: ['http://10.0.0.9:2380'], learner: true, forced: false, busy: [], ...part };
}

const removal = (member: Member): Change => ({ kind: 'remove', member });
const promotion = (member: Member): Change => ({ kind: 'promote', member });

/** Returns the rules that did not pass, with their verdicts. */
function verdicts(view: ClusterView, change: Change): string[] {
  return gatesFor(view, change)
    .filter(({ verdict }) => verdict !== 'passed')
    .map(({ rule, verdict }) => `${rule} ${verdict}`);
}

function singleGate(view: ClusterView, change: Change, rule: MemberGate['rule']): MemberGate {
  const found = gatesFor(view, change).filter((gate) => gate.rule === rule);
  expect(found).toHaveLength(1);
  return found[0]!;
}

describe('adding a member', () => {
  test('passes for a learner in a healthy cluster, with a warning about an even number of voters', () => {
    expect(verdicts(clusterViewOf(THREE), addition())).toEqual(['even-voters warned']);
    expect(singleGate(clusterViewOf(THREE), addition(), 'even-voters').message).toBe(
      '4 voters tolerate no more failures than 3: add another member soon',
    );
    expect(verdicts(clusterViewOf([memberView(1n), memberView(2n)]), addition())).toEqual([]);
    expect(singleGate(clusterViewOf(THREE), addition(), 'voter-untried')).toMatchObject({ verdict: 'passed' });
  });

  test('requires quorum, and otherwise the hint explains how to regain it', () => {
    const lost = clusterViewOf([memberView(1n, { is: 'deaf' }), memberView(2n, { is: 'down' }), memberView(3n, { is: 'down' })]);
    expect(verdicts(lost, addition())).toEqual(['no-quorum refused', 'quorum-after refused', 'member-down refused', 'even-voters warned']);
    expect(singleGate(lost, addition(), 'no-quorum')).toMatchObject({
      message: '0 of 3 voters respond, 2 are needed: the cluster accepts no changes',
      hint: expect.stringMatching(/etcd-warden recover .*newest data/),
    });
  });

  test('requires every voter, as etcd itself does (etcd #21640)', () => {
    const view = clusterViewOf([memberView(1n), memberView(2n), memberView(3n, { is: 'down' })]);
    expect(verdicts(view, addition())).toEqual(['member-down refused', 'even-voters warned']);
    expect(singleGate(view, addition(), 'member-down')).toMatchObject({
      member: 'm3',
      message: 'm3: m3 is down',
      hint: expect.stringContaining('#21640'),
    });
  });

  test('as a second voter blocks the cluster, so it requires --voter', () => {
    const single = clusterViewOf([memberView(1n)]);
    const forced = singleGate(single, addition({ learner: false, forced: true }), 'voter-untried');
    expect(forced).toMatchObject({ verdict: 'overridden', hint: expect.stringContaining('without --voter') });
    expect(forced.message).toBe('until m9 is running, the cluster accepts neither reads nor writes, because 2 of 2 voters are needed');
    expect(singleGate(single, addition({ learner: false }), 'voter-untried')).toMatchObject({ verdict: 'refused' });
  });

  test('as a voter lowers the number of failures that the cluster tolerates', () => {
    const voter = addition({ learner: false, forced: true });
    expect(singleGate(clusterViewOf(THREE), voter, 'voter-untried')).toMatchObject({
      verdict: 'warned',
      message: 'until m9 is running, 3 of 4 voters are needed, so none of the other voters may fail',
    });
    const five = clusterViewOf([1n, 2n, 3n, 4n, 5n].map((id) => memberView(id)));
    expect(singleGate(five, voter, 'voter-untried').message).toContain('4 of 6 voters are needed, so 1 of the other voters may fail');
  });

  test('is refused while another member is unstarted or a learner', () => {
    const unstarted = clusterViewOf([...THREE, memberView(4n, { is: 'unstarted' })]);
    expect(singleGate(unstarted, addition(), 'change-under-way')).toMatchObject({
      verdict: 'refused',
      member: '4',
      message: '4 (http://10.0.0.4:2380) was added, but has never been started',
      hint: expect.stringContaining('etcd-warden member remove 4'),
    });
    const far = {
      ...memberView(3n, { is: 'down' }),
      error: { code: 'unreachable', message: 'not from here', hint: 'name it with --endpoints' },
    } as const;
    expect(singleGate(clusterViewOf([memberView(1n), memberView(2n), far]), addition(), 'member-down').hint).toBe(
      'name it with --endpoints',
    );
    const learner = clusterViewOf([...THREE, memberView(4n, { learner: true })]);
    expect(singleGate(learner, addition(), 'change-under-way')).toMatchObject({
      verdict: 'refused',
      message: expect.stringContaining('m4 is a learner'),
    });
  });

  test('suggests no command that would also be refused', () => {
    const joining = [...THREE, memberView(4n, { learner: true, lag: 9_000n })];
    const hint = singleGate(clusterViewOf(joining), addition(), 'change-under-way').hint;
    expect(hint).toMatch(/^wait until it has caught up, or `etcd-warden member remove m4`: /);
    const full = clusterViewOf(joining, { alarms: [{ type: 'NOSPACE', memberId: 1n }] });
    expect(singleGate(full, addition(), 'change-under-way').hint).toContain('`etcd-warden member remove m4 --no-coordinate`');
    const lost = clusterViewOf([
      memberView(1n, { is: 'deaf' }),
      memberView(2n, { is: 'down' }),
      memberView(3n, { is: 'down' }),
      memberView(4n, { is: 'unstarted' }),
    ]);
    expect(singleGate(lost, addition(), 'change-under-way').hint).toBe('start it');
    expect(singleGate(lost, addition(), 'member-down').hint).toMatch(/^start it\. etcd itself/);
  });

  test('requires an unused name and an unused peer URL', () => {
    const view = clusterViewOf(THREE);
    expect(singleGate(view, addition({ name: 'm2' }), 'name-taken')).toMatchObject({
      verdict: 'refused',
      hint: expect.stringContaining('member replace'),
    });
    expect(singleGate(view, addition({ peerUrls: ['http://10.0.0.3:2380'] }), 'peer-url-taken')).toMatchObject({
      verdict: 'refused',
      member: 'm3',
    });
    const taken = { peerUrls: ['http://10.0.0.3:2380'], busy: [{ url: 'http://10.0.0.3:2380', clusterId: CLUSTER }] };
    expect(gatesFor(view, addition(taken)).map(({ rule }) => rule)).not.toContain('peer-url-busy');
    const url = 'http://10.0.0.9:2380';
    const busy = (clusterId: bigint | undefined): string =>
      singleGate(view, addition({ busy: [{ url, clusterId }] }), 'peer-url-busy').message;
    expect(busy(undefined)).toBe('a process is accepting connections at http://10.0.0.9:2380');
    expect(busy(CLUSTER)).toContain('an etcd process of this cluster');
    expect(busy(0xbadn)).toContain('an etcd process of a different cluster (bad)');
    expect(singleGate(view, addition({ peerUrls: ['https://10.0.0.9:2380'] }), 'peer-url-scheme')).toMatchObject({
      verdict: 'warned',
      message: 'https://10.0.0.9:2380 uses https, but the other members use http',
    });
  });

  test('is refused when a member on another host advertises a loopback address', () => {
    const local = memberView(0x8e9e05c52164694dn, { name: 'default', peerUrls: ['http://localhost:2380'] });
    expect(singleGate(clusterViewOf([local]), addition(), 'peer-url-local')).toMatchObject({
      verdict: 'refused',
      member: 'default',
      hint: expect.stringContaining('`etcdctl member update 8e9e05c52164694d --peer-urls=http://HOST:2380`'),
    });
    const here = addition({ peerUrls: ['http://127.0.0.1:12380'] });
    expect(singleGate(clusterViewOf([local]), here, 'peer-url-local')).toMatchObject({ verdict: 'passed' });
    expect(
      singleGate(clusterViewOf([{ ...local, peerUrls: ['http://127.0.0.1:2380', 'http://10.0.0.1:2380'] }]), addition(), 'peer-url-local'),
    ).toMatchObject({
      verdict: 'passed',
    });
  });

  test('warns when the names look like those of RKE2 or k3s', () => {
    const theirs = clusterViewOf([memberView(1n, { name: 'node-a-0123abcd' }), memberView(2n, { name: 'node-b-89abcdef' })]);
    expect(singleGate(theirs, addition(), 'managed')).toMatchObject({
      verdict: 'warned',
      message: expect.stringContaining('node-a-0123abcd'),
    });
  });

  test('is refused while the CORRUPT alarm is active, because the new member could copy corrupt data', () => {
    const alarms = [{ type: 'CORRUPT', memberId: 2n }] as const;
    expect(singleGate(clusterViewOf(THREE, { alarms }), addition(), 'corrupt-alarm')).toMatchObject({
      verdict: 'refused',
      message: 'the CORRUPT alarm is active for m2, so it is unclear which members have the correct data',
    });
    const unnamedAlarm = clusterViewOf(THREE, {
      alarms: [
        { type: 'CORRUPT', memberId: 0n },
        { type: 'CORRUPT', memberId: 0xffn },
      ],
    });
    expect(singleGate(unnamedAlarm, addition(), 'corrupt-alarm').message).toContain('an unnamed member, ff');
    expect(singleGate(clusterViewOf(THREE, { alarms: [{ type: 'NOSPACE', memberId: 1n }] }), addition(), 'corrupt-alarm').verdict).toBe(
      'passed',
    );
  });

  test('warns or is refused on versions with learner promotion bugs (etcd #19557, #20340, #11640)', () => {
    const of = (version: string, count: number): ClusterView =>
      clusterViewOf([1n, 2n, 3n].slice(0, count).map((id) => memberView(id, { version })));
    expect(singleGate(of('3.5.10', 1), addition(), 'version-hazard')).toMatchObject({
      verdict: 'warned',
      message: expect.stringContaining('#19557'),
    });
    expect(singleGate(of('3.4.10', 1), addition(), 'version-hazard')).toMatchObject({
      verdict: 'refused',
      hint: expect.stringContaining('--voter'),
    });
    const voter = addition({ learner: false });
    expect(singleGate(of('3.6.1', 3), voter, 'version-hazard')).toMatchObject({
      verdict: 'warned',
      message: expect.stringMatching(/^added directly as a voter: .*#20340/),
    });
  });
});

describe('removing a member', () => {
  test('passes for a healthy follower', () => {
    expect(verdicts(clusterViewOf(THREE), removal(THREE[2]!))).toEqual(['even-voters warned']);
    expect(singleGate(clusterViewOf(THREE), removal(THREE[2]!), 'quorum-after').message).toBe(
      'after the change, 2 of 2 voters respond, 2 are needed',
    );
  });

  test('transfers leadership first if the member is the leader', () => {
    expect(singleGate(clusterViewOf(THREE), removal(THREE[0]!), 'leader-leaves')).toMatchObject({
      verdict: 'warned',
      message: 'm1 is the leader, so leadership is transferred first',
    });
  });

  test('passes for the member that is down, and is refused for any other member', () => {
    const members = [memberView(1n), memberView(2n), memberView(3n, { is: 'down' })];
    expect(verdicts(clusterViewOf(members), removal(members[2]!))).toEqual(['even-voters warned']);
    expect(verdicts(clusterViewOf(members), removal(members[1]!))).toEqual([
      'quorum-after refused',
      'member-down refused',
      'even-voters warned',
    ]);
    expect(singleGate(clusterViewOf(members), removal(members[1]!), 'member-down').hint).toBe(
      'start it, replace it (`etcd-warden member replace`), or remove it first',
    );
  });

  test('passes for one of two members that are down', () => {
    const members = [memberView(1n), memberView(2n), memberView(3n), memberView(4n, { is: 'down' }), memberView(5n, { is: 'deaf' })];
    expect(verdicts(clusterViewOf(members), removal(members[3]!))).toEqual(['member-down warned', 'even-voters warned']);
    const three = [...members, memberView(6n, { is: 'down' }), memberView(7n)];
    expect(singleGate(clusterViewOf(three), removal(three[3]!), 'member-down').message).toMatch(/^other voters are down too: m5: .*; m6: /);
  });

  test('passes for a dead member although an addition is in progress', () => {
    const members = [memberView(1n), memberView(2n), memberView(3n, { is: 'down' }), memberView(4n, { learner: true, is: 'unstarted' })];
    expect(verdicts(clusterViewOf(members), removal(members[2]!))).toEqual(['change-under-way warned', 'even-voters warned']);
    expect(verdicts(clusterViewOf(members), removal(members[1]!))).toContain('change-under-way refused');
  });

  test('is refused for the only voter, or the only voter that responds', () => {
    const single = clusterViewOf([memberView(1n)]);
    expect(singleGate(single, removal(single.members[0]!), 'last-voter')).toMatchObject({
      message: 'm1 is the only voter: the cluster cannot work without it',
      hint: expect.stringContaining('add another member first'),
    });
    expect(verdicts(single, removal(single.members[0]!))).not.toContain('even-voters warned');
    const last = [memberView(1n), memberView(2n, { is: 'down' })];
    expect(singleGate(clusterViewOf(last), removal(last[0]!), 'last-voter')).toMatchObject({
      message: 'm1 is the only voter that responds: the cluster cannot work without it',
      hint: 'start the other members first',
    });
  });

  test('is refused for the dead member of a two-member cluster, because there is no quorum', () => {
    const two = [memberView(1n, { is: 'deaf' }), memberView(2n, { is: 'down' })];
    expect(verdicts(clusterViewOf(two), removal(two[1]!))).toContain('no-quorum refused');
    expect(singleGate(clusterViewOf(two), removal(two[1]!), 'member-down').verdict).toBe('passed');
    const three = [...two, memberView(3n, { is: 'down' })];
    for (const member of three) {
      expect(verdicts(clusterViewOf(three), removal(member))).not.toContain('last-voter refused');
      expect(singleGate(clusterViewOf(three), removal(member), 'quorum-after')).toMatchObject({
        message: 'after the change, 0 of 2 voters respond, 2 are needed',
        hint: 'bring back the members that are down',
      });
    }
  });

  test('passes for a learner or an unstarted member', () => {
    const members = [memberView(1n), memberView(2n, { learner: true }), memberView(3n, { learner: true, is: 'unstarted' })];
    expect(verdicts(clusterViewOf(members.slice(0, 2)), removal(members[1]!))).toEqual([]);
    expect(verdicts(clusterViewOf([...THREE, members[2]!]), removal(members[2]!))).toEqual([]);
    expect(verdicts(clusterViewOf([...THREE, memberView(4n, { learner: true })]), removal(THREE[2]!))).toEqual([
      'change-under-way warned',
      'even-voters warned',
    ]);
  });

  test('passes with a warning for the corrupt member, and is refused for any other member', () => {
    const alarms = [{ type: 'CORRUPT', memberId: 3n }] as const;
    expect(singleGate(clusterViewOf(THREE, { alarms }), removal(THREE[2]!), 'corrupt-alarm').verdict).toBe('warned');
    expect(singleGate(clusterViewOf(THREE, { alarms }), removal(THREE[1]!), 'corrupt-alarm').verdict).toBe('refused');
  });

  test('warns that removed members may come back with 3.6 (etcd #20967)', () => {
    const old = [memberView(1n, { version: '3.5.25' }), memberView(2n, { version: '3.5.26' }), memberView(3n, { version: '3.5.9' })];
    expect(singleGate(clusterViewOf(old), removal(old[1]!), 'version-hazard')).toMatchObject({
      verdict: 'warned',
      message: expect.stringMatching(/^m1, m3: .*#20967/),
    });
  });

  test('passes without a warning if an odd number of voters remains', () => {
    const four = [...THREE, memberView(4n)];
    expect(verdicts(clusterViewOf(four), removal(four[3]!))).toEqual([]);
  });
});

describe('promoting a member', () => {
  const learner = (part = {}): Member => memberView(3n, { learner: true, ...part });
  const withLearner = (member: Member): ClusterView => clusterViewOf([memberView(1n), memberView(2n), member]);

  test('passes for a learner that has caught up', () => {
    expect(verdicts(withLearner(learner()), promotion(learner()))).toEqual([]);
    expect(singleGate(withLearner(learner()), promotion(learner()), 'quorum-after').message).toBe(
      'after the change, 3 of 3 voters respond, 2 are needed',
    );
  });

  test.each([
    ['a learner that is far behind', { lag: 1_001n }, 'not-caught-up', 'm3 is 1001 raft entries behind'],
    ['a learner that has no leader', { leader: 0n }, 'not-caught-up', 'm3 has no leader'],
    ['a learner that does not respond', { is: 'down' }, 'not-started', 'm3 does not respond: m3 is down'],
    ['a learner that was never started', { is: 'unstarted' }, 'not-started', '3 has never been started'],
  ] as const)('is refused for %s', (_what, part, rule, message) => {
    const member = learner(part);
    expect(refusedBy(gatesFor(withLearner(member), promotion(member)))).toMatchObject([{ rule, message }]);
  });

  test('is refused by exactly one rule if the member is a voter', () => {
    expect(verdicts(clusterViewOf(THREE), promotion(THREE[1]!))).toEqual(['not-learner refused']);
  });

  test('warns on versions that do not persist the promotion (etcd #19557)', () => {
    const member = learner({ version: '3.5.19' });
    expect(verdicts(clusterViewOf([memberView(1n, { version: '3.5.19' }), member]), promotion(member))).toEqual([
      'version-hazard warned',
      'even-voters warned',
    ]);
    expect(verdicts(clusterViewOf([memberView(1n, { version: '3.5.19' }), memberView(2n), member]), promotion(member))).toEqual([
      'version-hazard warned',
    ]);
  });
});
