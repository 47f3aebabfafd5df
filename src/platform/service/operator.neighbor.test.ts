import { expect, test, vi } from 'vitest';
import { readLaunch } from '../instances/launch.ts';
import { readIdentity } from '../instances/list.ts';
import { readEtcdProcesses } from '../instances/processes.ts';
import { type OperatedEtcd, operatorService } from './operator.ts';

vi.mock(import('../instances/processes.ts'), async (original) => ({
  ...(await original()),
  listProcesses: () => Promise.resolve([]),
  readEtcdProcesses: vi.fn<typeof readEtcdProcesses>(),
}));
vi.mock(import('../instances/endpoints.ts'), async (original) => ({
  ...(await original()),
  isInOtherNetwork: () => Promise.resolve(false),
}));
vi.mock(import('../instances/list.ts'), () => ({ readIdentity: vi.fn<typeof readIdentity>() }));

/** All have etcd's default name and URLs. */
async function launchOn(dataDir: string): Promise<OperatedEtcd['launch']> {
  const view = { cwd: '/', toHost: (path: string) => path, toReadable: (path: string) => path };
  return { ...(await readLaunch({ args: [`--data-dir=${dataDir}`], environment: new Map(), view })), dataDir };
}

test.each([
  ['is this member, started on another directory', false, '/missing/other', true],
  ['is another etcd than a container with its own network', true, '/missing/other', false],
  ['counts for that container if it has its data', true, '/missing/own', true],
])('a process of the host with the same name and URLs %s', async (_, hasOwnNetwork, dataDir, isStarted) => {
  vi.mocked(readEtcdProcesses).mockResolvedValue([{ pid: 7, cgroup: '', launch: await launchOn(dataDir) }]);
  const etcd = { label: 'etcd', launch: await launchOn('/missing/own'), hasOwnNetwork };
  const service = operatorService(etcd, { print: () => undefined, progress: () => undefined, waitMs: 0 });
  expect(await service.isStarted(new AbortController().signal)).toBe(isStarted);
});

test('an etcd that exits between two polls is noticed by the WAL that it leaves', async () => {
  vi.mocked(readEtcdProcesses).mockResolvedValue([]);
  vi.mocked(readIdentity).mockResolvedValueOnce(undefined).mockResolvedValue({ clusterId: 'c1', memberId: 'a1' });
  const etcd = { label: 'etcd', launch: await launchOn('/missing/own') };
  const service = operatorService(etcd, { print: () => undefined, progress: () => undefined, waitMs: 3_600_000 });
  await expect(service.start(new AbortController().signal)).rejects.toThrow('etcd was started on /missing/own, and has exited again');
});
