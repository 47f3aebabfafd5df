import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import type { Pod } from '../kubernetes/objects.ts';
import { readManifests } from '../kubernetes/read-yaml.ts';
import type { WardenContainer } from '../restore/plan/statefulset/types.ts';
import { findWardenContainer } from '../restore/plan/statefulset/jobs.ts';
import { listingPodOf, storeFlagsOf } from './listing-pod.ts';

function readWarden(...files: readonly string[]): WardenContainer {
  const objects = files.flatMap((file) =>
    readManifests(readFileSync(new URL(`../../deploy/kubernetes/${file}`, import.meta.url), 'utf8'), file),
  );
  return findWardenContainer(objects, { object: {}, namespace: undefined })!;
}

function readPod(file: string): Pod {
  return listingPodOf(readWarden(file), { name: 'list', width: Infinity, reservesResources: false });
}

test("the pod for a sidecar has neither etcd, nor its volume, nor the labels of etcd's Service", () => {
  const { metadata, spec } = readPod('sidecar.yaml');
  const volumes = ['config', 'secrets', 'state', 'tmp'].map((name) => ({ name }));
  expect(spec).toMatchObject({
    containers: [{ env: [{ name: 'NODE_NAME' }, { name: 'CREDENTIALS_DIRECTORY' }], volumeMounts: volumes }],
    volumes,
  });
  expect(metadata?.labels).toEqual({ 'etcd-warden/restore': 'etcd', 'sidecar.istio.io/inject': 'false' });
});

test('the pod for a CronJob has the labels that its network policy selects', () => {
  expect(readPod('cronjob.yaml').metadata?.labels).toMatchObject({ 'app.kubernetes.io/name': 'etcd-warden' });
});

test('the pod for a daemon has no probe, which would kill it', () => {
  expect(JSON.stringify(readPod('deployment.yaml'))).not.toContain('Probe');
});

test('a CronJob with backups is preferred to one that only maintains etcd', () => {
  expect(readWarden('maintenance.yaml', 'cronjob.yaml').container.name).toBe('backup');
});

test("the CronJob for kubeadm's etcd never provides the stores of a StatefulSet", () => {
  expect(readWarden('cronjob-kubeadm.yaml')).toBeUndefined();
});

test('a container without a configuration file passes on its stores, and no other flags', () => {
  const args = [
    'run',
    '--s3-proxy=http://a:b@proxy',
    '--once',
    '--to',
    's3://a',
    '--to=/b',
    '--s3-region',
    'north',
    '--endpoints=etcd:2379',
  ];
  const flags = storeFlagsOf({ ...readWarden('cronjob.yaml'), container: { args } });
  expect(flags.toSorted()).toEqual(['--s3-region=north', '--to=/b', '--to=s3://a']);
});
