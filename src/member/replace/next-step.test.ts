import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { lineOf } from '../../step.ts';
import { CLUSTER, memberView, clusterViewOf, type MemberOverrides } from '../../../test/support/etcd/membership.ts';
import type { ClusterView, Member, Stray } from '../../etcd/types.ts';
import type { DataState } from '../../data-dir/data-dir.ts';
import { detectPlatform } from '../../platform/platform.ts';
import { K3S, RKE2 } from '../../platform/rancher.ts';
import { quorumRecoveryHint } from '../gates.ts';
import { chooseJoinRole } from '../rules.ts';
import { symptomsOf, symptomsOfLog, type Evidence } from './diagnose.ts';
import { openShiftGates, replaceGates } from './gates.ts';
import type { StartConfig } from './start-config.ts';
import { nameOf, nextStep, subjectOf, validRecord } from './next-step.ts';
import { rancherReplacement } from './platforms.ts';
import { plannedSteps } from './step-text.ts';
import type { ReplaceRecord, ReplaceState } from './types.ts';

const member = (number: number, overrides: MemberOverrides = {}): Member => memberView(BigInt(number), overrides);
const down = (number: number): Member => member(number, { is: 'down' });
/** The new member as it is listed right after it was added in place of m3. */
const added = (overrides: MemberOverrides = {}): Member =>
  member(13, { peerUrls: ['http://10.0.0.3:2380'], learner: true, is: 'unstarted', ...overrides });
const stray: Stray = {
  endpoint: 'http://10.0.0.3:2379',
  clusterId: 0xc2n,
  memberId: 9n,
  version: '3.6.16',
  advertisedBy: 'm3',
  removed: false,
};
const RECORD: ReplaceRecord = {
  name: 'm3',
  clusterId: CLUSTER,
  oldId: 3n,
  peerUrls: ['http://10.0.0.3:2380'],
  clientUrls: ['http://10.0.0.3:2379'],
  learner: false,
  since: '2026-11-23T00:00:00.000Z',
};
const DATA: DataState = {
  dataDir: '/data',
  walDir: undefined,
  exists: true,
  data: 'none',
  identity: undefined,
  usedBy: undefined,
  damage: [],
};

function state(members: readonly Member[], changes: Partial<ReplaceState> = {}, view: Partial<ClusterView> = {}): ReplaceState {
  return {
    name: 'm3',
    view: clusterViewOf(members, view),
    record: undefined,
    peerUrls: undefined,
    data: undefined,
    process: { peerPort: 'refused', managed: undefined },
    dataMoved: false,
    checked: false,
    ...changes,
  };
}

const TWO = [member(1), member(2)];
const known = (memberId: bigint, clusterId = CLUSTER): DataState => ({
  ...DATA,
  data: 'present',
  identity: { kind: 'known', memberId, clusterId },
});

describe('the next step', () => {
  const stepWithRecord = (members: readonly Member[], changes: Partial<ReplaceState> = {}): string | undefined =>
    nextStep(state(members, { record: RECORD, ...changes }))?.kind;

  test('is to remove the listed member, after a leadership transfer if it is the leader', () => {
    expect(nextStep(state([...TWO, down(3)]))).toMatchObject({ kind: 'remove', member: { id: 3n } });
    const leading = [member(1, { lag: 9n }), member(2), member(3)];
    expect(nextStep(state(leading, {}, { leader: 3n }))).toMatchObject({ kind: 'move-leader', from: { id: 3n }, to: { id: 2n } });
    // If no member can take over, the leader is removed without a transfer.
    expect(nextStep(state([down(1), down(2), member(3)], {}, { leader: 3n }))?.kind).toBe('remove');
  });

  test('is undefined for an unknown member', () => {
    expect(nextStep(state(TWO, { name: 'm9' }))).toBeUndefined();
  });

  test('is to stop a running process, then to move the old data, and only then to add the member', () => {
    const open = { peerPort: 'open', managed: undefined } as const;
    expect(stepWithRecord(TWO, { data: known(3n), process: open })).toBe('stop');
    expect(stepWithRecord(TWO, { data: { ...known(3n), usedBy: 'process 7 (etcd)' } })).toBe('stop');
    expect(stepWithRecord(TWO, { data: DATA, process: { peerPort: 'refused', managed: 'running' } })).toBe('stop');
    expect(stepWithRecord(TWO, { data: known(3n) })).toBe('move-data');
    expect(stepWithRecord(TWO, { data: DATA })).toBe('add');
  });

  test("on another host depends on the peer port and on the operator's confirmation", () => {
    expect(stepWithRecord(TWO, { process: { peerPort: 'open', managed: undefined } })).toBe('stop');
    expect(stepWithRecord(TWO)).toBe('move-data');
    expect(stepWithRecord(TWO, { process: { peerPort: 'unknown', managed: undefined } })).toBe('move-data');
    expect(stepWithRecord(TWO, { dataMoved: true })).toBe('add');
  });

  test('is to add the member with the peer URLs from the record or from --peer-urls', () => {
    expect(nextStep(state(TWO, { record: RECORD, dataMoved: true }))).toMatchObject({
      kind: 'add',
      peerUrls: ['http://10.0.0.3:2380'],
      as: 'learner',
    });
    expect(nextStep(state(TWO, { peerUrls: ['http://new:2380'], dataMoved: true }))).toMatchObject({ peerUrls: ['http://new:2380'] });
  });

  test('is to start the added member, unless old data or a different cluster is in the way', () => {
    const list = [...TWO, added()];
    expect(stepWithRecord(list)).toBe('start');
    expect(stepWithRecord(list, { data: DATA })).toBe('start');
    expect(stepWithRecord(list, { data: known(13n) })).toBe('start');
    expect(stepWithRecord(list, { data: known(3n) })).toBe('move-data');
    expect(stepWithRecord(list, { data: known(13n, 0xc2n) })).toBe('move-data');
    expect(stepWithRecord(list, { data: known(3n), process: { peerPort: 'open', managed: undefined } })).toBe('stop');
    const unreadable: DataState = { ...DATA, data: 'present', identity: { kind: 'unknown', reason: 'cut' } };
    expect(stepWithRecord(list, { data: unreadable })).toBe('move-data');
    // The process may have only just started.
    expect(stepWithRecord(list, { data: { ...unreadable, usedBy: 'process 7 (etcd)' } })).toBe('start');
    expect(nextStep(state(list, { record: RECORD }, { strays: [stray] }))?.kind).toBe('stop');
  });

  test('is derived from --peer-urls if there is no record', () => {
    expect(nextStep(state([...TWO, added()], { peerUrls: ['http://10.0.0.3:2380'] }))?.kind).toBe('start');
    const learner = member(13, { name: 'm3', peerUrls: ['http://10.0.0.3:2380'], learner: true });
    expect(nextStep(state([...TWO, learner], { peerUrls: ['http://10.0.0.3:2380'] }))?.kind).toBe('promote');
    // Without a record or --peer-urls, it is an ordinary member.
    expect(nextStep(state([...TWO, learner]))?.kind).toBe('remove');
  });

  test('after the start is to catch up, then to promote, then to compare hashes, and then done', () => {
    const fresh = (overrides: MemberOverrides): Member => added({ name: 'm3', is: 'healthy', ...overrides });
    expect(stepWithRecord([...TWO, fresh({ lag: 5_000n })])).toBe('catch-up');
    expect(stepWithRecord([...TWO, fresh({ is: 'down' })])).toBe('catch-up');
    expect(stepWithRecord([...TWO, fresh({ leader: 0n })])).toBe('catch-up');
    expect(stepWithRecord([...TWO, fresh({ lag: 5n })])).toBe('promote');
    expect(stepWithRecord([...TWO, fresh({ learner: false })])).toBe('check');
    expect(stepWithRecord([...TWO, fresh({ learner: false })], { checked: true })).toBe('done');
    expect(nextStep(state([...TWO, fresh({})], { record: { ...RECORD, learner: true } }))?.kind).toBe('check');
  });
});

describe('a replacement record', () => {
  const at = Date.parse('2026-11-23T01:00:00Z');
  test('is valid only for its cluster and member, and for a week', () => {
    expect(validRecord(RECORD, 'm3', CLUSTER, at)).toBe(RECORD);
    expect(validRecord(RECORD, '3', CLUSTER, at)).toBe(RECORD);
    expect(validRecord(RECORD, 'm2', CLUSTER, at)).toBeUndefined();
    expect(validRecord(RECORD, 'm3', 0xc2n, at)).toBeUndefined();
    expect(validRecord(RECORD, 'm3', CLUSTER, at + 8 * 86_400_000)).toBeUndefined();
    expect(validRecord(undefined, 'm3', CLUSTER, at)).toBeUndefined();
  });

  test('provides the name of a member that was given by ID', () => {
    expect(nameOf(state(TWO, { name: '3', record: RECORD }))).toBe('m3');
    expect(nameOf(state([...TWO, down(3)], { name: '3' }))).toBe('m3');
    expect(nameOf(state(TWO, { name: 'm9' }))).toBe('m9');
    expect(subjectOf(state([...TWO, down(3)], { name: '3' })).old?.id).toBe(3n);
  });
});

describe('the role of the new member', () => {
  test.each([
    [['3.6.16', '3.6.16'], 2, 'learner'],
    [['3.5.19', '3.5.35'], 2, 'voter'],
    [['3.5.19'], 1, 'learner'],
    [['3.5.0', '3.5.20'], 2, 'learner'],
    [['3.6.3'], 2, 'voter'],
    [['3.6.4', '3.7.3'], 2, 'learner'],
    [['3.4.15'], 2, 'learner'],
    [['3.4.15'], 1, 'voter'],
    [['3.4.23'], 1, 'learner'],
    [['not a version'], 1, 'learner'],
  ] as const)('with members of versions %j, %i of them voters, is %s', (versions, left, as) => {
    const joining = chooseJoinRole(
      Array.from({ length: left }, (_, index) => {
        const version = versions[index];
        return member(index + 1, version === undefined ? { is: 'down' } : { version });
      }),
    );
    expect(joining.as).toBe(as);
    // A warning reports the remaining risk.
    expect(joining.warning !== undefined).toBe(left === 1 && /^3\.(5\.19|4\.15)/.test(versions[0]));
  });
});

describe('the rules', () => {
  const EVIDENCE: Evidence = { log: [], differing: undefined, managed: undefined, obstacles: [] };
  function refusals(one: ReplaceState, options: { healthy?: boolean; degraded?: boolean; evidence?: Partial<Evidence> } = {}): string[] {
    const evidence = { ...EVIDENCE, ...options.evidence };
    return replaceGates(one, { healthy: options.healthy ?? false, degraded: options.degraded ?? false, evidence })
      .filter(({ verdict }) => verdict === 'refused')
      .map(({ rule }) => rule);
  }

  const unit = (
    name: string | undefined,
    initialCluster = 'm1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380',
  ): StartConfig => ({
    where: 'etcd.service',
    name,
    initialCluster,
    initialClusterState: 'new',
  });

  test('tell an operator who must edit the settings which ones are wrong', () => {
    const evidence = {
      ...EVIDENCE,
      managed: unit('m3', 'm3=http://10.0.0.3:2380'),
      edit: { paths: [], failure: 'read-only', isManual: true },
    };
    const gates = replaceGates(state([...TWO, down(3)]), { healthy: false, degraded: false, evidence });
    expect(gates.find(({ rule }) => rule === 'start-settings')?.message).toMatch(
      /^read-only; .* set it to existing; .* exactly the current members/,
    );
  });

  test('refuse before the removal if the settings cannot be edited, and warn if an operator must edit them', () => {
    const broken = state([...TWO, down(3)]);
    expect(refusals(broken, { evidence: { edit: { paths: [], failure: 'cannot change etcd.yaml' } } })).toEqual(['start-settings']);
    expect(
      replaceGates(broken, {
        healthy: false,
        degraded: false,
        evidence: { ...EVIDENCE, edit: { paths: [], failure: 'read-only', isManual: true } },
      }),
    ).toContainEqual(expect.objectContaining({ rule: 'start-settings', verdict: 'warned' }));
  });

  test('refuse if this command cannot stop the process or move the data', () => {
    const managed = (usedBy?: string, obstacles: readonly string[] = []): string[] =>
      refusals(state([...TWO, down(3)], { data: { ...DATA, usedBy }, process: { peerPort: 'refused', managed: 'stopped' } }), {
        evidence: { obstacles },
      });
    expect(managed()).toEqual([]);
    expect(managed('process 7 (etcd) has /x/db open')).toEqual(['out-of-reach']);
    expect(managed(undefined, ['/x cannot be moved (EROFS)'])).toEqual(['out-of-reach']);
    // On a full disk, the new data would not fit next to the old data, even if an operator moves it.
    const freshStartObstacle = { message: 'the disk is full', hint: '' };
    expect(refusals(state([...TWO, down(3)], { data: DATA }), { evidence: { freshStartObstacle } })).toEqual(['out-of-reach']);
    // An operator stops the process and moves the data.
    expect(refusals(state([...TWO, down(3)], { data: { ...DATA, usedBy: 'process 7' } }))).toEqual([]);
    // After the removal, the command must continue.
    const removed = state(TWO, {
      record: RECORD,
      data: { ...DATA, usedBy: 'process 7' },
      process: { peerPort: 'refused', managed: 'stopped' },
    });
    expect(refusals(removed)).toEqual([]);
  });

  test('allow replacing one broken member of three, and a healthy member only with --healthy', () => {
    expect(refusals(state([...TWO, down(3)]))).toEqual([]);
    expect(refusals(state([...TWO, member(3)]))).toEqual(['not-broken']);
    expect(refusals(state([...TWO, member(3)]), { healthy: true })).toEqual([]);
  });

  test('warn if the only symptom is that the member is unreachable, because it may merely be stopped', () => {
    const verdict = (one: ReplaceState): string | undefined =>
      replaceGates(one, { healthy: false, degraded: false, evidence: EVIDENCE }).find(({ rule }) => rule === 'not-broken')?.verdict;
    expect(verdict(state([...TWO, down(3)]))).toBe('warned');
    expect(verdict(state([...TWO, down(3)], { data: DATA }))).toBe('passed');
  });

  test('refuse if quorum is lost or would be lost', () => {
    expect(refusals(state([member(1), down(2), down(3)]))).toEqual(['no-quorum', 'member-down', 'quorum-after']);
    expect(refusals(state([member(3)], {}), { healthy: true })).toEqual(['quorum-after']);
    expect(quorumRecoveryHint({ cluster: 'prod' })).toMatch(/recover --cluster prod.*newest data/);
  });

  test('refuse if a second member is broken, unless --degraded is given and a majority remains', () => {
    const five = [member(1), member(2), member(4), down(5), down(3)];
    expect(refusals(state(five))).toEqual(['member-down']);
    expect(refusals(state(five), { degraded: true })).toEqual([]);
    expect(refusals(state([member(1), member(2), down(4), down(5), down(3)]), { degraded: true })).toEqual(['no-quorum', 'quorum-after']);
  });

  test('refuse while another change is in progress', () => {
    expect(refusals(state([...TWO, down(3), added({ peerUrls: ['http://10.0.0.4:2380'] })]))).toEqual(['change-under-way']);
    expect(refusals(state([...TWO, down(3), member(4, { learner: true })]))).toEqual(['change-under-way']);
    // The member that was added as the replacement does not count as another change.
    expect(refusals(state([...TWO, added()], { record: RECORD }))).toEqual([]);
  });

  test('refuse a name that matches no member, or several members', () => {
    expect(refusals(state(TWO, { name: 'm9' }))).toEqual(['unknown-member']);
    // The broken m3 then counts as another member, which must not lead to a hint about --degraded.
    expect(refusals(state([...TWO, down(3)], { name: 'M3' }))).toEqual(['unknown-member']);
    expect(refusals(state([...TWO, down(3), member(4, { name: 'm3' })]))).toContain('name-ambiguous');
  });

  test('refuse if the alarm or the hashes show that a different member is corrupt', () => {
    const withAlarm = (memberId: bigint): ReplaceState => state([...TWO, member(3)], {}, { alarms: [{ type: 'CORRUPT', memberId }] });
    expect(refusals(withAlarm(2n))).toEqual(['not-broken', 'corrupt-elsewhere']);
    expect(refusals(withAlarm(3n))).toEqual([]);
    expect(refusals(withAlarm(0n), { evidence: { differing: [3n] } })).toEqual([]);
    expect(refusals(withAlarm(3n), { evidence: { differing: [2n] } })).toEqual(['corrupt-elsewhere']);
  });

  test('refuse the data directory, the unit or the static pod of another member', () => {
    expect(refusals(state([...TWO, down(3)], { data: known(2n) }))).toEqual(['wrong-data']);
    expect(refusals(state([...TWO, down(3)], { data: known(3n) }))).toEqual([]);
    // The same ID in a different cluster is a different member.
    expect(refusals(state([...TWO, down(3)], { data: known(2n, 0xc2n) }))).toEqual([]);
    expect(refusals(state([...TWO, down(3)]), { evidence: { managed: unit('m2') } })).toEqual(['wrong-data']);
    expect(refusals(state([...TWO, down(3)]), { evidence: { managed: unit('m3') } })).toEqual([]);
  });

  test('refuse the data directory of a different cluster on this host', () => {
    const other = known(3n, 0xc2n);
    // A working member has its data elsewhere, so this is no sign that it is broken.
    expect(refusals(state([...TWO, member(3)], { data: other }))).toEqual(['wrong-data', 'not-broken']);
    expect(refusals(state([...TWO, member(3)], { data: other }), { healthy: true })).toEqual(['wrong-data']);
    const used = (peerPort: ReplaceState['process']['peerPort']): string[] =>
      refusals(state([...TWO, down(3)], { data: { ...other, usedBy: 'process 7 (etcd)' }, process: { peerPort, managed: undefined } }));
    expect(used('refused')).toEqual(['wrong-data']);
    // The member was started as a new cluster, at its own address.
    expect(used('open')).toEqual([]);
  });
});

test('a unit or pod that starts etcd with a different directory than --data-dir is refused', () => {
  const managed = { where: 'etcd.yaml', name: 'm3', initialCluster: undefined, initialClusterState: 'existing' };
  const evidence = { log: [], differing: undefined, obstacles: [], managed, otherDataDir: '/srv/moved' };
  const gates = replaceGates(state([member(1), member(2), down(3)]), { healthy: false, degraded: false, evidence });
  expect(gates.find(({ rule }) => rule === 'wrong-data')).toMatchObject({
    verdict: 'refused',
    hint: expect.stringContaining('--data-dir /srv/moved'),
  });
});

test('on OpenShift the operator owns etcd, so the replacement is refused', async () => {
  const root = mkdtempSync(join(tmpdir(), 'warden-openshift-'));
  const verdicts = async (): Promise<string[]> =>
    openShiftGates(await detectPlatform({ endpoints: ['https://127.0.0.1:2379'] }, new AbortController().signal, root)).map(
      ({ rule, verdict }) => `${rule} ${verdict}`,
    );
  try {
    expect(await verdicts()).toEqual([]);
    mkdirSync(join(root, 'etc/kubernetes/static-pod-resources'), { recursive: true });
    expect(await verdicts()).toEqual(['managed refused']);
  } finally {
    rmSync(root, { recursive: true });
  }
});

describe('the diagnosis', () => {
  const find = (
    one: Member,
    { data, ...evidence }: Partial<Evidence> & { data?: DataState } = {},
    view: Partial<ClusterView> = {},
  ): string[] =>
    symptomsOf(one, { view: clusterViewOf(TWO, view), data }, { log: [], differing: undefined, ...evidence }).map(({ code }) => code);

  test('distinguishes a member that is down from one that runs but serves no reads, and from a different cluster', () => {
    expect(find(member(3), {})).toEqual([]);
    expect(find(down(3), {})).toEqual(['down']);
    expect(find(member(3, { is: 'deaf' }), {})).toEqual(['not-answering']);
    expect(find(down(3), {}, { strays: [stray] })).toEqual(['other-cluster']);
    expect(find(down(3), { data: known(3n, 0xc2n) })).toEqual(['down', 'other-cluster']);
  });

  test('reports what the data directory shows', () => {
    expect(find(down(3), { data: DATA })).toEqual(['down', 'disk-gone']);
    expect(find(down(3), { data: { ...DATA, exists: false } })).toEqual(['down', 'disk-gone']);
    expect(find(down(3), { data: { ...known(3n), damage: ['gone'] } })).toEqual(['down', 'damaged-db']);
  });

  test('trusts damage in the log only if the member is not running', () => {
    const log = [{ code: 'damaged-wal', message: 'x' }] as const;
    expect(find(down(3), { log })).toEqual(['down', 'damaged-wal']);
    expect(find(member(3), { log })).toEqual([]);
  });

  test('reports the alarm and the hash mismatch once each', () => {
    const alarms = [{ type: 'CORRUPT', memberId: 3n }] as const;
    expect(find(member(3), { log: [{ code: 'corrupt', message: 'x' }], differing: [3n] }, { alarms })).toEqual([
      'corrupt',
      'different-data',
    ]);
    expect(find(member(3), { differing: [2n] }, { alarms: [{ type: 'CORRUPT', memberId: 2n }] })).toEqual([]);
  });

  test.each([
    ['cluster-id-mismatch', '{"level":"error","msg":"request cluster ID mismatch","local-member-cluster-id":"a"}'],
    ['cluster-id-mismatch', 'request sent was ignored (cluster ID mismatch: peer[8e]=a, local=b)'],
    [
      'snapshot-db',
      '{"level":"panic","msg":"failed to recover v3 backend from snapshot","error":"failed to find database snapshot file (snap: snapshot file doesn\'t exist)"}',
    ],
    ['snapshot-db', "recovering backend from snapshot error: database snapshot file path error: snap: snapshot file doesn't exist"],
    ['damaged-wal', '{"level":"fatal","msg":"failed to read WAL, cannot be repaired","error":"wal: max entry size limit exceeded"}'],
    ['damaged-wal', 'walpb: crc mismatch'],
    ['damaged-wal', 'read wal error (wal: conflicting metadata found) and cannot be repaired'],
    ['damaged-wal', '{"level":"error","msg":"server error","error":"wal: conflicting metadata found"}'],
    ['damaged-wal', 'open wal error: wal: file not found'],
    ['damaged-db', 'cannot open database at /var/lib/etcd/member/snap/db (unexpected EOF)'],
    ['damaged-db', '{"level":"panic","msg":"failed to open database","path":"/db","error":"invalid database"}'],
    ['damaged-db', 'panic: freepages: failed to get all reachable pages (page 6987: multiple references)'],
    ['removed', '{"level":"error","msg":"server error","error":"the member has been permanently removed from the cluster"}'],
    ['corrupt', 'etcdserver: alarm:CORRUPT raised'],
    ['disk-full', '{"level":"fatal","msg":"failed to save Raft hard state and entries","error":"write /wal: no space left on device"}'],
  ])('detects %s in the log', (code, line) => {
    expect(symptomsOfLog([line, line, 'nothing of note']).map((one) => one.code)).toEqual([code]);
    // A fault from before the last start may have been fixed.
    expect(symptomsOfLog([line, '{"level":"info","msg":"starting an etcd server","etcd-version":"3.6.16"}', 'serving'])).toEqual([]);
  });
});

describe('the plan', () => {
  const options = { access: { endpoints: ['http://10.0.0.1:2379'] }, manager: undefined, dataDir: undefined };

  test('lists the steps of etcd-warden and of the operator, with their commands', () => {
    const steps = plannedSteps(state([...TWO, down(3)]), options);
    expect(steps.map(({ step, by }) => `${step} ${by}`)).toEqual([
      'remove etcd-warden',
      'stop operator',
      'move-data operator',
      'add etcd-warden',
      'start operator',
      'catch-up etcd-warden',
      'promote etcd-warden',
      'check etcd-warden',
    ]);
    expect(steps[0]!.command).toBe('etcdctl --endpoints=http://10.0.0.1:2379 member remove 3');
    expect(steps[3]!.command).toBe('etcdctl --endpoints=http://10.0.0.1:2379 member add m3 --learner --peer-urls=http://10.0.0.3:2380');
    // The directory stays: etcd may not be allowed to create it, and a mount point cannot be renamed.
    expect(lineOf(steps[2]!.command!)).toMatch(/data=DATA_DIR suffix=\.replaced-.* in "\$data\/member";/);
    const tls = { caFile: '/ca.crt', certFile: '/us.crt', keyFile: '/us.key' };
    expect(plannedSteps(state([...TWO, down(3)]), { ...options, access: { endpoints: ['https://10.0.0.1:2379'], tls } })[0]!.command).toBe(
      'etcdctl --endpoints=https://10.0.0.1:2379 --cacert /ca.crt --cert /us.crt --key /us.key member remove 3',
    );
    const managed = {
      ...options,
      dataDir: '/data',
      manager: { commands: { stop: 'systemctl stop etcd.service', start: 'systemctl start etcd.service' } },
    };
    expect(plannedSteps(state([...TWO, down(3)], { data: DATA }), managed).every(({ by }) => by === 'etcd-warden')).toBe(true);
  });

  test('starts from the current state, and omits steps that do not apply', () => {
    const kinds = (one: ReplaceState): string[] => plannedSteps(one, options).map(({ step }) => step);
    expect(kinds(state([...TWO, added()], { record: RECORD }))).toEqual(['start', 'catch-up', 'promote', 'check']);
    const old = [member(1, { version: '3.5.10' }), member(2)];
    expect(kinds(state(old, { record: RECORD, dataMoved: true }))).toEqual(['add', 'start', 'catch-up', 'check']);
    expect(kinds(state([...TWO, member(3)], {}, { leader: 3n }))[0]).toBe('move-leader');
    expect(kinds(state(TWO, { name: 'm9' }))).toEqual([]);
  });

  test('for RKE2 and k3s is their own procedure, without `member add`', () => {
    const commands = (rancher: typeof RKE2): string[] =>
      rancherReplacement(rancher, { name: 'node-a-1a2b3c4d', id: 1n }).flatMap((step) => step.commands.map(lineOf));
    for (const rancher of [RKE2, K3S]) {
      expect(commands(rancher)).toContain(`${rancher.kubectl} delete node node-a`);
      expect(commands(rancher).join()).not.toContain('member add');
    }
    expect(commands(RKE2)).toContain('type rke2-killall.sh && systemctl stop rke2-server && rke2-killall.sh');
  });

  test('for RKE2 and k3s moves the data to the same name each time, so that a repetition spares the rejoined member', () => {
    const [stopAndMove] = rancherReplacement(RKE2, { name: 'node-a-1a2b3c4d', id: 1n });
    expect(lineOf(stopAndMove!.commands.at(-1)!)).toContain('suffix=.replaced-node-a-1a2b3c4d;');
  });

  test.each(['--all-1a2b3c4d', 'x/../../up-1a2b3c4d', 'm3\n\n    touch marker #', `${'a'.repeat(250)}-1a2b3c4d`])(
    'for RKE2 and k3s uses the odd name %j as no option, path or line',
    (name) => {
      const steps = rancherReplacement(K3S, { name, id: 0xabcn });
      expect(lineOf(steps[0]!.commands.at(-1)!)).toContain('suffix=.replaced-abc;');
      expect(steps[1]).toMatchObject({ commands: [`${K3S.kubectl} get nodes -o wide`], decision: true });
      expect(JSON.stringify(steps)).not.toMatch(/(?<!\\)\\n|remove --all/u);
    },
  );

  test('for a cluster that Rancher manages is done in Rancher', () => {
    const steps = rancherReplacement(RKE2, { name: 'node-a-1a2b3c4d', id: 1n }, { managedBy: '/marker', splitRoles: false });
    expect(steps[0]).toMatchObject({ title: expect.stringContaining('delete the machine node-a in Rancher'), decision: true });
    expect(steps.flatMap((step) => step.commands)).toEqual(['etcd-warden member list']);
  });
});
