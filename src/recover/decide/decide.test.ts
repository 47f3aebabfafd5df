import { describe, expect, test } from 'vitest';
import {
  ALL_UP,
  claimOf,
  clusterOf,
  decideOn,
  type Given,
  joinRun,
  LOST_TWO,
  observed,
  outcomeOf,
  OWN,
  QUORUM,
  rebuildRun,
  situation,
  type State,
  succession,
  UNCHANGED,
} from '../../../test/support/recovery-facts.ts';
import { evaluateOthers, findSecondQuorum } from './gates.ts';
import { joinOrder, rebuildOrder, undoOrder } from './order.ts';
import type { Observation, Read } from './types.ts';

describe('a new run', () => {
  const unread = (member: string): Read => ({ member, outcome: 'unknown', reason: 'the certificate has expired' });
  const other = { differs: { member: 'n2', reason: 'key differs' } };
  const diagnosis = { fault: { message: 'etcd.service has an unknown flag', fix: 'remove it' } };
  const withQuorum = situation(ALL_UP, { reads: QUORUM });
  const superseded = situation(LOST_TWO, { successions: [succession()] });

  test.each<[string, string, Given]>([
    ['a lost quorum', 'rebuild', { situation: situation(LOST_TWO) }],
    ['a healthy member', 'none', { situation: withQuorum, health: 'healthy' }],
    ['a broken member beside a quorum', 'repair', { situation: withQuorum, health: 'down' }],
    ['a named source beside a quorum', 'rebuild', { situation: withQuorum, command: { named: '--latest' } }],
    ['a broken only voter', 'rebuild', { situation: situation(['self'], { reads: QUORUM }), health: 'broken' }],
    ['an only voter that rejects our certificate', 'quorum-unknown', { situation: situation(['self'], { reads: [unread('n1')] }) }],
    ['voters under CORRUPT', 'quorum-unknown', { situation: situation(ALL_UP, { reads: ['n1', 'n2', 'n3'].map(unread) }) }],
    ['an unreadable member whose peers may be up', 'quorum-unknown', { situation: situation(LOST_TWO, { reads: [unread('n1')] }) }],
    [
      'an unreadable member whose peers are off',
      'rebuild',
      { situation: situation(LOST_TWO, { reads: [unread('n1')] }), command: { lost: ['N2,n3'] } },
    ],
    ['a member that reports no status', 'quorum-unknown', { situation: situation(['self', 'listens', 'stopped']) }],
    ['a quorum behind this disk', 'other-history', { situation: { ...withQuorum, reported: 3n }, health: 'down' }],
    [
      'a quorum that has passed this disk on another history',
      'other-history',
      { situation: { ...withQuorum, reported: 99n }, health: 'down', history: other },
    ],
    [
      'a disk that contradicts the quorum and the backups',
      'repair',
      { situation: { ...withQuorum, own: { ...OWN, differsFromBackup: 'x' } }, health: 'down', history: other },
    ],
    ['a survivor on another history', 'other-history', { situation: situation(['self', 'responds', 'unknown']), history: other }],
    [
      'a survivor that contradicts the backups',
      'other-history',
      { situation: situation(LOST_TWO, { own: { ...OWN, differsFromBackup: 'x' } }) },
    ],
    ['a wrong flag on the only member', 'data-intact', { situation: situation(['self']), diagnosis }],
    ['a wrong flag beside a quorum', 'data-intact', { situation: withQuorum, health: 'down', diagnosis }],
    ['a wrong flag and damaged data', 'rebuild', { situation: situation(['self'], { own: undefined }), diagnosis }],
    ['a wrong flag and lost peers', 'rebuild', { situation: situation(LOST_TWO), diagnosis, command: { lost: ['n2,n3'] } }],
    ['a member on deleted files', 'deleted-files', { situation: situation(LOST_TWO, { runsOnDeletedFiles: true }) }],
    [
      'a store that still receives data',
      'still-writing',
      { situation: situation(LOST_TWO), writes: { writing: { clusterId: 'c1', evidence: '' } } },
    ],
    ['a new host beside a running member', 'newer-elsewhere', { situation: situation(['responds']), host: { controlPlane: 'new' } }],
    ['a recorded successor', 'rival', { situation: superseded }],
    [
      'a recorded successor whose host is declared lost',
      'rival',
      { situation: superseded, command: { named: '--latest', lost: ['n2,n3'] } },
    ],
    ['a successor that is declared lost, without a source', 'rival', { situation: superseded, command: { lost: ['b2'] } }],
    ['a successor that is declared lost', 'rebuild', { situation: superseded, command: { named: '--latest', lost: ['n2 n3 B2'] } }],
    [
      'a successor that is declared lost, but runs',
      'rival',
      {
        situation: { ...superseded, running: [{ clusterId: 'b2', endpoint: 'https://10.0.0.2:2379', isIdentified: true }] },
        command: { named: '--latest', lost: ['b2'] },
      },
    ],
    ['a contested successor', 'rival', { situation: situation(LOST_TWO, { successions: [succession({ contested: true })] }) }],
    [
      'an undone recovery and its claim',
      'rebuild',
      { situation: situation(LOST_TWO, { successions: [succession({ withdrawn: true })], claims: [claimOf('b2')] }) },
    ],
    ['a claim in a store', 'rival', { situation: situation(LOST_TWO, { claims: [claimOf('b2')] }) }],
    ['a claim on another cluster', 'rebuild', { situation: situation(LOST_TWO, { claims: [{ ...claimOf('b2'), predecessors: ['ff'] }] }) }],
    ['a stale claim beside a quorum', 'repair', { situation: { ...withQuorum, claims: [claimOf('b2')] }, health: 'down' }],
    [
      'a cluster with unreadable records at an old address',
      'rival',
      {
        situation: situation(['self', 'replaced'], {
          running: [{ clusterId: 'b2', endpoint: 'https://10.0.0.2:2379', isIdentified: false }],
        }),
      },
    ],
    [
      'an unrelated cluster at an old address',
      'rebuild',
      {
        situation: situation(['self', 'replaced'], {
          running: [{ clusterId: 'b2', endpoint: 'https://10.0.0.2:2379', isIdentified: true }],
        }),
      },
    ],
  ])('answers %s with %s', (_, expected, given) => {
    expect(outcomeOf(given)).toBe(expected);
  });

  test('supersedes a successor that is declared lost too', () => {
    const decision = decideOn({ situation: superseded, command: { named: '--latest', lost: ['b2'] } });
    expect(decision).toMatchObject({ clusters: [{ clusterId: 'c1' }, { clusterId: 'b2' }], undeclared: [{ name: 'n2' }, { name: 'n3' }] });
  });

  test('requests each costly fact only when it needs it', () => {
    expect(decideOn({})).toEqual({ action: 'gather', fact: 'situation' });
    expect(decideOn({ situation: withQuorum })).toEqual({ action: 'gather', fact: 'health' });
  });

  test.each<[string, boolean, Given]>([
    ['intact data', true, {}],
    ['a running etcd', false, { host: { isStarted: true } }],
    ['damaged data', false, { situation: situation(LOST_TWO, { own: { ...OWN, isIntact: false } }) }],
    ['lost .snap files', false, { host: { hasDamagedFiles: true } }],
    ['a log that reports damaged data', false, { diagnosis: { fault: undefined, isDataGone: true } }],
    ['--force-new-cluster', false, { host: { forcesNewCluster: true } }],
    ['an unfinished join', false, { journal: { ...joinRun({ state: 'running', done: ['stop-etcd'] }), successor: undefined as never } }],
    ['a lost successor', false, { situation: superseded, command: { named: '--latest', lost: ['b2'] } }],
  ])('with %s, says that a start may be enough: %s', (_, startMaySuffice, given) => {
    const facts = { situation: situation(LOST_TWO), ...given, host: { isStarted: false, ...given.host } };
    expect(decideOn(facts)).toMatchObject({ action: 'rebuild', startMaySuffice });
  });
});

test.each([
  ['a majority demands a password', ['https://10.0.0.2:2379', 'https://10.0.0.3:2379'], false],
  ['only one member does', ['https://10.0.0.2:2379'], true],
])('if %s, the refusal names the endpoints %j, and offers a rebuild: %s', (_, endpoints, offersRebuild) => {
  const running = endpoints.map((endpoint) => ({ clusterId: 'c1', endpoint, isIdentified: false }));
  const { hint } = decideOn({ situation: situation(['self', 'listens', 'listens'], { running }) }) as { hint?: string };
  expect(hint).toContain(`--endpoints ${endpoints.join(',')}`);
  expect(hint?.includes('rebuild')).toBe(offersRebuild);
});

test.each([[['self', 'listens', 'listens']], [['self', 'listens', 'stopped']]] as const)(
  'members that only time out, as in %j, are no reason to doubt the credentials',
  (states) => {
    const { hint } = decideOn({ situation: situation([...states]) }) as { hint?: string };
    expect(hint).toContain('overloaded');
    expect(hint).not.toMatch(/certificates|--user/);
  },
);

describe('a run after an interrupted one', () => {
  const journal = rebuildRun();
  const stopped = { isStarted: false };

  test.each<[string, string, Given]>([
    ['nothing new', 'resume', { journal, superseded: observed(LOST_TWO) }],
    ['a successor elsewhere', 'rival', { journal, superseded: observed(LOST_TWO, { successions: [succession()] }) }],
    ['a claim elsewhere', 'rival', { journal, superseded: observed(LOST_TWO, { claims: [claimOf('b2')] }) }],
    ['its own claim', 'resume', { journal, superseded: observed(LOST_TWO, { claims: [claimOf('a1')] }) }],
    ['a quorum that has returned', 'quorum-returned', { journal, superseded: observed(ALL_UP, { reads: QUORUM }), host: stopped }],
    [
      'a quorum beside its running member',
      'resume',
      { journal: rebuildRun({ mayHaveServed: true }), superseded: observed(ALL_UP, { reads: QUORUM }) },
    ],
    [
      'a store that receives data',
      'still-writing',
      { journal, superseded: observed(LOST_TWO), writes: { writing: { clusterId: 'c1', evidence: '' } } },
    ],
    ['another source', 'unfinished', { journal, command: { named: '--latest' } }],
    [
      'a journal that changed nothing',
      'rebuild',
      { journal: rebuildRun(UNCHANGED, { named: '--latest' }), command: { named: '--latest' }, situation: situation(LOST_TWO) },
    ],
    [
      'only the last steps left',
      'resume',
      {
        journal: rebuildRun({ done: ['record'] }, { named: '--latest' }),
        situation: situation(['self'], { clusters: [clusterOf(['self'], 'a1')] }),
      },
    ],
    [
      'only the last steps left, and a later recovery',
      'rival',
      {
        journal: rebuildRun({ done: ['record'] }),
        situation: situation(['self'], { clusters: [clusterOf(['self'], 'a1')], successions: [succession({ predecessor: 'a1' })] }),
      },
    ],
  ])('answers %s with %s', (_, expected, given) => {
    expect(outcomeOf(given)).toBe(expected);
  });

  test('needs no declaration of the members that it told to stop, unless their hosts are gone', () => {
    const waiting = rebuildRun(UNCHANGED, { lost: [], running: ['n2', 'n3'] });
    expect(decideOn({ journal: waiting, situation: situation(['self', 'stopped', 'stopped']) })).toMatchObject({ undeclared: [] });
    const changed = { ...waiting, wasStopped: true };
    expect(decideOn({ journal: changed, superseded: observed(LOST_TWO) })).toMatchObject({ undeclared: [{ name: 'n2' }, { name: 'n3' }] });
  });
});

describe('--join', () => {
  const command = { mode: 'join', joinHost: 'n2' } as const;
  const target = {
    endpoint: 'https://10.0.0.2:2379',
    found: { kind: 'successor', succession: succession(), origin: succession() },
    isAnnounced: false,
    isFinal: true,
  } as const;

  test.each<[string, object, Given]>([
    ['a new run', { start: 'new', endsQuorum: false }, { situation: situation(LOST_TWO) }],
    [
      'the last but one voter',
      { endsQuorum: true },
      { situation: situation(['self', 'responds', 'replaced'], { reads: [...QUORUM, { member: 'n1', outcome: 'ok' }] }) },
    ],
    ['an interrupted join', { start: 'resume' }, { journal: joinRun({ state: 'running', done: ['stop-etcd', 'wait'] }) }],
    ['a rebuild that no client has seen', { start: 'take-back' }, { journal: rebuildRun() }],
    [
      'an interrupted join of another host',
      { rule: 'unfinished' },
      { journal: joinRun({ state: 'running', done: [], joining: { host: 'n3', endpoint: '' } }) },
    ],
  ])('after %s is decided as %o', (_, expected, given) => {
    expect(decideOn({ command, target, ...given })).toMatchObject(expected);
  });
});

describe('--undo', () => {
  const command = { mode: 'undo' } as const;
  const host = { clusterId: 'b2' };
  const joined = (states: State[], reads = QUORUM): Given => ({
    command,
    host,
    journal: joinRun(),
    successor: observed(states, { reads }),
  });

  test.each<[string, object, Given]>([
    ['a joined host of a complete cluster', { action: 'undo', endsQuorum: false }, joined(ALL_UP)],
    ['a joined host while another is off', { rule: 'ends-quorum' }, joined(['self', 'responds', 'unknown'])],
    [
      'the same, with a declaration',
      { action: 'undo', endsQuorum: true },
      { ...joined(['self', 'responds', 'unknown']), command: { ...command, lost: ['n3'] } },
    ],
    [
      'a joined host with a wrong password',
      { rule: 'quorum-unknown' },
      joined(['self', 'listens'], [{ member: 'n1', outcome: 'unknown', reason: 'login failed' }]),
    ],
    ['a joined host without a quorum', { action: 'undo', endsQuorum: false }, joined(LOST_TWO, [])],
    [
      'the first host before the others',
      { rule: 'successor-in-use' },
      { command, journal: rebuildRun({ mayHaveServed: true }), successor: observed(ALL_UP) },
    ],
    ['a host whose old data is gone', { rule: 'nothing-to-undo' }, { ...joined(ALL_UP), host: { ...host, hasLostOldData: true } }],
  ])('on %s is decided as %o', (_, expected, given) => {
    expect(decideOn(given)).toMatchObject(expected);
  });

  const successorAt = [{ clusterId: 'b2', endpoint: 'https://10.0.0.2:2379', isIdentified: true }];

  test.each<[string, boolean, Observation, { lost?: string[]; joinedPeer?: string; isForced?: boolean }]>([
    ['all other hosts run the successor', true, observed(['self', 'replaced', 'replaced'], { running: successorAt }), {}],
    ['its settings force a new cluster', false, observed(['self', 'replaced', 'replaced']), { isForced: true }],
    ['another old member could start', false, observed(['self', 'replaced', 'stopped'], { running: successorAt }), {}],
    ['the first host is cut off', false, observed(['self', 'unknown', 'responds']), {}],
    ['the first host is declared lost', true, observed(['self', 'unknown', 'responds']), { lost: ['n2'] }],
    ['the first host refuses connections', false, observed(['self', 'stopped', 'responds']), {}],
    ['the first host runs its old member', true, observed(['self', 'listens', 'responds']), { joinedPeer: 'c1' }],
    ['the first host verifies a new member', false, observed(['self', 'listens', 'responds']), { joinedPeer: 'e5' }],
  ])('if %s, the old member may start: %s', (_, mayStart, observation, { lost = [], joinedPeer, isForced = false }) => {
    expect(findSecondQuorum(observation, joinRun(), { lost, joinedPeer, isForced }) === undefined).toBe(mayStart);
  });
});

describe('before the new member serves clients', () => {
  const run = rebuildRun({ successor: 'b5' });

  test.each<[string, object, Observation, string[]]>([
    ['hosts that are off', { action: 'go', mayBeStarting: false }, observed(LOST_TWO), []],
    ['a host that is up', { action: 'go', mayBeStarting: true }, observed(['self', 'stopped', 'unknown']), ['n2']],
    [
      'a member that remembers a leader',
      { action: 'wait' },
      observed(['self', 'responds', 'unknown'], { reads: [{ member: 'n2', outcome: 'no-quorum' }] }),
      [],
    ],
    ['an awaited member that is cut off', { action: 'wait' }, observed(LOST_TWO), ['n2']],
    ['a claim with a lower ID', { rule: 'rival' }, observed(LOST_TWO, { claims: [claimOf('b2', true)] }), []],
    ['a claim with a higher ID', { action: 'await-withdrawal' }, observed(LOST_TWO, { claims: [claimOf('b9', true)] }), []],
    ['a successor with a higher ID', { rule: 'rival' }, observed(LOST_TWO, { successions: [succession({ successor: 'b9' })] }), []],
  ])('%s means %o', (_, expected, observation, awaited) => {
    expect(evaluateOthers(observation, run, awaited)).toMatchObject(expected);
  });
});

describe('the order of the steps', () => {
  const kubeadm = { hasData: true, pods: ['kube-apiserver'], dependents: [] };

  test('verifies the data before any client starts, and records the succession before it waits for the API server', () => {
    expect(rebuildOrder(kubeadm, rebuildRun().rebuild).join(' ')).toBe(
      'stop-others stop-clients stop-etcd restore configure check start-etcd start-clients record restart-kubelet publish backup',
    );
    expect(joinOrder(kubeadm).join(' ')).toBe('stop-clients stop-etcd wait join start-clients restart-kubelet');
  });

  test('treats the units of a control plane like its static pods, and starts them after an undo even without old data', () => {
    const binaries = { hasData: true, pods: [], units: ['kube-apiserver.service'], dependents: [] };
    expect(rebuildOrder(binaries, rebuildRun().rebuild)).toEqual(rebuildOrder(kubeadm, rebuildRun().rebuild));
    expect(joinOrder(binaries)).toEqual(joinOrder(kubeadm));
    expect(undoOrder({ ...binaries, hasData: false }, rebuildRun())).toEqual(undoOrder(kubeadm, rebuildRun()));
  });

  test('stops something on a new host only if pods are left over', () => {
    const orderWith = (leftovers: string[]) =>
      rebuildOrder(kubeadm, { ...rebuildRun().rebuild, controlPlane: { isNewHost: true, leftovers } });
    expect(orderWith([]).slice(1, 2)).toEqual(['control-plane']);
    expect(orderWith(['kube-apiserver']).slice(1, 4)).toEqual(['stop-clients', 'stop-etcd', 'control-plane']);
  });

  test('undoes nothing of a run that changed nothing, and withdraws only what was announced', () => {
    expect(undoOrder(kubeadm, rebuildRun(UNCHANGED))).toEqual([]);
    expect(undoOrder(kubeadm, rebuildRun())).not.toContain('undo-withdraw');
    expect(undoOrder(kubeadm, rebuildRun({ claimSerial: 1 }))).toContain('undo-withdraw');
  });
});

test('an unreadable cluster at an old address cannot be declared lost while it runs, and the hint does not offer that', () => {
  const running = [{ clusterId: 'b2', endpoint: 'https://10.0.0.2:2379', isIdentified: false }];
  const decision = decideOn({ command: { lost: ['b2'] }, situation: situation(['self', 'replaced'], { running }) });
  expect(decision).toMatchObject({ rule: 'rival', hint: expect.stringMatching(/stop its etcd until this command has finished$/) });
});

test('both steps for a member on deleted files are whole commands, so that each gets the configuration', () => {
  expect(decideOn({ situation: situation(LOST_TWO, { runsOnDeletedFiles: true }) })).toMatchObject({
    hint: expect.stringMatching(/`etcd-warden backup --to DIRECTORY`.*`etcd-warden recover ID --from DIRECTORY`/),
  });
});
