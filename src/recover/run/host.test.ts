import { expect, test, vi } from 'vitest';
import { clusterConfig } from '../../../test/support/daemon-fakes.ts';
import { type ContainerFiles, findContainer } from '../../platform/instances/containers.ts';
import { unknownLaunch } from '../../platform/instances/launch.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { identifyOwnEtcd } from '../../restore/own-etcd.ts';
import { listCandidates } from '../host/operated-instances.ts';
import { findHost, type HostRequest } from './host.ts';

// The host has one etcd, and no journals.
vi.mock(import('../../restore/own-etcd.ts'), () => ({
  identifyOwnEtcd: vi.fn<typeof identifyOwnEtcd>(),
  hasAmbiguousIdentity: () => Promise.resolve(false),
}));
vi.mock(import('../../platform/instances/containers.ts'), async (original) => ({
  ...(await original()),
  findContainer: vi.fn<typeof findContainer>(),
}));
vi.mock(import('../../data-dir/set-aside.ts'), async (original) => ({ ...(await original()), listNames: () => Promise.resolve([]) }));
vi.mock(import('../journal.ts'), async (original) => ({ ...(await original()), readJournal: () => Promise.resolve(undefined) }));

const context = { signal: new AbortController().signal, now: () => new Date() };
const search = { wanted: { name: undefined, dataDir: undefined }, evidence: {}, isPlain: false, isUndo: false } as HostRequest['search'];

function showOnly(platform: EtcdInstance['platform']): void {
  const launch = { ...unknownLaunch(''), name: 'm1', dataDir: '/missing/etcd' };
  const instance = { platform, unit: 'etcd', label: `the etcd of ${platform}`, next: launch, effective: launch, pid: 7 };
  const instances = [{ ...instance, running: launch, identity: undefined, conflict: undefined }];
  vi.mocked(identifyOwnEtcd).mockResolvedValue({ instances, access: undefined });
}

test.each([
  ['Compose', 'docker', 'com.docker.compose.service', false],
  ['Swarm', 'plain', 'com.docker.swarm.task.id', false],
  ['Nomad', 'plain', 'com.hashicorp.nomad.alloc_id', false],
  ['docker run --rm', 'plain', 'maintainer', true],
])('a container of %s has the platform %s', async (_, platform, label, isRemoved) => {
  showOnly('docker');
  const files = { config: { Config: { Labels: { [label]: 'x' } } }, hostConfig: { AutoRemove: isRemoved } };
  vi.mocked(findContainer).mockResolvedValue(files as unknown as ContainerFiles);
  expect(await listCandidates({ ...search, findsDead: false }, context)).toMatchObject([{ platform }]);
});

test.each([
  ['plain', 'kubeadm'],
  ['docker', 'kubeadm'],
  ['docker', 'systemd'],
] as const)('--platform %s does not select the etcd of %s', async (given, platform) => {
  showOnly(platform);
  const request = {
    search: { ...search, isPlain: given === 'plain' },
    isDocker: given === 'docker',
    hasOperator: true,
    mayBuildControlPlane: false,
    settings: clusterConfig(),
    given: { connection: false, endpoints: false, configFile: false },
  };
  expect(await findHost(request, context)).toEqual({
    kind: 'unmanaged',
    reason: expect.stringContaining('does not fit --platform') as string,
  });
});
