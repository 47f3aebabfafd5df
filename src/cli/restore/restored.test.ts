import { describe, expect, test } from 'vitest';
import { PLANNED_ID, plannedInput, plannedSource } from '../../../test/support/restore/restore-plans.ts';
import { rowsOf, SCREEN_COLUMNS, SCREEN_ROWS } from '../../../test/support/screen.ts';
import { givenSettings, type UsedSettings } from '../../platform/settings.ts';
import { CONTROL_PLANE } from '../../platform/static-pods.ts';
import type { FinishedRestore } from '../../restore/flows/restore.ts';
import { remainingSteps } from '../../restore/plan/remaining.ts';
import type { HostState, InputAfterRestore, PlanInput, PlanTarget } from '../../restore/plan/types.ts';
import type { Rollback } from '../../restore/rollback.ts';
import { render } from '../output/text.ts';
import { restoredScreen } from './restored.ts';

const NOW = new Date('2026-11-22T12:00:00.123Z');
const ONE = 'm1=http://10.0.0.1:2380';
const THREE = 'm1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380';
const OLD_DIR = '/var/lib/etcd';
const NEW_DIR = '/srv/restored';

interface Situation {
  readonly platform: PlanInput['platform'];
  readonly members: string;
  /** The restore replaces etcd's directory, or writes a new one while etcd is stopped or running. */
  readonly into: 'in place' | 'beside stopped' | 'beside running';
  readonly changes?: Partial<InputAfterRestore>;
  readonly target?: Partial<PlanTarget>;
  readonly host?: Partial<HostState>;
}

function settingsOf(flags: readonly string[], variables: readonly string[] = []): UsedSettings {
  return { settings: givenSettings(flags, variables), complete: true };
}

function inputOf({ platform, members, into, changes, target, host }: Situation): InputAfterRestore {
  const isKubeadm = platform === 'kubeadm';
  const isRunning = into === 'beside running';
  const variables = [
    'ETCD_NAME=m1',
    `ETCD_DATA_DIR=${OLD_DIR}`,
    'ETCD_INITIAL_ADVERTISE_PEER_URLS=http://10.0.0.1:2380',
    'ETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.1:2379',
    `ETCD_INITIAL_CLUSTER=${members}`,
  ];
  const input = plannedInput({ platform, source: plannedSource({ kubernetes: isKubeadm }) }, members);
  const inside = isKubeadm ? { inside: { dataDir: OLD_DIR, walDir: undefined } } : {};
  const moved = into === 'in place' ? {} : { dataDir: NEW_DIR, movedFrom: OLD_DIR, ...inside };
  return {
    ...input,
    ...(platform === 'systemd' && { settings: '/etc/default/etcd', form: 'variable' }),
    targets: input.targets.map((each, index) => ({ ...each, clientUrls: [`http://10.0.0.${index + 1}:2379`], ...moved, ...target })),
    host: {
      runningOn: isRunning ? OLD_DIR : undefined,
      mustStopEtcd: isRunning,
      isManifestMissing: false,
      startedPods: isKubeadm ? CONTROL_PLANE : [],
      knownPods: isKubeadm ? CONTROL_PLANE : [],
      oldVoters: input.targets.length,
      nextSettings: { m1: settingsOf([], variables) },
      ...host,
    },
    ...changes,
  };
}

function screenOf(situation: Situation, rollbacks: readonly Partial<Rollback>[] = [{ command: 'SWAP' }]): string {
  const input = inputOf(situation);
  const isInPlace = situation.into === 'in place';
  const kept = `${OLD_DIR}.before-restore-20261122T120000Z`;
  const old = { kept: isInPlace ? [kept] : [] };
  const revisions = input.source.kubernetes === true ? { revision: 1_000_012_345n, raisedFrom: 12_345n } : { revision: 12_345n };
  const recorded = { revision: '12345', compactRevision: '0' };
  const backup = { timeMs: Date.parse(input.source.time!), manifest: recorded };
  const finished = {
    prepared: { summary: input.source, request: { cluster: input.cluster, source: { name: PLANNED_ID, backup, proof: recorded } } },
    inputs: { stores: [] },
    context: { now: () => NOW },
    built: {
      database: { ...revisions, keyCount: 1234, source: { compared: true } },
      targets: [{ ...input.targets[0], ...old, stayed: [] }],
    },
    warnings: [],
    unchangedWarnings: [],
    rollbacks: new Map([['m1', isInPlace ? rollbacks : []]]),
    remaining: remainingSteps(input, ['m1']),
    planInput: input,
    recover: isInPlace || situation.platform === 'plain' ? undefined : `etcd-warden recover ${PLANNED_ID}`,
  };
  const { text, closing } = restoredScreen(finished as unknown as FinishedRestore);
  return render([text, closing], SCREEN_COLUMNS);
}

const SITUATIONS = (['plain', 'systemd', 'docker', 'kubeadm'] as const).flatMap((platform) =>
  [ONE, THREE].flatMap((members) =>
    (['in place', 'beside stopped', 'beside running'] as const).map((into): Situation => ({ platform, members, into })),
  ),
);

describe('the result of a restore', () => {
  test('has three steps for a single member without a unit', () => {
    expect(screenOf({ platform: 'plain', members: ONE, into: 'beside stopped' })).toMatchInlineSnapshot(`
      "restored backup 20261122T100000123Z-k3f9qa into /srv/restored
        revision 12345, 1234 keys, taken 2h ago; its checksum and hash match

      etcd is not started yet. Keep clients away until step 2 succeeds.

      1. Start etcd with these flags, plus its others, such as TLS and the quota:
           etcd --name=m1 --data-dir=/srv/restored --listen-peer-urls=http://10.0.0.1:2380 --listen-client-urls=http://10.0.0.1:2379 --advertise-client-urls=http://10.0.0.1:2379 --initial-advertise-peer-urls=http://10.0.0.1:2380 --initial-cluster=m1=http://10.0.0.1:2380 --initial-cluster-token=restore-d77adcc436d563a66cd2a107 --initial-cluster-state=existing
         note: change whatever starts etcd too, or it returns to /var/lib/etcd
      2. Check it:
           etcd-warden restore --check --endpoints http://10.0.0.1:2379 --record /srv/restored.restore.json
      3. Restart the clients that watch or cache keys, but not a running Patroni"
    `);
  });

  test.each(SITUATIONS)('fits one screen on $platform, $into, with $members', (situation) => {
    const screen = screenOf(situation);
    expect(rowsOf(screen), screen).toBeLessThanOrEqual(SCREEN_ROWS);
  });

  test.each(SITUATIONS)('has every command that stops, starts or checks on $platform, $into, with $members', (situation) => {
    const screen = screenOf(situation);
    const { steps } = remainingSteps(inputOf(situation), ['m1']);
    const commands = steps.filter(({ name }) => name !== 'clean-up' && name !== 'configure').flatMap((step) => step.commands);
    const shown = screen.split('\n').map((line) => line.trim());
    const lines = commands
      .flatMap((command) => (typeof command === 'string' ? command : command.lines))
      .filter((line) => !/^[{}]$/.test(line));
    for (const line of lines) expect(shown.join('\n').replaceAll(`'\\''`, `'`)).toContain(line.trim());
    expect(screen).not.toContain('--name=m2');
  });

  test('lists only the settings that change, and always the state without which etcd could start empty', () => {
    const settingsIn = (screen: string): string[] => screen.match(/ETCD_[A-Z_]+(?==)/g) ?? [];
    expect(settingsIn(screenOf({ platform: 'systemd', members: THREE, into: 'in place' }))).toEqual(['ETCD_INITIAL_CLUSTER_STATE']);
    const moved = { platform: 'systemd', members: ONE, into: 'beside stopped' } as const;
    expect(settingsIn(screenOf(moved))).toEqual(['ETCD_DATA_DIR', 'ETCD_INITIAL_CLUSTER_STATE']);
    const unknown = screenOf({ ...moved, host: { nextSettings: {} } });
    const [forEveryHost = '', forNewHost = ''] = unknown.split('only a new or reinstalled host');
    expect(settingsIn(forEveryHost)).toHaveLength(6);
    expect(settingsIn(forNewHost)).toEqual(['ETCD_LISTEN_PEER_URLS', 'ETCD_LISTEN_CLIENT_URLS']);
    expect(rowsOf(unknown), unknown).toBeLessThanOrEqual(SCREEN_ROWS);
  });

  test.each([
    ['systemd', /own commands:\n +systemctl stop etcd.*\n +SWAP\n +systemctl start --no-block etcd\n/],
    ['docker', /own commands:\n +docker stop .*\n +SWAP\n +docker start /],
    ['kubeadm', /own commands:\n.*kube-apiserver.*kill.*etcd\.yaml.*kill.*\n +SWAP\n.*etcd\.yaml.*kube-apiserver/s],
    ['plain', /stop all members, run each host's own command, and start them:\n +SWAP\n/],
  ] as const)('has the whole way back on %s', (platform, wayBack) => {
    expect(screenOf({ platform, members: THREE, into: 'in place', changes: { unit: 'etcd' } })).toMatch(wayBack);
  });

  test('ends with the command that lets Patroni elect a primary', () => {
    const changes = { content: { ...plannedInput().content, leaderKeys: 'omit' }, waitingKeys: ['/service/pg/status'] } as const;
    expect(screenOf({ platform: 'systemd', members: ONE, into: 'in place', changes })).toMatch(
      /5\. Once `patronictl list` shows every node.*\n +etcdctl --endpoints=http:\/\/10.0.0.1:2379 del \/service\/pg\/status\n.*READ-ONLY/s,
    );
  });

  test('restarts the API servers of an external etcd, which may still run', () => {
    const screen = screenOf({ platform: 'kubeadm', members: ONE, into: 'in place', host: { startedPods: [], knownPods: [] } });
    expect(screen).toMatch(/Check it.*Restart the API servers.*restart kubelet/s);
  });

  test('says that the way back undoes the bump', () => {
    expect(screenOf({ platform: 'plain', members: ONE, into: 'in place' })).toMatch(/SWAP\n.*undoes a bump: restart the clients again/);
  });

  test('says that the way back needs a restart of clients with a password, even if the restore needs none', () => {
    const changes = { source: plannedSource({ auth: true, kubernetes: false }), rejectsOldTokens: true };
    const [steps, wayBack] = screenOf({ platform: 'plain', members: ONE, into: 'in place', changes }).split('to roll back');
    expect(steps).not.toContain('password');
    expect(wayBack).toContain('restart each client that logs in with a password');
  });

  test('says where each of two ways back leads', () => {
    const rollbacks = [
      { command: 'LAST', builtBy: 'restore' },
      { command: 'FIRST', clusterId: 'a1' },
    ] as const;
    const screen = screenOf({ platform: 'systemd', members: ONE, into: 'in place' }, rollbacks).replaceAll(/\s+/g, ' ');
    expect(screen).toMatch(/LAST .* an earlier restore.* the original data \(cluster a1\).* FIRST/);
  });

  test('gives the date of each way back to data that an earlier run has moved', () => {
    const old = { command: 'FIRST', earlierStamp: '20260301T010000Z' };
    for (const rollbacks of [[old], [{ command: 'LAST' }, old]]) {
      const screen = screenOf({ platform: 'systemd', members: ONE, into: 'in place' }, rollbacks).replaceAll(/\s+/g, ' ');
      expect(screen).toContain('the original data, as it was on 2026-03-01 01:00 UTC');
    }
  });

  test('names a flag that would collide with a printed variable', () => {
    const host = { nextSettings: { m1: settingsOf([`--data-dir=${OLD_DIR}`]) } };
    expect(screenOf({ platform: 'systemd', members: ONE, into: 'beside stopped', host })).toContain('also remove --data-dir');
  });

  test('keeps each step without which etcd would start on other data', () => {
    const kubeadm = screenOf({ platform: 'kubeadm', members: ONE, into: 'beside running' });
    expect(kubeadm).toMatch(/sed -Ei .*\/srv\/restored[^]*etcd\.local\.dataDir to \/srv\/restored/);
    expect(screenOf({ platform: 'docker', members: ONE, into: 'beside stopped' })).toMatch(
      /must be\s+\/srv\/restored[^]*create the container/,
    );
    for (const platform of ['plain', 'systemd', 'kubeadm'] as const)
      expect(screenOf({ platform, members: ONE, into: 'in place', target: { staleWalDir: '/wal' } })).toContain(
        'remove the wal-dir setting',
      );
  });

  test('starts a plain etcd for a directory on an RKE2 server, and does not reset its cluster', () => {
    const screen = screenOf({ platform: 'rke2', members: ONE, into: 'beside stopped' });
    expect(screen).toContain(`etcd --name=m1 --data-dir=${NEW_DIR}`);
    expect(screen).not.toContain('cluster-reset');
  });
});
