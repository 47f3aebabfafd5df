import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { useFakeHost } from '../../../test/support/fake-host.ts';
import { listInstances } from './list.ts';

const host = useFakeHost();
const MANIFESTS = 'etc/kubernetes/manifests';
const FIXTURE = readFileSync(join(import.meta.dirname, '../../../test/fixtures/kubeadm-v1.37.2/etcd.yaml'), 'utf8');

async function podsOf(files: Record<string, string>) {
  host.write(Object.fromEntries(Object.entries(files).map(([name, text]) => [join(MANIFESTS, name), text])));
  const instances = await listInstances(new AbortController().signal, host.root);
  return instances.map(({ manifest, manifestCopies = [] }) => [manifest, ...manifestCopies].map((path) => path!.split('/').at(-1)));
}

test.each(['etcd.yaml.bak', 'etcd.yaml~', 'etcd-old.yaml', 'a.yml', 'etcd'])('%s beside etcd.yaml is the same etcd', async (copy) => {
  expect(await podsOf({ 'etcd.yaml': FIXTURE, [copy]: FIXTURE.replaceAll('/var/lib/etcd', '/old') })).toEqual([['etcd.yaml', copy]]);
});

test('of several files for a pod with another name, the plain one counts', async () => {
  expect(await podsOf({ 'db.yaml.1': FIXTURE, 'db.yaml': FIXTURE, 'db copy.yaml': FIXTURE })).toEqual([
    ['db.yaml', 'db copy.yaml', 'db.yaml.1'],
  ]);
});

test('a copy does not become the manifest while the original is moved out', async () => {
  expect(await podsOf({ '../etcd.yaml.held-by-etcd-warden': FIXTURE, 'etcd.yaml.bak': FIXTURE })).toEqual([['etcd.yaml', 'etcd.yaml.bak']]);
});

test('a hidden file is no copy, and a pod with another name is another etcd', async () => {
  const events = FIXTURE.replace(/^ {2}name: etcd$/m, '  name: etcd-events');
  expect(await podsOf({ 'etcd.yaml': FIXTURE, '.etcd.yaml.swp': FIXTURE, 'events.yaml': events })).toEqual([
    ['etcd.yaml'],
    ['events.yaml'],
  ]);
});
