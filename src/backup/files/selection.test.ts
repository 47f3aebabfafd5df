import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { unitOf, useFakeHost } from '../../../test/support/fake-host.ts';
import { ControlPlaneFiles } from '../kubernetes/control-plane.ts';
import { findFilesGap, selectFiles } from './selection.ts';

const host = useFakeHost();
const { signal } = new AbortController();
const ETCD = 'https://10.0.0.1:2379';
const select = (configured = ['kubeadm'], url = ETCD) => selectFiles(configured, [url], signal, host.root);
const touch = (...paths: string[]): void => host.write(Object.fromEntries(paths.map((path) => [path, ''])));

function addApiServer(flags: string): void {
  host.write({ 'etc/systemd/system/api.service': unitOf(`ExecStart=/bin/kube-apiserver --etcd-servers=${ETCD} ${flags}`) });
}

test("the preset has the directory of etcd's certificates, but paths and other clusters get no more than is configured", async () => {
  host.write({
    'etc/systemd/system/etcd.service': unitOf(`ExecStart=/bin/etcd --listen-client-urls=${ETCD} --key-file=/etc/ssl/etcd/ssl/n1.pem`),
  });
  touch('/etc/ssl/etcd/ssl/n1.pem');
  expect(await select()).toMatchObject({ paths: ['/etc/kubernetes', '/etc/ssl/etcd/ssl'], unlisted: [] });
  expect((await select(['/etc/kubernetes'])).paths).toEqual(['/etc/kubernetes']);
  expect((await select(['kubeadm'], '10.0.0.1:3379')).paths).toEqual(['/etc/kubernetes']);
});

test('of a shared directory, only the files that flags name and the key of the CA are stored', async () => {
  addApiServer(
    '--client-ca-file=/keys/root.pem --tls-sni-cert-key=/keys/a.crt,/keys/a.key:a.test --log-file=/keys/log --token-auth-file=/gone',
  );
  const needed = ['/keys/root.pem', '/keys/root-key.pem', '/keys/a.crt', '/keys/a.key'];
  touch(...needed, '/keys/log', '/keys/website.key');
  expect(await select()).toMatchObject({ paths: needed, unlisted: needed });
});

test.each([
  ['STATE_DIRECTORY', ['/home/ops/sa.key']],
  ['KUBERNETES_SERVICE_HOST', ['/home/ops/sa.key', '/srv/tokens.csv']],
])('with %s, a file that the sandbox may hide is not silently omitted', async (variable, paths) => {
  addApiServer('--service-account-signing-key-file=/home/ops/sa.key --token-auth-file=/srv/tokens.csv');
  for (const name of [variable, 'INVOCATION_ID']) vi.stubEnv(name, 'set');
  onTestFinished(() => void vi.unstubAllEnvs());
  expect((await select()).paths).toEqual(paths);
});

test('a file is stored that a symlink leads out of /etc/kubernetes', async () => {
  addApiServer('--service-account-signing-key-file=/etc/kubernetes/pki/sa.key');
  touch('/etc/kubernetes/admin.conf', '/data/sa.key');
  symlinkSync('../../data', join(host.root, 'etc/kubernetes/pki'));
  expect((await select()).paths).toEqual(['/etc/kubernetes', '/data/sa.key']);
});

test('the flags decide which files are the CA and the service account key', async () => {
  addApiServer('--client-ca-file=/nonexistent/root.pem --service-account-signing-key-file=/nonexistent/tokens.pem');
  const { flagFiles } = await select();
  const gapOf = (...stored: string[]) => findFilesGap(['kubeadm'], stored, true, signal, flagFiles);
  expect(await gapOf('/nonexistent/root.pem', '/nonexistent/tokens.pem')).toBeUndefined();
  expect((await gapOf('/etc/ssl/etcd/ssl/ca.pem'))?.message).toMatch(/cluster CA .*service account key \(\/nonexistent\/tokens.pem\)/);
});

test("the CA of an external etcd is not compared with the cluster's", async () => {
  addApiServer('--etcd-cafile=/etc/etcd/pki/ca.crt --client-ca-file=/etc/kubernetes/pki/ca.crt');
  const files = new ControlPlaneFiles();
  files.flagFiles = (await select()).flagFiles;
  for (const { path } of files.flagFiles) files.add(path, Buffer.alloc(0));
  expect(files.caCertificates.map(({ path }) => path)).toEqual(['/etc/kubernetes/pki/ca.crt']);
});
