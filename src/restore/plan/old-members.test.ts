import { expect, test } from 'vitest';
import { plannedInput, plannedSource } from '../../../test/support/restore/restore-plans.ts';
import { besideOriginal, formerMemberWarnings, omittedMemberWarnings } from './old-members.ts';
import { planRestore } from './plan.ts';

const members = [1, 2, 3].map((n) => ({ name: `m${n}`, peerUrls: [`http://10.0.0.${n}:2380`], clientUrls: [], isLearner: false }));

test.each(['systemd', 'kubeadm'] as const)('on %s, omitted members are stopped before the restore, and never started', (platform) => {
  const input = plannedInput({ platform, replacement: { members, omitted: members.slice(1), original: [] } }, 'm1=http://10.0.0.1:2380');
  const steps = planRestore(input).steps.filter(({ name }) => ['stop-others', 'restore', 'start-etcd'].includes(name));
  expect(steps.map(({ name, where }) => `${name} on ${where}`)).toEqual([
    'stop-others on m2 (10.0.0.2)',
    'stop-others on m3 (10.0.0.3)',
    'restore on this host (m1)',
    'start-etcd on this host (m1)',
  ]);
  expect(omittedMemberWarnings(input)).toEqual([expect.stringMatching(/^m2, m3 .*STAY STOPPED.*`--initial-cluster m1=\S+,m2=\S+,m3=\S+`/)]);
});

test.each(['systemd', 'kubeadm'] as const)(
  'on %s, a clone on a host of its original stops nothing, unless it needs the port',
  (platform) => {
    const commandsFor = (initialCluster: string): string => {
      const kubernetes = { source: plannedSource({ kubernetes: true }), apiServer: { usesThisEtcd: true, uses: '' } };
      const input = plannedInput({ platform, ...kubernetes, replacement: { members: [], omitted: [], original: members } }, initialCluster);
      const targets = [{ ...input.targets[0]!, dataDir: '/srv/clone', movedFrom: '/var/lib/etcd' }];
      const { steps } = planRestore(besideOriginal({ ...input, targets }));
      return steps.flatMap(({ commands }) => commands).join('\n');
    };
    expect(commandsFor('c=http://10.0.0.1:12380')).not.toMatch(/systemctl|kube/);
    expect(commandsFor('c=http://host:2380')).toMatch(/systemctl stop etcd|etcd\.yaml/);
  },
);

test('after an attempt that left m1 alone, the other members of the backup are neither stopped nor started', () => {
  const oldMembers = members.map((member, index) => ({ ...member, id: BigInt(index) }));
  const replacement = { members: members.slice(0, 1), omitted: [], original: [] };
  const input = plannedInput({ platform: 'systemd', oldMembers, replacement }, 'm1=http://10.0.0.1:2380');
  const steps = planRestore(input).steps.filter(({ name }) => ['stop-others', 'stop-etcd', 'start-etcd'].includes(name));
  expect(steps.map(({ where }) => where)).toEqual(['this host (m1)', 'this host (m1)']);
  expect(formerMemberWarnings(input)).toEqual([expect.stringContaining('m2, m3')]);
});
