import { readFileSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { useFakeHost } from '../../test/support/fake-host.ts';
import { copyFromImage, qualifiedName } from './container-images.ts';

const host = useFakeHost();
const { signal } = new AbortController();
const FILE = { image: 'registry.k8s.io/etcd:3.6.4-0', paths: ['/usr/local/bin/etcd'] };

test.each([
  ['registry.k8s.io/etcd:3.6.4-0', 'registry.k8s.io/etcd:3.6.4-0'],
  ['mirror:5000/k8s/etcd', 'mirror:5000/k8s/etcd:latest'],
  ['localhost/etcd:1', 'localhost/etcd:1'],
  ['etcd:1', 'docker.io/library/etcd:1'],
  ['bitnami/etcd:3.5', 'docker.io/bitnami/etcd:3.5'],
  ['registry.k8s.io/etcd:3.6.4-0@sha256:ab', 'registry.k8s.io/etcd@sha256:ab'],
])('the runtime stores %s as %s', (image, name) => {
  expect(qualifiedName(image)).toBe(name);
});

function writeStorage(): void {
  host.write({
    '/etc/containers/storage.conf': '[storage]\ngraphroot = "/data"\n',
    '/data/overlay-images/images.json': JSON.stringify([
      { names: ['example.org/tenant:1'], layer: 'other' },
      { names: [FILE.image], layer: 'top' },
    ]),
    '/data/overlay-layers/layers.json': JSON.stringify([{ id: 'base' }, { id: 'etcd', parent: 'base' }, { id: 'top', parent: 'etcd' }]),
    '/data/overlay/other/diff/usr/local/bin/etcd': 'of another image',
    '/data/overlay/base/diff/usr/local/bin/etcd': 'overwritten',
    '/data/overlay/etcd/diff/usr/local/bin/etcd': 'wanted',
    '/data/overlay/top/diff/usr/local/bin/etcdctl': '',
  });
}

test("with CRI-O, the file comes from the named image's highest layer that has it", async () => {
  writeStorage();
  await copyFromImage(FILE, join(host.root, 'copy'), signal, host.root);
  expect(readFileSync(join(host.root, 'copy'), 'utf8')).toBe('wanted');
});

test('an absolute link in an image does not lead to a file of the host', async () => {
  writeStorage();
  const link = join(host.root, '/data/overlay/top/diff/usr/local/bin/etcdctl');
  rmSync(link);
  symlinkSync(process.execPath, link);
  const copying = copyFromImage({ ...FILE, paths: ['/usr/local/bin/etcdctl'] }, join(host.root, 'copy'), signal, host.root);
  await expect(copying).rejects.toThrow('it has no /usr/local/bin/etcdctl');
});
