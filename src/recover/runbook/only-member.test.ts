import { expect, test, vi } from 'vitest';
import { plannedInput } from '../../../test/support/restore/restore-plans.ts';
import { hasKubeadm } from '../kubeadm/detect.ts';
import { locateOnlyMember } from './only-member.ts';

vi.mock(import('../kubeadm/detect.ts'), () => ({ hasKubeadm: vi.fn<typeof hasKubeadm>() }));

interface Host {
  readonly address?: string;
  readonly dataDir?: string;
  readonly others?: readonly string[];
  readonly isNode?: boolean;
}

test.each<[string, Host, true | undefined]>([
  ['is not on a central host', {}, undefined],
  ['is on the host with its address', { address: '127.0.0.1' }, true],
  ['moves to a host whose directory is named', { dataDir: '/var/lib/etcd' }, true],
  ['moves to a new host with an etcd', { others: ['etcd.service'] }, true],
  ['moves to a new host with kubeadm', { isNode: true }, true],
])('an only member %s', async (_, { address = '198.51.100.7', dataDir, others = [], isNode = false }, here) => {
  vi.mocked(hasKubeadm).mockResolvedValue(isNode);
  const { cluster, targets, ...rest } = plannedInput();
  const members = [{ ...cluster.members[0]!, peerUrls: [`http://${address}:2380`] }];
  const input = { ...rest, cluster: { ...cluster, members }, targets: [{ ...targets[0]!, here: true }] };
  const located = await locateOnlyMember(input, { source: { latest: true }, dataDir }, { others }, new AbortController().signal);
  expect(located.targets).toMatchObject([{ here }]);
});
