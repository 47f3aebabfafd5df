import { describe, expect, test } from 'vitest';
import { PLANNED_ID, plannedInput, plannedPeers } from '../../../test/support/restore/restore-plans.ts';
import type { MemberSetup } from '../../platform/platform.ts';
import type { DataSource } from '../../restore/candidates/types.ts';
import type { PlanStep } from '../../restore/plan/types.ts';
import { command } from '../../util/quote.ts';
import { type RunbookCall, runbookCommandsOf, type RunbookSource } from './commands.ts';
import { runbookMembersOf } from './members.ts';
import { runbookSteps } from './steps.ts';

const voters = [1, 2, 3].map((n) => ({ name: `m${n}`, peerUrls: [`https://10.0.0.${n}:2380`], clientUrls: [`https://10.0.0.${n}:2379`] }));

interface Given {
  readonly running?: readonly string[];
  readonly here?: readonly string[];
  readonly local?: readonly MemberSetup[];
  readonly chosen?: string;
  readonly source?: Partial<RunbookSource>;
  readonly call?: Partial<RunbookCall>;
}

function stepsOf({ running = [], here = [], local = [], chosen, ...given }: Given): PlanStep[] {
  const peers = voters
    .filter(({ name }) => running.includes(name))
    .map(({ name, peerUrls }) => ({ member: name, url: peerUrls[0]!, clusterId: 1n, started: [] }));
  const source: RunbookSource = {
    options: { source: { latest: true }, dataDir: undefined, walDir: undefined },
    isNamed: false,
    survivor: undefined,
    input: plannedInput(),
    hasAuthentication: false,
    ...given.source,
  };
  const call: RunbookCall = {
    warden: (...args) => command('etcd-warden', ...args),
    hasStores: true,
    lacksEndpoints: false,
    storedName: undefined,
    dataFlags: [],
    localFlags: [],
    hostFlags: [],
    accessFlags: [],
    survivors: new Map(),
    protection: new Map(),
    ...given.call,
  };
  const members = runbookMembersOf({ voters, found: { peers, endpoints: [] }, local, here, survivor: source.survivor, chosen });
  const clients = { kubernetes: undefined, hasStaleTokens: false, waitingKeys: [], etcdctl: undefined };
  const commands = runbookCommandsOf(members, source, call);
  return runbookSteps({ ...members, commands, clients, isNamed: source.isNamed, hasLost: false });
}

const outlineOf = (given: Given): string[] =>
  stepsOf(given).map(({ name, member, parallel }) => [name, member, parallel && 'parallel'].filter(Boolean).join(' '));
const recoverOf = (given: Given): PlanStep => stepsOf(given).find(({ name }) => name === 'recover')!;
const commandsOf = (given: Given): unknown[] => stepsOf(given).flatMap(({ commands }) => commands);

const ON_M2: DataSource = {
  kind: 'member',
  name: 'm2',
  place: 'https://10.0.0.2:2379',
  clusterId: '1',
  revision: '7',
  time: undefined,
  doubts: [],
};
const ELSEWHERE = { running: ['m2'], source: { survivor: ON_M2, input: undefined } };

test('members that run join at the same time, and silent ones stay off until the clients are back', () => {
  expect(outlineOf({ here: ['m1'], running: ['m1', 'm3'] })).toEqual([
    'stop-others',
    'recover m1 parallel',
    'join m3 parallel',
    'restart-caches',
    'join m2',
  ]);
  expect(outlineOf({ here: ['m1'], running: ['m1'] })).toEqual(['stop-others', 'recover m1', 'restart-caches', 'join m2', 'join m3']);
});

test('no command declares a member lost', () => {
  const { commands, notes } = recoverOf({ here: ['m1'] });
  expect(commands).toEqual(['etcd-warden recover']);
  expect(notes.join()).toContain('--lost m2,m3');
});

test.each<[string, Given, string]>([
  ['the member of this host', { here: ['m2'], running: ['m3'] }, 'm2'],
  ['a member that responds, from another host', { running: ['m3'] }, 'm3'],
  ['the member with the newest data', { here: ['m1'], ...ELSEWHERE }, 'm2'],
  ['the member that the operator names', { here: ['m1', 'm3'], running: ['m1'], chosen: 'm3' }, 'm3'],
  ['any member if none is known to be up', {}, 'm1'],
])('the recovery starts on %s', (_, given, member) => {
  expect(recoverOf(given).member).toBe(member);
});

test('containers of one host are selected by their names and directories', () => {
  const local = voters.map(({ name }): MemberSetup => ({ platform: 'docker', reason: '', member: name, dataDir: `/srv/${name}` }));
  expect(commandsOf({ local })).toEqual([
    'etcd-warden recover --member m1 --data-dir /srv/m1',
    'etcd-warden recover --join 10.0.0.1 --member m2 --data-dir /srv/m2',
    'etcd-warden recover --join 10.0.0.1 --member m3 --data-dir /srv/m3',
  ]);
});

describe('from a central host', () => {
  const protection = new Map([
    ['ETCD_WARDEN_RECIPIENTS', 'age1x'],
    ['ETCD_WARDEN_KEY_PREFIX', '/own/'],
  ]);

  test("a survivor needs neither the stores nor this host's certificates, and this host accepts its cluster", () => {
    expect(commandsOf({ ...ELSEWHERE, call: { protection, accessFlags: ['--cacert', '/central/ca.crt'] } })).toEqual([
      'env ETCD_WARDEN_KEY_PREFIX=/own/ etcd-warden recover',
      'etcd-warden backup --accept-cluster',
      'env ETCD_WARDEN_KEY_PREFIX=/own/ etcd-warden recover --join 10.0.0.2',
      'env ETCD_WARDEN_KEY_PREFIX=/own/ etcd-warden recover --join 10.0.0.2',
    ]);
  });

  test('with only a store, the backup is told where the new cluster is, and its name', () => {
    const steps = stepsOf({ running: ['m2'], call: { lacksEndpoints: true, storedName: 'prod' } });
    expect(steps.find(({ name }) => name === 'accept')).toMatchObject({
      commands: ['etcd-warden backup --accept-cluster --endpoints https://10.0.0.2:2379 --cluster prod'],
      notes: [expect.stringContaining('certificates')],
    });
  });

  test('a named backup is fixed by its ID, and the backup of the new cluster is as protected as those of this host', () => {
    const input = plannedInput({ peers: plannedPeers({}) });
    const [line] = recoverOf({ source: { isNamed: true, input }, call: { protection } }).commands;
    expect(line).toMatch(new RegExp(`^env ETCD_WARDEN_RECIPIENTS=age1x .*etcd-warden recover ${PLANNED_ID} --from `));
    expect(recoverOf({ source: { input } }).commands.join()).not.toContain(PLANNED_ID);
  });

  test('each host is told that it needs a login', () => {
    const steps = stepsOf({ running: ['m1', 'm2', 'm3'], source: { hasAuthentication: true } });
    for (const { notes } of steps.filter(({ parallel }) => parallel)) expect(notes.join()).toContain('--user');
  });
});
