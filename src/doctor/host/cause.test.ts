import { describe, expect, test } from 'vitest';
import type { Exit } from '../../etcd/log/exits.ts';
import { unknownLaunch } from '../../platform/instances/launch.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { givenSettings } from '../../platform/settings.ts';
import type { StartObstacle } from '../../platform/start/types.ts';
import { causeOf } from './cause.ts';
import type { DiskFacts, HostFacts, Peer, Peers } from './types.ts';

function instanceWith(args: readonly string[] = [], part: Partial<EtcdInstance> = {}): EtcdInstance {
  const next = { ...unknownLaunch(''), complete: true, name: 'm1', dataDir: '/data', settings: givenSettings(args, []) };
  const identity = { clusterId: 'c1', memberId: 'a1' };
  const state = { running: undefined, pid: undefined, conflict: undefined };
  return { platform: 'systemd', label: 'etcd.service', unit: 'etcd', next, effective: next, identity, ...state, ...part };
}

const DISK: DiskFacts = {
  dataDir: '/data',
  walDir: undefined,
  exists: true,
  data: 'present',
  identity: { kind: 'known', clusterId: 0xc1n, memberId: 0xa1n },
  usedBy: undefined,
  damage: [],
  changedMs: 0,
  lock: undefined,
  release: '3.6.0',
};

function peersIn(states: readonly Peer['state'][], part: Partial<Peers> = {}): Peers {
  const others = states.map((state, index) => ({ name: `m${index + 2}`, url: `https://10.0.0.${index + 2}:2380`, state, detail: 'c2' }));
  return { others, haveQuorum: states.every((state) => state === 'running'), knowMember: true, successor: undefined, ...part };
}

const STOPPED: HostFacts = {
  instance: instanceWith(),
  process: undefined,
  port: 'closed',
  unitState: 'inactive',
  hold: undefined,
  pod: undefined,
  start: undefined,
  obstacles: [],
  disk: DISK,
  log: undefined,
  peers: peersIn(['running', 'running']),
  gaps: [],
};
const RUNNING: Partial<HostFacts> = {
  instance: instanceWith([], { pid: 7 }),
  process: { pid: 7, state: 'S', ageMs: 600_000 },
  port: 'silent',
  unitState: 'activating',
};
const POD: Partial<HostFacts> = { instance: instanceWith([], { platform: 'kubeadm', manifest: '/m/etcd.yaml' }), unitState: undefined };
const KUBELET_DOWN = { movedTo: undefined, isManifestInvalid: false, down: { unit: 'kubelet', error: undefined } };

const obstacle = (code: StartObstacle['code']): StartObstacle[] => [{ code, blocks: 'start', message: code, hint: 'fix it' }];
function failedWith(code: Exit['code'], part: Partial<Exit> = {}): Partial<HostFacts> {
  const exit: Exit = { code, text: 'why', verdict: '', hasExited: true, times: 1, timeMs: 5_000, followedBy: 'nothing', ...part };
  return { unitState: 'failed', log: { exit, peerTls: [], hasForeignContact: false } };
}
const causeWith = (part: Partial<HostFacts>) => causeOf({ ...STOPPED, ...part });
const commandsWith = (part: Partial<HostFacts>): string =>
  causeWith(part)!
    .steps.flatMap(({ commands }) => commands)
    .join('\n');

describe('a log that was not read', () => {
  const instance = instanceWith([], { files: [{ kind: 'unit', path: 'etcd.service', text: 'StandardError=append:/var/log/etcd.log' }] });

  test('leads to its file, and not only to a start', () => {
    expect(causeWith({ instance, unitState: 'failed' })).toMatchObject({ message: 'etcd.service is stopped, and its log was not read' });
    expect(commandsWith({ instance, unitState: 'failed' })).toMatch(/^etcd-warden doctor --log \/var\/log\/etcd.log\n/);
  });

  test('does not make a crash of an exit status', () => {
    const { log } = failedWith('crashed', { text: 'Main process exited, code=exited, status=1/FAILURE' });
    expect(causeWith({ unitState: 'failed', log: { ...log!, isUnexplained: true } })).toMatchObject({
      code: 'start-failed',
      fix: expect.stringContaining("find etcd's own log"),
    });
  });
});

describe('the cause', () => {
  test.each<[string, string, Partial<HostFacts>]>([
    ['a full disk, and not the kubelet that it stopped', 'disk-full', { ...POD, pod: KUBELET_DOWN, obstacles: obstacle('disk-full') }],
    [
      'the mount, and not the empty directory below it',
      'disk-not-mounted',
      { obstacles: obstacle('disk-not-mounted'), disk: { ...DISK, data: 'none' } },
    ],
    [
      'the exit, and not the start limit that follows',
      'out-of-memory',
      { ...failedWith('out-of-memory'), obstacles: obstacle('unit-start-limit') },
    ],
    ['the stop, if etcd has worked since its last exit', 'etcd-stopped', failedWith('wal-damaged', { followedBy: 'success' })],
    [
      'the stop, if the damaged data was replaced since',
      'etcd-stopped',
      { ...failedWith('wal-damaged'), disk: { ...DISK, changedMs: 60_000 } },
    ],
    [
      'the stop, for an added member that has no data yet',
      'etcd-stopped',
      { disk: { ...DISK, data: 'none' }, peers: peersIn(['running'], { knowMember: false }) },
    ],
    ['a disk that hangs', 'disk-errors', { disk: 'hangs' }],
    ['the hold of an interrupted command', 'etcd-held', { hold: '/etc/hold.conf' }],
    ['another cluster at the addresses of the peers', 'other-cluster', { peers: peersIn(['foreign', 'stopped']) }],
    [
      'the peers, although the next start has a wrong flag',
      'waiting-for-peers',
      { ...RUNNING, obstacles: obstacle('flag-unknown'), peers: peersIn(['stopped', 'hung']) },
    ],
    ['TLS, if no peer can be connected to', 'peer-tls-failed', { ...RUNNING, peers: peersIn(['tls-failed', 'stopped']) }],
    ['the peer port, if only that is out of reach', 'peer-port-unreachable', { ...RUNNING, peers: peersIn(['blocked', 'blocked']) }],
    [
      'the peer port of the leader, for a member that reaches the other one',
      'peer-port-unreachable',
      { ...RUNNING, port: 'responds', peers: peersIn(['blocked', 'running'], { isExcluded: true }) },
    ],
    ['the member list, if the peers have moved', 'peer-url-stale', { ...RUNNING, peers: peersIn(['moved', 'unreachable']) }],
    [
      'the lost .snap files, and not the WAL that etcd blames',
      'snapshot-missing',
      { ...failedWith('wal-damaged'), disk: { ...DISK, damage: ['gone'], damageCode: 'snapshot-missing' } },
    ],
    [
      'the zeroed WAL, although etcd only panics',
      'wal-damaged',
      { ...failedWith('start-failed'), disk: { ...DISK, damage: ['zeroed'], damageCode: 'wal-damaged' } },
    ],
    ['the process itself, if its peers run', 'etcd-unresponsive', RUNNING],
  ])('is %s', (_, code, part) => expect(causeWith(part)?.code).toBe(code));

  test.each<[string, Partial<HostFacts>]>([
    ['the member serves clients', { ...RUNNING, port: 'responds', obstacles: obstacle('certificate-expired') }],
    ['it works without one of its peers', { ...RUNNING, port: 'responds', peers: peersIn(['blocked', 'running']) }],
    ['a process that this user cannot see has the port', { port: 'responds' }],
    ['a container sees the manifest, but not the kubelet', POD],
  ])('is unknown if %s', (_, part) => expect(causeWith(part)).toBeUndefined());
});

describe('a failed first start', () => {
  const failed = failedWith('start-failed', { cause: 'setting-invalid', text: "couldn't find local name" });
  const leftover: DiskFacts = { ...DISK, damage: ['only an empty database'], damageCode: 'data-missing' };
  const peersWith = (knowMember: boolean | undefined): Peers => peersIn(['running', 'running'], { knowMember });

  describe.each([
    ['an empty database', leftover],
    ['nothing', { ...DISK, data: 'none' } as const],
  ])('that has left %s', (_, disk) => {
    test("has etcd's reason as its cause, also after the unit was stopped", () => {
      const part = { ...failed, unitState: 'inactive', disk, peers: peersWith(false) };
      expect(causeWith(part)).toMatchObject({ code: 'settings-invalid', message: "etcd.service has failed: couldn't find local name" });
      expect(commandsWith(part)).toBe('systemctl start --no-block etcd');
    });

    test('leaves the start to the operator if no other member can tell whether it has run', () => {
      const { code, steps } = causeWith({ ...failed, disk, peers: peersWith(undefined) })!;
      expect(code).toBe('settings-invalid');
      expect(steps.map(({ decision }) => decision)).toEqual([true, true, true, true]);
    });

    test('is a loss, with that reason as evidence, if the member has run before', () => {
      const cause = causeWith({ ...failed, disk, peers: peersWith(true) });
      expect(cause).toMatchObject({ code: 'data-missing', evidence: expect.arrayContaining(["its last exit: couldn't find local name"]) });
    });
  });

  test('is not the exit of a process whose data directory was deleted', () => {
    const part = { ...failedWith('start-failed', { cause: 'file-missing' }), peers: peersWith(undefined) };
    expect(causeWith({ ...part, disk: { ...DISK, data: 'none' } })?.code).toBe('data-missing');
  });
});

describe('recover', () => {
  test('is not advised for a wrong flag, or while the hosts of the peers are up', () => {
    const part = { obstacles: obstacle('flag-unknown'), peers: peersIn(['stopped', 'unreachable']) };
    expect(causeWith(part)!.gone).toEqual({ data: false, members: false });
    expect(commandsWith(part)).not.toContain('recover');
  });

  test('joins an IPv6 host by its address, without the brackets of its URL', () => {
    const others: Peer[] = [{ name: 'm2', url: 'https://[fd00::2]:2380', state: 'foreign', detail: 'c2' }];
    expect(commandsWith({ peers: peersIn(['foreign'], { others }) })).toContain('etcd-warden recover --join fd00::2');
  });

  test('is left to the operator if most hosts do not respond', () => {
    const { gone, steps } = causeWith({ ...RUNNING, peers: peersIn(['unreachable', 'unreachable']) })!;
    expect(gone).toEqual({ data: false, members: true });
    expect(steps.at(-1)).toMatchObject({ commands: ['etcd-warden recover'], decision: true });
  });

  test('is the fix for damaged data, but only after the other members were tried', () => {
    expect(commandsWith(failedWith('database-damaged'))).toBe('etcd-warden recover');
    const { gone, steps } = causeWith({ ...failedWith('database-damaged'), peers: peersIn(['stopped', 'running']) })!;
    expect(gone.data).toBe(true);
    expect(steps).toMatchObject([{ where: 'm2 (10.0.0.2)' }, { commands: ['etcd-warden recover'], decision: true }]);
  });
});

describe('no start is printed', () => {
  const forced = ['--force-new-cluster'];
  test.each<[string, Partial<HostFacts>]>([
    ['with force-new-cluster, whatever else is wrong', { instance: instanceWith(forced), obstacles: obstacle('disk-full') }],
    ['for the kubelet of such a pod', { instance: instanceWith(forced, { platform: 'kubeadm' }), pod: KUBELET_DOWN }],
    ['after a recovery elsewhere', { peers: peersIn(['stopped', 'stopped'], { successor: { clusterId: 'c2', host: '10.0.0.9' } }) }],
    ['for a member that has lost its data', { disk: { ...DISK, data: 'none' } }],
    ['for a failure that this user cannot see', { unitState: 'failed', disk: undefined, gaps: ['not root'] }],
  ])('%s', (_, part) => expect(commandsWith(part)).not.toMatch(/systemctl (?:re)?start/));
});

test('a manifest that a restore plan or an interrupted restart has moved out can be moved back', () => {
  const movedTo = '/etcd.yaml.held-by-etcd-warden';
  const cause = causeWith({ ...POD, hold: movedTo, pod: { movedTo, isManifestInvalid: false, down: undefined } });
  expect(cause).toMatchObject({
    code: 'etcd-held',
    steps: [{}, { commands: [`[ -e /m/etcd.yaml ] || mv ${movedTo} /m/etcd.yaml`], decision: true }],
  });
});

test('a member that has moved, and cannot catch up, gets its URL updated through the others', () => {
  const usual = instanceWith([], { pid: 7 });
  const instance = { ...usual, effective: { ...usual.effective, peerUrls: ['http://10.0.0.9:2380'] } };
  const peers = peersIn(['running', 'running'], { lostUrl: 'http://10.0.0.1:2380', quorumAccess: { endpoints: ['http://10.0.0.2:2379'] } });
  expect(commandsWith({ ...RUNNING, instance, peers })).toBe(
    'etcdctl --endpoints=http://10.0.0.2:2379 member update a1 --peer-urls=http://10.0.0.9:2380',
  );
});

test('root is not told to use sudo if a timeout has hidden the data and the log', () => {
  const unseen: HostFacts = { ...STOPPED, unitState: undefined, disk: undefined, gaps: ['its log: timed out'] };
  const commandsOf = (facts: HostFacts) => causeOf(facts)?.steps.flatMap(({ commands }) => commands);
  expect(commandsOf(unseen)).toEqual(['sudo etcd-warden doctor']);
  expect(commandsOf({ ...unseen, isRoot: true })).toEqual(['etcd-warden doctor']);
});
