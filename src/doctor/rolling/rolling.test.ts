import { describe, expect, test } from 'vitest';
import { type Command, lineOf } from '../../step.ts';
import { clusterConfig, daemonConfig } from '../../../test/support/daemon-fakes.ts';
import { memberView, clusterViewOf } from '../../../test/support/etcd/membership.ts';
import type { JobContext } from '../../context.ts';
import type { MemberHost } from '../../platform/platform-table.ts';
import { rollingSteps, type RollingPlan } from './rolling.ts';

const THREE = clusterViewOf([memberView(1n), memberView(2n), memberView(3n)]);
const QUOTA = [{ flag: 'quota-backend-bytes', value: '4294967296' }];

function steps(part: Partial<Omit<RollingPlan, 'host'>> & { readonly on?: MemberHost['platform'] } = {}) {
  const { on = 'plain', ...changes } = part;
  const host: MemberHost = on === 'systemd' ? { platform: on, unit: 'etcd' } : { platform: on };
  const cluster = clusterConfig();
  const context = { config: daemonConfig('/state', [cluster]) } as JobContext;
  return rollingSteps({ cluster, context, view: THREE, host, rounds: [QUOTA], ...changes });
}

/** Lists the changed members and the leadership transfers, in order. */
function order(found: ReturnType<typeof steps>): string[] {
  return found.flatMap(({ title, where = '' }) =>
    title.startsWith('transfer') ? [title] : title.includes('restart etcd') ? [where.replace(/ .*/, '')] : [],
  );
}

describe('a rolling change', () => {
  test('changes the leader last, after it has transferred leadership', () => {
    expect(order(steps())).toEqual(['m2', 'm3', 'transfer leadership to m2', 'm1']);
    expect(order(steps({ view: { ...THREE, leader: 2n } }))).toEqual(['m1', 'm3', 'transfer leadership to m1', 'm2']);
  });

  test('has a check after each member', () => {
    const checks = steps().filter(({ commands }) => lineOf(commands[0] ?? '').startsWith('etcd-warden status'));
    expect(checks).toHaveLength(3);
    expect(checks[0]).toEqual({
      title: 'continue only when all 3 members respond and there is a leader',
      commands: ['etcd-warden status --cluster-only --cluster prod --endpoints http://127.0.0.1:2379'],
    });
  });

  test('completes one round on all members before the next, and tracks the new leader', () => {
    const rounds = [[{ flag: 'election-timeout', value: '5000' }], [{ flag: 'heartbeat-interval', value: '500' }]];
    const found = steps({ rounds, on: 'k3s' });
    expect([order(found).slice(0, 4).join(' '), order(found).slice(4).join(' ')]).toEqual([
      'm2 m3 transfer leadership to m2 m1',
      'm1 m3 transfer leadership to m1 m2',
    ]);
    expect(found.findLastIndex(({ title }) => title.includes('election'))).toBeLessThan(
      found.findIndex(({ title }) => title.includes('heartbeat')),
    );
  });

  test('starts with a member that is down, because no other member may be restarted until it is back', () => {
    const view = clusterViewOf([memberView(1n), memberView(2n), memberView(3n, { is: 'down' }), memberView(4n, { learner: true })]);
    expect(order(steps({ view }))).toEqual(['m3', 'm4', 'm2', 'transfer leadership to m2', 'm1']);
  });

  test.each([1, 2])('warns that writes stop if %i voters cannot tolerate a restart', (count) => {
    const view = clusterViewOf([memberView(1n), memberView(2n)].slice(0, count));
    const restarts = steps({ view }).filter(({ title }) => title.startsWith('restart'));
    expect(restarts).toHaveLength(count);
    expect(restarts[0]!.title).toBe('restart etcd with these settings; the cluster accepts no writes until it is back');
  });

  test('prints flags and environment variables without commands if it is unknown how etcd is started', () => {
    const [first, second] = steps();
    expect(first!.commands).toEqual(['--quota-backend-bytes=4294967296', 'ETCD_QUOTA_BACKEND_BYTES=4294967296']);
    expect(second).toEqual({ title: 'restart etcd with these settings', where: 'm2 (10.0.0.2)', commands: [] });
  });

  test("transfers leadership with the platform's certificates", () => {
    const move = (on: MemberHost['platform']) => steps({ on }).find(({ title }) => title.startsWith('transfer'));
    expect(move('docker')).toEqual({
      title: 'transfer leadership to m2',
      commands: ['etcdctl --endpoints=http://10.0.0.1:2379 move-leader 2'],
    });
    expect(move('rke2')!.commands[0]).toContain('--cert=/var/lib/rancher/rke2/server/tls/etcd/server-client.crt');
    expect(move('k3s')).toMatchObject({ where: 'm1 (10.0.0.1)', commands: [expect.stringMatching(/^etcdctl .*\/k3s\/.* move-leader 2$/)] });
  });

  test('needs only `member restart` on each member, the leader last, where that command works', () => {
    const commands = ['etcd-warden member restart --set quota-backend-bytes=4294967296 --cluster prod --endpoints http://127.0.0.1:2379'];
    expect(steps({ on: 'systemd' })).toMatchObject(['m2', 'm3', 'm1'].map((name) => ({ where: expect.stringContaining(name), commands })));
    const [alone] = steps({ on: 'systemd', view: clusterViewOf([memberView(1n)]) });
    expect(alone).toMatchObject({ title: expect.stringContaining('accepts no writes'), commands: [expect.stringContaining(' --yes')] });
  });

  test('also changes what kubeadm writes at its next upgrade', () => {
    expect(steps({ on: 'kubeadm' }).at(-1)!.commands[0]).toContain('configmap kubeadm-config');
  });

  test('leaves OpenShift members to the etcd operator', () => {
    expect(steps({ on: 'openshift' })).toMatchObject([{ commands: ['oc edit etcd/cluster'] }]);
  });

  test('is empty without settings', () => {
    expect(steps({ rounds: [[]], on: 'kubeadm' })).toEqual([]);
  });
});

test('commands repeat the configuration file and the cluster where they are needed', () => {
  const [one, two] = [clusterConfig(), clusterConfig({ name: 'other' })];
  const command = (file: string, clusters = [one]): Command | undefined =>
    steps({ context: { config: { ...daemonConfig('/state', clusters), file } } }).at(-1)!.commands[0];
  expect(command('/etc/etcd-warden/config.yaml')).toBe('etcd-warden status --cluster-only');
  expect(command('/srv/my config.yaml', [one, two])).toBe(
    "etcd-warden status --cluster-only --config '/srv/my config.yaml' --cluster prod",
  );
});
