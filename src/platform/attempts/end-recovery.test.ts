import { expect, test, vi } from 'vitest';
import { releaseContainer } from '../service/docker.ts';
import { endRecovery } from './end-recovery.ts';

vi.mock(import('../service/docker.ts'), () => ({ releaseContainer: vi.fn<typeof releaseContainer>() }));
vi.mock(import('../../disk/small-file.ts'), async (original) => ({ ...(await original()), writeAtomically: () => Promise.resolve() }));

test('a container gets its restart policy back when a restore ends its recovery', async () => {
  const { signal } = new AbortController();
  const member = { platform: 'docker', unit: 'etcd', name: 'm1', dataDir: '', peerUrls: [], localUrl: '', clientUrl: '' };
  await endRecovery({ stamp: '20261226T121041Z', state: 'running', done: ['stop-etcd'], member, isLocked: false }, signal);
  expect(releaseContainer).toHaveBeenCalledExactlyOnceWith('etcd', signal);
});
