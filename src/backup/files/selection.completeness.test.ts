import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../../test/support/watchdog.ts';
import { findFilesGap } from './selection.ts';

const { signal } = new AbortController();
const inPki = (...names: readonly string[]): string[] => names.map((name) => `/nonexistent/pki/${name}`);

test('a preset that finds only the client certificates is incomplete, even if the check is disabled', async () => {
  const stored = inPki('etcd/ca.crt', 'etcd/healthcheck-client.crt', 'etcd/healthcheck-client.key');
  expect(await findFilesGap(['kubeadm'], stored, false, signal)).toEqual({
    code: 'files-incomplete',
    message: expect.stringContaining('lack the cluster CA (ca.crt, ca.key) and the service account key (sa.key)') as string,
  });
  expect((await findFilesGap(['k3s'], ['/var/lib/rancher/k3s/server/tls/etcd/client.key'], false, signal))?.message).toContain(
    'the server token',
  );
});

test.each([
  ['kubeadm', inPki('ca.crt', 'ca.key', 'sa.key')],
  ['an external CA', inPki('ca.crt', 'sa.key')],
  ['cfssl', inPki('ca.pem', 'ca-key.pem', 'service-account-key.pem')],
  ['RKE2', ['/data/rke2/server/token']],
])('the files are complete with %s', async (_, stored) => {
  expect(await findFilesGap(['kubeadm'], stored, true, signal)).toBeUndefined();
});

describe("on a host of kubeadm's external etcd", () => {
  const stored = ['/etc/kubernetes/manifests/etcd.yaml', ...inPki('etcd/ca.crt', 'etcd/ca.key', 'apiserver-etcd-client.crt')];

  test('the preset is no shortfall, and a backup of Kubernetes says where the keys are', async () => {
    expect(await findFilesGap(['kubeadm'], stored, false, signal)).toBeUndefined();
    expect(await findFilesGap(['kubeadm'], stored, true, signal)).toEqual({
      code: 'control-plane-keys-missing',
      message: expect.stringContaining('copy them from a control-plane node') as string,
    });
  });

  test.each(['manifests/kube-apiserver.yaml', 'manifests/kube-scheduler.yaml', 'pki/apiserver.crt', 'admin.conf'])(
    '%s shows a control-plane node that has lost its keys',
    async (path) => {
      const gap = await findFilesGap(['kubeadm'], [...stored, `/etc/kubernetes/${path}`], false, signal);
      expect(gap?.code).toBe('files-incomplete');
    },
  );

  test('an API server in a unit shows one too', async () => {
    const flagFiles = [{ component: 'kube-apiserver', flag: 'client-ca-file', path: '/nonexistent/ca.crt' }] as const;
    expect((await findFilesGap(['kubeadm'], stored, false, signal, flagFiles))?.code).toBe('files-incomplete');
  });
});

test('a CA key that exists but is not stored is missing', async () => {
  const pki = temporaryDirectory('pki');
  onTestFinished(() => removeDirectory(pki));
  writeFileSync(join(pki, 'ca.key'), '');
  const gap = await findFilesGap([], [join(pki, 'ca.crt'), join(pki, 'sa.key')], true, signal);
  expect(gap?.message).toContain(`lacks the CA key (${pki}/ca.key), so`);
});

test('without a preset, only a backup of Kubernetes with the check enabled needs the keys', async () => {
  expect((await findFilesGap([], inPki('ca.crt', 'sa.pub'), true, signal))?.code).toBe('control-plane-keys-missing');
  expect(await findFilesGap([], [], false, signal)).toBeUndefined();
});
