import { expect, test } from 'vitest';
import { podOf, useFakeHost } from '../../test/support/fake-host.ts';
import { fakeProcess } from '../../test/support/fake-proc.ts';
import { findApiServerFile } from './encryption-config.ts';

const host = useFakeHost();
const SERVER = ['kube-apiserver', '--etcd-servers=https://127.0.0.1:2379'];

const find = (url = 'https://localhost:2379') => findApiServerFile([url], new AbortController().signal, host.root);

function writePod(): void {
  const volumeMounts = [{ name: 'data', mountPath: '/config' }];
  const pod = podOf([...SERVER, '--encryption-provider-config=/config/enc.yaml'], '/srv/keys', { volumeMounts });
  host.write({ '/etc/kubernetes/manifests/kube-apiserver.yaml': pod, '/srv/keys/enc.yaml': 'used', '/config/enc.yaml': 'unused' });
}

test('the file of a static pod is read through its hostPath', async () => {
  writePod();
  expect(await find()).toEqual({ path: '/srv/keys/enc.yaml', flag: '/config/enc.yaml', text: 'used' });
});

test('the running process takes precedence over an edited manifest', async () => {
  writePod();
  const argv = [...SERVER, '--encryption-provider-config', '/config/old.yaml'];
  fakeProcess(host.root, 7, { argv, files: { '/config/old.yaml': 'running' } });
  expect(await find()).toEqual({ path: '/srv/keys/old.yaml', flag: '/config/old.yaml', text: 'running' });
});

test('the file is read on the host if the root directory of the process is closed', async () => {
  host.write({ '/srv/enc.yaml': 'used', '/proc/7/cmdline': `${[...SERVER, '--encryption-provider-config=/srv/enc.yaml'].join('\0')}\0` });
  expect(await find()).toMatchObject({ path: '/srv/enc.yaml', text: 'used' });
});

test('an API server without the flag has no file, and one of a different etcd is ignored', async () => {
  fakeProcess(host.root, 7, { argv: SERVER });
  expect(await find()).toEqual({ path: undefined, text: undefined });
  expect(await find('https://localhost:2479')).toBeUndefined();
  expect(await find('https://etcd.example.test:2379')).toBeUndefined();
});
