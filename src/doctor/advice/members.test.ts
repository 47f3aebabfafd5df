import { expect, test } from 'vitest';
import { useFakeHost } from '../../../test/support/fake-host.ts';
import { fakeProcess } from '../../../test/support/fake-proc.ts';
import { reachContainerSteps, readDockerFacts } from './members.ts';

const host = useFakeHost();
const { signal } = new AbortController();
const endpoints = ['http://127.0.0.1:2379'];

test('an installed Docker does not make the missing etcd of a kubeadm node a container', async () => {
  host.write({ 'var/lib/docker/engine-id': '' });
  expect(await readDockerFacts(['https://127.0.0.1:2379'], signal, host.root)).toBeUndefined();
  expect(await readDockerFacts(endpoints, signal, host.root)).toEqual({ unreached: [], areAllRunning: false });
});

test("the advice says what to do if the only running container is a neighbor's", async () => {
  const config = { Name: '/neighbor', Path: 'etcd', State: { Running: true } };
  host.write({ 'var/lib/docker/containers/neighbor/config.v2.json': JSON.stringify(config) });
  fakeProcess(host.root, 7, { argv: ['etcd'], environment: [], cgroup: '0::/docker/neighbor', addresses: ['172.18.0.2'] });
  const docker = await readDockerFacts(endpoints, signal, host.root);
  const builders = { warden: () => '', etcdctl: () => '', complete: () => '' };
  const [step] = reachContainerSteps({ ...builders, docker, endpoints, view: undefined, host: undefined, hasStore: true });
  expect(step?.notes?.[0]).toMatch(/another project's.*credentials.*start it, or restore it/);
});
